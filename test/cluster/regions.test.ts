import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readClusterStatus } from '../../src/features/fleet/cluster/control/status.ts';
import { startRegions } from '../../src/features/fleet/cluster/regions/start.ts';
import { explainInCluster, pruneCluster } from '../../src/operations/ledger/cluster.ts';
import { verifyCluster } from '../../src/operations/ledger/verify-cluster.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { shard } from '../../src/entry/shards.ts';
import { until } from '../support/poll.ts';
import { readFiles } from '../support/stored-files.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { unpacked } from '../features/fleet/erasure.ts';

const MARKER = 'zanzibarquokka';
const LARGE = 'x'.repeat(70_000);
const [EU, US] = [{ region: 'eu' }, { region: 'us' }];
const fields = Type.Object({ key: Type.String(), text: Type.String() });
const [Case, Relay, Echo, Note, Done] = ['case', 'relay', 'echo', 'note', 'done'].map((name) =>
  defineContract(name, fields, { orderingKey: 'key' }),
);

/** Its source is also the fleet file of a process. */
const clinic = (options = {}) =>
  fleet({
    name: 'clinic',
    agents: [
      agent(
        'vault',
        { offers: [Case], placement: { region: 'eu' }, state: '', maxAttempts: 1 },
        async ({ key, text }, ctx) => {
          if (key === 'recall') return (await ctx.recall(text)).map((found) => found.text);
          if (key === 'fail') throw new Error(text);
          const step = await ctx.step('copy', () => text, { ledger: true });
          ctx.spend({ tokens: 10 });
          const signal = key === 'wait' ? await ctx.waitForSignal('go') : '';
          ctx.learn(text.slice(0, 40));
          ctx.setState(text);
          return step + String(signal);
        },
      ),
      agent(
        'echo',
        { offers: [Echo], outputs: [Done], placement: { region: 'eu' } },
        ({ key, text }, ctx) => {
          ctx.emit(Done, { key, text: `${text} out` });
          return `${text} back`;
        },
      ),
      agent('front', { offers: [Relay, Note] }, async ({ key, text }, ctx) =>
        ctx.message.type === Note.type
          ? (await ctx.recall(text)).map((found) => found.text)
          : ctx.call(Echo, { key, text }),
      ),
    ],
    ...options,
  });

/** As text, and in hexadecimal, UTF-16 and base 64 at each alignment. */
const FORMS = [
  MARKER,
  Buffer.from(MARKER).toString('hex'),
  Buffer.from(MARKER, 'utf16le').toString('latin1'),
  ...['', 'a', 'aa'].map((lead) =>
    Buffer.from(lead + MARKER)
      .toString('base64')
      .slice(4, 16),
  ),
];
const hasMarker = (bytes) => FORMS.some((form) => Buffer.from(bytes).includes(form, 0, 'latin1'));

async function connect(url) {
  const database = await Database.open({ url, connections: 1 });
  onTestFinished(() => database.close());
  return database;
}

async function tablesWithMarker(url) {
  const database = await connect(url);
  const found = [];
  for (const { name } of await database.query(
    "SELECT tablename AS name FROM pg_tables WHERE schemaname = 'skein' ORDER BY 1",
  )) {
    const cells = (await database.query(`SELECT * FROM skein.${String(name)}`)).flatMap((row) =>
      Object.values(row),
    );
    if (
      cells.some((cell) => hasMarker(Buffer.isBuffer(cell) ? unpacked(cell) : JSON.stringify(cell)))
    ) {
      found.push(name);
    }
  }
  return found;
}

function filesWithMarker(home) {
  return readFiles(home)
    .filter(({ bytes }) => hasMarker(bytes))
    .map(({ name }) => name);
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a region with its own database',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    const create = async (settings) => {
      const [cluster, eu] = await Promise.all([
        servers.create({ partitions: 3, ...settings }),
        servers.postgres.createDatabase(),
      ]);
      return { cluster, eu, inEu: { labels: EU, regionStores: { eu } } };
    };

    it("keeps its shards' requests out of the main database, and refuses a shard that could take them out of the region", async () => {
      const { cluster, eu, inEu } = await create({ leaseMs: 60_000, partitions: 5 });
      const request = Type.Object({
        region: Type.Optional(Type.String()),
        key: Type.Optional(Type.String()),
        text: Type.String(),
      });
      const [Fix, Audit] = ['fix', 'audit'].map((name) =>
        defineContract(name, request, { orderingKey: 'key' }),
      );
      const work = ({ key, text }, ctx) => {
        if (key === 'fail' && ctx.runtime.name === 'eu') throw new Error(text);
        return `${ctx.runtime.name} ${text}`;
      };
      const agents = [
        shard('us', { offers: [Fix], kind: 'geographic', scope: US }, work),
        shard('eu', { offers: [Fix, Audit], kind: 'geographic', scope: EU, maxAttempts: 1 }, work),
        shard('spare', { offers: [Fix], kind: 'replica', scope: EU, placement: EU }, work),
        agent('desk', { offers: [Case], placement: EU }, (data, ctx) =>
          ctx.callAll(
            Fix,
            [
              { ...data, ...EU },
              { ...data, ...EU },
            ],
            { concurrency: 1 },
          ),
        ),
      ];
      const us = await cluster.open(clinic({ agents }), {
        node: 'us',
        labels: US,
        regionStores: { us: 'main' },
      });
      const paris = await cluster.open(clinic({ agents }), inEu);
      await cluster.balanced(2);
      const text = MARKER;
      expect(await us.call(Fix, { ...EU, text: text + LARGE })).toContain(text + LARGE);
      expect(await us.call(Fix, { ...EU, key: 'fail', text }, 'once')).toBe(`spare ${text}`);
      await us.send(Audit, { key: 'a', text }, { id: 'audit-1' });
      expect(await us.result('audit-1')).toBe(`eu ${text}`);
      expect(await us.call(Case, { key: 'a', text })).toHaveLength(2);
      expect(await paris.call(Fix, { ...US, text: 'hello' })).toBe('us hello');
      expect(await us.call(Fix, { text: 'anywhere' })).toContain('anywhere');
      await expect(us.call(Fix, { region: 'constructor', text: '' })).rejects.toThrow(
        'no shard takes',
      );
      await Promise.all([us.close(), paris.close()]);
      expect(await tablesWithMarker(eu)).toContain('journal');
      expect(await tablesWithMarker(cluster.store)).toEqual([]);
      expect(filesWithMarker(cluster.homeOf('us'))).toEqual([]);

      const leaking = clinic({ agents: [...agents, shard('anywhere', { offers: [Fix] }, work)] });
      for (const node of [inEu, { labels: US }]) {
        await expect(cluster.open(leaking, node)).rejects.toThrow(
          /region eu has its own database.*shard anywhere/,
        );
      }
    });

    it("keeps its agents' data out of the main database and other regions, even when a node is lost with its disk", async () => {
      const { cluster, eu, inEu } = await create({ leaseMs: 3000 });
      const file = cluster.write(
        'fleet.ts',
        `import * as skein from 'skein';
      const { agent, defineContract, fleet, Type } = skein;
      const fields = Type.Object({ key: Type.String(), text: Type.String() });
      const [Case, Relay, Echo, Note, Done] = ['case', 'relay', 'echo', 'note', 'done'].map((name) => defineContract(name, fields, { orderingKey: 'key' }));
      export default (${clinic.toString().replaceAll(/__\w+__/g, 'skein')})();`,
      );
      const us = await cluster.open(clinic(), { node: 'us', labels: US });
      const first = await cluster.up(file, {
        args: ['--label', 'region=eu'],
        env: { SKEIN_REGION_STORES: `eu=${eu}` },
      });
      await (await us.memory()).learn({ text: 'patients are welcome' });
      const text = `patient ${MARKER} ${LARGE}`;
      const done = await us.send(Case, { key: 'a', text }, `key-${MARKER}`);
      expect(await us.result(done.id)).toBe(text);
      await us.settled();
      expect(await us.signal(done.id, 'go', MARKER)).toBe(false);
      await expect(us.call(Case, { key: 'fail', text: MARKER })).rejects.toThrow(MARKER);
      await us.settled();
      const waiting = await us.send(Case, { key: 'wait', text: MARKER });
      await until(async () => (await us.status()).agents.some(({ suspended }) => suspended === 1));

      await first.kill('SIGKILL');
      rmSync(first.home, { recursive: true });
      const second = await cluster.open(clinic(), { node: 'eu2', ...inEu });
      expect(await us.signal(waiting.id, 'go', MARKER)).toBe(true);
      expect(await us.result(waiting.id)).toBe(MARKER + MARKER);
      await us.settled();
      expect(await us.call(Case, { key: 'recall', text: 'patient' })).toEqual([
        text.slice(0, 40),
        'patients are welcome',
      ]);
      expect(await us.call(Note, { key: 'n', text: 'patient' })).toEqual(['patients are welcome']);
      expect(await us.deadLetters()).toHaveLength(1);
      await expect(us.memory({ region: 'eu' })).rejects.toThrow('has no memory of the region eu');

      await expect
        .poll(() => tablesWithMarker(eu), { timeout: 60_000, interval: 500 })
        .toEqual(['blob', 'journal', 'ledger_entry', 'memory_row', 'record', 'search_message']);
      const memory = await second.memory({ region: 'eu' });
      expect((await memory.forget(memory.engrams().map(({ id }) => id))).erased).toHaveLength(2);
      expect(await tablesWithMarker(eu)).not.toContain('memory_row');
      await us.call(Case, { key: 'b', text: MARKER });
      await us.settled();
      await Promise.all([us.close(), second.close()]);
      expect(filesWithMarker(cluster.homeOf('eu2'))).not.toEqual([]);
      expect(await tablesWithMarker(cluster.store)).toEqual([]);
      expect(filesWithMarker(cluster.homeOf('us'))).toEqual([]);
      expect(
        readFileSync(join(cluster.homeOf('us'), 'cluster/clinic/node.json'), 'utf8'),
      ).not.toContain(eu);
      expect(cluster.events.filter(({ level }) => level === 'error')).toEqual([]);
    });

    it('exchanges large values and shares a budget with other regions, and no operator command omits it silently', async () => {
      const { cluster, eu, inEu } = await create();
      const definition = () => clinic({ budget: { tokens: 10 } });
      const us = await cluster.open(definition(), { node: 'us', labels: US });
      const node = await cluster.open(definition(), { node: 'eu', ...inEu });
      expect(await us.call(Relay, { key: 'k', text: LARGE }, 'relayed')).toBe(`${LARGE} back`);
      expect((await us.outputs()).map(({ message }) => message.data.text)).toEqual([
        `${LARGE} out`,
      ]);
      await expect(us.call(Case, { key: 'fail', text: 'broken' })).rejects.toThrow('broken');
      await us.call(Case, { key: 'a', text: 'costly' });
      await until(
        async () =>
          (await us.readiness()).reasons.some((reason) => reason.startsWith('budget-exhausted')) ||
          void (await us.send(Note, { key: 'n', text: 'n' })),
      );

      const [whole, partial] = [await cluster.link({ regionStores: { eu } }), await cluster.link()];
      const unread =
        /^the region eu \(clinic\/1\) was not read: this process has no URL for its database/;
      const verify = async (link) =>
        (await verifyCluster(link, { partition: null, against: null, keys: null, home: undefined }))
          .value;
      await until(async () => (await verify(whole)).ledgers[1].witnessed > 0);
      expect(await verify(whole)).toMatchObject({
        sound: true,
        ledgers: { length: 3 },
        unreached: [],
      });
      expect(await verify(partial)).toMatchObject({
        sound: false,
        findings: [],
        unreached: [{ problem: expect.stringMatching(unread) }],
      });
      const story = async (link) => (await explainInCluster(link, 'relayed')).value.lines;
      expect((await story(whole)).filter(({ kind }) => kind === 'incomplete')).toEqual([]);
      expect((await story(whole)).length).toBeGreaterThan((await story(partial)).length);
      expect((await story(partial)).at(-1).what).toMatch(unread);
      expect((await readClusterStatus(whole)).partitions[1]).toMatchObject({
        node: 'eu',
        deadLetters: 1,
      });
      expect(await readClusterStatus(partial)).toMatchObject({
        partitions: [{}, { node: 'eu', open: null, deadLetters: null }, {}],
        flow: { status: { budget: { used: { tokens: 10 } } } },
      });
      expect(
        await (await connect(eu)).query('SELECT partition, detail FROM skein.dead_letters'),
      ).toEqual([{ partition: 1, detail: expect.stringContaining('broken') }]);

      const run = async (home, ...args) => {
        const { code, stdout } = await cluster.skein([
          ...args,
          '--home',
          cluster.homeOf(home),
          '--json',
        ]);
        return { code, ...JSON.parse(stdout) };
      };
      const regionOf = ({ findings }) => findings.find(({ about }) => about === 'region eu').state;
      expect(await run('eu', 'dlq')).toMatchObject({
        unreadable: [],
        hosts: expect.arrayContaining([expect.objectContaining({ run: 'host/flow/clinic/1' })]),
      });
      expect(await run('us', 'dlq')).toMatchObject({ unreadable: [expect.stringMatching(unread)] });
      expect(await run('us', 'verify')).toMatchObject({ code: 1, sound: false });
      expect(regionOf(await run('eu', 'doctor'))).toBe('fit');
      expect(regionOf(await run('us', 'doctor'))).toBe('less');

      const given = await run('us', 'status', '--region-store', `eu=${eu}`);
      expect(given.unreached).toEqual([]);
      expect(given.partitions[1].deadLetters).toBe(1);
      const id = await (await node.memory({ region: 'eu' })).learn({ text: 'soon forgotten' });
      expect(await run('eu', 'memory', 'forget', id)).toMatchObject({ code: 0, erased: [id] });

      const prune = async (link) =>
        (await pruneCluster(link, { host: null, before: Date.now(), dryRun: false })).value;
      expect((await prune(partial)).at(-1)).toMatchObject({
        name: 'host/flow/clinic/1',
        error: expect.stringMatching(unread),
      });
      expect((await prune(whole)).at(-1)).toMatchObject({
        name: 'host/flow/clinic/1',
        error: null,
      });
      await Promise.all([us.close(), node.close()]);
      expect((await verify(whole)).ledgers[1]).toMatchObject({
        sound: true,
        pruned: expect.toSatisfy((count) => count > 0),
      });
      expect(
        cluster.events.filter(({ detail }) => /are waiting|run skein verify/.test(detail)),
      ).toEqual([]);
    });

    it('is refused if that database is missing, wrong or outdated', async () => {
      const { cluster, eu, inEu } = await create();
      const other = await servers.postgres.createDatabase();
      const open = (regionStores, labels = EU) => cluster.open(clinic(), { labels, regionStores });
      await expect(open({ ue: eu })).rejects.toThrow(
        'no agent of the fleet clinic has the placement region=ue',
      );
      await expect(open({ eu: cluster.store })).rejects.toThrow(
        'it is the main database of a fleet clinic',
      );
      await expect(open(eu)).rejects.toThrow(
        /^regionStores must be an object of PostgreSQL URLs[^/]*$/,
      );
      const node = await cluster.open(clinic(), inEu);
      await node.call(Case, { key: 'a', text: 'first' });
      await node.close();
      await expect(open(undefined)).rejects.toThrow(
        'this node is in the region eu, but has no URL for its database',
      );
      await expect(open({ eu: other })).rejects.toThrow(
        'is not the database of the region eu: it holds no region',
      );
      await expect(open({ eu: other }, US)).rejects.toThrow('is not the database of the region eu');
      await expect(open({ eu: `${eu}gone` })).rejects.toThrow('has no such database');
      expect(
        await (await connect(other)).query("SELECT 1 FROM pg_tables WHERE schemaname = 'skein'"),
      ).toEqual([]);

      const [own, main] = [await connect(eu), await connect(cluster.store)];
      await own.query('UPDATE skein.host SET commit_sequence = commit_sequence - 1');
      await expect(open({ eu })).rejects.toThrow(
        'lacks commits of the partition clinic/1 that were acknowledged',
      );
      await main.query("DELETE FROM skein.cluster_progress WHERE fleet = 'clinic'");
      await (await open({ eu })).close();

      const second = await create();
      await (
        await second.cluster.open(clinic(), { labels: EU, regionStores: { eu: 'main' } })
      ).close();
      await (await second.cluster.open(clinic(), { labels: EU })).close();
      await expect(second.cluster.open(clinic(), second.inEu)).rejects.toThrow(
        'has stored its data in the main database',
      );
    });

    it('is refused as the first node of a region without its URL, and leaves the choice open', async () => {
      const { cluster, inEu } = await create();
      await expect(cluster.open(clinic(), { labels: EU })).rejects.toThrow(
        'this is the first node of the region eu',
      );
      const node = await cluster.open(clinic(), inEu);
      await node.call(Case, { key: 'a', text: 'first' });
      await node.close();
      const unplaced = fleet({
        name: 'clinic',
        agents: [agent('idle', { offers: [Echo] }, () => null)],
      });
      const other = await create();
      await (await other.cluster.open(unplaced, { labels: EU })).close();
      expect(
        await (await connect(other.cluster.store)).query('SELECT 1 FROM skein.cluster_region'),
      ).toEqual([]);
    });

    it('lets only the lease holder open a partition, and then refuses commits from the previous holder', async () => {
      const { cluster, inEu } = await create();
      const start = async () => {
        const node = await cluster.join('clinic', inEu);
        const regions = await startRegions(node, clinic(), inEu);
        onTestFinished(() => regions.close());
        const host = regions.place({
          name: 'clinic/1',
          labels: EU,
          open: ({ backend }) => backend,
        });
        const backend = await host.open({ lost: new AbortController().signal });
        const store = backend.store({ realm: 'flow', host: 'a'.repeat(12), name: 'clinic/1' });
        const lease = `INSERT INTO skein.cluster_lease VALUES ('clinic', 'clinic/1', $1) ON CONFLICT (fleet, host) DO UPDATE SET session = $1`;
        return {
          lease: () => node.database.query(lease, [node.session]),
          open: () => new Promise((resolve) => store.open(resolve)),
          commit: () =>
            new Promise((resolve) =>
              store.commit({ sequence: 1, writes: [], entries: [] }, resolve),
            ),
        };
      };
      const [a, b] = [await start(), await start()];
      // A node releases a lease that it does not use, so it may have to be given again.
      const take = (one) => until(async () => (await one.lease(), (await one.open()) === null));
      expect(await a.open()).toMatchObject({ code: 'busy' });
      await take(a);
      await take(b);
      expect((await a.commit()).message).toContain('was taken over by another process');
      expect(await b.commit()).toBeNull();
      expect(await a.open()).toMatchObject({ code: 'busy' });
    });
  },
);
