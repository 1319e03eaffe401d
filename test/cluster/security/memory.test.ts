import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  enableEncryption,
  rotateKeys,
} from '../../../src/features/fleet/cluster/security/keyring.ts';
import { listMemories } from '../../../src/features/memory/list-memories.ts';
import { agent, fleet } from '../../../src/entry/fleet.ts';
import {
  cli,
  filesWith,
  shop,
  SOURCE,
  Tell,
  visit,
  withJournalText,
} from '../../features/fleet/erasure.ts';
import { runCli } from '../../features/fleet/places.ts';
import { until } from '../../support/poll.ts';
import { hasCluster, useCluster } from '../cluster.ts';

describe.skipIf(!hasCluster)(
  "with PostgreSQL and NATS, encryption of a cluster's memory",
  { timeout: 240_000 },
  () => {
    const servers = useCluster();
    const newKey = (cluster, name) =>
      `file:${cluster.write(name, randomBytes(32).toString('base64'))}`;
    const dumpHas = async ({ store }, text) => {
      await servers.postgres.program('pg_dump', store, '-f', 'dump.sql');
      const dump = withJournalText(readFileSync(`${servers.postgres.directory}/dump.sql`, 'utf8'));
      return dump.includes(text) || dump.includes(Buffer.from(text).toString('hex'));
    };
    const inHome = (cluster, node, ...args) =>
      cli({ flags: ['--home', cluster.homeOf(node)] }, ...args);
    const recall = (app, who) => app.call(Tell, { who, text: '', how: 'recall' });
    const isFinished = async (database) =>
      (
        await database
          .query("SELECT 1 FROM skein.security_encrypted WHERE name = 'ledger_entry.body'")
          .catch(() => [])
      ).length > 0;

    it('covers entries stored before the key was added, in the database and on every node, also after a kill', async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 3000 });
      const before = [
        await cluster.open(shop(), { node: 'a' }),
        await cluster.open(shop(), { node: 'b' }),
      ];
      await cluster.balanced(2);
      await Promise.all([visit(before[0], 'ann', 'Quixobar'), visit(before[1], 'bob', 'Quixobar')]);
      for (const app of before) await (await app.memory()).syncStore();
      for (const app of before) await app.close();
      const homes = ['a', 'b'].map((node) => cluster.homeOf(node));
      for (const home of homes) expect(filesWith(`${home}/hosts`, 'Quixobar')).not.toEqual([]);
      expect(await dumpHas(cluster, 'Quixobar')).toBe(true);

      const security = { keySource: newKey(cluster, 'key') };
      const link = await cluster.link({ security });
      const { database } = link;
      await enableEncryption(database, 'shop', security.keySource);
      const doctor = async () =>
        (
          await cluster.skein(['doctor', '--store', cluster.store], {
            SKEIN_KEY_SOURCE: security.keySource,
          })
        ).stdout;
      expect(await doctor()).toMatch(
        /not yet encrypted in the fleet shop: up to \d+ values in memory_row, .*ledger_entry/,
      );

      // The node is killed halfway: a trigger keeps it from getting past the blobs.
      await database.query(`CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'stalled'; END $$;
      CREATE TRIGGER stall BEFORE UPDATE OF content ON skein.blob FOR EACH ROW EXECUTE FUNCTION stall()`);
      const killed = await cluster.up(cluster.write('fleet.ts', SOURCE), {
        node: 'a',
        env: { SKEIN_KEY_SOURCE: security.keySource },
      });
      await until(() => killed.output.includes('encrypting the stored rows failed'));
      await killed.kill('SIGKILL');
      await database.query('DROP TRIGGER stall ON skein.blob');

      expect(await doctor()).toMatch(/values in ledger_entry at/);

      const [a, b] = [
        await cluster.open(shop(), { node: 'a', security }),
        await cluster.open(shop(), { node: 'b', security }),
      ];
      await visit(b, 'cat', 'Quixobar');
      await until(() => isFinished(database));
      expect(await dumpHas(cluster, 'Quixobar')).toBe(false);
      expect(homes.flatMap((home) => filesWith(home, 'Quixobar'))).toEqual([]);
      expect(await doctor()).toContain('no rows left from before its key');

      expect(await recall(a, 'bob')).toContain('note Quixobar');
      expect((await a.exportUser('ann')).states).toMatchObject([
        { value: ['Quixobar', expect.stringContaining('Quixobar x')] },
      ]);
      for (const args of [
        ['explain', 'of ann'],
        ['dlq'],
        ['proof', 'of ann'],
        ['verify', '--all'],
      ]) {
        const { code, out, err } = await inHome(cluster, 'a', ...args);
        expect(code, out + err).toBe(0);
        if (args[0] !== 'proof') continue;
        expect((await runCli(['proof', '--check', cluster.write('proof.json', out)])).code).toBe(0);
      }
      const keyless = await cli(
        { flags: ['--store', cluster.store, '--home', cluster.directory] },
        'verify',
        '--all',
      );
      expect(keyless.code).toBe(0);
      expect(keyless.memories[0].unchecked).toEqual(expect.stringContaining("the fleet's key"));
      expect(keyless.uncheckedBodies).toBeGreaterThan(0);
      expect(await a.forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
      expect(await inHome(cluster, 'a', 'verify', '--all')).toMatchObject({
        code: 0,
        memories: [
          { memories: 4 },
          { findings: [] },
          { name: expect.stringContaining('node b'), findings: [], unchecked: null },
        ],
      });

      const late =
        'get_byte(body, 0) = 32 AND index = (SELECT min(index) FROM skein.ledger_entry WHERE get_byte(body, 0) = 32)';
      await database.query(
        `UPDATE skein.ledger_entry SET body = overlay(body PLACING 'AAAAAAAA' FROM length(body) - 16) WHERE ${late}`,
      );
      expect(await inHome(cluster, 'a', 'verify', '--all')).toMatchObject({
        code: 1,
        out: expect.stringContaining('its hash'),
      });
    });

    it("keeps a node's replica readable for the node and the CLI across key rotations", async () => {
      const cluster = await servers.create({ partitions: 1 });
      const [first, second] = [newKey(cluster, 'first'), newKey(cluster, 'second')];
      const a = await cluster.open(shop(), { node: 'a', security: { keySource: first } });
      await (await a.memory()).learn({ text: 'note Quixobar', scope: 'universal' });
      const command = (...args) =>
        cluster.skein(['memory', ...args, '--home', a.home, '--host', 'fleet-shop']);
      expect((await command('recall', 'note')).stdout).toContain('Quixobar');
      const { database } = await cluster.link();
      await rotateKeys(database, 'shop', first);
      await rotateKeys(database, 'shop', first, second);
      await until(() =>
        readFileSync(`${a.home}/memory/fleet-shop.cluster-key`, 'utf8').includes('second'),
      );
      await a.close();
      rmSync(first.slice(5));
      expect((await command('recall', 'note')).stdout).toContain('Quixobar');
      expect(filesWith(a.home, 'Quixobar')).toEqual([]);
      const again = await cluster.open(shop(), { node: 'a', security: { keySource: second } });
      expect(await recall(again, 'ann')).toEqual(['note Quixobar']);
      await database.query(
        'UPDATE skein.memory_row SET bytes = set_byte(bytes, 40, 255 - get_byte(bytes, 40))',
      );
      expect(await inHome(cluster, 'a', 'verify')).toMatchObject({
        code: 1,
        out: expect.stringContaining('cannot be decrypted'),
      });
      await again.close();
      rmSync(second.slice(5));
      expect((await command('recall', 'note')).stdout).toContain(
        "is encrypted under its cluster's master key",
      );
    });

    it("encrypts a region's database and replica", async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 3000 });
      const store = await servers.postgres.createDatabase();
      const desk = agent(
        'desk',
        { offers: [Tell], placement: { region: 'eu' } },
        async ({ text, how }, ctx) =>
          how === 'recall'
            ? (await ctx.recall('note')).map((one) => one.text)
            : ctx.learn(`note ${text}`),
      );
      const open = (security) =>
        cluster.open(fleet({ name: 'shop', agents: [desk] }), {
          node: 'a',
          labels: { region: 'eu' },
          regionStores: { eu: store },
          security,
        });
      const before = await open({});
      await before.call(Tell, { who: 'ann', text: 'Quixobar' });
      await before.settled();
      await before.close();
      expect(await dumpHas({ store }, 'Quixobar')).toBe(true);
      const app = await open({ keySource: newKey(cluster, 'key') });
      const { databases } = await (await cluster.link({ regionStores: { eu: store } })).stores();
      await until(() => isFinished(databases[1]));
      expect(await recall(app, 'ann')).toEqual(['note Quixobar']);
      expect(await dumpHas({ store }, 'Quixobar')).toBe(false);
      expect(filesWith(app.home, 'Quixobar')).toEqual([]);
      const { code, memories } = await inHome(cluster, 'a', 'verify');
      expect(code).toBe(0);
      expect(memories.filter((one) => one.memories === 1).length).toBe(2);
    });

    it('verify names each edit to the memory in the database', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const app = await cluster.open(shop(), { node: 'a' });
      for (const who of ['ann', 'bob', 'cat']) await visit(app, who, `Quixobar of ${who}`);
      await app.forgetUser('cat');
      await app.close();
      const { database } = await cluster.link();
      await database.query('CREATE TABLE saved AS SELECT * FROM skein.memory_row');
      const has = (text) => `position('${text}' IN bytes) > 0`;
      const replace = (from, to) =>
        `UPDATE skein.memory_row SET bytes = overlay(bytes PLACING '${to}' FROM position('${from}' IN bytes)) WHERE ${has(from)}`;
      expect(await inHome(cluster, 'a', 'verify')).toMatchObject({
        code: 0,
        memories: [{ memories: 4 }, { memories: 4 }],
      });
      for (const [edit, finding] of [
        [replace('of ann', 'of eve'), 'does not match its signature'],
        [replace('desk', 'boss'), 'does not match its signature'],
        [
          `UPDATE skein.memory_row SET bytes = set_byte(bytes, 20, 120) WHERE ${has('of ann')}`,
          'its scope, author or position',
        ],
        [
          `DELETE FROM skein.memory_row WHERE ${has('of bob')}`,
          'was learned, but its row is missing',
        ],
        [
          'DELETE FROM skein.memory_row WHERE version = (SELECT version FROM skein.memory_head)',
          'written last is missing',
        ],
        [
          `UPDATE skein.memory_row SET bytes = set_byte(bytes, 0, 1) WHERE ${has('of ann')}`,
          'its first byte',
        ],
        [
          `UPDATE skein.memory_row SET bytes = '\\x01ffff' WHERE ${has('of bob')}; ${replace('of ann', 'of eve')}`,
          'its signature',
        ],
        [
          `UPDATE skein.memory_row SET bytes = substring(bytes FOR 9) WHERE ${has('of ann')}`,
          'malformed',
        ],
      ]) {
        await database.query(edit);
        expect(await inHome(cluster, 'a', 'verify'), edit).toMatchObject({
          code: 1,
          out: expect.stringContaining(finding),
        });
        await database.query(
          'DELETE FROM skein.memory_row; INSERT INTO skein.memory_row SELECT * FROM saved',
        );
      }

      const lock = (which) =>
        database.query(
          `UPDATE skein.memory_row SET bytes = '\\x01ffff' WHERE version = (SELECT ${which}(version) FROM saved)`,
        );
      await lock('max');
      const incomplete = await inHome(cluster, 'a', 'verify');
      expect(incomplete).toMatchObject({ code: 4, sound: false, findings: [] });
      expect(incomplete.memories[0]).toMatchObject({
        incomplete: true,
        unchecked: expect.stringContaining('marked as encrypted'),
      });
      expect(incomplete.memories[0].memories).toBeGreaterThan(0);
      // Version 0.3.0 did not record a passphrase, and its newest rows are encrypted if one was
      // added later.
      await database.query('DROP TABLE skein.memory_cipher');
      expect((await inHome(cluster, 'a', 'verify')).code).toBe(0);
      await lock('min');
      expect((await inHome(cluster, 'a', 'verify')).code).toBe(4);
    });

    it('verify passes without the passphrase that the nodes use, and says what it left out', async () => {
      const cluster = await servers.create({ partitions: 1 });
      onTestFinished(() => vi.unstubAllEnvs());
      vi.stubEnv('SKEIN_MEMORY_KEY', 'secret');
      const app = await cluster.open(shop(), { node: 'a' });
      await (await app.memory()).learn({ text: 'note Quixobar', scope: 'universal' });
      await app.close();
      vi.unstubAllEnvs();
      const { code, memories } = await inHome(cluster, 'a', 'verify');
      expect(code).toBe(0);
      expect(memories[0].unchecked).toEqual(expect.stringContaining('without SKEIN_MEMORY_KEY'));
      expect(
        await cli(
          { flags: ['--store', cluster.store, '--home', cluster.directory] },
          'forget',
          '--list',
        ),
      ).toMatchObject({
        code: 4,
      });
    });

    it("skein verify detects an edited entry in any node's replica, even if its checksum was recomputed", async () => {
      const cluster = await servers.create({ partitions: 1 });
      const app = await cluster.open(shop(), { node: 'a' });
      const id = await (await app.memory()).learn({ text: 'note Quixobar', scope: 'universal' });
      const elsewhere = () =>
        cli(
          {
            flags: [
              '--store',
              cluster.store,
              '--nats',
              servers.nats.url,
              '--home',
              cluster.directory,
            ],
          },
          'verify',
        );
      expect(await elsewhere()).toMatchObject({
        code: 0,
        memories: [{ memories: 1 }, { memories: 1, unchecked: null }],
      });
      const store = new DatabaseSync(listMemories(app.home)[0].store, { timeout: 10_000 });
      const { value } = store
        .prepare(`SELECT value FROM record WHERE "table" = 'engram' AND key = ?`)
        .get(id);
      const rest = value.replace(/^\{"sum":\d+,/, '').replace('Quixobar', 'Zanzubar');
      store
        .prepare(`UPDATE record SET value = ? WHERE "table" = 'engram' AND key = ?`)
        .run(`{"sum":${crc32(id + rest)},${rest}`, id);
      store.close();
      const found = {
        code: 1,
        out: expect.stringContaining('differs from its signed log in: text'),
      };
      expect(await elsewhere()).toMatchObject(found);
      expect(await inHome(cluster, 'a', 'verify')).toMatchObject(found);
    });
  },
);
