import { chmodSync, readFileSync, rmSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { importFleet, undoImport } from '../../src/features/fleet/cluster/import.ts';
import { explainInCluster, pruneCluster } from '../../src/operations/ledger/cluster.ts';
import { proveInCluster, verifyCluster } from '../../src/operations/ledger/verify-cluster.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../src/entry/index.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Order = defineContract('order', Type.Object({ text: Type.String() }));
const Bill = defineContract('bill', Type.Object({ customer: Type.String() }), {
  orderingKey: 'customer',
});
const ODD = '\0 \\u0000 \\\0 \' "';
const LARGE = 'é'.repeat(500_000);
let steps = 0;

const clerk = agent('clerk', { inputs: [Order], outputs: [Bill] }, async ({ text }, ctx) => {
  if (text.startsWith('fail')) throw new NonRetryableError(text);
  if (text.startsWith('wait')) {
    return [
      await ctx.step('count', () => (steps += 1)),
      text.length,
      await ctx.waitForSignal('go'),
    ];
  }
  ctx.spend({ tokens: 10, usd: 0.25 });
  ctx.emit(Bill, { customer: text });
  return null;
});
const biller = agent('biller', { inputs: [Bill] }, () => null);
const shop = (more = {}) =>
  fleet({ name: 'shop', inputs: [Order], agents: [clerk, biller], ...more });

const verify = async (link, options = {}) =>
  (
    await verifyCluster(link, {
      partition: null,
      against: null,
      keys: null,
      home: undefined,
      ...options,
    })
  ).value;
const problems = ({ ledgers, findings }) =>
  [...ledgers.flatMap(({ finding }) => finding ?? []), ...findings].join('\n');
const story = async (link, key) =>
  (await explainInCluster(link, key)).value?.lines.map(({ what }) => what).join('\n') ?? '';
const count = async ({ database }, from) =>
  (await database.query(`SELECT count(*)::integer AS n FROM ${from}`))[0].n;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the history of a cluster',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();

    describe('after processing messages', () => {
      let cluster, link, nodes;
      beforeAll(async () => {
        cluster = await servers.create({ partitions: 3, keep: true });
        nodes = [
          await cluster.open(shop(), { node: 'a' }),
          await cluster.open(shop(), { node: 'b' }),
        ];
        await cluster.balanced(2);
        link = await cluster.link();
        for (const n of [0, 1, 2, 3]) {
          await nodes[n % 2].send(Order, { text: `customer ${n}` }, `order-${n}`);
        }
        for (const text of [`fail${ODD}`, `wait${ODD}`, `wait${LARGE}`]) {
          await nodes[0].send(Order, { text }, text.slice(0, 5).replace('\0', ''));
        }
        await until(
          async () =>
            (await count(
              link,
              "skein.messages WHERE state IN ('completed', 'failed', 'waiting')",
            )) === 11,
        );
      }, 120_000);

      it('answers the documented queries, whatever the payloads hold', async () => {
        const page = readFileSync(
          new URL('../../docs/reference/monitoring.md', import.meta.url),
          'utf8',
        );
        const [messages, letters, costs, ledger] = await Promise.all(
          [...page.matchAll(/^SELECT .+/gm)].map(([query]) => link.database.query(query)),
        );
        const shown = ODD.replaceAll('\0', '\uFFFD');
        expect(messages.map(Object.values)).toEqual([
          ['biller', 'completed', 4],
          ['clerk', 'completed', 4],
          ['clerk', 'failed', 1],
          ['clerk', 'waiting', 2],
        ]);
        expect(letters).toEqual([
          {
            agent: 'clerk',
            detail: expect.stringContaining('fail'),
            data: { text: `fail${shown}` },
          },
        ]);
        expect(costs).toEqual([{ agent: 'clerk', tokens: '40', usd: '1.00' }]);
        expect(ledger).toMatchObject([{ body: { agent: 'clerk' } }]);
        expect(
          (await link.database.query('SELECT * FROM skein.messages')).map(({ data }) => data?.text),
        ).toContain(`wait${shown}`);
        const odd = [JSON.stringify('\uD800😀'), '['.repeat(100_000), 'sealed'];
        const parsed = await link.database.query(
          'SELECT skein.json_of(unnest($1::text[])) AS value',
          [odd],
        );
        expect(parsed.map(({ value }) => value)).toEqual(['\uFFFD😀', null, null]);
      });

      it('supports explain and verify from a node, but not backup', async () => {
        for (const n of [0, 1, 2, 3]) {
          expect(await story(link, `order-${n}`)).toMatch(/clerk[^]*biller/);
        }
        await until(async () =>
          (await verify(link)).ledgers.every(({ entries, witnessed }) => witnessed === entries),
        );
        const home = ['--home', cluster.homeOf('b')];
        const [verified, explained, backup] = await Promise.all([
          cluster.skein(['verify', '--json', ...home]),
          cluster.skein(['explain', 'order-1', '--json'], { SKEIN_STORE: cluster.store }),
          cluster.skein(['backup', 'file', '--json', ...home]),
        ]);
        expect(verified).toMatchObject({ code: 0, stderr: '' });
        const { sound, blobs, witnesses } = JSON.parse(verified.stdout);
        expect(sound).toBe(true);
        expect(blobs).toBe(1);
        expect(witnesses.map(({ problem }) => problem)).toEqual([null, null, null]);
        expect(explained.code).toBe(0);
        expect(explained.stdout).toEqual(expect.stringContaining('biller'));
        expect(backup.code === 0).toBe(false);
        expect(backup.stdout + backup.stderr).toEqual(expect.stringContaining('pg_dump'));
        expect((await proveInCluster(link, 'host/flow/shop', 0)).value.checkpoint).toContain(
          'skein/flow/',
        );
      });

      it('has a post-mortem over all partitions', async () => {
        const { code, stdout } = await cluster.skein(['postmortem', '--json'], {
          SKEIN_STORE: cluster.store,
        });
        const { verified, ledgers, impact, open } = JSON.parse(stdout);
        expect(code).toBe(0);
        expect(verified).toBe(true);
        expect(ledgers.length).toBe(3);
        expect(impact.completed.count).toBe(8);
        expect(impact.failure.count).toBe(1);
        expect(open.deadLetters.count).toBe(1);
      });

      it('is pruned while it runs, except for open work, and still verifies', async () => {
        const [before, { checkpoint }] = [await count(link, 'skein.journal'), await verify(link)];
        const { value } = await pruneCluster(link, {
          host: null,
          before: Date.now(),
          dryRun: false,
        });
        expect(value.map(({ live, error }) => [live, error])).toEqual(
          value.map(() => [true, null]),
        );
        expect(await count(link, 'skein.journal')).toBeLessThan(before);
        expect(await count(link, "skein.messages WHERE state = 'completed'")).toBe(0);
        expect(await count(link, 'skein.ledger WHERE pruned')).toBe(
          value.reduce((sum, { entries }) => sum + entries, 0),
        );
        expect(await story(link, 'wait')).toContain('count');
        expect(problems(await verify(link, { against: checkpoint }))).toBe('');
      });

      describe('after shutdown', () => {
        const TABLES = ['host', 'ledger_entry', 'ledger_checkpoint', 'blob', 'journal'];
        const FIRST = "(SELECT id FROM skein.host WHERE name = 'shop')";
        const LAST = `host = ${FIRST} AND index = (SELECT ledger_length - 1 FROM skein.host WHERE name = 'shop')`;
        let home, saved;
        beforeAll(async () => {
          const endsWithWork = `skein.ledger_entry WHERE ${LAST} AND get_byte(header, 1) <> 12`;
          while ((await count(link, endsWithWork)) === 0) {
            await nodes[0].result((await nodes[0].send(Order, { text: 'more' })).id);
          }
          for (const node of nodes) await node.close();
          home = cluster.homeOf('b');
          saved = (await verify(link)).checkpoint;
          await link.database.query(
            TABLES.map((table) => `CREATE TABLE ${table}_copy AS TABLE skein.${table}`).join(';'),
          );
        }, 120_000);

        async function tampered(statement, ...checks) {
          await link.database.query(statement);
          const found = [];
          for (const options of checks) found.push(problems(await verify(link, options)));
          const restore = (table) =>
            `DELETE FROM skein.${table}; INSERT INTO skein.${table} OVERRIDING SYSTEM VALUE TABLE ${table}_copy`;
          await link.database.query(TABLES.map(restore).join(';'));
          return found;
        }

        it.each([
          ['nothing', 'SELECT 1', /^$/],
          [
            'a changed entry',
            `UPDATE skein.ledger_entry SET body = '{}' WHERE ${LAST}`,
            /body does not match its hash/,
          ],
          [
            'a removed entry',
            `DELETE FROM skein.ledger_entry WHERE host = ${FIRST} AND index = 0`,
            /entry 0: is missing/,
          ],
          [
            'an unrecorded pruning',
            `UPDATE skein.ledger_entry SET header = '', body = NULL WHERE ${LAST}`,
            /no entry records/,
          ],
          [
            'a truncated ledger',
            `DELETE FROM skein.ledger_entry WHERE ${LAST}`,
            /entries were committed, the log ends/,
          ],
          [
            'a changed checkpoint',
            "UPDATE skein.ledger_checkpoint SET note = 'x' || note",
            /signature .* does not match/,
          ],
          ['a changed blob', "UPDATE skein.blob SET content = 'x'", /blob \w+ was changed/],
          ['a removed blob', 'DELETE FROM skein.blob', /blob \w+ holds the payload .* missing/],
        ])('detects %s from the database alone', async (_what, statement, finding) => {
          expect(await tampered(statement, {})).toEqual([expect.stringMatching(finding)]);
        });

        it('needs a witness or a saved checkpoint to find a ledger that was reset or deleted with its checkpoints', async () => {
          const reset = `DELETE FROM skein.ledger_entry; DELETE FROM skein.ledger_checkpoint;
          UPDATE skein.host SET ledger_length = 0, ledger_root = sha256('')`;
          expect(await tampered(reset, {})).toEqual([
            expect.stringContaining('is in the journal, but not in the ledger'),
          ]);
          expect(
            await tampered(`${reset}; DELETE FROM skein.journal`, {}, { home }, { against: saved }),
          ).toEqual([
            '',
            expect.stringMatching(
              /this state directory countersigned signs \d+ entries, the log ends after 0/,
            ),
            expect.stringMatching(/the saved checkpoint signs \d+ entries/),
          ]);
          expect(
            await tampered(
              "DELETE FROM skein.host WHERE name = 'shop'",
              { home },
              { against: saved },
            ),
          ).toEqual([
            expect.stringContaining('host/flow/shop was countersigned but is missing'),
            expect.stringContaining('is in the saved checkpoint but is missing'),
          ]);
        });

        it("still verifies after a node's signing keys are lost with its disk, but fails if those keys are not trusted", async () => {
          rmSync(cluster.homeOf('a'), { recursive: true });
          const { sound, ledgers } = await verify(link, { home });
          expect(sound).toBe(true);
          expect(ledgers.map(({ signed }) => signed)).toEqual(
            ledgers.map(({ entries }) => entries),
          );
          expect(problems(await verify(link, { keys: '' }))).toContain('no known key signed it');
        });
      });
    });

    it('is limited by the retention option, and a node reports a ledger that diverges from its checkpoint', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const node = await cluster.open(shop({ retention: { maxAgeMs: 1000 } }), { node: 'a' });
      const link = await cluster.link();
      await node.send(Order, { text: 'acme' });
      await until(async () => (await count(link, 'skein.ledger WHERE pruned')) > 0);
      await node.close();
      expect(problems(await verify(link, { home: cluster.homeOf('a') }))).toBe('');
      await link.database
        .query(`TRUNCATE skein.ledger_entry, skein.ledger_checkpoint, skein.history_pruning;
      UPDATE skein.host SET ledger_length = 0, ledger_root = sha256('')`);
      await (await cluster.open(shop(), { node: 'a' })).close();
      expect(cluster.events.map(({ detail }) => detail).join('\n')).toMatch(
        /does not continue the \d+ entries that this node has seen/,
      );
      expect(await count(link, 'skein.ledger_checkpoint')).toBe(0);
    });

    it('needs the encryption key for explain and prune, but not for verify', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const key = cluster.write('key', 'ab'.repeat(32));
      chmodSync(key, 0o600);
      const security = { keySource: `file:${key}` };
      const node = await cluster.open(shop(), { security });
      const [link, keyless] = [await cluster.link({ security }), await cluster.link()];
      await node.result((await node.send(Order, { text: 'acme' }, 'done')).id);
      await node.send(Order, { text: `wait${LARGE}` }, 'open');
      await until(async () => (await story(link, 'open')).includes('count'));
      await expect(story(keyless, 'done')).rejects.toMatchObject({ code: 'key-missing' });
      await link.database.query(
        "INSERT INTO skein.blob VALUES ('shop', repeat('0', 64), 'unused')",
      );
      await link.database.query("UPDATE skein.blob SET used_at = now() - interval '2 hours'");
      const [pruned] = (await pruneCluster(link, { host: null, before: Date.now(), dryRun: false }))
        .value;
      expect(pruned.blobs).toBe(1);
      expect(pruned.error).toBeNull();
      expect(pruned.entries > 0).toBe(true);
      expect(await story(link, 'open')).toEqual(expect.stringContaining('count'));
      await node.close();
      expect(await verify(link)).toMatchObject({ sound: true, blobs: 1 });
      expect(await verify(keyless)).toMatchObject({ sound: true, blobs: 0, uncheckedBlobs: 1 });
      for (const view of ['messages', 'dead_letters', 'costs', 'ledger']) {
        expect(
          JSON.stringify(await link.database.query(`SELECT * FROM skein.${view}`)),
        ).not.toContain('acme');
      }
    });

    it('includes the history of a migrated embedded fleet', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const place = { home: cluster.homeOf('a'), fleet: 'shop', store: cluster.store };
      const embedded = await shop().open({ home: place.home });
      const [order, step] = [{ text: `wait${LARGE}` }, steps + 1];
      const { id } = await embedded.send(Order, order, 'order-1');
      await embedded.result((await embedded.send(Order, { text: ODD }, 'order-2')).id);
      await until(() => steps >= step);
      const learned = await (await embedded.memory()).learn({ text: 'the kettle is new' });
      await expect(importFleet(place)).rejects.toThrow(/is running in process/);
      await embedded.drain();

      const other = { ...place, store: await servers.postgres.createDatabase() };
      await (await cluster.open(shop(), { store: other.store })).close();
      await expect(importFleet(other)).rejects.toThrow(/already holds a fleet shop/);
      // An interruption after most rows were copied.
      await (await cluster.open(shop({ name: 'other' }))).close();
      const first = await cluster.link();
      await first.database.query(
        "ALTER TABLE skein.blob ADD CONSTRAINT broken CHECK (owner <> 'shop')",
      );
      await expect(importFleet(place)).rejects.toThrow(/nothing is lost: repeat the command/);
      expect(await count(first, "skein.host WHERE name = 'shop'")).toBe(0);
      await first.database.query('ALTER TABLE skein.blob DROP CONSTRAINT broken');

      const moved = await cluster.skein(['migrate', 'shop', '--home', place.home, '--json'], {
        SKEIN_STORE: cluster.store,
      });
      expect(moved.stderr + moved.stdout).toContain('"blobs": 1');
      // An erasure removes an unreferenced blob of unknown origin only if it is old.
      expect(await count(first, "skein.blob WHERE used_at < now() - interval '1 hour'")).toBe(1);
      expect((await importFleet(place)).copied).toBeNull();
      await expect(shop().open({ home: place.home })).rejects.toThrow(
        /was moved to PostgreSQL at .*--store/,
      );

      const node = await cluster.open(shop(), { node: 'elsewhere' });
      await until(async () => (await node.memory()).get(learned));
      expect(await node.send(Order, order, 'order-1')).toMatchObject({ id });
      await node.signal(id, 'go', 'now');
      expect(await node.result(id)).toEqual([step, order.text.length, 'now']);
      await node.close();
      await (await cluster.open(shop(), { node: 'a' })).close();
      const link = await cluster.link({ fleet: 'shop' });
      expect(await story(link, 'order-2')).toMatch(/clerk[^]*biller/);
      const [pruned] = (await pruneCluster(link, { host: null, before: Date.now(), dryRun: false }))
        .value;
      expect(pruned.live).toBe(false);
      expect(pruned.error).toBeNull();
      expect(pruned.entries > 0).toBe(true);
      expect(problems(await verify(link, { home: place.home }))).toBe('');

      rmSync(`${place.home}/cluster`, { recursive: true });
      expect(undoImport(place.home, 'shop')).toBe(true);
      await (await shop().open({ home: place.home })).close();
      await expect(importFleet(place)).rejects.toThrow(/with other data/);
    });
  },
);
