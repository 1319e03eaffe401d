/** Blocks, their index and pruning, on a real store file that the test drives step by step. */
import { cpSync, statSync, writeFileSync } from 'node:fs';
import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { canonicalJson, fromHex, type Id } from '../../../src/core/kernel/index.ts';
import type { CommitsPage, MentionsPage } from '../../../src/core/ports/history.ts';
import { checkInclusion } from '../../../src/core/structures/merkle.ts';
import { sha256 } from '../../../src/runtime/embedded/crypto/sha256.ts';
import { ownIdentity } from '../../../src/runtime/embedded/process-identity.ts';
import { readEntries } from '../../../src/runtime/embedded/store/ledger/entries.ts';
import { archiveRows } from '../../../src/runtime/embedded/store/history/history-archive.ts';
import { blocksWith } from '../../../src/runtime/embedded/store/history/history-index.ts';
import { HistoryKeeper } from '../../../src/runtime/embedded/store/history/history-keeper.ts';
import { fromHistory, SqliteHistory } from '../../../src/runtime/embedded/store/history/history.ts';
import { PendingInputs, readJournal } from '../../../src/runtime/embedded/store/history/journal.ts';
import { verifyLedger } from '../../../src/runtime/embedded/store/ledger/ledger-check.ts';
import { deadLetterEntries } from '../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { ledgerWriter, Packet } from '../../../src/runtime/embedded/store/packing.ts';
import { Partition } from '../../../src/runtime/embedded/store/partition.ts';
import { proveEntry } from '../../../src/runtime/embedded/store/ledger/proof.ts';
import { planPrune } from '../../../src/runtime/embedded/store/pruning/prune-plan.ts';
import { keepCheckpoint } from '../../../src/runtime/embedded/store/ledger/saved-checkpoints.ts';
import {
  packSegments,
  prunedRow,
  readSegments,
} from '../../../src/runtime/embedded/store/ledger/segment-blocks.ts';
import { readWitness, WitnessFile } from '../../../src/runtime/embedded/store/ledger/witness.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const OWNER = { realm: 'test', host: '0123456789ab' };
let [directory, path, witness, sequence] = ['', '', '', 0];
let partition: Partition | null = null;

beforeEach(() => {
  directory = temporaryDirectory('prune');
  [path, witness] = [join(directory, 'store.db'), join(directory, 'witness', 'seen.db')];
  open();
});
afterEach(() => {
  close();
});

function open(file = path) {
  const place = file === path ? { path: witness, name: 'host/test/one' } : null;
  sequence = 0;
  partition = new Partition({
    ...OWNER,
    owner: ownIdentity(),
    instance: 'one',
    journal: 'contracts',
    erases: false,
    path: file,
    witness: place,
  });
}

function close() {
  partition?.close();
  partition = null;
}

const idOf = (n: number) => createHash('md5').update(String(n)).digest('hex') as Id;

function commit(entries, writes = [], inputs = new PendingInputs()) {
  const packet = new Packet(
    { writer: ledgerWriter(OWNER, partition!.incarnation), length: partition!.ledgerLength },
    null,
  );
  packet.add({ sequence: (sequence += 1), writes, entries }, inputs.take());
  partition!.commit(packet.take(), packet.length, sequence, sequence);
}

/** Message `n` arrives at time `n` and makes three entries. */
function work(from: number, to: number, keep: 'full' | 'window' = 'full') {
  for (let n = from; n < to; n++) {
    const inputs = new PendingInputs();
    inputs.add(
      {
        room: 'r',
        input: { kind: 'timer', key: `t/${idOf(n)}` },
        at: n,
        causation: idOf(n),
        ids: [],
      },
      keep,
    );
    const entry = (part: number) => ({
      kind: 'decision',
      id: idOf(-n),
      causation: idOf(n),
      time: n,
      body: `{"n":${n},"part":${part}}`,
    });
    commit(
      [0, 1, 2].map(entry),
      [{ actor: 'r', table: 't', key: String(n % 3), version: 1, value: String(n) }],
      inputs,
    );
  }
}

function change<T>(act: (database: DatabaseSync) => T): T {
  const database = new DatabaseSync(path);
  try {
    database.exec('PRAGMA synchronous = OFF; BEGIN');
    const result = act(database);
    database.exec('COMMIT');
    return result;
  } finally {
    database.close();
  }
}

const archive = () => change((database) => archiveRows(database, OWNER, 0));

function workInBlocks(from: number, to: number, each: number) {
  for (let n = from; n < to; n += each) {
    work(n, Math.min(n + each, to));
    archive();
  }
}

function record(before: number, collapse = false, time = 1000) {
  const plan = planPrune(path, before, collapse);
  commit([
    { kind: 'erasure', id: idOf(0), causation: null, time, body: canonicalJson(plan.record) },
  ]);
  return plan;
}

function finish() {
  while (partition!.isHistoryDue) partition!.maintainHistory();
}

async function mentions(key: string) {
  const page = await fromHistory<MentionsPage>((done) =>
    new SqliteHistory(path).mentions([key], null, done),
  );
  return [page.inputs.length, page.entries.length];
}

describe('history archived in blocks', () => {
  it('reads, verifies and proves exactly as before', () => {
    work(1, 30);
    close();
    const read = () => [
      readEntries(path),
      readJournal(path),
      verifyLedger(path, { witness }),
      proveEntry(path, 17),
    ];
    const before = read();
    archive();
    expect(
      change((database) =>
        database.prepare('SELECT 1 FROM segment UNION ALL SELECT 1 FROM journal').all(),
      ),
    ).toEqual([]);
    expect(read()).toEqual(before);
    open();
    work(30, 32);
    close();
    expect(verifyLedger(path, { witness })).toMatchObject({ sound: true, entries: 93 });
    expect(readJournal(path)[1]).toMatchObject({
      gaps: [],
      records: [{ value: '27' }, { value: '28' }, { value: '29' }],
    });
  });

  it('is searched by id through an index that returns only the matching blocks, also after index rows are merged', async () => {
    workInBlocks(1, 81, 2);
    work(81, 83);
    for (const n of [1, 40, 80, 82]) expect(await mentions(idOf(n))).toEqual([1, 3]);
    expect(await mentions(idOf(999))).toEqual([0, 0]);
    expect(change((database) => [1, 80, 999].map((n) => blocksWith(database, [idOf(n)])))).toEqual([
      [1, 2],
      [79, 80],
      [],
    ]);
  });

  it('is paged without a gap or a repeat while rows move into blocks', async () => {
    workInBlocks(1, 11, 5);
    work(11, 16);
    const times: number[] = [];
    let cursor: string | null = null;
    do {
      const page: CommitsPage = await fromHistory((done) =>
        new SqliteHistory(path).commits({ from: 6, to: 99 }, cursor, done),
      );
      times.push(...page.commits.map(({ inputs }) => inputs[0]!.at));
      ({ cursor } = page);
      archive();
    } while (cursor !== null);
    expect(times).toEqual([6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
  });

  it('removes an erased body, and reports a damaged or missing block', () => {
    workInBlocks(1, 11, 5);
    commit([{ kind: 'erasure', id: idOf(0), causation: null, time: 20, body: '{"erased":[4]}' }]);
    close();
    expect(readEntries(path)[4]!.body).toBe(null);
    expect(verifyLedger(path)).toMatchObject({ sound: true, erased: 1 });
    change((database) =>
      database.exec(
        `UPDATE archive SET data = CAST(substr(data, 1, 40) || x'ff' || substr(data, 42) AS BLOB) WHERE id = 3`,
      ),
    );
    expect(verifyLedger(path).findings[0]).toMatchObject({ index: 15, problem: 'changed' });
    change((database) => database.exec('DELETE FROM archive WHERE id = 3'));
    expect(verifyLedger(path).findings[0]).toMatchObject({ index: 15, problem: 'dropped' });
  });

  it('absorbs the activity results that layout 3 stored separately', () => {
    const value = JSON.stringify({ text: '$& ä'.repeat(200) });
    const result = createHash('sha256').update(value).digest('hex');
    const inputs = new PendingInputs();
    const outcome = { status: 'done', value: null, result };
    inputs.add(
      {
        room: 'r',
        input: { kind: 'activity', key: 'a', fence: 1, attempt: 1, outcome },
        at: 1,
        causation: null,
        ids: [],
      },
      'full',
    );
    commit([], [], inputs);
    close();
    change((database) =>
      database.prepare('INSERT INTO result VALUES (?, ?)').run(fromHex(result), value),
    );
    const [before] = readJournal(path);
    expect(before).toMatchObject({
      gaps: [],
      commits: [{ inputs: [{ input: { outcome: { value: JSON.parse(value) } } }] }],
    });
    open();
    finish();
    expect(change((database) => database.prepare('SELECT 1 FROM result').all())).toEqual([]);
    expect(readJournal(path)[0]).toEqual(before);
  });

  it("drops the oldest inputs beyond the journal's size limit and reports the gap", () => {
    work(1, 6, 'window');
    archive();
    work(6, 8);
    for (let n = 0; n < 4; n++) {
      const inputs = new PendingInputs();
      inputs.add(
        {
          room: 'r',
          input: { kind: 'timer', key: 'x'.repeat(200_000) },
          at: 9,
          causation: null,
          ids: [],
        },
        'window',
      );
      commit([], [], inputs);
    }
    const database = new DatabaseSync(path);
    const keeper = new HistoryKeeper(database, { ...OWNER, instance: 'one' }, 800_900);
    while (keeper.isDue) keeper.step({ wrote() {}, empty() {} });
    database.close();
    const [life] = readJournal(path);
    expect(life!.gaps[0]).toContain('inputs up to commit 5 were discarded');
    expect(life!.commits.map((one) => one.sequence)).toEqual([6, 7, 8, 9, 10, 11]);
  });

  it('stores a payload once in a block, however far apart its copies are', () => {
    const payloads = Array.from({ length: 64 }, () =>
      JSON.stringify(randomBytes(15_000).toString('base64')),
    );
    const write = (key, value) => ({ actor: 'r', table: 't', key, version: 1, value });
    const rounds = [0, 1, 2].map((round) =>
      payloads.flatMap((value) => [write(`${round}a`, value), write(`${round}b`, value)]),
    );
    const size = (sql) =>
      change((database) => Number(database.prepare(sql).get()!['bytes'])) / payloads.length;
    for (const writes of rounds) commit([], writes);
    archive();
    expect(size('SELECT sum(length(data)) AS bytes FROM archive')).toBeLessThan(16_000);
    expect(change((database) => database.prepare('SELECT 1 FROM journal').all())).toEqual([]);
    expect(readJournal(path)[0]!.commits.map(({ writes }) => writes)).toEqual(rounds);
  });

  it('does not store another copy of the records each time a store is opened', () => {
    commit(
      [],
      [{ actor: 'r', table: 't', key: 'large', version: 1, value: `"${'x'.repeat(100_000)}"` }],
    );
    close();
    const { size } = statSync(path);
    for (let n = 0; n < 3; n++) {
      open();
      close();
    }
    expect(statSync(path).size - size).toBeLessThan(10_000);
    expect(readJournal(path).at(-1)).toMatchObject({
      incarnation: 4,
      gaps: [],
      records: [{ key: 'large' }],
    });
  });
});

describe('pruning', () => {
  it('keeps every earlier checkpoint, the witness and the proofs of other entries valid, wherever it cuts', async () => {
    const checkpoints: string[] = [];
    for (let n = 1; n < 50; n += 7) {
      workInBlocks(n, n + 7, 5);
      partition!.submitToWitness();
      checkpoints.push(readWitness(witness)!.logs[0]!.note);
    }
    work(50, 53);
    for (const before of [2, 13, 33, 52]) {
      record(before);
      finish();
      for (const against of checkpoints) {
        expect(verifyLedger(path, { witness, against })).toMatchObject({
          findings: [],
          pruned: (before - 1) * 3,
        });
      }
      const { index, size, leaf, root, path: siblings } = proveEntry(path, before * 3 - 3)!;
      expect(
        checkInclusion(
          { index, size, leaf: fromHex(leaf), root: fromHex(root), path: siblings.map(fromHex) },
          sha256,
        ).ok,
      ).toBe(true);
      expect(await mentions(idOf(before - 1))).toEqual([0, 0]);
      expect(await mentions(idOf(before))).toEqual([1, 3]);
    }
    expect(() => proveEntry(path, 0)).toThrow('was pruned');
    expect(readJournal(path)[0]!.gaps[0]).toMatch(/^history before .* was pruned/);
    close();
    open();
    work(60, 62);
    close();
    expect(verifyLedger(path, { witness })).toMatchObject({
      findings: [],
      witnessed: { size: 166 },
    });
  });

  it('is detected when no entry records it', () => {
    workInBlocks(1, 11, 5);
    record(3);
    finish();
    close();
    change((database) =>
      database
        .prepare('UPDATE archive SET data = ? WHERE id = 3')
        .run(packSegments([prunedRow(readSegments(database, 3))]).data),
    );
    expect(verifyLedger(path, { witness }).findings).toEqual([
      {
        index: 15,
        problem: 'dropped',
        detail: expect.stringContaining('no entry records that it was pruned'),
      },
    ]);
  });

  it('keeps the history of open messages and dead letters until they are settled', async () => {
    work(1, 10);
    const records = [
      {
        actor: 'flow',
        table: 'item',
        key: `a/${idOf(77)}`,
        version: 1,
        value: `{"correlation":"${idOf(4)}"}`,
      },
      { actor: 'host', table: 'dead', key: 'timer/"x"', version: 1, value: '{}' },
    ];
    commit(
      [
        {
          kind: 'input.refused',
          id: idOf(0),
          causation: null,
          time: 10,
          body: canonicalJson({ letter: 'timer/"x"', sha256: 'a' }),
        },
      ],
      records,
    );
    expect(record(100)).toMatchObject({ entries: 24, keptOpen: 4 });
    finish();
    expect(await mentions(idOf(4))).toEqual([1, 3]);
    expect(await mentions(idOf(5))).toEqual([0, 0]);
    expect(deadLetterEntries(path)('timer/"x"')).toMatchObject({ sha256: 'a' });
    commit(
      [],
      records.map((one) => ({ ...one, value: null })),
    );
    expect(record(100)).toMatchObject({ entries: 4, keptOpen: 0 });
    finish();
    expect(await mentions(idOf(4))).toEqual([0, 0]);
    expect(verifyLedger(path)).toMatchObject({ findings: [], pruned: 28 });
  });

  it('keeps a changed entry as evidence', () => {
    work(1, 10);
    change((database) =>
      database.exec(
        `UPDATE segment SET bodies = CAST(replace(CAST(bodies AS TEXT), '"n":4', '"n":5') AS BLOB)`,
      ),
    );
    expect(record(100)).toMatchObject({ entries: 24, keptDamaged: 3 });
    finish();
    expect(verifyLedger(path).findings[0]).toMatchObject({ index: 9, problem: 'changed' });
  });

  it('leaves a valid store after every step, and is finished at the next open', () => {
    workInBlocks(1, 16, 5);
    work(16, 20);
    record(18);
    const copies: string[] = [];
    while (partition!.isHistoryDue) {
      const copy = join(directory, `killed-${copies.length}`);
      for (const name of ['store.db', 'store.db-wal', 'host.key', 'host.pub']) {
        cpSync(join(directory, name), join(copy, name));
      }
      copies.push(join(copy, 'store.db'));
      partition!.maintainHistory();
    }
    close();
    expect(copies.length).toBeGreaterThan(8);
    for (const copy of copies) {
      expect(verifyLedger(copy).findings).toEqual([]);
      open(copy);
      finish();
      close();
      expect(verifyLedger(copy)).toMatchObject({ findings: [], pruned: 51 });
    }
  });
});

describe('collapsing pruned ledger entries into Merkle subtree roots', () => {
  const count = (from: string) =>
    change((database) => database.prepare(`SELECT count(*) AS n FROM ${from}`).get()!.n);
  const problems = (options = {}) =>
    verifyLedger(path, { witness, ...options }).findings.map(({ problem }) => problem);

  function checkpoint(isSaved: boolean) {
    partition!.submitToWitness();
    if (isSaved) keepCheckpoint(path, partition!.ledgerLength);
    return readWitness(witness)!.logs[0]!.note;
  }

  /** Prunes all but the last two messages before `to`. */
  function round(from: number, to: number) {
    workInBlocks(from, to, 7);
    checkpoint(false);
    record(to - 2, true, to);
    finish();
  }

  function editBlock(edit) {
    change((database) => {
      const { id } = database
        .prepare('SELECT id FROM archive WHERE kind = 0 ORDER BY first')
        .get()!;
      database
        .prepare('UPDATE archive SET data = ? WHERE id = ?')
        .run(packSegments(edit(readSegments(database, id))).data, id);
    });
  }

  it('keeps the blocks, hashes and checkpoints bounded, across restarts', () => {
    const sizes = Array.from({ length: 12 }, (_, n) => {
      round(1 + n * 20, 21 + n * 20);
      close();
      open();
      const hashes = change((database) =>
        database
          .prepare('SELECT id FROM archive WHERE kind = 0')
          .all()
          .flatMap(({ id }) => readSegments(database, id))
          .reduce((sum, { leaves }) => sum + leaves.length / 32, 0),
      );
      return {
        blocks: count('archive WHERE kind = 0'),
        index: count('archive_index'),
        checkpoints: count('checkpoint'),
        hashes,
      };
    });
    for (const [name, max] of Object.entries({ blocks: 5, index: 5, checkpoints: 5, hashes: 40 })) {
      expect(Math.max(...sizes.map((one) => one[name])), name).toBeLessThanOrEqual(max);
    }
    expect(verifyLedger(path, { witness })).toMatchObject({
      findings: [],
      entries: 732,
      pruned: 725,
    });
    expect(() => proveEntry(path, 5)).toThrow('was pruned');
  });

  it('still verifies saved checkpoints and those of an earlier release, and reports others as pruned, not as tampering', () => {
    work(1, 4);
    const early = checkpoint(false);
    work(4, 6);
    close();
    change((database) => database.exec('DROP TABLE saved_checkpoint'));
    open();
    work(6, 14);
    const saved = checkpoint(true);
    work(14, 18);
    const unknown = checkpoint(false);
    round(18, 40);
    round(40, 60);
    expect([early, saved, unknown].map((against) => problems({ against }))).toEqual([
      [],
      [],
      ['pruned'],
    ]);
    expect(() => keepCheckpoint(path, 51)).toThrow('was pruned past its checkpoint');
    const {
      index,
      size,
      leaf,
      root,
      path: siblings,
    } = proveEntry(path, partition!.ledgerLength - 2)!;
    expect(
      checkInclusion(
        { index, size, leaf: fromHex(leaf), root: fromHex(root), path: siblings.map(fromHex) },
        sha256,
      ).ok,
    ).toBe(true);
  });

  it('drops the periodic checkpoints in the collapsed range, and lets a witness that missed them keep countersigning', () => {
    work(1, 4);
    checkpoint(false);
    const entry = { kind: 'decision', id: idOf(1), causation: null, time: 5, body: '{}' };
    for (let n = 0; n < 21; n++) commit(Array.from({ length: 1000 }, () => entry));
    record(10, true);
    finish();
    expect(count('checkpoint WHERE size = 10000')).toBe(0);
    expect(problems()).toEqual([]);
    close();
    expect(verifyLedger(path, { witness })).toMatchObject({
      findings: [],
      witnessed: { size: 21_010 },
    });
  });

  it('keeps open work and the entries that prove an erasure', async () => {
    work(1, 10);
    const forgot = canonicalJson({ by: 'ann', complete: true, forgot: 'ab', messages: 1 });
    commit(
      [
        { kind: 'erasure', id: idOf(0), causation: null, time: 10, body: '{"erased":[4]}' },
        { kind: 'decision', id: idOf(0), causation: null, time: 10, body: forgot },
      ],
      [{ actor: 'flow', table: 'item', key: `a/${idOf(4)}`, version: 1, value: '{}' }],
    );
    round(11, 30);
    round(30, 50);
    expect(readEntries(path).flatMap(({ index }) => (index < 100 ? [index] : []))).toEqual([
      9, 10, 11, 27, 28,
    ]);
    expect(await mentions(idOf(4))).toEqual([1, 3]);
    expect(problems()).toEqual([]);
  });

  it.each([
    [
      'a changed root',
      (rows) => rows.with(0, { ...rows[0], leaves: sha256(Uint8Array.of(1)) }),
      'checkpoint',
    ],
    ['a removed root', (rows) => rows.slice(1), 'dropped'],
    [
      'a root that claims another size',
      (rows) => rows.with(0, { ...rows[0], count: 3 }),
      'changed',
    ],
  ])('finds %s', (_, edit, problem) => {
    round(1, 30);
    close();
    editBlock(edit);
    expect(problems()).toContain(problem);
  });

  it('does not cover up an entry that was removed without a record', () => {
    workInBlocks(1, 8, 7);
    editBlock((rows) => rows.with(1, prunedRow([rows[1]])));
    round(8, 30);
    round(30, 50);
    expect(verifyLedger(path).findings).toMatchObject([{ index: 3, problem: 'dropped' }]);
  });

  it('leaves a valid store after every step', () => {
    round(1, 20);
    workInBlocks(20, 40, 5);
    record(38, true, 40);
    while (partition!.isHistoryDue) {
      partition!.maintainHistory();
      expect(problems()).toEqual([]);
    }
  });
});

it('refuses a witness of a newer format, for reading and for writing', () => {
  work(1, 2);
  close();
  const database = new DatabaseSync(witness);
  database.exec('PRAGMA user_version = 99');
  database.close();
  for (const use of [() => readWitness(witness), () => new WitnessFile(witness), () => open()]) {
    expect(use).toThrow(/witness format 99, this version reads 1: use a newer Skein$/);
  }
});

it('treats a witness whose tables are still being created as absent', () => {
  const file = join(directory, 'new.db');
  writeFileSync(file, '');
  expect(readWitness(file)).toBeNull();
  new WitnessFile(file).close();
  expect(readWitness(file)).toEqual({ logs: [], splits: [], fleet: null });
});
