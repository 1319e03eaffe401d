import { chmodSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MeshTables } from '../../src/features/fleet/cluster/mesh/mesh-tables.ts';
import { verifyCluster } from '../../src/operations/ledger/verify-cluster.ts';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  joinMesh,
  Type,
} from '../../src/entry/index.ts';
import { relayTo } from '../runtime/postgres/relay.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { skein } from './control-fleet.ts';

const Switch = defineContract('edge.intent.switch.v1', Type.Object({ to: Type.String() }));
const Ping = defineContract('ping', Type.Object({}));
const plain = fleet({ name: 'edge', agents: [agent('pong', { inputs: [Ping] }, () => {})] });

/** A fleet whose acting agent logs its commits. */
function edge({ options = {}, prepare = (): unknown => undefined, ...more } = {}) {
  const commits = [];
  const commit = ({ to }, _prepared, { member, idempotencyKey }) =>
    void commits.push({ member, to, id: idempotencyKey });
  const gateway = agent('gateway', { actions: [Switch], ...options }, { prepare, commit });
  return { commits, definition: fleet({ name: 'edge', agents: [gateway], ...more }) };
}

/** On a slow machine a member may get the decision after T. The margin doubles until none does. */
async function actInTime(mesh, payload, options = {}) {
  for (let marginMs = 100; ; marginMs *= 2) {
    const result = await mesh.act(Switch, payload, { marginMs, ...options });
    if (result.counts.missed + result.unreachable.length === 0) return result;
  }
}

async function joined(options) {
  const members = await joinMesh({ actions: [Switch], commit() {}, onError() {}, ...options });
  onTestFinished(() => members.leave());
}

const names = (list) => list.map(({ name }) => name).toSorted();
const committed = ({ members }) => names(members.filter(({ outcome }) => outcome === 'committed'));
const count = async ({ database }, from) =>
  (await database.query(`SELECT count(*)::integer AS n FROM ${from}`))[0].n;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the mesh of a cluster',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();
    const create = (options) => servers.create({ leaseMs: 60_000, partitions: 1, ...options });

    it('stays inactive until a member joins, and is then usable from any node or external client', async () => {
      const cluster = await create();
      const [a, b] = [
        await cluster.open(plain, { node: 'a' }),
        await cluster.open(plain, { node: 'b' }),
      ];
      const link = await cluster.link();
      expect(await count(link, "pg_tables WHERE tablename LIKE 'mesh%'")).toBe(0);
      expect(await a.metrics()).not.toContain('skein_cluster_mesh');

      const got = [];
      await joined({
        home: a.home,
        members: ['x', 'y'],
        commit: ({ to }, _, ctx) => got.push([ctx.idempotencyKey, to.length]),
      });
      expect((await b.mesh.members()).filter(({ kind }) => kind === 'joined')).toMatchObject([
        { name: 'x', node: 'a' },
        { name: 'y', node: 'a' },
      ]);
      // Three times the server's max_payload.
      const large = await actInTime(b.mesh, { to: 'é'.repeat(1_500_000) });
      expect(got.filter(([id]) => id === large.id)).toEqual(
        [large.id, large.id].map((id) => [id, 1_500_000]),
      );
      const { mesh } = await connectFleet({
        store: cluster.store,
        nats: cluster.nats,
        home: cluster.directory,
      });
      expect(committed(await actInTime(mesh, { to: 'green' }))).toEqual(['x', 'y']);
      expect((await link.owners()).map(({ host }) => host)).toEqual(['edge']);
    });

    it('runs on one node without NATS, deduplicates an action across a restart, and records it in the ledger', async () => {
      const cluster = await create();
      const { definition, commits } = edge();
      const open = () => cluster.open(definition, { node: 'a', nats: undefined });
      let node = await open();
      const [link, idempotencyKey] = [await cluster.link(), 'it\'s "odd" é'];
      expect(committed(await actInTime(node.mesh, { to: 'blue' }))).toEqual(['gateway@a']);
      const first = await node.mesh.act(Switch, { to: 'green' }, { idempotencyKey });
      await node.close();
      node = await open();
      expect(await node.mesh.act(Switch, { to: 'green' }, { idempotencyKey })).toEqual(first);
      await expect(node.mesh.act(Switch, { to: 'red' }, { idempotencyKey })).rejects.toThrow(
        /already used/,
      );
      expect(commits.filter(({ id }) => id === idempotencyKey)).toHaveLength(
        first.counts.committed,
      );

      await until(async () => (await count(link, 'skein.mesh_operation WHERE NOT recorded')) === 0);
      const entries = await link.database.query(
        "SELECT body FROM skein.ledger WHERE body->>'operation' = $1",
        [idempotencyKey],
      );
      expect(entries.map(({ body }) => body.part).toSorted()).toEqual([
        'begin',
        'decision',
        'result',
      ]);
      const { value } = await verifyCluster(link, {
        partition: null,
        against: null,
        keys: null,
        home: undefined,
      });
      expect(value.sound).toBe(true);
      expect(value.ledgers.length).toBe(1);
    });

    it('acts across nodes without NATS, from a node and from a client', async () => {
      const cluster = await create();
      const { definition, commits } = edge();
      const open = (node) => cluster.open(definition, { node, nats: undefined });
      const [a, b] = [await open('a'), await open('b')];
      await joined({ home: a.home, members: ['x'] });
      await until(async () => (await b.mesh.members()).length === 3);

      const result = await actInTime(b.mesh, { to: 'blue' });
      expect(committed(result)).toEqual(['gateway@a', 'gateway@b', 'x']);
      expect(commits.filter(({ id }) => id === result.id)).toHaveLength(2);
      const client = await connectFleet({ store: cluster.store, home: cluster.directory });
      expect(committed(await actInTime(client.mesh, { to: 'green' }))).toEqual([
        'gateway@a',
        'gateway@b',
        'x',
      ]);
    });

    it("runs an agent's actions only on nodes with its labels, heals the agent from another node, and obeys its halt", async () => {
      const cluster = await create();
      let isBroken = false;
      const prepare = (_, { member }) =>
        isBroken && member === 'gateway@b' ? Promise.reject(new Error('broken')) : null;
      const { definition, commits } = edge({ options: { placement: { tier: 'edge' } }, prepare });
      await cluster.open(definition, { node: 'a', labels: { tier: 'edge' } });
      await cluster.open(definition, { node: 'b', labels: { tier: 'edge', zone: 'two' } });
      const { mesh } = await cluster.open(definition, { node: 'c' });
      expect(committed(await actInTime(mesh, { to: 'all' }))).toEqual(['gateway@a', 'gateway@b']);
      expect(committed(await actInTime(mesh, { to: 'one' }, { labels: { zone: 'two' } }))).toEqual([
        'gateway@b',
      ]);

      isBroken = true;
      await until(async () => {
        expect((await mesh.act(Switch, { to: 'broken' }, { quorum: 1 })).decision).toBe('abort');
        return (await mesh.members()).some(({ state }) => state === 'quarantined');
      });
      isBroken = false;
      expect(await mesh.heal()).toEqual(['gateway@b']);

      await until(
        async () =>
          (await skein(cluster, ['halt', 'agent/gateway', '--store', cluster.store])).json
            .everybody,
      );
      const { decision, counts } = await mesh.act(Switch, { to: 'halted' });
      expect(decision).toBe('abort');
      expect(counts.committed).toBe(0);
      expect(commits.filter(({ to }) => ['halted', 'broken'].includes(to))).toEqual([]);
    });

    it('runs only local operations until a root node is available again', async () => {
      const cluster = await create();
      const { definition } = edge();
      const [a, b] = [
        await cluster.open(definition, { node: 'a' }),
        await cluster.open(definition, { node: 'b' }),
      ];
      const deaf = await cluster.join('edge'); // it gets the root's lease, and runs no root
      await deaf.database.query('UPDATE skein.mesh_root SET session = $1, term = term + 1', [
        deaf.session,
      ]);
      const isRoot = async (node) => (await node.metrics()).includes('skein_cluster_mesh_root 1');
      await until(async () => !(await isRoot(a)) && !(await isRoot(b)));
      const waiting = actInTime(b.mesh, { to: 'all' }, { timeoutMs: 100_000 });
      expect(committed(await actInTime(a.mesh, { to: 'here' }, { local: true }))).toEqual([
        'gateway@a',
      ]);
      await deaf.close();
      expect(committed(await waiting)).toEqual(['gateway@a', 'gateway@b']);
    });

    it('finishes an operation under a new root node, and lists, quarantines and heals the members of another node', async () => {
      const cluster = await create();
      const [started, gate] = [Promise.withResolvers(), Promise.withResolvers()];
      const prepare = ({ to }, ctx) =>
        to === 'stale' ? ctx.conflict('already newer') : (started.resolve(), gate.promise);
      const { definition, commits } = edge({ prepare });
      const root = await cluster.open(definition, { node: 'a' });
      const { mesh } = await cluster.open(definition, { node: 'b' });
      await cluster.open(definition, { node: 'c' });
      await until(async () => (await mesh.members()).length === 3);
      expect(await root.metrics()).toContain('skein_cluster_mesh_root 1');
      const acting = mesh.act(
        Switch,
        { to: 'green' },
        { members: ['sector/b', 'sector/c'], outcomes: 'exceptions', marginMs: 2000 },
      );
      await started.promise;
      await root.close();
      gate.resolve();
      const { decision, counts } = await acting;
      expect(decision).toBe('commit');
      expect(counts.prepared).toBe(2);
      expect(counts.committed).toEqual(commits.length);

      await mesh.act(Switch, { to: 'stale' }, { members: ['sector/c'] });
      expect(await mesh.quarantine(['sector/b', 'sector/c'])).toEqual(['gateway@b']);
      expect(await mesh.status()).toMatchObject({
        mode: 'EMERGENCY',
        conflicts: [{ member: 'gateway@c', detail: 'already newer' }],
      });
      expect(await mesh.heal()).toEqual(['gateway@b', 'gateway@c']);
      expect(await mesh.status()).toMatchObject({ active: 2, conflicts: [] });
    });

    it('commits nothing on a node that loses its lease before the target time', async () => {
      const cluster = await create({ leaseMs: 2000 });
      const url = new URL(cluster.store);
      const relay = await relayTo(Number(url.port));
      url.port = String(relay.port);
      const prepare = (_, { member }) =>
        void (member === 'gateway@b' && (relay.repliesToLose = Infinity));
      const { definition, commits } = edge({ prepare });
      const a = await cluster.open(definition, { node: 'a' });
      const b = await cluster.open(definition, { node: 'b', store: url.href });
      await joined({
        home: b.home,
        members: ['process'],
        commit: (_payload, _prepared, ctx) => commits.push({ id: ctx.idempotencyKey }),
      });
      // On a slow machine the lease may end before the decision, or the joined process may hear of
      // that only after T.
      for (let marginMs = 2000; ; marginMs *= 2) {
        const { id, decision, counts } = await a.mesh.act(Switch, { to: 'green' }, { marginMs });
        const members = commits.filter((commit) => commit.id === id).map(({ member }) => member);
        expect(members).not.toContain('gateway@b');
        if (
          decision === 'commit' &&
          counts.invited === 3 &&
          members.length === 1 &&
          members[0] === 'gateway@a'
        ) {
          break;
        }
        relay.repliesToLose = 0;
        await until(async () => (await a.mesh.members()).length === 3);
      }
      relay.repliesToLose = 0;
    });

    it('stores its operations encrypted, and prunes them after the retention but not within a day', async () => {
      const cluster = await create();
      const key = cluster.write('key', 'ab'.repeat(32));
      chmodSync(key, 0o600);
      const { definition } = edge({ retention: { maxAgeMs: 1000 } });
      const open = () =>
        cluster.open(definition, { node: 'a', security: { keySource: `file:${key}` } });
      const first = await open();
      const link = await cluster.link();
      const act = (node, idempotencyKey) =>
        node.mesh.act(Switch, { to: 'green' }, { idempotencyKey });
      await act(first, 'secret old');
      await link.database.query(
        "UPDATE skein.mesh_operation SET finished_at = now() - interval '25 hours'",
      );
      const young = await act(first, 'secret young');
      await link.database.query(
        "UPDATE skein.mesh_operation SET finished_at = finished_at - interval '23 hours'",
      );
      expect(JSON.stringify(await link.database.query('TABLE skein.mesh_operation'))).not.toMatch(
        /secret|gateway@|switch\.v1/,
      );
      await first.close();
      const second = await open();
      await until(async () => (await count(link, 'skein.mesh_operation')) === 1);
      expect(await act(second, 'secret young')).toEqual(young);
    });

    it('keeps the first commit or abort decision of an operation, and refuses writes from a former root node', async () => {
      const cluster = await create();
      const nodes = [await cluster.join('edge'), await cluster.join('edge')];
      const [a, b] = await Promise.all(nodes.map((node) => MeshTables.open(node)));
      const [id, begin] = ['\0\uD800'.repeat(5000), { run: 'r' }];
      const [commit, abort] = [{ decision: 'commit' }, { decision: 'abort' }];
      expect(await a.claim()).toBe(1);
      expect(await b.claim()).toBeNull();
      await a.store(id, { begin }, 1);
      await a.store('local', { begin }, null);
      await a.resign();
      expect(await b.claim()).toBe(2);
      expect(await b.unfinished()).toEqual([id]);
      await expect(a.store(id, { decision: commit }, 1)).rejects.toThrow('no longer the root');
      expect(await b.store(id, { decision: abort }, 2)).toEqual({ begin, decision: abort });
      expect(await b.store(id, { decision: commit }, 2)).toEqual({ begin, decision: abort });
      await nodes[0].close();
      expect((await b.unfinished()).toSorted()).toEqual([id, 'local']);
    });
  },
);
