import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { ownIdentity } from '../process-identity.ts';
import { transaction } from '../transaction.ts';
import { decodeReads } from './encryption.ts';
import { sqliteErasable } from './erasable.ts';
import { archiveRows } from './history/history-archive.ts';
import { journalRowsAfter } from './history/journal-rows.ts';
import { findDamagedLargeValues } from './large-value-check.ts';
import { readOldestLetters } from './letter-order.ts';
import { ledgerWriter, Packet, unpackWrites } from './packing.ts';
import { Partition } from './partition.ts';
import { queryStore, readStore } from './reading.ts';

const OWNER = { realm: 'flow', host: '0123456789ab' };
const PLAIN = 'a'.repeat(5000);
const PROSE = 'He said "é😀\\",\n\u0001\ud800]} '.repeat(250);
const ROWS = Array.from({ length: 400 }, (_, n) => ({ n, tag: '{"[\\' }));
const write = (key, value) => ({ actor: 'flow', table: 't', key, version: 1, value });

function newStore() {
  const directory = temporaryDirectory('large-values');
  const path = join(directory, 'store.db');
  const options = {
    owner: ownIdentity(),
    instance: 'one',
    journal: 'contracts',
    erases: false,
    path,
    witness: null,
  } as const;
  const partition = new Partition({ ...OWNER, ...options });
  const database = new DatabaseSync(path);
  database.exec('PRAGMA synchronous = OFF');
  decodeReads(database, path);
  onTestFinished(() => {
    database.close();
    partition.close();
  });
  let last = 0;
  return {
    path,
    database,
    partition,
    /** Writes one transaction, and returns the journal rows that it added. */
    commit(commits) {
      const packet = new Packet({ writer: ledgerWriter(OWNER, 1), length: 0 }, null);
      const before = last;
      for (const { writes, full = null, window = null } of commits) {
        packet.add({ sequence: (last += 1), writes, entries: [] }, { full, window });
      }
      partition.commit(packet.take(), packet.length, before + 1, last);
      return [...journalRowsAfter(database, { incarnation: 1, sequence: before })];
    },
    archive: () => transaction(database, () => archiveRows(database, OWNER, 0)),
    count: (table) => database.prepare(`SELECT count(*) AS n FROM ${table}`).get()!['n'],
  };
}

it('round-trips any records and journal rows, and keeps a deduplicated large value only while one references it', () => {
  const store = newStore();
  const { json } = fc.letrec((tie) => ({
    json: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom<unknown>(1, PLAIN, PROSE, `[${PROSE}`, `\\${PLAIN}\\`, ROWS),
      fc.array(tie('json'), { maxLength: 2 }),
      tie('json').map((value) => JSON.stringify({ value })),
    ),
  }));
  const malformed = fc.constantFrom(`"${PLAIN}`, `]"{${PLAIN}\\q"`, `"[\\"\\u0061${PLAIN}\\"]"`);
  const text = fc.option(
    fc.oneof({ weight: 5, arbitrary: json.map((value) => JSON.stringify(value)) }, malformed),
  );
  const oneWrite = fc
    .tuple(fc.constantFrom('a', 'b', 'c'), text)
    .map(([key, value]) => write(key, value));
  const commit = fc.record({
    writes: fc.array(oneWrite, { maxLength: 3 }),
    full: text,
    window: text,
  });
  const records = new Map();
  const readAll = () =>
    Array.from(
      journalRowsAfter(store.database, { incarnation: 1, sequence: 0 }),
      ({ inputs, writes }) => [Buffer.from(inputs).toString(), unpackWrites(writes)],
    );
  for (const [n, commits] of fc
    .sample(fc.array(commit, { minLength: 1, maxLength: 3 }), { seed: 1, numRuns: 28 })
    .entries()) {
    const rows = store
      .commit(commits)
      .map(({ inputs, writes }) => [Buffer.from(inputs).toString(), unpackWrites(writes)]);
    const expected = commits.flatMap(({ writes, full, window }) => [
      [full, writes],
      [window, full === null ? writes : []],
    ]);
    expect(rows).toEqual(expected.filter(([inputs]) => inputs !== null));
    if (n % 10 === 9) {
      const before = readAll();
      store.archive();
      expect(readAll()).toEqual(before);
    }
    for (const { key, value } of commits.flatMap(({ writes }) => writes)) records.set(key, value);
    const stored = new Map(readStore(store.path).records.map(({ key, value }) => [key, value]));
    expect([...findDamagedLargeValues(store.database)]).toEqual([]);
    expect(stored).toEqual(new Map([...records].filter(([, value]) => value !== null)));
  }
  expect(store.count('large_value')).toBeGreaterThan(0);
  store.commit([{ writes: [write('a', null), write('b', null), write('c', '1')] }]);
  store.archive();
  expect(store.count('large_value')).toBe(0);
  expect(store.count('large_value_count')).toBe(0);
});

it.each([
  ['text', PLAIN],
  ['text with escapes', PROSE],
  ['a list of small values', ROWS],
  ['JSON text', JSON.stringify(ROWS)],
])(
  'stores a large value (%s) once for all records that contain it, even inside nested JSON text',
  (_, value) => {
    const store = newStore();
    const json = JSON.stringify({ n: 1, value });
    store.commit([
      { full: `{"input":${json}}`, writes: [write('a', json), write('b', JSON.stringify(json))] },
    ]);
    store.commit([
      { full: '{}', writes: [write('c', JSON.stringify({ step: JSON.stringify([value]) }))] },
    ]);
    expect(store.count('large_value')).toBe(1);
    expect(store.count('main.record WHERE octet_length(value) > 100')).toBe(0);
    expect(store.count('main.journal WHERE octet_length(inputs) + length(writes) > 200')).toBe(0);
  },
);

it("raises the database's format version only when archived history first references a large value", () => {
  const store = newStore();
  const layouts = ['small', PLAIN].map((value) => {
    store.commit([{ full: '{}', writes: [write('a', JSON.stringify([value]))] }]);
    store.archive();
    return store.database.prepare('PRAGMA user_version').get()!['user_version'];
  });
  expect(layouts).toEqual([5, 6]);
});

it('dead letters whose large payloads are stored separately can still be listed oldest first', () => {
  const store = newStore();
  const letters = [PLAIN, PLAIN.slice(0, 4090)].map((data, n) =>
    write(`${n}`, JSON.stringify({ at: 9 - n, audience: 'a', data })),
  );
  store.commit([
    { writes: letters.map((letter) => ({ ...letter, actor: 'host', table: 'dead' })) },
  ]);
  expect(readOldestLetters(store.database, { at: 0, key: '' }, 5).map(({ at }) => at)).toEqual([
    8, 9,
  ]);
});

it('reads a record with its large value intact after the database file was rebuilt', () => {
  const [store, value] = [newStore(), JSON.stringify([PLAIN])];
  store.commit([{ writes: [write('a', value)] }]);
  store.partition.scrub();
  expect(store.partition.read([{ actor: 'flow', table: 't', keys: ['a'] }])).toEqual([
    [write('a', value)],
  ]);
});

it('erases a large value from the file only when the last journal row that references it is erased', async () => {
  const store = newStore();
  const full = JSON.stringify({ inputs: [], seed: '00'.repeat(16) });
  store.commit(['a', 'b'].map((key) => ({ full, writes: [write(key, JSON.stringify([PLAIN]))] })));
  store.commit([{ writes: [write('a', null), write('b', null)] }]);
  const eraseCommit = (sequence) =>
    sqliteErasable(store.path, {} as never).eraseParts([[1, sequence, 0, 0]]);
  await eraseCommit(1);
  await eraseCommit(1);
  const [other] = journalRowsAfter(store.database, { incarnation: 1, sequence: 1 });
  expect(unpackWrites(other!.writes)).toEqual([write('b', JSON.stringify([PLAIN]))]);
  expect([...findDamagedLargeValues(store.database)]).toEqual([]);
  await eraseCommit(2);
  expect(store.count('large_value')).toBe(0);
  expect(store.count('large_value_count')).toBe(0);
  store.partition.scrub();
  expect(readFileSync(store.path).includes(PLAIN.slice(0, 100))).toBe(false);
});

it('leaves large values and their reference counts unchanged when a commit fails', () => {
  const [store, value] = [newStore(), JSON.stringify([PLAIN])];
  store.commit([{ writes: [write('a', value)] }]);
  // This is checked last in a commit, after the counts were applied.
  store.database.exec(`UPDATE host SET instance = 'other'`);
  expect(() => store.commit([{ writes: [write('a', JSON.stringify([PROSE]))] }])).toThrow(
    /taken over/,
  );
  expect(readStore(store.path).records).toEqual([write('a', value)]);
  expect(store.count('large_value')).toBe(1);
  expect(store.count('large_value_count WHERE refs = 1')).toBe(1);
});

it("throws if a record's large value is missing, instead of returning an incomplete record", () => {
  const store = newStore();
  store.commit([{ writes: [write('a', JSON.stringify([PLAIN]))] }]);
  store.database.exec('DELETE FROM large_value');
  expect(() => readStore(store.path)).toThrow(/store\.db has lost its large value 1/);
});

it.each([
  [
    `UPDATE large_value SET value = CAST(replace(value, 'a', 'b') AS BLOB)`,
    'does not match its hash',
  ],
  ['DELETE FROM large_value', 'is missing'],
  ['DELETE FROM large_value_count', 'has lost its hash and its reference count'],
  ['UPDATE large_value_count SET refs = 0', 'has a reference count of 0 instead of 1'],
])(
  'reports a large value that was corrupted by %s, and stores a fresh copy on the next write',
  (damage, problem) => {
    const [store, value] = [newStore(), JSON.stringify([PLAIN])];
    store.commit([{ writes: [write('a', value)] }]);
    store.database.exec(damage);
    const expected = [`the large value 1, which is part of the record "flow/t/a", ${problem}`];
    expect([...findDamagedLargeValues(store.database)]).toEqual(expected);
    store.commit([{ writes: [write('b', value)] }]);
    expect([...findDamagedLargeValues(store.database)]).toEqual(expected);
    store.commit([{ writes: [write('a', null)] }]);
    expect(queryStore(store.path, [{ actor: 'flow', table: 't', keys: ['b'] }])).toEqual([
      [write('b', value)],
    ]);
  },
);
