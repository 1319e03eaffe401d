import { describe, expect, it, onTestFinished } from 'vitest';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  joinMesh,
  Type,
} from '../../src/entry/index.ts';
import { command } from '../features/fleet/mesh/meshes.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { remote, skein } from './control-fleet.ts';

const Switch = defineContract('switch', Type.Object({ to: Type.String() }));
const edge = (instances, handlers) =>
  fleet({
    name: 'edge',
    agents: [agent('gateway', { actions: [Switch], instances }, { commit() {}, ...handlers })],
  });
const ids = (members) => members.map(({ node, name }) => `${node}:${name}`).toSorted();
const quarantined = async ({ mesh }) =>
  ids((await mesh.members()).filter(({ state }) => state === 'quarantined'));

async function joined({ home }, members, handlers) {
  const process = await joinMesh({
    home,
    members,
    actions: [Switch],
    commit() {},
    onError() {},
    ...handlers,
  });
  onTestFinished(() => process.leave());
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, members on several nodes',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    const create = () => servers.create({ leaseMs: 60_000, partitions: 1 });

    it('obey natural-language commands, and stay quarantined across a root change and a node restart', async () => {
      const cluster = await create();
      const definition = edge(2, { prepare: (_, ctx) => ctx.conflict('already newer') });
      let a = await cluster.open(definition, { node: 'eu-1' });
      const b = await cluster.open(definition, { node: '2' });
      await until(async () => (await b.mesh.members()).length === 4);
      const say = async (text) => {
        const { json } = await skein(cluster, ['mesh', text, ...remote(cluster)]);
        return json.says?.join('\n') ?? `refused: ${json.what}`;
      };
      await b.mesh.act(Switch, { to: 'old' }, { members: ['gateway.1@eu-1'] });
      expect(await say('freeze everything except sector 2')).toContain('(2 of 4 members)');
      expect(await say('do it')).toBe('quarantined: gateway.2@eu-1');
      const { database } = await cluster.link();
      await until(
        async () =>
          (await database.query("SELECT 1 FROM skein.ledger WHERE body->>'quarantined' = '2'"))
            .length === 1,
      );

      expect(await a.metrics()).toContain('skein_cluster_mesh_root 1');
      await a.close();
      a = await cluster.open(definition, { node: 'eu-1', home: cluster.homeOf('new-disk') });
      await until(async () => (await b.mesh.members()).length === 4);
      expect(await say("what's happening in sector eu-1?")).toContain('0 of 2 members up');
      expect(
        (await a.mesh.act(Switch, { to: 'new' }, { members: ['sector/eu-1'] })).counts.quarantined,
      ).toBe(2);
      expect((await say('who is slow?')).split('\n')).toHaveLength(3);
      expect(await say('any conflicts?')).toContain('gateway.1@eu-1, DATA_CONTRADICTION');
      await say('heal them and then freeze cluster 2/1 except gateway.2@2');
      expect(await say('do it')).toBe('released: gateway.1@eu-1\nquarantined: gateway.1@2');

      await database.query(
        'ALTER TABLE skein.mesh_sector ADD CONSTRAINT refused CHECK (false) NOT VALID',
      );
      await expect(b.mesh.heal(['sector/eu-1'])).rejects.toThrow('sector/eu-1 could not store it');
      await database.query('ALTER TABLE skein.mesh_sector DROP CONSTRAINT refused');
      await until(async () =>
        (await b.mesh.status()).sectors.every(({ storeError }) => storeError === undefined),
      );
      await a.close();
      await cluster.open(definition, { node: 'eu-1' });
      await until(async () => (await b.mesh.members()).length === 4);
      expect(await quarantined(b)).toEqual(['2:gateway.1@2']);
    });

    it('have their quarantines in the ledger, even if their node is killed first and never returns', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const source = `import { agent, defineContract, fleet, Type } from 'skein';
      const Switch = defineContract('switch', Type.Object({ to: Type.String() }));
      export default fleet({ name: 'edge', agents: [agent('gateway', { actions: [Switch], instances: 2 }, { commit() {} })] });`;
      const file = cluster.write('fleet.ts', source);
      const owner = await cluster.up(file, { node: 'a' });
      const b = await cluster.up(file, { node: 'b' });
      const { database } = await cluster.link();
      const client = await connectFleet({ home: b.home, name: 'edge' });
      await until(async () => (await client.mesh.members()).length === 4);

      // The partition can commit nothing while its journal is locked.
      await database.transaction(async (transaction) => {
        await transaction.query('LOCK TABLE skein.journal IN EXCLUSIVE MODE');
        await client.mesh.quarantine(['gateway.1@b']);
        await client.mesh.quarantine(['gateway.2@b']);
        await Promise.all([owner.kill('SIGKILL'), b.kill('SIGKILL')]);
      });

      await cluster.open(edge(2), { node: 'c' });
      const query =
        "SELECT body->>'quarantined' AS count FROM skein.ledger WHERE body->>'sector' = 'sector/b' ORDER BY 1";
      await expect.poll(() => database.query(query)).toEqual([{ count: '1' }, { count: '2' }]);
    });

    it('commit once in each cascade, phase after phase', async () => {
      const cluster = await create();
      const commits = [];
      const handlers = (node) => ({
        prepare: ({ to }, { member }) =>
          to === 'bad' && member.endsWith('@b') ? Promise.reject(new Error('no')) : null,
        commit: (_payload, _prepared, { member, idempotencyKey: id }) =>
          void commits.push({ id, node, name: member }),
      });
      const a = await cluster.open(edge(31, handlers('a')), { node: 'a' });
      const b = await cluster.open(edge(31, handlers('b')), { node: 'b' });
      await joined(a, ['cache'], handlers('a'));
      await joined(b, ['cache'], handlers('b'));
      const prepare = () => new Promise((resolve) => setTimeout(resolve, 600)); // class E
      await joined(b, ['slow'], { ...handlers('b'), prepare });
      const { mesh } = await connectFleet({
        store: cluster.store,
        nats: cluster.nats,
        home: cluster.directory,
      });
      await until(async () => (await mesh.members()).length === 65);
      const everyone = ids(await mesh.members());

      /** On a slow machine a member may miss T. The margin doubles until none does. */
      const cascade = async (strategy, marginMs = 100) => {
        commits.length = 0;
        const options = {
          strategy,
          marginMs,
          quorum: 1,
          idempotencyKey: `${strategy} ${marginMs}`,
        };
        const outcome = await mesh.cascade(Switch, { to: strategy }, options);
        const results = outcome.phases.map(({ result }) => result);
        if (results.some(({ counts }) => counts.missed > 0)) {
          return (await mesh.heal(), cascade(strategy, 2 * marginMs));
        }
        expect(await b.mesh.cascade(Switch, { to: strategy }, options)).toEqual(outcome);
        expect(outcome.completed).toBe(true);
        expect(ids(commits)).toEqual(everyone);
        expect(commits.map(({ id }) => id)).toEqual(
          results.flatMap(({ id, members }) => members.map(() => id)),
        );
        return Object.fromEntries(
          outcome.phases.map(({ name, result }) => [name, ids(result.members)]),
        );
      };
      expect(await cascade('parallel')).toEqual({ members: everyone });
      const wave = await cascade('wave');
      expect(wave).toMatchObject({
        sectors: ['a:cache', 'b:cache'],
        clusters: { length: 5 },
        members: { length: 58 },
      });
      const classes = await cascade('priority-first');
      expect([...(classes['class E'] ?? []), ...(classes.others ?? [])]).toContain('b:slow');

      commits.length = 0;
      const flags = ['--strategy', 'wave', '--member', 'gateway', ...remote(cluster)];
      const { code, out } = await command(
        cluster.directory,
        'mesh',
        'act',
        'switch',
        '{"to":"bad"}',
        ...flags,
      );
      const json = JSON.parse(out);
      expect(code).toBe(1);
      expect(json.phases.length).toBe(1);
      expect(json.skipped.length).toBe(60);
      expect(commits).toEqual([]);
    });
  },
);
