/** Helm installs the chart on a real Kubernetes API server. There is no kubelet, so pods are admitted but do not run. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { newHome } from '../features/fleet/running-fleets.ts';
import { freePort } from '../runtime/nats/server.ts';

const CHART = fileURLToPath(new URL('../../deploy/helm/skein', import.meta.url));
const hasPrograms = [
  ['helm', 'version'],
  ['etcd', '--version'],
  ['kube-apiserver', '--version'],
].every(([program, flag]) => spawnSync(program, [flag]).status === 0);

async function startApiServer() {
  const directory = newHome();
  const [client, peer, port] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`, await freePort()];
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(join(directory, 'accounts.key'), privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(join(directory, 'tokens.csv'), 'test,admin,admin,system:masters\n');
  const start = (program: string, flags: Record<string, string>) => {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const child = spawn(program, args, { cwd: directory, env: { PATH: process.env.PATH }, stdio: 'ignore' });
    const ended = once(child, 'exit');
    onTestFinished(async () => void (await (child.kill('SIGKILL'), ended)));
  };
  start('etcd', { 'data-dir': 'etcd', 'listen-client-urls': client, 'advertise-client-urls': client, 'listen-peer-urls': peer });
  start('kube-apiserver', {
    'etcd-servers': client,
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': String(port),
    'endpoint-reconciler-type': 'none',
    'cert-dir': 'certificates',
    'token-auth-file': 'tokens.csv',
    'service-cluster-ip-range': '10.0.0.0/24',
    'service-account-issuer': 'test',
    'service-account-key-file': 'accounts.key',
    'service-account-signing-key-file': 'accounts.key',
    'disable-admission-plugins': 'ServiceAccount', // no controller creates the default account
  });

  const server = `https://127.0.0.1:${port}`;
  const api = async (path: string, body?: object) => {
    const headers = { authorization: 'Bearer test', 'content-type': 'application/json' };
    const sent = request(server + path, { method: body === undefined ? 'GET' : 'POST', headers, rejectUnauthorized: false });
    const [response] = await once(sent.end(JSON.stringify(body)), 'response');
    return { status: response.statusCode, body: await json(response) };
  };
  const isUp = async () => (await api('/api/v1/namespaces/default').catch(() => null))?.status === 200;
  await expect.poll(isUp, { timeout: 240_000, interval: 500 }).toBe(true);
  const connection = [`--kube-apiserver=${server}`, '--kube-token=test', '--kube-insecure-skip-tls-verify'];
  const helm = (...args: string[]) =>
    promisify(execFile)('helm', [...args, ...connection], { env: { PATH: process.env.PATH, HOME: directory } });
  return { api, helm };
}

it.skipIf(!hasPrograms)(
  'a Kubernetes API server accepts the chart, and admits its pods as restricted',
  async () => {
    const { api, helm } = await startApiServer();
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    expect((await api('/api/v1/namespaces', { metadata: { name: 'desk', labels } })).status).toBe(201);
    const install = (...values: string[]) =>
      helm('upgrade', '--install', 'desk', CHART, '--namespace=desk', '--reuse-values', ...values.map((one) => `--set=${one}`));
    const list = async (group: string, kind: string) => (await api(`${group}/namespaces/desk/${kind}`)).body.items;
    const admit = ({ metadata, spec }) =>
      api('/api/v1/namespaces/desk/pods?dryRun=All&fieldValidation=Strict', { metadata: { ...metadata, name: 'pod' }, spec });

    await install('image.repository=desk,image.tag=v1,existingSecret=desk');
    const [{ spec }] = await list('/apis/apps/v1', 'deployments');
    expect(await admit(spec.template)).toMatchObject({ status: 201 });
    expect(await admit({ ...spec.template, spec: { ...spec.template.spec, securityContext: {} } })).toMatchObject({
      status: 403,
    });
    expect(await list('/apis/policy/v1', 'poddisruptionbudgets')).toHaveLength(1);

    const restricted =
      'sidecars[0].securityContext.allowPrivilegeEscalation=false,sidecars[0].securityContext.capabilities.drop={ALL}';
    await install(
      'persistence.enabled=true,tls.existingSecret=certificates,api.publicUrl=https://desk.example.org,api.accessSecret=access',
      `sidecars[0].name=vault,sidecars[0].image=vault,${restricted}`,
    );
    await install('image.tag=v2');
    expect(await list('/apis/apps/v1', 'deployments')).toEqual([]);
    const [{ spec: set }] = await list('/apis/apps/v1', 'statefulsets');
    const { initContainers, containers, volumes } = set.template.spec;
    expect(initContainers).toMatchObject([{ name: 'vault', restartPolicy: 'Always' }]);
    expect(containers).toMatchObject([{ image: 'desk:v2' }]);
    // The StatefulSet's controller would add these.
    const claims = set.volumeClaimTemplates.map(({ metadata: { name } }) => ({
      name,
      persistentVolumeClaim: { claimName: name },
    }));
    const pod = { ...set.template, spec: { ...set.template.spec, volumes: [...volumes, ...claims] } };
    expect(await admit(pod)).toMatchObject({ status: 201 });
    const services = await list('/api/v1', 'services');
    expect(services.map(({ metadata }) => metadata.name)).toEqual([set.serviceName, 'desk-skein-api']);
    for (const service of services) {
      expect(set.template.metadata.labels).toMatchObject(service.spec.selector);
      expect(service.spec.ports[0].targetPort).toBe(containers[0].ports[0].name);
    }
  },
  600_000,
);
