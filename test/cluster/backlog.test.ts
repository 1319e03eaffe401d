import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { connectFleet } from '../../src/entry/fleet.ts';
import { backlogTests, Job, shop } from '../features/fleet/backlog.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  "with PostgreSQL and NATS, a stopped cluster's backlog",
  { timeout: 120_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const queueing = { name: 'shop', queueWhenDown: true };
    backlogTests(async () => clusterPlace(await servers.create({ partitions: 2 })));

    it("is encrypted with the fleet's key, and also accepts messages sent through a node's state directory", async () => {
      const cluster = await servers.create({ partitions: 2 });
      const place = clusterPlace(cluster, {
        keySource: `file:${cluster.write('key', randomBytes(32).toString('base64'))}`,
      });
      const client = await place.connect(queueing);
      await expect(client.send(Job, { n: 0 })).rejects.toThrow('nothing was queued: start it once');
      await (await place.open(shop())).close();
      await client.send(Job, { n: 'secret' }, { id: 'secret-1' });
      await (
        await connectFleet({ home: place.home, ...queueing })
      ).send(Job, { n: 'secret' }, { id: 'secret-2' });
      const keyless = await place.connect({ ...queueing, security: undefined });
      await expect(keyless.send(Job, { n: 'secret' })).rejects.toMatchObject({
        code: 'key-missing',
      });
      const rows = () =>
        cluster.link().then(({ database }) => database.query('SELECT * FROM skein.fleet_backlog'));
      const stored = await rows();
      expect(stored.length).toBe(2);
      expect(JSON.stringify(stored).includes('secret')).toBe(false);

      const handled = [];
      const nodes = await Promise.all(
        ['a', 'b'].map((node) => place.open(shop(handled), { node })),
      );
      expect(await nodes[0].result('secret-1')).toBe('secret');
      expect(await nodes[1].result('secret-2')).toBe('secret');
      await expect.poll(rows).toEqual([]);
      expect(handled).toHaveLength(2);
    });

    it('fails no request whose connection to the database is lost', async () => {
      const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
      const place = clusterPlace(cluster);
      const app = await place.open(shop());
      const { database } = await cluster.link();
      const lookups =
        "FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%fleet_backlog%id_hash%'";
      for (const caller of [app, await place.connect()]) {
        const [a, b] = [
          await caller.send(Job, { n: 'wait' }),
          await caller.send(Job, { n: 'wait' }),
        ];
        const { answers } = await database.transaction(async (transaction) => {
          await transaction.query(
            'SET LOCAL idle_in_transaction_session_timeout = 0; LOCK TABLE skein.fleet_backlog',
          );
          const asked = Promise.allSettled([
            caller.signal(a.id, 'go', 7),
            caller.cancel(b.id),
            caller.result('unknown'),
          ]);
          await until(async () => (await database.query(`SELECT 1 ${lookups}`, [])).length >= 3);
          await database.query(`SELECT pg_terminate_backend(pid, 60000) ${lookups}`, []);
          return { answers: asked };
        });
        expect(await answers).toMatchObject([
          { value: true },
          { status: 'fulfilled' },
          { reason: { code: 'not-found' } },
        ]);
        expect(await caller.result(a.id)).toBe(7);
        await expect(caller.result(b.id)).rejects.toMatchObject({ code: 'cancelled' });
      }
    });

    it("refuses messages if a region's data must stay in that region's own database", async () => {
      const place = clusterPlace(await servers.create({ partitions: 2 }));
      const inEu = {
        labels: { region: 'eu' },
        regionStores: { eu: await servers.postgres.createDatabase() },
      };
      await (await place.open(shop([], { placement: { region: 'eu' } }), inEu)).close();
      await expect((await place.connect(queueing)).send(Job, { n: 1 })).rejects.toThrow(
        'region eu must stay out of the main database',
      );
    });

    it('imports tasks that were queued in a state directory before it joined the cluster', async () => {
      const place = clusterPlace(await servers.create({ partitions: 1 }));
      const { id } = await (
        await connectFleet({ home: place.home, ...queueing })
      ).send(Job, { n: 'moved' });
      const app = await place.open(shop());
      await expect.poll(() => app.result(id)).toBe('moved');
    });
  },
);
