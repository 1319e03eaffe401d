/**
 * Helm installs the chart on a real Kubernetes API server. There is no kubelet, so pods are
 * admitted but do not run.
 */
import { expect, it } from 'vitest';
import { hasApiServer, startApiServer } from './cluster.ts';
import { Machine } from './machine.ts';

it.skipIf(!hasApiServer)(
  'a Kubernetes API server accepts the chart, and admits its pods as restricted',
  async () => {
    const { create, install, list } = await startApiServer(new Machine());
    const admit = ({ metadata, spec }) =>
      create(
        { apiVersion: 'v1', kind: 'Pod', metadata: { ...metadata, name: 'pod' }, spec },
        '--dry-run=server',
      );

    await install('image.repository=desk,image.tag=v1,existingSecret=desk');
    const [{ spec }] = await list('deployments');
    expect(await admit(spec.template)).toContain('created');
    const unrestricted = { ...spec.template, spec: { ...spec.template.spec, securityContext: {} } };
    await expect(admit(unrestricted)).rejects.toThrow('violates PodSecurity');
    expect(await list('poddisruptionbudgets')).toHaveLength(1);

    const restricted =
      'sidecars[0].securityContext.allowPrivilegeEscalation=false,sidecars[0].securityContext.capabilities.drop={ALL}';
    await install(
      'persistence.enabled=true,tls.existingSecret=certificates,api.publicUrl=https://desk.example.org,api.accessSecret=access',
      `sidecars[0].name=vault,sidecars[0].image=vault,${restricted}`,
    );
    await install('image.tag=v2');
    expect(await list('deployments')).toEqual([]);
    const [{ spec: set }] = await list('statefulsets');
    const { initContainers, containers, volumes } = set.template.spec;
    expect(initContainers).toMatchObject([{ name: 'vault', restartPolicy: 'Always' }]);
    expect(containers).toMatchObject([{ image: 'desk:v2' }]);
    // The StatefulSet's controller would add these.
    const claims = set.volumeClaimTemplates.map(({ metadata: { name } }) => ({
      name,
      persistentVolumeClaim: { claimName: name },
    }));
    const pod = {
      ...set.template,
      spec: { ...set.template.spec, volumes: [...volumes, ...claims] },
    };
    expect(await admit(pod)).toContain('created');
    const services = await list('services');
    expect(services.map(({ metadata }) => metadata.name)).toEqual([
      set.serviceName,
      'desk-skein-api',
    ]);
    for (const service of services) {
      expect(set.template.metadata.labels).toMatchObject(service.spec.selector);
      expect(service.spec.ports[0].targetPort).toBe(containers[0].ports[0].name);
    }
  },
  600_000,
);
