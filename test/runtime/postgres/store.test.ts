import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openEngine } from '../../../src/features/fleet/engine/open.ts';
import { agent, defineContract, Type } from '../../../src/entry/index.ts';
import { Database, postgresBackend, PostgresStore } from '../../../src/runtime/postgres/index.ts';
import { recordsConformance } from '../../core/ports/records.ts';
import { storeConformance } from '../../core/ports/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { relayTo } from './relay.ts';
import { hasPostgres, usePostgres } from './server.ts';

const open = (store) => promisify(store.open.bind(store))();
const close = (store) => new Promise((resolve) => store.close(resolve));
const newHost = () => ({ realm: 'test', host: randomBytes(6).toString('hex'), name: 'orders' });

function commit(store, sequence) {
  const writes = [{ actor: 'work', table: 'item', key: `k${sequence}`, version: 1, value: '1' }];
  const entries = [{ kind: 'decision', id: '1'.repeat(32), causation: null, time: 1, body: '{}' }];
  return promisify(store.commit.bind(store))({ sequence, writes, entries });
}

describe.skipIf(!hasPostgres)('with PostgreSQL,', () => {
  const server = usePostgres();
  let url;
  let database;
  beforeAll(
    async () =>
      void (database = await Database.open({ url: (url = await server().createDatabase()) })),
  );
  afterAll(() => database.close());

  const bench = () => {
    const place = newHost();
    const stores = [];
    const crash = (store) => {
      store.abandon();
      return close(store);
    };
    const takeOver =
      'UPDATE skein.host SET incarnation = incarnation + 1, holder = NULL WHERE host = $1';
    return {
      store: () => stores[stores.push(new PostgresStore({ database, ...place })) - 1],
      crash,
      async worst(store) {
        await server().kill();
        await server().run();
        await crash(store);
      },
      breakNextCommit: () => database.query(takeOver, [place.host]),
      wait: (promise) => promise,
      dispose: () => Promise.all(stores.map(crash)),
    };
  };
  storeConformance('a logical host', bench);
  recordsConformance('a logical host', bench);

  it('a former lease holder can neither commit nor reopen the store', async () => {
    const place = { database, ...newHost() };
    let lease = 'old';
    const [old, next] = ['old', 'next'].map(
      (who) => new PostgresStore({ ...place, mayOpen: async () => lease === who }),
    );
    await open(old);
    await commit(old, 1);
    lease = 'next';
    await open(next);
    await expect(commit(old, 2)).rejects.toThrow(/taken over by another process/);
    await expect(open(old)).rejects.toMatchObject({ code: 'busy' });
    await close(old);
    await commit(next, 1);
    expect((await open(next)).records.map(({ key }) => key)).toEqual(['k1']);
  });

  describe('hosts that commit at the same time', () => {
    const transactionsOf = (places) =>
      database.query(
        `SELECT r.xmin::text AS id FROM skein.record r JOIN skein.host h ON h.id = r.host WHERE h.host = ANY ($1) AND key = 'k1'`,
        [places.map(({ host }) => host)],
      );
    async function opened(places) {
      const stores = [];
      for (const place of places) {
        await open(
          stores[
            stores.push(new PostgresStore({ database, ...place, mayOpen: async () => true })) - 1
          ],
        );
      }
      onTestFinished(() => Promise.all(stores.map(close)));
      return stores;
    }

    it('share one transaction, which excludes a host that has lost its lease', async () => {
      const places = [newHost(), newHost(), newHost()];
      const [former, ...stores] = await opened([places[0], ...places]);
      const [fenced, ...results] = await Promise.allSettled(
        [former, ...stores].map((store) => commit(store, 1)),
      );
      expect(fenced.reason.message).toMatch(/taken over by another process/);
      expect(results.map(({ value }) => value)).toEqual([1, 1, 1]);
      const [{ id }, ...others] = await transactionsOf(places);
      expect(others).toEqual([{ id }, { id }]);
      for (const store of stores) {
        expect(await promisify(store.read.bind(store))(0, 10)).toHaveLength(1);
      }
    });

    it("succeed even if another host's commit is refused", async () => {
      const [refused, other] = await opened([newHost(), newHost()]);
      const writes = [
        {
          actor: 'work',
          table: 'item',
          key: randomBytes(5000).toString('hex'),
          version: 1,
          value: '1',
        },
      ];
      const tooLong = promisify(refused.commit.bind(refused))({ sequence: 1, writes, entries: [] });
      expect(await Promise.allSettled([tooLong, commit(other, 1)])).toMatchObject([
        { reason: { isRefusal: true } },
        { value: 1 },
      ]);
    });

    it('do not wait for another host whose row is locked', async () => {
      const places = [newHost(), newHost()];
      const [locked, other] = await opened(places);
      const { waiting } = await database.transaction(async (transaction) => {
        await transaction.query('SELECT 1 FROM skein.host WHERE host = $1 FOR UPDATE', [
          places[0].host,
        ]);
        const first = commit(locked, 1);
        expect(await commit(other, 1)).toBe(1);
        expect(await commit(other, 2)).toBe(2);
        return { waiting: first };
      });
      expect(await waiting).toBe(1);
    });
  });

  it('a commit whose reply was lost is acknowledged and stored once, and one during a restart waits', async () => {
    const relay = await relayTo(server().port);
    const behind = await Database.open({ url: url.replace(/:\d+\//, `:${relay.port}/`) });
    onTestFinished(() => behind.close());
    const store = new PostgresStore({ database: behind, ...newHost() });
    await open(store);
    relay.repliesToLose = 1;
    expect(await commit(store, 1)).toBe(1);
    expect(relay.repliesToLose).toBe(0);
    await server().kill();
    const waiting = commit(store, 2);
    await server().run();
    expect(await waiting).toBe(2);
    expect(await promisify(store.read.bind(store))(0, 10)).toHaveLength(2);
  });

  it('a database that has lost acknowledged commits or ledger entries is reported', async () => {
    const place = newHost();
    const store = new PostgresStore({ database, ...place });
    await open(store);
    await commit(store, 1);
    const [{ id }] = await database.query(
      'UPDATE skein.host SET commit_sequence = 0 WHERE host = $1 RETURNING id',
      [place.host],
    );
    await expect(commit(store, 2)).rejects.toThrow(/asynchronous standby/);
    await database.query('DELETE FROM skein.ledger_entry WHERE host = $1', [id]);
    await expect(open(store)).rejects.toMatchObject({ code: 'corrupt' });
  });

  it('a flow continues on a machine with an empty disk, with its steps, large payloads and keys', async () => {
    const Order = defineContract('order', Type.Object({ text: Type.String() }));
    let steps = 0;
    const waiting = Promise.withResolvers();
    const bill = agent('bill', { inputs: [Order] }, async ({ text }, ctx) => {
      const step = await ctx.step('count', () => (steps += 1));
      waiting.resolve();
      return [step, text.length, await ctx.waitForSignal('go')];
    });
    const start = async () => {
      const home = temporaryDirectory('node');
      const backend = postgresBackend({
        database,
        owner: 'shop',
        lost: new AbortController().signal,
      });
      const flow = await openEngine(
        { name: 'shop', home, inputs: [Order], outputs: [], agents: [bill] },
        { fleet: 'shop', backend },
      );
      onTestFinished(() => flow.close());
      return { flow, home };
    };
    const order = { text: '\0é'.repeat(500_000) };
    const first = await start();
    const { id } = await first.flow.send(Order, order, 'order-1');
    await waiting.promise;
    await first.flow.close();
    expect(
      readdirSync(first.home, { recursive: true }).filter((path) => /store\.db|blobs/.test(path)),
    ).toEqual([]);

    const { flow } = await start();
    expect(await flow.send(Order, order, 'order-1')).toMatchObject({ id });
    await flow.signal(id, 'go', 19.99);
    expect(await flow.result(id)).toEqual([1, 1_000_000, 19.99]);
  });
});
