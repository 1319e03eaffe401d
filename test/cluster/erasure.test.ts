import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { userHash } from '../../src/core/protocol/user-key.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { recordPath } from '../../src/features/fleet/cluster/node-record.ts';
import { HANDOVER_MS } from '../../src/features/fleet/cluster/partition-holder.ts';
import { noteErasures } from '../../src/features/fleet/users/erasure-file.ts';
import { postgresBlobs } from '../../src/runtime/postgres/blobs.ts';
import {
  cli,
  erasureTests,
  expectVerified,
  filesWith,
  shop,
  SOURCE,
  tablesWith,
  Tell,
  visit,
} from '../features/fleet/erasure.ts';
import { clusterPlace, runCli } from '../features/fleet/places.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { shortenTimers } from '../support/timers.ts';
import { hasCluster, useCluster } from './cluster.ts';

const APPLY = 'skein forget --apply';
const PATIENTLY = { interval: 1000, timeout: 90_000 };
const LARGE = 'x'.repeat(200_000);

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, erasure and proofs in a cluster',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    async function newPlace() {
      const cluster = await servers.create({ partitions: 2 });
      let link = null;
      const holders = async (mark) => [
        ...['a', 'b'].flatMap((node) =>
          existsSync(cluster.homeOf(node)) ? filesWith(cluster.homeOf(node), mark) : [],
        ),
        ...(await tablesWith((await (link ??= cluster.link({ fleet: 'shop' }))).database, mark)),
      ];
      return { ...clusterPlace(cluster), cluster, holders };
    }
    erasureTests(newPlace);

    it('an erasure removes a user from both nodes, and verification detects an edited record', async () => {
      const place = await newPlace();
      const nodes = [await place.open(shop()), await place.open(shop(), { node: 'b' })];
      await place.cluster.balanced(2);
      await Promise.all([visit(nodes[0], 'ann', 'Quixobar'), visit(nodes[1], 'bob', 'Zanzubar')]);
      expect(await nodes[1].forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
      expect(await place.holders('Quixobar')).toEqual([]);
      await expectVerified(place);
      const { database } = await place.cluster.link();
      await database.query(
        "UPDATE skein.record SET value = replace(value, 'Zanzubar', 'Zanzubaz')",
      );
      expect(await cli(place, 'verify', '--all')).toMatchObject({
        code: 1,
        out: expect.stringContaining('differs'),
      });
    });

    it('the name of a signal that was awaited in another partition is erased', async () => {
      const Confirm = defineContract('confirm', Type.Object({ name: Type.String() }), {
        orderingKey: 'name',
      });
      const names = Array.from({ length: 6 }, (_, index) => `quixobar-${index}`);
      const desk = agent('desk', { inputs: [Tell], outputs: [Confirm] }, (_, ctx) => {
        for (const name of names) ctx.emit(Confirm, { name });
      });
      const waiter = agent(
        'waiter',
        { inputs: [Confirm] },
        async ({ name }, ctx) => void (await ctx.waitForSignal(name)),
      );
      const place = await newPlace();
      const app = await place.open(fleet({ name: 'shop', agents: [desk, waiter] }));
      await app.send(Tell, { who: 'ann', text: '' });
      const { database } = await place.cluster.link();
      await expect
        .poll(() => database.query(`SELECT 1 FROM skein.record WHERE "table" = 'want'`), PATIENTLY)
        .not.toEqual([]);
      expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
      expect(await place.holders('quixobar')).toEqual([]);
      await expectVerified(place);
    });

    it("pruning also removes old data from a node's log of policy decisions", async () => {
      const place = await newPlace();
      await visit(await place.open(shop()), 'ann', 'Quixobar');
      const logs = () => filesWith(join(place.home, 'policy'), 'Quixobar');
      await expect.poll(logs).toHaveLength(1);
      await expect
        .poll(() => cli(place, 'prune', '--older-than', '1s').then(logs), { interval: 500 })
        .toEqual([]);
    });

    it('a node that is down is reported by forget and prune, and cleans its files when it starts', async () => {
      const place = await newPlace();
      const kill = await place.up(SOURCE);
      const client = await place.connect({ name: 'shop' });
      const recall = async (who) =>
        (await client.call(Tell, { who, text: '', how: 'recall' })).notes;
      for (const [who, text] of [
        ['ann', 'Quixobar'],
        ['bob', 'Zanzubar'],
      ]) {
        await client.call(Tell, { who, text });
        await expect.poll(() => recall(who)).toHaveLength(1);
      }
      await kill();
      await place.cluster.up(place.write(SOURCE), { node: 'b' });
      await place.cluster.balanced(1);
      expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({
        code: 1,
        unreached: [expect.stringContaining('the node a was not reached')],
      });
      const { code, hosts } = await cli(place, 'prune', '--older-than', '1d');
      expect(code).toBe(1);
      expect(hosts.filter(({ error }) => error !== null)).toMatchObject([{ name: 'node/a' }]);
      expect(filesWith(place.home, 'Quixobar')).not.toEqual([]);
      await place.up(SOURCE);
      await expect.poll(() => place.holders('Quixobar'), PATIENTLY).toEqual([]);
      expect(await recall('ann')).toEqual([]);
      expect(await recall('bob')).toEqual(['note Zanzubar']);
    });

    it('a retried erasure deletes the blobs that its failed attempt left', async () => {
      const place = await newPlace();
      const app = await place.open(shop());
      await visit(app, 'ann', 'Quixobar');
      const { database } = await place.cluster.link();
      await database.query('CREATE RULE kept AS ON DELETE TO skein.blob DO INSTEAD NOTHING');
      expect((await app.forgetUser('ann')).unreached).not.toEqual([]);
      await database.query('DROP RULE kept ON skein.blob');
      expect((await app.forgetUser('ann')).unreached).toEqual([]);
      expect(await place.holders('Quixobar')).toEqual([]);
    });

    it('a node repeats an interrupted erasure until it succeeds, and is degraded meanwhile', async () => {
      const place = await newPlace();
      const first = await place.open(shop());
      await visit(first, 'ann', 'Quixobar');
      await first.close();
      noteErasures(dirname(recordPath(place.home, 'shop')), [
        { user: userHash('ann'), at: Date.now() },
      ]);
      const { database } = await place.cluster.link();
      await database.query('CREATE RULE kept AS ON DELETE TO skein.blob DO INSTEAD NOTHING');

      const app = await place.open(shop());
      const reasons = async () => (await app.readiness()).reasons.join();
      await expect.poll(reasons, PATIENTLY).toContain('an erasure is unfinished');
      await database.query('DROP RULE kept ON skein.blob');
      await expect.poll(reasons, PATIENTLY).not.toContain('an erasure is unfinished');
      expect(await place.holders('Quixobar')).toEqual([]);
    });

    it('an erasure removes the large values that a killed node stored but never committed', async () => {
      const place = await newPlace();
      const [started, go] = ['started', 'go'].map((name) => join(newHome(), name));
      const wait = `const fs = await import('node:fs');
      fs.writeFileSync(${JSON.stringify(started)}, '');
      while (!fs.existsSync(${JSON.stringify(go)})) await new Promise((resolve) => setTimeout(resolve, 20));
      return text + 'x'.repeat(200_000);`;
      const kill = await place.up(SOURCE.replace("if (how === 'recall')", `${wait} $&`));
      const { database } = await place.cluster.link();
      await (await place.connect({ name: 'shop' })).send(Tell, { who: 'ann', text: 'Quixobar' });
      await expect.poll(() => existsSync(started), PATIENTLY).toBe(true);
      // With commits failing, the node stores the result and gets no further.
      await database.query(
        'ALTER TABLE skein.journal ADD CONSTRAINT broken CHECK (false) NOT VALID',
      );
      writeFileSync(go, '');
      await expect.poll(() => place.holders('Quixobar'), PATIENTLY).toContain('blob');
      await kill();
      await database.query('ALTER TABLE skein.journal DROP CONSTRAINT broken');
      // Bob has a blob that is about to be committed, and a committed one that Ann stored too.
      await postgresBlobs(database, 'shop', AbortSignal.abort()).put('Zanzubar', userHash('bob'));
      const app = await place.open(shop());
      await app.call(Tell, { who: 'bob', text: `Commonbar ${LARGE}` });
      await app.settled();
      await database.query(
        "INSERT INTO skein.blob_user SELECT owner, sha256, $1 FROM skein.blob WHERE position('Commonbar' IN content) > 0",
        [userHash('ann')],
      );
      expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
      expect(await place.holders('Quixobar')).toEqual([]);
      expect(await place.holders('Zanzubar')).toEqual(['blob']);
      expect(await place.holders('Commonbar')).toEqual(expect.arrayContaining(['blob']));
      expect(
        await database.query(
          "SELECT DISTINCT user_hash FROM skein.blob_user WHERE user_hash <> ''",
        ),
      ).toEqual([{ user_hash: userHash('bob') }]);
      await expectVerified(place);
    });

    it('an erasure reports an uncommitted large value of unknown origin until it can remove it', async () => {
      const place = await newPlace();
      const app = await place.open(shop());
      for (const who of ['ann', 'bob']) {
        await app.call(Tell, { who, text: `${who} Commonbar ${LARGE}` });
      }
      await app.settled();
      const { database } = await place.cluster.link();
      // As if an earlier release had stored these. Their references show whose they are.
      await database.query('DELETE FROM skein.blob_user');
      expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
      await postgresBlobs(database, 'shop', AbortSignal.abort()).put('Quixobar');
      const unreached = [expect.stringContaining('erase the user again in an hour')];
      expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({ code: 1, unreached });
      expect(await place.holders('Quixobar')).toEqual(['blob']);
      await database.query("UPDATE skein.blob SET used_at = now() - interval '61 minutes'");
      expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
      expect(await place.holders('Quixobar')).toEqual([]);
      expect(await place.holders('bob Commonbar')).toContain('blob');
      await expectVerified(place);
    });

    it('an erasure ignores an uncommitted blob that belongs to no user', async () => {
      const [place, stored, done] = [
        await newPlace(),
        Promise.withResolvers(),
        Promise.withResolvers(),
      ];
      const Job = defineContract('job', Type.Object({}));
      const work = (_, ctx) =>
        ctx.step(
          'work',
          () => (stored.resolve(null), done.promise.then(() => `Zanzubar ${LARGE}`)),
        );
      const agents = [
        agent('desk', { inputs: [Tell] }, () => null),
        agent('worker', { inputs: [Job] }, work),
      ];
      const app = await place.open(fleet({ name: 'shop', agents }));
      const { id } = await app.send(Job, {});
      await stored.promise;
      await app.cancel(id);
      done.resolve(null);
      await expect.poll(() => place.holders('Zanzubar'), PATIENTLY).toEqual(['blob']);
      expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
      expect(await place.holders('Zanzubar')).toEqual(['blob']);
    });

    it('a handler whose partition has moved stores nothing after an erasure', async () => {
      shortenTimers('setTimeout', HANDOVER_MS, 100);
      const [place, erased, started, moved] = [await newPlace(), Promise.withResolvers(), [], []];
      const desk = (think) =>
        fleet({
          name: 'shop',
          agents: [
            agent('desk', { inputs: [Tell] }, (data, ctx) => ctx.step('think', () => think(data))),
          ],
        });
      const first = await place.open(
        desk(
          ({ who }) => (started.push(who), erased.promise.then(() => `Quixobar ${who} ${LARGE}`)),
        ),
      );
      onTestFinished(() => erased.resolve(null));
      for (let n = 0; n < 8; n++) await first.send(Tell, { who: `user${n}`, text: '' });
      await expect.poll(() => started, PATIENTLY).toHaveLength(8);
      const second = await place.open(
        desk(({ who }) => moved.push(who)),
        { node: 'b' },
      );
      await expect.poll(() => moved.length, PATIENTLY).toBeGreaterThan(0);
      expect(await second.forgetUser(moved[0])).toMatchObject({ unreached: [] });
      erased.resolve(null);
      await second.settled();
      await sleep(300); // nothing signals that a write did not happen
      expect(await place.holders('Quixobar')).toContain('blob');
      expect(await place.holders(`Quixobar ${moved[0]}`)).toEqual([]);
    });

    it('a user is erased again after the database is restored', async () => {
      const place = await newPlace();
      const { store } = place.cluster;
      const first = await place.open(shop());
      await Promise.all([visit(first, 'ann', 'Quixobar'), visit(first, 'bob', 'Zanzubar')]);
      await servers.postgres.program('pg_dump', store, '-f', 'erasure.sql');
      expect((await first.forgetUser('ann')).unreached).toEqual([]);
      await first.close();
      await servers.postgres.program(
        'psql',
        store,
        '-Xqv',
        'ON_ERROR_STOP=1',
        '-c',
        'DROP SCHEMA skein CASCADE',
        '-f',
        'erasure.sql',
      );
      expect(await place.holders('Quixobar')).toContain('record');
      const app = await place.open(shop());
      await expect
        .poll(() => app.exportUser('ann'), PATIENTLY)
        .toMatchObject({ messages: [], memories: [] });
      await expect.poll(() => place.holders('Quixobar'), PATIENTLY).toEqual([]);
      expect(await app.call(Tell, { who: 'bob', text: '', how: 'recall' })).toContain(
        'note Zanzubar',
      );
    });

    it.each(['empty', 'old'])(
      'a restore into a new database with %s state directories keeps the erasures',
      async (homes) => {
        const [place, restored] = [await newPlace(), await newPlace()];
        const first = await place.open(shop());
        await Promise.all([visit(first, 'ann', 'Quixobar'), visit(first, 'bob', 'Zanzubar')]);
        const memory = await first.memory();
        const ids = [
          await memory.learn({ text: 'Commonbar', scope: 'universal' }),
          await memory.learn({ text: 'Commonbar of bob' }, { user: 'bob' }),
        ];
        await servers.postgres.program('pg_dump', place.cluster.store, '-f', `${homes}.sql`);
        expect((await memory.forget(ids)).erased).toEqual(ids);
        expect((await first.forgetUser('ann', { common: true })).unreached).toEqual([]);
        await first.call(Tell, { who: 'bob', text: 'Laterbar' });
        await first.settled();
        await first.close();
        await servers.postgres.program(
          'psql',
          restored.cluster.store,
          '-Xqv',
          'ON_ERROR_STOP=1',
          '-f',
          `${homes}.sql`,
        );
        expect(await restored.holders('Quixobar')).toContain('record');

        if (homes === 'empty') {
          const [file, elsewhere] = [join(newHome(), 'erasures.json'), ['--home', newHome()]];
          const { out } = await runCli([
            'forget',
            '--list',
            '--store',
            place.cluster.store,
            ...elsewhere,
          ]);
          expect(JSON.parse(out).erasures).toEqual([
            {
              fleet: 'shop',
              user: expect.stringMatching(/^[0-9a-f]{40}$/),
              at: expect.any(Number),
              common: true,
            },
          ]);
          const apply = (text) => (
            writeFileSync(file, text),
            runCli(['forget', '--apply', file, '--store', restored.cluster.store, ...elsewhere])
          );
          expect((await apply(out.slice(0, -9))).code).toBe(2);
          expect((await apply(out.replaceAll('"shop"', '"other"'))).code).toBe(1);
          const applied = await apply(out);
          expect(applied.code, applied.out).toBe(0);
          expect(JSON.parse(applied.out).fleets, applied.out).toMatchObject([{ pending: true }]);
        } else {
          rmSync(join(place.home, 'cluster', 'shop', 'witness'), { recursive: true });
        }
        const app = await restored.open(shop(), homes === 'old' ? { home: place.home } : {});
        expect(await restored.holders('Quixobar')).toEqual([]);
        expect(await restored.holders('Commonbar')).toEqual([]);
        expect((await app.readiness()).reasons.some((reason) => reason.includes(APPLY))).toBe(
          false,
        );
        const recalled = await app.call(Tell, { who: 'bob', text: '', how: 'recall' });
        expect(recalled.includes('note Zanzubar')).toBe(true);
        expect(recalled.includes('note Laterbar')).toBe(false);
        await expectVerified(restored);
      },
    );

    it("an encrypted cluster exports a message's proof, erases its user, and still passes verification", async () => {
      vi.stubEnv('SKEIN_ENCRYPTION_KEY', 'ab'.repeat(32));
      vi.stubEnv('SKEIN_MEMORY_KEY', "the passphrase of the node's replica");
      onTestFinished(() => vi.unstubAllEnvs());
      const place = await newPlace();
      const app = await place.open(shop(), { security: { keySource: 'env:SKEIN_ENCRYPTION_KEY' } });
      await visit(app, 'ann', 'Quixobar');
      expect(await place.holders('Quixobar')).toEqual([]);
      expect((await cli(place, 'proof', 'of ann')).out).toContain('step Quixobar');
      expect(await app.forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
      expect(await place.holders('Quixobar')).toEqual([]);
      expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('Quixobar');
      await expectVerified(place);
    });
  },
);
