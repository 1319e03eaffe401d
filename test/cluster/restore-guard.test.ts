import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { renameSync, rmSync } from 'node:fs';
import { pipeline } from 'node:stream';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { chatStore } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { RestoreGuard } from '../../src/features/fleet/cluster/users/restore-guard.ts';
import { KeyTable } from '../../src/features/fleet/keys/key-table.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { filesWith } from '../features/fleet/erasure.ts';
import { clusterPlace, runCli } from '../features/fleet/places.ts';
import { chatFleet, restoredDataTests, saveList } from '../features/fleet/restored-data.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { ownServer } from './own-server.ts';

const APPLY = 'skein forget --apply';
const Say = defineContract('say', Type.Object({ from: Type.String(), text: Type.String() }), {
  user: 'from',
  statePerUser: true,
  result: Type.String(),
});
/** Answers with the user's previous text. */
const desk = (onSay = (): unknown => undefined, options = {}) =>
  fleet({
    name: 'shop',
    agents: [
      agent('clerk', { offers: [Say], state: '', ...options }, async (data, ctx) => {
        const before = ctx.state;
        await onSay(data, ctx);
        ctx.setState(data.text);
        return before;
      }),
    ],
  });
const say = (app, from, text = '') => app.call(Say, { from, text });
const forget = async ({ flags }, ...args) =>
  expect(await runCli(['forget', ...args, ...flags])).toMatchObject({ code: 0 });

function distrustRestarts() {
  vi.stubEnv('SKEIN_TRUST_RESTARTS', 'false');
  onTestFinished(() => void vi.unstubAllEnvs());
}

/** Starts a node. `reason` is why it waits, or null if it has started. */
async function start(place, options = {}, definition = desk()) {
  const stop = new AbortController();
  const waiting = Promise.withResolvers();
  const onEvent = ({ change, detail }) => void (change === 'waiting' && waiting.resolve(detail));
  const app = place.open(definition, { ...options, onEvent, signal: stop.signal });
  const abort = () => (stop.abort(), app.catch(({ code }) => code));
  onTestFinished(abort);
  return { app, abort, reason: await Promise.race([waiting.promise, app.then(() => null)]) };
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the database restore guard',
  { timeout: 400_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const psql = ({ cluster }, ...args) =>
      servers.postgres.program('psql', cluster.store, '-1Xqv', 'ON_ERROR_STOP=1', ...args);
    /** Resolves with the query's output, or its error. */
    const sql = (url, query) =>
      servers.postgres.program('psql', url, '-XAtqc', query).then(
        ({ stdout }) => stdout.trim(),
        ({ stderr }) => stderr,
      );
    const readView = (url, view = 'messages') => sql(url, `SELECT count(*) > 0 FROM skein.${view}`);
    async function newPlace() {
      const cluster = await servers.create({ partitions: 2 });
      return { ...clusterPlace(cluster), cluster };
    }
    async function dump(place) {
      const file = `${randomUUID()}.sql`;
      await servers.postgres.program('pg_dump', place.cluster.store, '-f', file);
      return async () => {
        const restored = await newPlace();
        await psql(restored, '-f', file, '-c', 'UPDATE skein.cluster_node SET expires_at = now()');
        return restored;
      };
    }

    restoredDataTests(newPlace, async (place) => {
      const restore = await dump(place);
      return async (list) => {
        const restored = await restore();
        if (list !== null) await forget(restored, '--apply', list);
        return { restored, options: list === null ? { home: place.home } : {} };
      };
    });

    it('lets no handler run and no message be read after a restore, until the list of erased users is applied', async () => {
      const place = await newPlace();
      const first = await place.open(desk(({ text }) => text === 'open' && new Promise(() => {})));
      await say(first, 'ann', 'Quixobar');
      await say(first, 'bob', 'Zanzubar');
      for (const from of ['ann', 'cy']) await first.send(Say, { from, text: 'open' });
      const restore = await dump(place);
      await first.forgetUser('ann');
      await first.close();
      const restored = await restore();
      const messages = () => runCli(['messages', ...restored.flags]);
      expect(JSON.stringify(await messages())).toContain(APPLY);
      const stopped = await start(restored);
      expect(stopped.reason).toEqual(expect.stringContaining(APPLY));
      expect(await stopped.abort()).toBe('closed');

      const handled = [];
      const definition = desk(({ from }) => handled.push(from));
      const nodes = [
        await start(restored, {}, definition),
        await start(restored, { node: 'b' }, definition),
      ];
      expect((await runCli(['status', ...restored.flags])).out).toContain('"nodes"');
      expect((await runCli(['status', ...restored.flags])).out).toContain(APPLY);
      expect(handled).toEqual([]);
      await forget(restored, '--apply', (await saveList(place.flags)).file);
      const [app] = await Promise.all(nodes.map((node) => node.app));
      await app.settled();
      expect(handled).toEqual(['cy']);
      expect(await say(app, 'ann')).toBe('');
      expect(await say(app, 'bob')).toBe('Zanzubar');
      expect((await messages()).code).toBe(0);
    });

    it("runs the compensation of an erased user's unfinished message before the restored fleet starts", async () => {
      const effects = [];
      const definition = desk(async ({ text }, ctx) => {
        if (text !== 'open') return;
        await ctx.step('charge', () => effects.push('charge'));
        ctx.onAbort('refund', () => effects.push('refund'));
        await ctx.sleep(3_600_000);
      });
      const place = await newPlace();
      const first = await place.open(definition);
      await say(first, 'ann', 'Quixobar');
      const { id } = await first.send(Say, { from: 'ann', text: 'open' });
      await expect.poll(() => first.describe(id)).toMatchObject({ state: 'waiting' });
      const restore = await dump(place);
      await first.forgetUser('ann');
      await first.close();
      const app = await (await restore()).open(definition, { home: place.home });
      expect(await say(app, 'ann')).toBe('');
      expect(effects).toEqual(['charge', 'refund', 'refund']);
    });

    it('does not trust the erasure log of a retired or outdated node', async () => {
      const place = await newPlace();
      const old = (node) => ({ node, home: place.cluster.homeOf(node) });
      await (await place.open(desk(), old('retired'))).close();
      const a = await place.open(desk());
      const b = await place.open(desk(), old('b'));
      await say(a, 'ann', 'Quixobar');
      const restore = await dump(place);
      await a.close();
      await b.forgetUser('ann');
      await b.close();
      const restored = await restore();
      const retired = await start(restored, old('retired'));
      expect(retired.reason).toContain('the nodes that ran last');
      await retired.abort();
      const stale = await start(restored, old('a'));
      expect(stale.reason).toMatch(/later erasures: b$/);
      const last = await restored.open(desk(), old('b'));
      expect(await say(await stale.app, 'ann', 'back')).toBe('');
      // The same evidence does not count twice.
      await last.close();
      expect(await say(await restored.open(desk(), old('b')), 'ann')).toBe('back');
    });

    it('lets a restored fleet without end users start degraded, but holds it for the erasure list if it has remote members', async () => {
      const Job = defineContract('job', Type.Object({}));
      const jobs = fleet({
        name: 'shop',
        agents: [agent('worker', { inputs: [Job] }, () => null)],
      });
      const place = await newPlace();
      const first = await place.open(jobs);
      await first.send(Job, {});
      await first.close();
      const restored = await (await dump(place))();
      const app = await restored.open(jobs);
      expect(await app.readiness()).toMatchObject({
        status: 'degraded',
        reasons: [expect.stringContaining(APPLY)],
      });
      await forget(restored, '--none');
      await until(async () => (await app.readiness()).status === 'ready');
      await app.close();

      const { database } = await place.cluster.link();
      await KeyTable.merge(database, 'shop', [
        ['name/kiosk', { key: 'lost', since: 1, issuedAt: 1 }],
      ]);
      const withMembers = await (await dump(place))();
      await KeyTable.merge(database, 'shop', [['key/lost', { ended: 'revoked', at: 2 }]]);
      const node = await start(withMembers, {}, jobs);
      expect(node.reason).toContain(APPLY);
      const list = await saveList(place.flags);
      expect(JSON.parse(list.out).revocations).toEqual([
        { fleet: 'shop', key: 'lost', members: ['kiosk'], at: 2 },
      ]);
      await forget(withMembers, '--apply', list.file);
      expect(await (await node.app).mesh.revoke(['kiosk'])).toMatchObject([{ revokedAt: 2 }]);
    });

    it('distinguishes a restored 0.3.0 dump or snapshot from an in-place upgrade', async () => {
      const place = await newPlace();
      const asEarlier = async (where) => {
        rmSync(join(place.home, 'cluster/shop/erasures.position'));
        await psql(where, '-c', 'DELETE FROM skein.erasure_head');
      };
      const first = await place.open(desk());
      await say(first, 'ann');
      await first.close();
      await asEarlier(place);
      await psql(place, '-c', 'DELETE FROM skein.erasure_origin');
      const restored = await (await dump(place))();
      const upgraded = await place.open(desk());
      await upgraded.forgetUser('ann');
      await upgraded.close();
      const node = await start(restored);
      expect(node.reason).toContain(APPLY);
      await forget(restored, '--none');
      await (await node.app).close();
      await asEarlier(restored);
      expect((await start(restored, { home: place.home })).reason).toContain(APPLY);
    });

    it('lets existing nodes continue after a failover, but makes a new node wait until erasures are reapplied', async () => {
      const place = await ownServer();
      const timeline = () =>
        place.postgres.program(
          'psql',
          place.store,
          '-XAtc',
          'SELECT timeline FROM skein.erasure_origin',
        );
      const running = await place.open(desk());
      await running.forgetUser('bob');
      await place.stop().then(() => place.promote());
      await expect
        .poll(timeline, { interval: 500, timeout: 60_000 })
        .toMatchObject({ stdout: '00000002\n' });
      expect(await say(running, 'ann')).toBe('');
      await running.close();
      await place.stop().then(() => place.promote());
      const fresh = await start(place, { home: newHome() });
      expect(fresh.reason).toContain(APPLY);
      await fresh.abort();
      expect((await start(place)).reason).toBeNull();
    });

    it.each(['a snapshot', 'a new timeline'])(
      'makes a running node erase a user again when the database loses the erasure through %s',
      async (kind) => {
        const place = await ownServer();
        const { postgres } = place;
        const reopens = Promise.withResolvers();
        const onEvent = (event) => event.change === 'waiting' && reopens.resolve(event.detail);
        // The lease outlasts the restore, so the partition reaches the database before a renewal
        // does.
        const leaseMs = 30_000;
        const running = await place.open(desk(), { onEvent, leaseMs });
        await say(running, 'ann', 'Quixobar');
        await postgres.program(
          'pg_basebackup',
          '-d',
          place.store,
          '-D',
          `${postgres.data}.saved`,
          '-N',
          '-c',
          'fast',
        );
        await running.forgetUser('ann');
        await place.stop();
        const list = await saveList(place.flags);
        expect(list.code).toBe(4);
        expect(JSON.parse(list.out).erasures.length).toBe(1);
        expect(list.err).toEqual(expect.stringContaining('PostgreSQL'));
        rmSync(postgres.data, { recursive: true });
        renameSync(`${postgres.data}.saved`, postgres.data);
        const answer = say(running, 'ann').catch(({ code }) => code);
        await (kind === 'a snapshot' ? postgres.run() : place.promote());
        expect(await reopens.promise).toContain('was restored');
        expect(await answer).toBe('unavailable');
        expect(await say(running, 'ann')).toBe('');
      },
    );

    it('blocks startup after a file-level restore if database restarts are distrusted, even once that setting is removed', async () => {
      distrustRestarts();
      const place = await ownServer();
      const outdated = newHome();
      await (await place.open(desk(), { home: outdated })).close();
      const first = await place.open(desk());
      await say(first, 'ann', 'Quixobar');
      await first.close();
      const restore = await place.snapshot({ isCold: true });
      const second = await place.open(desk());
      await second.forgetUser('ann');
      await second.close();
      const list = await saveList(place.flags);
      await restore();
      expect(await readView(place.store)).toContain('may be a restored snapshot');
      const stale = await start(place, { home: outdated });
      expect(stale.reason).toEqual(expect.stringContaining('may be a restored snapshot'));
      expect(await stale.abort()).toBe('closed');
      vi.unstubAllEnvs();
      const fresh = await start(place, { home: newHome() });
      expect(fresh.reason).toContain(APPLY);
      await forget(place, '--apply', list.file);
      expect(await say(await fresh.app, 'ann')).toBe('');
      expect(await readView(place.store)).toBe('t');
    });

    it('needs no operator after a database restart if nodes confirm no loss, restarts are trusted, or there are no end users', async () => {
      distrustRestarts();
      const place = await ownServer();
      const { nats } = (await newPlace()).cluster;
      const expectReady = async (options, definition) => {
        const node = await start(place, { home: newHome(), ...options }, definition);
        expect(node.reason).toBeNull();
        const app = await node.app;
        expect(await app.readiness()).toMatchObject({ status: 'ready' });
        await app.close();
      };
      const jobs = fleet({
        name: 'jobs',
        agents: [agent('worker', { inputs: [defineContract('job', Type.Object({}))] }, () => null)],
      });
      await expectReady({}, jobs);
      const [a, b] = ['a', 'b'].map((node) => ({ node, nats, home: newHome() }));
      const apps = [await place.open(desk(), a), await place.open(desk(), b)];
      await say(apps[0], 'ann', 'Quixobar');
      await apps[0].forgetUser('bob');
      for (const app of apps) await app.close();
      await place.restart();
      const early = await start(place, a);
      expect(early.reason).toMatch(/later erasures: b$/);
      const last = await place.open(desk(), b);
      await (await early.app).close();
      await expectReady({}, jobs);

      await place.restart();
      await expect.poll(() => readView(place.store), { interval: 300, timeout: 30_000 }).toBe('t');
      expect(await say(last, 'ann')).toBe('Quixobar');
      await last.close();
      await expectReady();

      await place.restart();
      await expect(
        place.open(desk(), { store: `${place.store}?skein_trust_restarts=1` }),
      ).rejects.toThrow('true or false');
      await expectReady({ store: `${place.store}?skein_trust_restarts=true` });
      await place.restart();
      expect(await readView(place.store)).toBe('t');
    });

    it("blocks a restored fleet's SQL views until its erasures are repeated, also before any node starts", async () => {
      const place = await newPlace();
      const definition = desk(
        ({ text }, ctx) => {
          ctx.spend({ usd: 1 });
          if (text === 'fail') throw new Error('failed');
        },
        { maxAttempts: 1 },
      );
      const first = await place.open(definition);
      await say(first, 'ann', 'Quixobar');
      await expect(say(first, 'bob', 'fail')).rejects.toThrow('failed');
      const restore = await dump(place);
      await first.forgetUser('ann');
      await first.close();
      const restored = await restore();
      const views = ['messages', 'dead_letters', 'costs', 'ledger'];
      const read = (where = '') =>
        Promise.all(views.map((view) => readView(restored.cluster.store, view + where)));
      expect(await read()).toEqual(
        views.map(() => expect.stringContaining('the fleet shop was restored')),
      );
      expect(await read(" WHERE fleet = 'other'")).toEqual(views.map(() => 'f'));
      await forget(restored, '--apply', (await saveList(place.flags)).file);
      expect(await read()).toEqual(views.map(() => expect.stringContaining('yet to repeat')));
      await restored.open(definition);
      expect(await read()).toEqual(views.map(() => 't'));
    });

    it('lets a read-only role query the SQL views on a replica, except while a node waits for the list of erased users', async () => {
      distrustRestarts();
      const place = await ownServer();
      const { postgres, store } = place;
      const first = await place.open(desk());
      await say(first, 'ann');
      await first.close();
      await sql(
        store,
        'CREATE ROLE reader; GRANT USAGE ON SCHEMA skein TO reader; GRANT SELECT ON skein.messages TO reader',
      );
      const port = await postgres.startReplica('wal_retrieve_retry_interval=200');
      const read = () =>
        sql(
          store.replace(`:${postgres.port}/`, `:${port}/`),
          'SET ROLE reader; SELECT count(*) FROM skein.messages',
        );
      expect(await read()).toBe('1');
      await place.restart();
      const node = await start(place, { home: newHome() });
      await expect.poll(read, { interval: 300, timeout: 30_000 }).toContain(APPLY);
      await forget(place, '--none');
      await node.app;
      await expect.poll(read, { interval: 300, timeout: 30_000 }).toBe('1');
    });

    /** Erases a user, restores, and asks for their data while the node's heartbeat is held back. */
    async function expectNoRead(open, backUp, options) {
      const reopens = Promise.withResolvers();
      const onEvent = (event) => event.change === 'waiting' && reopens.resolve(event.detail);
      const app = await open(desk(undefined, options), { onEvent, leaseMs: 60_000 });
      await say(app, 'ann', 'Quixobar');
      const { id } = await app.send(Say, { from: 'ann', text: 'Quixobar' });
      await app.result(id);
      const restore = await backUp();
      await app.forgetUser('ann');
      // Holding all statements back keeps the connections open, as on an idle node.
      const restored = Promise.withResolvers();
      const refused = Promise.withResolvers();
      // oxlint-disable-next-line typescript/unbound-method -- the spy calls it with its own `this`
      const { query } = Database.prototype;
      const spy = vi
        .spyOn(Database.prototype, 'query')
        .mockImplementation(async function (text, values) {
          const isRecordRead = (text.text ?? text).startsWith('SELECT key, version');
          await (isRecordRead ? restored : refused).promise;
          return query.call(this, text, values).catch((error) => {
            if (error.message.includes('restored')) refused.resolve('refused');
            throw error;
          });
        });
      onTestFinished(() => {
        refused.resolve();
        spy.mockRestore();
      });
      await restore().finally(restored.resolve);
      const result = app.result(id).catch(() => 'failed');
      expect(await Promise.race([result, refused.promise])).toBe('refused');
      expect(await reopens.promise).toContain('was restored');
    }
    async function dumpInPlace(store) {
      const file = `${randomUUID()}.dump`;
      await servers.postgres.program('pg_dump', store, '-Fc', '-f', file);
      return () => servers.postgres.program('pg_restore', '--clean', '-1', '-d', store, file);
    }

    it("blocks reads right after an in-place database restore, before the node's next heartbeat", async () => {
      const place = await newPlace();
      await expectNoRead(place.open, () => dumpInPlace(place.cluster.store));
    });

    it.skipIf(!hasPgBouncer)(
      'blocks reads of a restored database snapshot with PgBouncer',
      async () => {
        const place = await ownServer();
        const pooled = await startPgBouncer(place.postgres, [
          'pool_mode = transaction',
          'server_login_retry = 0',
        ]);
        const open = (definition, options) =>
          place.open(definition, { ...options, store: pooled(place.store) });
        await expectNoRead(open, () => place.snapshot());
      },
    );

    it("blocks reads and SQL views of a region's restored database", async () => {
      const place = await newPlace();
      const eu = await servers.postgres.createDatabase();
      const placement = { region: 'eu' };
      const inRegion = { labels: placement, regionStores: { eu } };
      let app;
      const open = async (definition, options) =>
        (app = await place.open(definition, { ...options, ...inRegion, leaseMs: 15_000 }));
      await expectNoRead(open, () => dumpInPlace(eu), { placement });
      expect(await readView(eu)).toContain('was restored');
      await app.close();
      await psql(place, '-c', 'DELETE FROM skein.cluster_progress');
      await open(desk(undefined, { placement }));
      expect(await say(app, 'ann')).toBe('');
      expect(await readView(eu)).toBe('t');
    });

    it("reopens a running node when a backup from the middle of a chat's deletion is restored", async () => {
      const { definition, support, say: chat } = await chatFleet();
      const place = await ownServer();
      const reasons = [];
      const app = await place.open(definition, {
        onEvent: ({ change, detail }) => change === 'waiting' && reasons.push(detail),
      });
      await chat(app, 'main', 'Quixobar');
      let restore;
      const spy = vi
        .spyOn(RestoreGuard.prototype, 'append')
        .mockImplementation(async function (notes) {
          spy.mockRestore();
          await this.append(notes);
          restore = await place.snapshot();
        });
      await chatStore(app, support).delete('ann', 'main');
      await restore();
      await expect.poll(() => reasons.join(), { timeout: 60_000 }).toContain('was restored');
      expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('Quixobar');
    });

    it('makes a node that was down remove a deleted chat from its policy log when it returns', async () => {
      const { definition, support, say: chat } = await chatFleet();
      const place = await newPlace();
      const logs = (text) => filesWith(join(place.home, 'policy'), text).length;
      const first = await place.open(definition);
      await chat(first, 'main', 'Quixobar');
      await chat(first, 'other', 'Zanzubar');
      await first.close();
      await chatStore(await place.open(definition, { node: 'b' }), support).delete('ann', 'main');
      expect(logs('Quixobar')).toBe(1);
      await place.open(definition);
      expect(logs('Quixobar')).toBe(0);
      expect(logs('Zanzubar')).toBe(1);
    });

    it('lets a starting node survive a database connection timeout', async () => {
      const place = await newPlace();
      const url = new URL(place.cluster.store);
      const { port, hostname } = url;
      let connections = 0;
      const proxy = createServer((socket) => {
        if (connections++ === 0) socket.resume().on('error', () => {});
        else pipeline(socket, connect(Number(port), hostname), socket, () => {});
      });
      await once(proxy.listen(0, hostname), 'listening');
      onTestFinished(() => void proxy.close());
      url.port = proxy.address().port;
      const node = await start(place, { store: url.href });
      expect(node.reason).toEqual(expect.stringContaining('did not answer'));
      expect(await say(await node.app, 'ann')).toBe('');
      await (await node.app).close();
    });
  },
);
