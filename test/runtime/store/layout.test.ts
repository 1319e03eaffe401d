/**
 * `layout-3.db.gz` was written by release 0.1.0: the tally below, after adding 1, 2 and 3 under the
 * keys `order 1` to `order 3`. Its clock was set to the year 2200, so that the keys have not
 * expired.
 *
 * `layout-4.db.gz` was written by release 0.3.0 with the same clock: the shop below, killed after
 * it had completed the order `done`, while `open` was in its second step and `last` was queued.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { gunzipSync } from 'node:zlib';
import { beforeEach, expect, it } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import {
  agent,
  defineContract,
  fleet,
  openHost,
  type Actor,
  Type,
} from '../../../src/entry/index.ts';
import {
  queryStore,
  readEntries,
  readJournal,
  readStore,
  verifyLedger,
} from '../../../src/runtime/embedded/store/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const Add = defineContract(
  'tally.intent.add.v1',
  Type.Object({ amount: Type.Integer() }, { additionalProperties: false }),
);
const RELEASED = gunzipSync(readFileSync(new URL('layout-3.db.gz', import.meta.url)));

function tally(): Actor {
  let sum = 0;
  return {
    name: 'tally',
    recordVersion: 1,
    contracts: [Add],
    query: () => sum,
    load(records) {
      for (const { value } of records) sum = Number(value);
    },
    handle(input, _context, out) {
      if (input.kind !== 'message' || !Add.check(input.envelope.data)) return;
      sum += input.envelope.data.amount;
      out.put('sum', 'all', sum);
      out.answer(sum);
    },
  };
}

let home = '';
let path = '';
const open = () =>
  openHost({
    realm: 'shop',
    name: 'till',
    home,
    directory: join(home, 'till'),
    peers: 'none',
    rooms: [tally],
  });

function sql(statement: string): unknown[] {
  const database = new DatabaseSync(path);
  const row = database.prepare(statement).get();
  database.close();
  return Object.values(row ?? {});
}

beforeEach(() => {
  home = temporaryDirectory('layout');
  path = join(home, 'till', 'store.db');
  mkdirSync(join(home, 'till'));
  writeFileSync(path, RELEASED);
});

it('reads a store of layout 3 without changing it', () => {
  expect(readStore(path, [['host', 'dedupe']]).records).toHaveLength(3);
  expect(queryStore(path, [{ actor: 'tally', table: 'sum', keys: ['all'] }])).toMatchObject([
    [{ value: '6' }],
  ]);
  expect(readEntries(path).length).toBeGreaterThan(0);
  expect(readFileSync(path).equals(RELEASED)).toBe(true);
});

it('migrates a store of layout 3 with its records, ledger and idempotency keys', async () => {
  const before = readEntries(path);
  for (const _ of ['while the keys are converted', 'afterwards']) {
    const host = await open();
    expect(await host.say(Add, { amount: 2 }, { idempotencyKey: 'order 2' })).toBe(3);
    expect(await host.say(Add, { amount: 4 }, { idempotencyKey: 'order 4' })).toBe(10);
    expect(await host.ask('tally', null)).toBe(10);
    await host.close();
  }
  expect(sql('PRAGMA user_version')).toEqual([5]);
  expect(readStore(path, [['host', 'dedupe']]).records).toEqual([]);
  expect(readEntries(path).slice(0, before.length)).toEqual(before);
});

it('leaves layout 3 whole when the opening transaction does not commit', async () => {
  sql("CREATE TRIGGER cut BEFORE INSERT ON host BEGIN SELECT RAISE(FAIL, 'cut short'); END");
  await expect(open()).rejects.toThrow('cut short');
  expect(sql('PRAGMA user_version')).toEqual([3]);
  expect(sql("SELECT count(*) FROM sqlite_schema WHERE name = 'archive'")).toEqual([0]);
  sql('DROP TRIGGER cut');
  const host = await open();
  expect(await host.ask('tally', null)).toBe(6);
  await host.close();
});

it('migrates a store of layout 4, whose handlers continue after their stored steps', async () => {
  const directory = partitionDirectory(home, 'shop', 0);
  path = join(directory, 'store.db');
  mkdirSync(directory, { recursive: true });
  writeFileSync(path, gunzipSync(readFileSync(new URL('layout-4.db.gz', import.meta.url))));
  const [entries, [journal]] = [readEntries(path), readJournal(path)];
  expect(sql('PRAGMA user_version')).toEqual([4]);

  const Order = defineContract('order', Type.Object({ text: Type.String() }), {
    result: Type.String(),
  });
  const shop = agent('shop', { offers: [Order] }, async ({ text }, ctx) => {
    const reserved = await ctx.step('reserve', () => `${text} reserved`);
    return ctx.step('ship', () => `${reserved}, shipped`);
  });
  const [done, begun] = ['done', 'open'].map((word) => word.padEnd(20_000, '.'));
  for (const _ of ['migrating', 'afterwards']) {
    const app = await fleet({ name: 'shop', agents: [shop] }).open({ home });
    expect(await app.call(Order, { text: done }, 'done')).toBe(
      `${done} reserved by 0.3.0, shipped by 0.3.0`,
    );
    expect(await app.call(Order, { text: begun }, 'open')).toBe(
      `${begun} reserved by 0.3.0, shipped`,
    );
    expect(await app.call(Order, { text: 'last' }, 'last')).toBe('last reserved, shipped');
    await app.close();
  }
  expect(sql('PRAGMA user_version')).toEqual([5]);
  expect(readEntries(path).slice(0, entries.length)).toEqual(entries);
  expect(readJournal(path)[0]).toEqual(journal);
  expect(verifyLedger(path).findings).toEqual([]);
});

it('refuses a newer layout and advises an upgrade', async () => {
  sql('PRAGMA user_version = 7');
  await expect(open()).rejects.toThrow(
    /has store layout 7, this version reads 3 to 6: use a newer Skein$/,
  );
  expect(sql('PRAGMA user_version')).toEqual([7]);
});
