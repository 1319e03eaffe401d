/**
 * Remote members in three runtimes and a cluster of three nodes, each machine in a network
 * namespace, with TLS between them.
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Ask } from '../../src/entry/fleet.ts';
import { hasOpenssl, issue } from '../cluster/security/certificates.ts';
import { Switch } from '../features/fleet/mesh/meshes.ts';
import { executable } from '../fixtures/browser.ts';
import { pythonWithExtras } from '../fixtures/python.ts';
import { hasNats } from '../runtime/nats/server.ts';
import { hasPostgres } from '../runtime/postgres/server.ts';
import { hasNamespaces } from './cluster/network.ts';
import { World } from './cluster/world.ts';
import { Members, PAGE_ORIGIN } from './mesh-anywhere/members.ts';

const hasCurl = spawnSync('curl', ['-V']).status === 0;
const hasTools = [
  hasPostgres,
  hasNats,
  hasNamespaces,
  hasOpenssl,
  hasCurl,
  executable,
  pythonWithExtras,
].every(Boolean);

/**
 * Of nodes and of members. These times are long, so that a loaded machine ends no lease and misses
 * no target.
 */
const LEASE_MS = 12_000;
const [MARGIN_MS, WINDOW_MS] = [6000, 3000];
/**
 * Clocks are read in whole milliseconds, and the mesh's clock may differ from the wall clock by
 * two.
 */
const ROUNDING_MS = 4;
const API_TOKEN = 'a-token-for-this-test';
const [WEST, EAST] = [
  ['node-west', 'page', 'python-west', 'worker'],
  ['node-east', 'python-east'],
];
const ALL = [...WEST, ...EAST].toSorted();
const urlOf = ({ machine }) => `https://${machine.address}:8443`;

async function startNodes(world) {
  await world.startServers([[], [], []]);
  const names = world.nodes.map(({ machine }) => `IP:${machine.address}`).join(',');
  const certificates = issue(join(world.directory, 'tls'), ['server'], { SERVER_NAMES: names });
  writeFileSync(join(world.directory, 'access.yaml'), `origins: [${PAGE_ORIGIN}]`);
  const tls = [
    '--https-cert',
    certificates.tlsCert,
    '--https-key',
    certificates.tlsKey,
    '--access',
    'access.yaml',
  ];
  for (const node of world.nodes) {
    node.flags = ['--listen', '0.0.0.0:8443', '--public-url', urlOf(node), ...tls];
  }
  await Promise.all(world.nodes.map((node) => world.startNode(node)));
  return certificates;
}

async function scenario(world) {
  const certificates = await startNodes(world);
  const { network, databases } = world;
  const api = async (node, path, body, key = null) => {
    const headers = [
      `Authorization: Bearer ${API_TOKEN}`,
      ...(key === null ? [] : [`Idempotency-Key: ${String(key)}`]),
    ];
    const curl = [
      'curl',
      '-sS',
      '--fail-with-body',
      '--cacert',
      certificates.tlsCa,
      ...headers.flatMap((one) => ['-H', one]),
    ];
    const data =
      body === undefined
        ? []
        : ['-H', 'Content-Type: application/json', '-d', JSON.stringify(body)];
    const argv = [...curl, ...data, `${urlOf(node)}/api/v1${path}`];
    const { code, stdout, stderr } = await network.run(network.hub, argv, {
      env: { PATH: process.env.PATH },
    });
    if (code !== 0) throw new Error(`${path} failed on ${node.name}: ${stdout}${stderr}`);
    return JSON.parse(stdout);
  };
  const rootName = () =>
    databases.query(
      'SELECT name FROM skein.mesh_root JOIN skein.cluster_node USING (fleet, session)',
    );
  await api(world.nodes[0], '/fleets/edge/mesh');
  const root = await world.until('the mesh has a root', rootName);
  const [lost, kept, isolated] = world.nodes.toSorted(
    (a, b) => Number(b.name === root) - Number(a.name === root),
  );

  const { token } = await api(kept, '/fleets/edge/members/tokens', {
    members: ALL,
    leaseMs: LEASE_MS,
  });
  const options = (name, ...nodes) => ({
    members: [name],
    url: nodes.map(urlOf),
    token,
    actions: [Switch.type],
    offers: [Ask.type],
  });
  const [west, east] = [await network.addMachine('west'), await network.addMachine('east')];
  const members = new Members(world, certificates);
  members.node(west, options('node-west', lost, kept, isolated));
  members.python(west, options('python-west', lost, isolated, kept));
  members.node(east, options('node-east', isolated, kept, lost));
  members.python(east, { ...options('python-east', kept, isolated, lost), async: true });
  await members.browser(
    west,
    options('page', lost, isolated, kept),
    options('worker', kept, isolated, lost),
  );

  const targets = new Map();
  const clockBounds = new Map(ALL.map((name) => [name, 0]));
  const noteBounds = (entries) => {
    for (const { name, clockBoundMs } of entries) {
      clockBounds.set(name, Math.max(clockBounds.get(name), clockBoundMs ?? 0));
    }
  };
  /** Waits until each member is connected once, to one of `nodes`. Returns where they are. */
  const connectedTo = (...nodes) =>
    world.until(
      `the members are connected to ${nodes.map(({ name }) => name).join(', ')}`,
      async () => {
        await sleep(500);
        const { items } = await api(kept, '/fleets/edge/members').catch(() => ({ items: [] }));
        const joined = items.filter(({ kind }) => kind === 'joined');
        noteBounds(joined);
        const isSettled =
          joined.length === ALL.length &&
          joined.every(({ node }) => nodes.some(({ name }) => name === node));
        return isSettled && Object.fromEntries(joined.map(({ name, node }) => [name, node]));
      },
    );
  const act = async (id, marginMs = MARGIN_MS) => {
    const request = { contract: Switch.type, data: { version: 1 }, marginMs, windowMs: WINDOW_MS };
    const result = await api(kept, '/fleets/edge/actions', request, id);
    targets.set(id, result.at);
    noteBounds(result.members);
    return result;
  };
  /** Returns once the decision to commit is stored, and has had time to reach the members. */
  const decide = async (id, marginMs) => {
    const result = act(id, marginMs);
    result.catch(() => {}); // it is awaited later
    await world.until(
      `all have prepared ${id}`,
      () => members.who('prepare', id).length >= ALL.length,
    );
    const open =
      'SELECT key FROM skein.mesh_operation WHERE decision IS NOT NULL AND result IS NULL';
    await world.until(`${id} is decided`, async () => (await sleep(250), databases.query(open)));
    await sleep(1000);
    return { result };
  };
  const passed = (id) => sleep(Math.max(0, targets.get(id) + WINDOW_MS - Date.now()));
  const allActAndAnswer = async (id) => {
    expect((await act(id)).counts, id).toMatchObject({ invited: 6, committed: 6, insideWindow: 6 });
    await world.until(
      `all have logged ${id}`,
      () => members.who('commit', id).length >= ALL.length,
    );
    const { groups } = await api(kept, '/fleets/edge/mesh/ask', { text: 'What do you run on?' });
    expect(
      Object.fromEntries(groups.map(({ value, members: names }) => [value, names])),
      id,
    ).toEqual({
      node: ['node-east', 'node-west'],
      python: ['python-east', 'python-west'],
      page: ['page'],
      worker: ['worker'],
    });
  };

  await world.until('all members have joined', () => members.who('joined').length === ALL.length);
  expect(new Set(Object.values(await connectedTo(lost, kept, isolated))).size).toBe(3);
  await allActAndAnswer('first');

  // The root's machine vanishes between the decision and the target time. Its members may commit
  // while their lease lasts.
  const duringLoss = await decide('loss', MARGIN_MS);
  await network.unplug(lost.machine);
  await world.stop(lost, 'SIGKILL');
  expect((await duringLoss.result).decision).toBe('commit');
  expect(members.who('commit', 'loss')).toEqual(expect.arrayContaining([...EAST, 'worker']));
  await connectedTo(kept, isolated);
  expect((await act('loss')).decision).toBe('commit'); // repeating the key runs nothing again
  await allActAndAnswer('after-loss');

  // A machine with members is cut off, and their leases end before the target time.
  const duringCut = await decide('cut', LEASE_MS + MARGIN_MS + 2000);
  await network.unplug(west);
  expect((await duringCut.result).counts.committed).toBe(EAST.length);
  await passed('cut');
  expect(members.who('commit', 'cut')).toEqual(EAST);
  expect(members.who('abort', 'cut')).toEqual(WEST);
  await network.plug(west);
  expect(Object.values(await connectedTo(kept, isolated))).toContain(isolated.name);

  // A node loses the cluster but keeps its members, so a halt cannot reach them.
  const duringHalt = await decide('halted', 2 * LEASE_MS + MARGIN_MS + 2000);
  const reconnect = await network.drop(isolated.machine, [
    kept.machine,
    world.nats.machine,
    ...databases.machines,
  ]);
  const halt = await api(kept, '/halts', { scope: 'global' });
  expect((await duringHalt.result).counts.committed).toBe(0);
  await passed('halted');
  expect(members.who('commit', 'halted')).toEqual([]);
  expect(members.who('abort', 'halted')).toEqual(ALL);
  await connectedTo(kept);
  await reconnect();
  const logged = members.log.filter(({ event }) => event !== 'error').length;
  expect((await act('refused')).decision).toBe('abort');
  await expect(api(kept, '/fleets/edge/mesh/ask', { text: 'Anyone?' })).rejects.toThrow('denied');
  expect(members.log.filter(({ event }) => event !== 'error')).toHaveLength(logged);

  expect(
    await api(kept, `/halts/${halt.id.replace('halt/', '')}/resume`, { cluster: true }),
  ).toMatchObject({ over: true });
  await world.until('the halt has ended', () =>
    api(kept, '/fleets/edge/mesh/ask', { text: 'Anyone?' }).catch(() => sleep(500)),
  );
  await allActAndAnswer('last');

  const commits = members.log.filter(({ event }) => event === 'commit');
  expect(
    new Set(commits.map(({ id, member }) => [id, member].join(' '))).size,
    'nobody commits twice',
  ).toBe(commits.length);
  expect(
    commits.filter(
      ({ id, member, time }) => time < targets.get(id) - clockBounds.get(member) - ROUNDING_MS,
    ),
  ).toEqual([]);
  expect(commits.filter(({ id, time }) => time > targets.get(id) + WINDOW_MS)).toEqual([]);
}

describe.skipIf(!hasTools)(
  'with PostgreSQL, NATS, root, Chromium and the Python extras, members in Node, Python and Chromium',
  () => {
    it(
      "act at one instant, answer and obey a halt, through a node's loss and partitions",
      { timeout: 900_000 },
      async () => {
        const fleet = join(import.meta.dirname, 'mesh-anywhere/fleet.ts');
        const world = new World({
          fleet,
          leaseMs: LEASE_MS,
          partitions: 1,
          env: { SKEIN_API_TOKEN: API_TOKEN },
        });
        onTestFinished(() => world.close(), 120_000);
        await scenario(world).catch((error) => {
          console.error(world.logs());
          throw error;
        });
      },
    );
  },
);
