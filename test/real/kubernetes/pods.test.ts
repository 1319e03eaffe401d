/**
 * The chart runs the project's image in real pods, with PostgreSQL and NATS beside them on the
 * node.
 */
import { chownSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { buildImage, canBuildImage } from '../../packed/image.ts';
import { hasNats } from '../../runtime/nats/server.ts';
import { hasPostgres, postgresProgram } from '../../runtime/postgres/server.ts';
import { eventually, until } from '../../support/poll.ts';
import { hasApiServer, hasNode, joinNode, PAUSE_IMAGE, startApiServer } from './cluster.ts';
import { Machine, NODE_ADDRESS } from './machine.ts';

const TOKEN = 'a-token-of-the-pods';
const NOBODY = 65_534;
const WAIT = { timeout: 300_000, interval: 500 };
const STEPS = ['open', 'work', 'close'];
const databaseUrl = (name: string) => `postgres://postgres@${NODE_ADDRESS}/${name}`;

/** Returns the archives of the fleet's image, and of the one that holds a pod's namespaces. */
async function exportImages(directory: string) {
  const buildah = await buildImage({
    'fleet.ts': readFileSync(new URL('fleet.ts', import.meta.url), 'utf8'),
  });
  const pause = await buildah('from', '--pull-never', 'localhost/base');
  await buildah('config', '--entrypoint=["sleep","infinity"]', '--user=65535', pause);
  const archives = [join(directory, 'desk.tar'), join(directory, 'pause.tar')];
  await buildah(
    'push',
    '--quiet',
    'localhost/desk',
    `docker-archive:${archives[0]}:localhost/desk:v1`,
  );
  await buildah('commit', '--quiet', '--rm', pause, `docker-archive:${archives[1]}:${PAUSE_IMAGE}`);
  return archives;
}

/** Returns a function that queries the database of the steps' effects. */
async function startServers(machine: Machine) {
  const data = join(machine.directory, 'postgres');
  const nobody = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
  mkdirSync(data);
  chownSync(data, NOBODY, NOBODY);
  await machine.run(
    'setpriv',
    ...nobody,
    postgresProgram('initdb'),
    '-D',
    data,
    '-U',
    'postgres',
    '-EUTF8',
    '--no-locale',
    '-N',
  );
  machine.write('postgres/pg_hba.conf', 'host all all samenet trust\n');
  machine.start(
    'setpriv',
    {},
    ...nobody,
    postgresProgram('postgres'),
    '-D',
    data,
    '-h',
    NODE_ADDRESS,
    '-k',
    '',
  );
  machine.start('nats-server', { addr: NODE_ADDRESS });

  const query = (sql: string) =>
    machine.run(postgresProgram('psql'), databaseUrl('postgres'), '-XAtc', sql);
  await eventually(() => query('CREATE DATABASE skein'), WAIT);
  await query(
    'CREATE TABLE effects (id text, step text, pod text, n serial); CREATE TABLE held (id text)',
  );
  return query;
}

async function installChart() {
  const machine = await Machine.private();
  const images = await exportImages(machine.directory);
  const api = await startApiServer(machine);
  const { kubectl, list, install } = api;
  const query = await startServers(machine);
  await joinNode(machine, api, images);

  const secrets = {
    SKEIN_STORE: databaseUrl('skein'),
    SKEIN_NATS: `nats://${NODE_ADDRESS}:4222`,
    SKEIN_API_TOKEN: TOKEN,
    EFFECTS_URL: databaseUrl('postgres'),
  };
  await kubectl(
    'create',
    'secret',
    'generic',
    'desk',
    ...Object.entries(secrets).map((one) => `--from-literal=${one.join('=')}`),
  );
  await install(
    'image.repository=localhost/desk,image.tag=v1,existingSecret=desk,api.publicUrl=https://desk.example.org',
  );
  const address = await kubectl(
    'get',
    'service/desk-skein-api',
    '--output=jsonpath={.spec.clusterIP}',
  );

  const pods = async () =>
    (await list('pods')).map(({ metadata, spec, status }) => ({
      name: metadata.name,
      image: spec.containers[0].image,
      isReady:
        metadata.deletionTimestamp === undefined && status.containerStatuses?.[0].ready === true,
      container: status.containerStatuses?.[0],
    }));

  return {
    ...api,
    machine,
    query,
    pods,
    ctr: (...args: string[]) => machine.run('ctr', '--namespace=k8s.io', ...args),
    skein: (pod: string, ...args: string[]) => kubectl('exec', pod, '--', 'skein', ...args),
    /** Waits until there are exactly three pods, and each matches. */
    threePods: (expected: object) =>
      eventually(async () => {
        const found = await pods();
        expect(found).toMatchObject([expected, expected, expected]);
        return found;
      }, WAIT),
    /** The executions of steps, in order, as `[id, step, pod]`. */
    effects: async (prefix: string) =>
      (await query(`SELECT id, step, pod FROM effects WHERE id LIKE '${prefix}%' ORDER BY n`))
        .split('\n')
        .filter(Boolean)
        .map((line) => line.split('|')),
    /** Sends tickets through the Service while `action` runs. */
    async underLoad(prefix: string, action: () => Promise<unknown>) {
      const argv = [process.execPath, join(import.meta.dirname, 'load.ts'), address, TOKEN, prefix];
      const load = machine.spawn(argv, ['pipe', 'pipe', 'inherit']);
      await action().finally(() => load.stdin.end());
      return json(load.stdout);
    },
  };
}

type Desk = Awaited<ReturnType<typeof installChart>>;

/**
 * Every request of the load is answered, and each of its steps runs once. Returns the pods that ran
 * them.
 */
async function expectEachOnce(desk: Desk, prefix: string, action: () => Promise<unknown>) {
  const { answered, failed } = await desk.underLoad(prefix, async () => {
    await until(async () => (await desk.effects(prefix)).length >= 90, WAIT);
    await action();
  });
  expect(failed).toEqual([]);
  const effects = await desk.effects(prefix);
  const expected = answered.flatMap((id) => STEPS.map((step) => `${id} ${step}`));
  expect(effects.map(([id, step]) => `${id} ${step}`).toSorted()).toEqual(expected.toSorted());
  return new Set(effects.map(([, , pod]) => pod));
}

/** Sends a ticket that stays in its second step, and returns the pod that runs it. */
async function hold(desk: Desk, id: string) {
  await desk.query(`INSERT INTO held VALUES ('${id}')`);
  await desk.skein('deploy/desk-skein', 'send', 'ticket', JSON.stringify({ id }));
  const [, , name] = await until(async () => (await desk.effects(id))[1], WAIT);
  return (await desk.pods()).find((pod) => pod.name === name);
}

/** The ticket ends, and only the step that was interrupted runs again. */
async function expectContinued(desk: Desk, id: string) {
  await desk.query('DELETE FROM held');
  await until(async () => (await desk.effects(id)).some(([, step]) => step === 'close'), WAIT);
  expect((await desk.effects(id)).map(([, step]) => step)).toEqual([
    'open',
    'work',
    'work',
    'close',
  ]);
  await desk.threePods({ isReady: true });
}

async function expectAnswers(desk: Desk) {
  await desk.threePods({ isReady: true, container: { restartCount: 0 } });
  await expectEachOnce(desk, 'first', async () => {});
  expect(JSON.parse(await desk.skein('deploy/desk-skein', 'doctor'))).toMatchObject({ fit: true });
}

async function expectRollingUpdate(desk: Desk) {
  await desk.ctr('images', 'tag', 'localhost/desk:v1', 'localhost/desk:v2');
  const workers = await expectEachOnce(desk, 'rolling', async () => {
    await desk.install('image.tag=v2');
    await desk.threePods({
      isReady: true,
      image: 'localhost/desk:v2',
      container: { restartCount: 0 },
    });
  });
  expect(workers.size).toBeGreaterThan(3);
}

/** Returns the name of the pod that never came back. */
async function expectKilledWorkContinues(desk: Desk) {
  const kill = ({ container }) =>
    desk.ctr('tasks', 'kill', '--signal=KILL', container.containerID.replace('containerd://', ''));

  // The kubelet starts the container again, with the same name and state directory.
  await kill(await hold(desk, 'crashed'));
  await expectContinued(desk, 'crashed');

  const lost = await hold(desk, 'lost');
  await kill(lost);
  await desk.kubectl('delete', 'pod', lost.name, '--force');
  await expectContinued(desk, 'lost');
  return lost.name;
}

async function expectHaltHolds(desk: Desk, lostPod: string) {
  const halted = { isReady: false, container: { started: true } };
  await hold(desk, 'halted');
  // The pod that was lost cannot confirm the halt, and the command says so.
  const { code, stdout } = await desk.skein('deploy/desk-skein', 'halt').catch((error) => error);
  const { nodes } = JSON.parse(stdout);
  expect(code).toBe(1);
  expect(nodes.filter(({ state }) => state !== 'acknowledged')).toMatchObject([
    { node: lostPod, state: 'silent' },
  ]);
  expect(nodes.flatMap(({ left }) => left)).toEqual([]);
  await desk.threePods(halted);

  // New pods have empty state directories, and learn of the halt from PostgreSQL.
  await desk.query('DELETE FROM held');
  await desk.kubectl('delete', 'pods', '--all');
  await desk.threePods(halted);
  expect((await desk.effects('halted')).map(([, step]) => step)).toEqual(['open', 'work']);

  await desk.skein('deploy/desk-skein', 'resume', 'halt/1', '--yes');
  await expectContinued(desk, 'halted');
}

async function expectPersistence(desk: Desk) {
  for (const name of ['a', 'b', 'c']) {
    const path = join(desk.machine.directory, `volume-${name}`);
    mkdirSync(path);
    const thisNode = { key: 'kubernetes.io/hostname', operator: 'In', values: ['node'] };
    const spec = {
      capacity: { storage: '10Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [thisNode] }] } },
    };
    await desk.create({ apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec });
  }
  const inSet = {
    name: expect.stringMatching(/^desk-skein-\d$/),
    isReady: true,
    container: { restartCount: 0 },
  };
  await desk.install('persistence.enabled=true');
  await desk.threePods(inSet);

  // Each pod now starts again on the volume that it left.
  await expectEachOnce(desk, 'stateful', async () => {
    await desk.install('image.tag=v1');
    await desk.threePods({ ...inSet, image: 'localhost/desk:v1' });
  });
}

it.skipIf(!hasApiServer || !hasNode || !canBuildImage || !hasPostgres || !hasNats)(
  'under a kubelet, the chart survives a rolling update, killed pods and a halt',
  async () => {
    const desk = await installChart();
    try {
      await expectAnswers(desk);
      await expectRollingUpdate(desk);
      const lostPod = await expectKilledWorkContinues(desk);
      await expectHaltHolds(desk, lostPod);
      await expectPersistence(desk);
      expect(JSON.parse(await desk.skein('desk-skein-0', 'verify'))).toMatchObject({ sound: true });
    } catch (error) {
      console.error(await desk.kubectl('events'));
      console.error(
        await desk.kubectl(
          'logs',
          '--selector=app.kubernetes.io/name=skein',
          '--prefix',
          '--tail=30',
          '--ignore-errors',
        ),
      );
      throw error;
    }
  },
  1_800_000,
);
