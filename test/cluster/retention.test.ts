import { describe, expect, it } from 'vitest';
import { expireClaims } from '../../src/features/fleet/cluster/memory/memory-claims.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { cli } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { retentionTests } from '../features/fleet/retention.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

/** Idempotency keys stay for a day by the database's clock. */
const KEYS = ['record host/seen', 'fleet_key'];

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, history retention',
  { timeout: 600_000 },
  () => {
    const servers = useCluster();

    async function newPlace(partitions = 2) {
      const cluster = await servers.create({ partitions });
      let link;
      const query = async (text) => (await (link ??= cluster.link())).database.query(text);
      return {
        ...clusterPlace(cluster),
        cluster,
        query,
        // The ring of the last 1,024 events keeps their messages in the user index. This stands for
        // that many later events.
        moveOn: () => query(`DELETE FROM skein.record WHERE "table" = 'event'`),
        ledger: async () =>
          (
            await query(
              `SELECT skein.text_of(body) AS body FROM skein.ledger_entry WHERE body IS NOT NULL`,
            )
          ).map(({ body }) => body),
        journal: async () =>
          (await query('SELECT inputs FROM skein.journal'))
            .map(({ inputs }) => inputs.toString())
            .join(),
        userIndex: async () =>
          JSON.stringify(
            await query(`SELECT skein.text_of(key) FROM skein.record WHERE "table" = 'user'`),
          ),
        async rows() {
          const tables = await query(
            `SELECT tablename FROM pg_tables WHERE schemaname = 'skein' AND tablename <> 'record'`,
          );
          const counts = await query(
            [
              `SELECT 'record ' || room || '/' || "table" AS name, count(*)::integer AS n FROM skein.record GROUP BY 1`,
              ...tables.map(
                ({ tablename }) =>
                  `SELECT '${tablename}', count(*)::integer FROM skein.${tablename}`,
              ),
            ].join(' UNION ALL '),
          );
          return Object.fromEntries(
            counts.filter(({ name }) => !KEYS.includes(name)).map(({ name, n }) => [name, n]),
          );
        },
      };
    }

    retentionTests(newPlace);

    it('deletes old deduplication records, while verification still passes on a returning node and detects an edited hash', async () => {
      const place = await newPlace(1);
      const Note = defineContract('note', Type.Object({}));
      const desk = agent('desk', { offers: [Note] }, (_, ctx) => {
        ctx.learn('a note');
      });
      const shop = fleet({ name: 'shop', agents: [desk], retention: { maxAgeMs: 1000 } });
      const count = async (from) =>
        (await place.query(`SELECT count(*)::integer AS n FROM ${from}`))[0].n;
      const away = await place.cluster.open(shop, { node: 'b' });
      await away.call(Note, {});
      await away.settled();
      await away.close();
      const [{ length }] = await place.query(
        'SELECT ledger_length::integer AS length FROM skein.host',
      );
      const app = await place.cluster.open(shop, { node: 'a' });
      for (let n = 0; n < 10; n++) await app.call(Note, {});
      await app.settled();
      await until(
        async () => (await count(`skein.ledger_entry WHERE index < ${length + 40}`)) < 20,
      );
      await (await place.cluster.open(shop, { node: 'b' })).close();
      await app.close();
      expect(
        place.cluster.events.filter(({ detail }) => /ledger|retention|index/.test(detail)),
      ).toEqual([]);
      expect((await cli(place, 'verify', '--all')).code).toBe(0);

      const claims = async () =>
        (await place.query('SELECT memory FROM skein.memory_claim'))
          .map(({ memory }) => memory)
          .toSorted();
      const [all, { database }] = [await claims(), await place.cluster.link()];
      await expireClaims(database, 'shop', 1000);
      expect(await claims()).toEqual(all);
      await place.query(`UPDATE skein.memory_claim SET at = now() - interval '2 days'`);
      await expireClaims(database, 'shop', 1000);
      // The newest claim of each log stays, so that a verification notices if the log's last rows
      // are deleted.
      const newest = [...new Map(all.map((id) => [id.slice(0, 16), id])).values()];
      expect(await claims()).toEqual(newest);
      expect(newest.length < all.length).toBe(true);

      await place.query(
        `UPDATE skein.ledger_entry SET leaf = sha256(leaf) WHERE index = (SELECT min(index) FROM skein.ledger_entry)`,
      );
      expect((await cli(place, 'verify', '--all')).code).toBe(1);
    });
  },
);
