/**
 * The files in deploy/. No container runs: what Helm and Compose render is given to the real CLI
 * and the real servers.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { get as httpGetRequest } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { SECURITY_VARIABLES } from '../../src/features/fleet/cluster/security/options.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { freePort } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { BIN } from '../support/cli.ts';

const inCheckout = (path) => fileURLToPath(new URL(`../../${path}`, import.meta.url));
const read = (path) => readFileSync(inCheckout(path), 'utf8');
const run = (program, args, env = {}) =>
  spawnSync(program, args, { encoding: 'utf8', env: { PATH: process.env.PATH, ...env } });
const [hasHelm, hasCompose] = ['helm', 'docker-compose'].map(
  (program) => run(program, ['version']).status === 0,
);

const CHART = inCheckout('deploy/helm/skein');
const REQUIRED = ['--set', 'image.repository=desk,image.tag=v1,existingSecret=desk'];
const SECRETS = { POSTGRES_PASSWORD: '0a1b2c', NATS_TOKEN: '12e4-5' };

const instructions = (name) =>
  [...read('deploy/Dockerfile').matchAll(new RegExp(`^${name} (.*)$`, 'gm'))].map(
    ([, rest]) => rest,
  );
const IMAGE = {
  command: JSON.parse(instructions('CMD')[0]),
  env: Object.fromEntries(instructions('ENV').map((pair) => pair.split('='))),
  healthcheck: JSON.parse(instructions('HEALTHCHECK')[0].split(' CMD ')[1]),
  port: instructions('EXPOSE')[0],
};

function render(...values) {
  const { status, stdout, stderr } = run('helm', [
    'template',
    'desk',
    CHART,
    ...REQUIRED,
    ...values.flatMap((one) => ['--set', one]),
  ]);
  expect(status, stderr).toBe(0);
  const objects = Object.fromEntries(
    parseAllDocuments(stdout).map((one) => [one.get('kind'), one.toJS()]),
  );
  const pod = objects.Deployment.spec.template.spec;
  return { ...objects, pod, container: pod.containers[0] };
}

const compose = (env) =>
  run(
    'docker-compose',
    ['--env-file=/dev/null', '-f', inCheckout('deploy/compose.yaml'), 'config', '--format=json'],
    env,
  );

function background(program, args, options) {
  const child = spawn(program, args, options);
  const running = { child, output: '', ended: once(child, 'close').then(([code]) => code) };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (data) => (running.output += data));
  }
  onTestFinished(async () => void (await (child.kill('SIGKILL'), running.ended)));
  const waitFor = (text) =>
    until(
      () =>
        running.output.includes(text) || (child.exitCode !== null && expect.fail(running.output)),
    );
  return Object.assign(running, { waitFor });
}

/**
 * Starts the image's entry point, with its directories under a root of the test's own, and on
 * loopback.
 */
async function startAsInImage(cluster, args, variables) {
  const [root, app] = [join(cluster.directory, 'root'), join(cluster.directory, 'app')];
  const homes = { HOME: join(root, IMAGE.env.HOME), SKEIN_HOME: join(root, IMAGE.env.SKEIN_HOME) };
  for (const directory of [homes.HOME, app]) mkdirSync(directory, { recursive: true });
  copyFileSync(inCheckout('examples/hello/fleet.ts'), join(app, 'fleet.ts'));
  expect(instructions('ENTRYPOINT')).toEqual(['["tini", "-s", "--", "skein"]']);
  expect(args.join(' ')).toContain('0.0.0.0:');
  const env = { ...IMAGE.env, ...homes, PATH: process.env.PATH, ...variables };
  const node = background(
    process.execPath,
    [BIN, ...args.map((one) => one.replace('0.0.0.0', '127.0.0.1'))],
    {
      cwd: app,
      env,
    },
  );
  await node.waitFor('"event":"started"');
  const exec = (...words) =>
    execFileSync(process.execPath, [BIN, ...words], { cwd: app, env, encoding: 'utf8' });
  return Object.assign(node, { exec, app });
}

describe.skipIf(!hasHelm)('the Helm chart (needs helm)', () => {
  it('passes helm lint', () => {
    const { status, stdout } = run('helm', ['lint', '--strict', CHART, ...REQUIRED]);
    expect(status, stdout).toBe(0);
  });

  it.each([
    ['existingSecret=', 'existingSecret'],
    ['image.tag=', 'tag'],
    ['replica=3', 'replica'],
    ['partitions=257', 'partitions'],
    ['labels.region=e u', 'region'],
    ['tls.trustDomain=example.org', 'requires tls.existingSecret'],
    ['api.accessSecret=access', 'requires api.publicUrl'],
    ['api.publicUrl=desk.example.org', 'publicUrl'],
  ])('refuses the value %s by name', (value, named) => {
    const { status, stderr } = run('helm', [
      'template',
      'desk',
      CHART,
      ...REQUIRED,
      '--set',
      value,
    ]);
    expect(status).toBe(1);
    expect(stderr).toEqual(expect.stringContaining(named));
  });

  it('configures a grace period for draining, a disruption budget and pod spreading, without embedded secrets', () => {
    const { Deployment, PodDisruptionBudget, Service, Secret, pod, container } = render(
      'drainSeconds=120',
      'podLabels.team=a',
    );
    expect(container.args).toContain('--drain-seconds=120');
    expect(pod.terminationGracePeriodSeconds).toBe(135);
    const { selector, template } = Deployment.spec;
    expect(template.metadata.labels).toEqual({ ...selector.matchLabels, team: 'a' });
    expect(PodDisruptionBudget.spec).toMatchObject({ maxUnavailable: 1, selector });
    expect(Service.spec.selector).toEqual(selector.matchLabels);
    expect(pod.topologySpreadConstraints[0]).toMatchObject({
      topologyKey: 'kubernetes.io/hostname',
      labelSelector: selector,
    });
    expect(Secret).toBeUndefined();
    expect(`${pod.securityContext.runAsUser}:${pod.securityContext.runAsGroup}`).toBe(
      instructions('USER')[0],
    );
    expect(container.volumeMounts.map(({ mountPath }) => mountPath)).toEqual([
      IMAGE.env.HOME,
      '/tmp',
    ]);
  });

  it('keeps a deleted pod serving for a while, if it has the API', () => {
    const ending = (...values: string[]) => {
      const { pod, container } = render(...values);
      return [container.lifecycle?.preStop.exec.command, pod.terminationGracePeriodSeconds];
    };
    const api = 'api.publicUrl=https://desk.example.org';
    expect(ending()).toEqual([undefined, 40]);
    expect(ending(api)).toEqual([['sleep', '5'], 45]);
    expect(ending(api, 'api.shutdownDelaySeconds=30')).toEqual([['sleep', '30'], 70]);
    expect(ending(api, 'api.shutdownDelaySeconds=0')).toEqual([undefined, 40]);
  });

  it("mounts the TLS secret and points Skein's TLS environment variables at its files", () => {
    const { pod, container } = render(
      'tls.existingSecret=certs,tls.trustDomain=example.org,nodeSelector.pool=a',
    );
    const { mountPath } = container.volumeMounts.find(({ name }) => name === 'tls');
    expect(pod.volumes.find(({ name }) => name === 'tls').secret.secretName).toBe('certs');
    expect(pod.nodeSelector).toEqual({ pool: 'a' });
    expect(Object.fromEntries(container.env.map(({ name, value }) => [name, value]))).toMatchObject(
      {
        [SECURITY_VARIABLES.tlsCa]: `${mountPath}/ca.crt`,
        [SECURITY_VARIABLES.tlsCert]: `${mountPath}/tls.crt`,
        [SECURITY_VARIABLES.tlsKey]: `${mountPath}/tls.key`,
        [SECURITY_VARIABLES.trustDomain]: 'example.org',
      },
    );
  });
});

describe.skipIf(!hasCompose)('the Compose file (needs docker-compose)', () => {
  it.each(Object.keys(SECRETS))('has no default for %s', (name) => {
    const { status, stderr } = compose({ ...SECRETS, [name]: '' });
    expect(status).not.toBe(0);
    expect(stderr).toContain(name);
  });

  it('has three nodes with names of their own, and publishes no port', () => {
    const { services } = JSON.parse(compose(SECRETS).stdout);
    const nodes = Object.values(services).filter(({ build }) => build !== undefined);
    expect(nodes.map(({ environment }) => environment.SKEIN_NODE)).toEqual([
      'node-1',
      'node-2',
      'node-3',
    ]);
    expect(nodes.map(({ volumes }) => volumes[0].source)).toEqual(['node-1', 'node-2', 'node-3']);
    const {
      POSTGRES_USER: user,
      POSTGRES_PASSWORD: password,
      POSTGRES_DB: database,
    } = services.postgres.environment;
    for (const { environment } of nodes) {
      expect(environment.SKEIN_STORE).toBe(
        `postgres://${user}:${password}@postgres:5432/${database}`,
      );
    }
    expect(Object.values(services).flatMap(({ ports = [] }) => ports)).toEqual([]);
  });
});

it.skipIf(run('promtool', ['--version']).status !== 0)(
  'the alert for a silent fleet (one without metrics) fires while another fleet is up',
  () => {
    const series = (job, values) => ({
      series: `skein_cluster_lease_held{job="${job}",instance="a"}`,
      values,
    });
    const alerts = (time, ...labels) => ({
      eval_time: time,
      alertname: 'SkeinNoNode',
      exp_alerts: labels.map((one) => ({
        exp_labels: { severity: 'page', ...one },
        exp_annotations: { summary: 'No node of a fleet reports metrics' },
      })),
    });
    const twoFleets = [series('shop', '1x30'), series('desk', '1x5 stale')];
    const tests = [
      {
        interval: '1m',
        input_series: twoFleets,
        alert_rule_test: [alerts('4m'), alerts('20m', { job: 'desk' })],
      },
      { interval: '1m', input_series: [], alert_rule_test: [alerts('5m', {})] },
    ];
    const file = join(newHome(), 'test.json');
    writeFileSync(file, JSON.stringify({ rule_files: [inCheckout('deploy/alerts.yaml')], tests }));
    const { status, stdout, stderr } = run('promtool', ['test', 'rules', file]);
    expect(status, stdout + stderr).toBe(0);
  },
);

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a node', () => {
  const servers = useCluster();

  it.skipIf(!hasHelm)(
    "runs with the chart's arguments and variables, and answers its probes (needs helm)",
    async () => {
      const cluster = await servers.create();
      const values = `port=${await freePort()},partitions=2,leaseSeconds=60,labels.region=eu`;
      const { container } = render(values, 'api.publicUrl=https://desk.example.org');
      const secret = {
        SKEIN_STORE: cluster.store,
        SKEIN_NATS: cluster.nats,
        SKEIN_API_TOKEN: 'a-token-for-every-pod',
      };
      const resolve = ({ fieldRef, secretKeyRef }) =>
        fieldRef?.fieldPath === 'metadata.name' ? 'pod-1' : secret[secretKeyRef.key];
      const variables = Object.fromEntries(
        container.env.map(({ name, value, valueFrom }) => [name, value ?? resolve(valueFrom)]),
      );
      expect(container.envFrom).toContainEqual({ secretRef: { name: 'desk' } });
      const node = await startAsInImage(cluster, container.args, { ...secret, ...variables });
      const get = (path, port = 'health') =>
        fetch(
          `http://127.0.0.1:${container.ports.find(({ name }) => name === port).containerPort}${path}`,
        );
      for (const { httpGet } of [
        container.startupProbe,
        container.livenessProbe,
        container.readinessProbe,
      ]) {
        await expect.poll(async () => (await get(httpGet.path, httpGet.port)).status).toBe(200);
      }
      // As an ingress would ask.
      const headers = {
        host: 'desk.example.org',
        authorization: `Bearer ${secret.SKEIN_API_TOKEN}`,
        'x-forwarded-for': '192.0.2.1',
      };
      const asked = httpGetRequest({
        host: '127.0.0.1',
        port: container.ports[0].containerPort,
        path: '/api/v1/fleets',
        headers,
      });
      expect((await once(asked, 'response'))[0].resume().statusCode).toBe(200);

      const link = await cluster.link();
      expect(await link.nodes()).toMatchObject([
        { name: 'pod-1', labels: { region: 'eu' }, nats: 'up' },
      ]);
      expect(link.fleet).toMatchObject({ partitions: 2, leaseMs: 60_000 });
      const metrics = await (await get('/metrics')).text();
      const { rules } = parse(read('deploy/alerts.yaml')).groups[0];
      for (const name of rules.flatMap(({ expr }) => expr.match(/skein_\w+/g))) {
        expect(metrics).toMatch(new RegExp(`^${name}[ {]`, 'm'));
      }
      expect(JSON.parse(node.exec('doctor')).fit).toBe(true);

      node.child.kill('SIGTERM');
      expect(await node.ended, node.output).toBe(0);
      expect(readdirSync(node.app)).toEqual(['fleet.ts']); // it is read-only in a container
    },
  );

  it.skipIf(!hasCompose)(
    "runs with the image's command and Compose's variables and NATS (needs docker-compose)",
    async () => {
      const cluster = await servers.create();
      const { nats, 'node-1': service } = JSON.parse(compose(SECRETS).stdout).services;
      const [natsPort, port] = [`${await freePort()}`, `${await freePort()}`];
      const [{ source, target }] = nats.volumes;
      const args = nats.command
        .slice(1)
        .map((one) => ({ [target]: source, 8222: '-1' })[one] ?? one);
      const env = { PATH: process.env.PATH, ...nats.environment };
      await background(nats.command[0], [...args, '--addr', '127.0.0.1', '--port', natsPort], {
        env,
      }).waitFor('Server is ready');

      const onPort = (words) => words.map((one) => one.replace(IMAGE.port, port));
      const SKEIN_NATS = service.environment.SKEIN_NATS.replace(
        '@nats:4222',
        `@127.0.0.1:${natsPort}`,
      );
      const node = await startAsInImage(cluster, onPort(IMAGE.command), {
        ...service.environment,
        SKEIN_STORE: cluster.store,
        SKEIN_NATS,
      });
      const isHealthy = () =>
        run(process.execPath, onPort(IMAGE.healthcheck.slice(1))).status === 0;
      await expect.poll(isHealthy).toBe(true);
      expect(node.exec('send', 'greet', '{"name":"Ada"}', '--wait')).toContain('Hello, Ada!');
      node.child.kill('SIGTERM');
      expect(await node.ended, node.output).toBe(0);
      const drainMs = Number(/"timeoutMs":(\d+)/.exec(node.output)[1]);
      expect(Number.parseInt(service.stop_grace_period) * 1000).toBeGreaterThan(drainMs);
      expect(isHealthy()).toBe(false);
    },
  );
});

it('lists every package of a production install in the SBOM, with its hash and licence', () => {
  const sbom = JSON.parse(
    execFileSync(process.execPath, [inCheckout('tools/sbom.ts')], { encoding: 'utf8' }),
  );
  expect(sbom).toMatchObject({
    bomFormat: 'CycloneDX',
    metadata: { component: { name: 'skein' } },
  });
  const installed = Object.entries(JSON.parse(read('package-lock.json')).packages)
    .filter(([path, { dev, devOptional }]) => path !== '' && !dev && !devOptional)
    .map(([path, { name = path.split('node_modules/').at(-1), version }]) => `${name}@${version}`);
  expect(installed).toContain(`ws@${JSON.parse(read('package.json')).dependencies.ws}`);
  const bundled = read('dist/licenses.txt').match(/(?<=^== )\S+@\S+$/gm);
  // Declared by a bundled package, and never imported.
  const isUnused = (id) => /^(?:minimist|copy-anything)@/.test(id);
  const listed = sbom.components.map((one) => one['bom-ref']).filter((id) => !isUnused(id));
  expect(new Set(listed)).toEqual(new Set([...installed, ...bundled]));
  for (const one of sbom.components) {
    expect([one.hashes.length, one.licenses.length], one.name).not.toContain(0);
  }
});
