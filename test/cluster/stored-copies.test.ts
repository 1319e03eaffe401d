import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { rotateKeys } from '../../src/features/fleet/cluster/security/keyring.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { pruneCluster } from '../../src/operations/ledger/cluster.ts';
import { wholeValueSql } from '../../src/runtime/postgres/large-value-tables.ts';
import { cli, expectVerified, tablesWith } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import {
  countCopies,
  newItem,
  pipeline,
  Process,
  storedCopiesTests,
} from '../features/fleet/stored-copies.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const TEXT = 'Quixobar said: "é\\語"\n🧶\u0001\\'.repeat(300);
const VALUES = [
  TEXT,
  TEXT,
  JSON.stringify({ nested: JSON.stringify([TEXT]) }),
  { [TEXT]: `{"unfinished":"${TEXT}` },
  Array.from({ length: 200 }, (_, n) => ({ role: 'user', content: `line "${n}"\n` })),
  `\u0001\u00010${'a'.repeat(32)}\u0001`,
];
const Keep = defineContract(
  'keep',
  Type.Object({ who: Type.String(), n: Type.Integer(), value: Type.Unknown() }),
  {
    user: 'who',
  },
);
const keeper = agent('keeper', { offers: [Keep] }, async ({ value }, ctx) => {
  const stored = await ctx.step('store', () => value);
  await ctx.waitForSignal('go');
  return [value, stored];
});
const waiting = fleet({ name: 'shop', agents: [keeper] });

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the copies of a payload',
  { timeout: 120_000 },
  () => {
    const servers = useCluster({ ownServers: true });

    async function newPlace() {
      const cluster = await servers.create({ partitions: 1 });
      let link = null;
      const linked = () => (link ??= cluster.link({ fleet: 'shop' }));
      const database = async () => (await linked()).database;
      const query = async (sql, values?) => (await database()).query(sql, values);
      return {
        ...clusterPlace(cluster),
        holders: async (mark) => tablesWith(await database(), mark),
        cluster,
        database,
        query,
        references: async () =>
          (await query('SELECT refs FROM skein.large_value ORDER BY refs')).map(({ refs }) => refs),
        prune: async () =>
          pruneCluster(await linked(), { host: null, before: Date.now(), dryRun: false }),
      };
    }

    storedCopiesTests(newPlace);

    it('a payload that is the input, the result of three steps and the result is stored once for each message', async () => {
      const place = await newPlace();
      const { app, item, inFlight, finished } = await countCopies(place, place.holders);
      expect(inFlight).toEqual(['large_value']);
      expect(finished).toEqual(['large_value']);
      await app.call(Process, { ...item, who: 'bob' });
      // The result, and three journal rows.
      expect(await place.references()).toEqual([4, 4]);
      await app.forgetUser('ann');
      expect(await place.references()).toEqual([4]);
      await place.prune();
      expect(await place.references()).toEqual([1]);
      await expectVerified(place);
      await app.forgetUser('bob');
      expect(await place.references()).toEqual([]);
    });

    it('a deduplicated value reads back intact in the SQL view and in search, also after pruning and a restart', async () => {
      const place = await newPlace();
      const first = await place.open(waiting);
      await Promise.all(
        VALUES.map((value, n) =>
          first.send(Keep, { who: `user ${n % 2}`, n, value }, { id: `job ${n}` }),
        ),
      );
      await until(
        async () =>
          (await place.query("SELECT FROM skein.messages WHERE state = 'waiting'")).length ===
          VALUES.length,
      );
      await place.query(
        'CREATE ROLE reporting; GRANT USAGE ON SCHEMA skein TO reporting; GRANT SELECT ON skein.messages TO reporting',
      );
      const shown = await (
        await place.database()
      ).transaction(async (transaction) => {
        await transaction.query('SET LOCAL ROLE reporting');
        return transaction.query("SELECT data FROM skein.messages ORDER BY data->'n'");
      });
      expect(shown.map(({ data }) => data.value)).toEqual(VALUES);
      expect((await cli(place, 'explain', 'job 0')).out).toContain('Quixobar');
      expect(
        (await cli(place, 'messages', '--user', 'user 0')).out.match(/"agent": ?"keeper"/g),
      ).toHaveLength(VALUES.length / 2);
      await place.query(
        'UPDATE skein.record SET value = value; UPDATE skein.journal SET writes = writes',
      );
      await place.prune();
      await first.close();
      const app = await place.open(waiting);
      await app.forgetUser('user 1');
      for (const n of [0, 2, 4]) {
        await app.signal(`job ${n}`, 'go', null);
        expect(await app.result(`job ${n}`)).toEqual([VALUES[n], VALUES[n]]);
      }
      await expectVerified(place);
      await app.forgetUser('user 0');
      expect(await place.references()).toEqual([]);
    });

    it('pruning and erasure concurrent with commits neither lose nor orphan a value', async () => {
      const place = await newPlace();
      const app = await place.open(pipeline().definition);
      const send = (who) =>
        Promise.all(Array.from({ length: 12 }, () => app.call(Process, newItem(who))));
      for (const who of ['ann', 'bob', 'cat']) {
        await Promise.all([send(who), send('dan')]);
        await Promise.all([send('dan'), app.forgetUser(who), place.prune()]);
      }
      await place.prune();
      await expectVerified(place);
      expect(await place.references()).toEqual(Array.from({ length: 72 }, () => 1));
    });

    it.each(["UPDATE skein.large_value SET value = 'x' || value", 'DELETE FROM skein.large_value'])(
      'verification detects %s',
      async (damage) => {
        const place = await newPlace();
        const app = await place.open(pipeline().definition);
        await app.call(Process, newItem());
        await app.close();
        await place.query(damage);
        expect(await cli(place, 'verify', '--all')).toMatchObject({
          code: 1,
          out: expect.stringContaining('were changed in the journal'),
        });
      },
    );

    it('a key that is added later encrypts deduplicated values, which survive its rotation', async () => {
      const place = await newPlace();
      const plain = await place.open(waiting);
      await plain.send(Keep, { who: 'ann', n: 0, value: VALUES[0] }, { id: 'job' });
      await plain.close();
      expect(await place.holders('Quixobar')).toContain('large_value');
      const keySource = `file:${place.cluster.write('key', randomBytes(32).toString('base64'))}`;
      const app = await place.open(waiting, { security: { keySource } });
      await until(async () => (await place.holders('Quixobar')).length === 0);
      await rotateKeys(await place.database(), 'shop', keySource);
      await app.signal('job', 'go', null);
      expect(await app.result('job')).toEqual([VALUES[0], VALUES[0]]);
      expect(await place.holders('Quixobar')).toEqual([]);
      expect(await place.references()).toEqual([]);
      await expectVerified({ flags: ['--home', place.home] });
    });

    it('equal step results are stored once', async () => {
      const cluster = await servers.create({ partitions: 1 });
      let copies = 0;
      const count = `SELECT 1 FROM skein.record r WHERE "table" = 'step' AND length(${wholeValueSql('r')}) > 20000`;
      const app = await cluster.open(
        pipeline(async () => (copies = (await database.query(count)).length)).definition,
      );
      const { database } = await cluster.link();
      await app.call(Process, newItem());
      expect(copies).toBe(1);
    });
  },
);
