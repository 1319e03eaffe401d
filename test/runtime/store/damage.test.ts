/** What a store says about a full disk and damaged files, and what `verifyLedger` finds. */
import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { hex, type Id, sha256 } from '../../../src/core/kernel/index.ts';
import type { Commit, Opened, StoreError } from '../../../src/core/ports/index.ts';
import {
  admitMember,
  type KeyFact,
  parseNote,
  revokeKey,
  SeedSigner,
  succeedKey,
} from '../../../src/core/protocol/index.ts';
import { MerkleRange } from '../../../src/core/structures/index.ts';
import { nodeCrypto } from '../../../src/runtime/embedded/crypto/node-crypto.ts';
import {
  readEntries,
  readStore,
  SqliteStore,
  verifyLedger,
  WitnessFile,
} from '../../../src/runtime/embedded/store/index.ts';
import { CHECKPOINT_EVERY } from '../../../src/runtime/embedded/store/ledger/ledger-origin.ts';
import {
  Segments,
  SegmentWriter,
  storedEntries,
} from '../../../src/runtime/embedded/store/ledger/segment.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const primitives = nodeCrypto(() => new Uint8Array(32));
const OWNER = { realm: 'test', host: '0123456789ab' };
const canMount = mountable();
let directory = '';
let path = '';

beforeEach(() => {
  directory = temporaryDirectory('damage');
  path = join(directory, 'store.db');
});

it.skipIf(!canMount)(
  'reports a full disk, keeps acknowledged writes and resumes once there is space (needs mount)',
  async () => {
    const disk = join(directory, 'disk');
    mkdirSync(disk);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'skein-test', disk]);
    try {
      path = join(disk, 'store.db');
      const store = newStore();
      await open(store);
      const { acknowledged, error } = await fill(store);
      expect(error).toMatchObject({
        code: 'full',
        message: expect.stringContaining('free some space') as unknown,
      });
      expect(readStore(path).records).toHaveLength(acknowledged);
      expect(verifyLedger(path)).toMatchObject({ sound: true, entries: acknowledged });
      execFileSync('mount', ['-o', 'remount,size=8m', disk]);
      expect((await open(store)).records).toHaveLength(acknowledged);
      await commit(store, { sequence: 1, writes: [], entries: [entry(1)] });
      await close(store);
    } finally {
      execFileSync('umount', [disk]);
    }
  },
);

it("gives advice for a store file that is invalid, foreign, another host's, too new or missing", async ({
  annotate,
}) => {
  await annotate('opens five stores; each opening starts a thread');
  writeFileSync(path, 'x'.repeat(8192));
  await expect(open(newStore())).rejects.toMatchObject({
    code: 'corrupt',
    message: expect.stringContaining('new run') as unknown,
  });
  expect(() => readStore(path)).toThrow(/damaged/);
  rmSync(path);
  expect(() => readStore(path)).toThrow(/there is no store/);
  change((database) => database.exec('CREATE TABLE theirs (x)'));
  await expect(open(newStore())).rejects.toMatchObject({
    code: 'corrupt',
    message: expect.stringContaining('another program') as unknown,
  });
  rmSync(path);
  const store = newStore();
  await open(store);
  await close(store);
  await expect(
    open(new SqliteStore({ path, realm: 'other', host: '0123456789ab' })),
  ).rejects.toThrow(/belongs to host/);
  change((database) => database.exec('PRAGMA user_version = 99'));
  await expect(open(newStore())).rejects.toThrow(/newer Skein/);
});

describe('verifyLedger', () => {
  let kept = '';
  beforeAll(async () => {
    kept = temporaryDirectory('sound');
    path = join(kept, 'store.db');
    for (let incarnation = 1; incarnation <= 2; incarnation++) {
      const store = newStore();
      await open(store);
      for (let sequence = 1; sequence <= 10; sequence++) {
        await commit(store, {
          sequence,
          writes: [],
          entries: [entry(sequence * 2), entry(sequence * 2 + 1)],
        });
      }
      await close(store);
    }
  });
  beforeEach(() => {
    for (const file of ['store.db', 'host.pub']) {
      copyFileSync(join(kept, file), join(directory, file));
    }
  });

  it('accepts an intact ledger', () => {
    expect(verifyLedger(path)).toMatchObject({
      sound: true,
      entries: 40,
      erased: 0,
      signed: 40,
      findings: [],
    });
  });

  it('finds one flipped bit in every byte of every stored field of an entry, and names the entry', async ({
    annotate,
  }) => {
    await annotate('verifies the whole ledger 248 times');
    const database = new DatabaseSync(path);
    database.exec('PRAGMA synchronous = OFF');
    const sizes = { headers: 96, body_hashes: 32, leaves: 32, nodes: 32, ends: 4, bodies: 8 };
    for (const [column, size] of Object.entries(sizes)) {
      const row = database
        .prepare(`SELECT ${column} AS bytes FROM segment WHERE first = 16`)
        .get() as { bytes: Uint8Array };
      const write = database.prepare(`UPDATE segment SET ${column} = ? WHERE first = 16`);
      const from = column === 'nodes' ? 0 : size; // entry 16 completes no node
      for (let byte = 0; byte < size; byte++) {
        const flipped = Uint8Array.from(row.bytes);
        flipped[from + byte]! ^= 1 << (byte % 8);
        write.run(flipped);
        const { sound, findings } = verifyLedger(path);
        expect(sound, `${column} byte ${byte}`).toBe(false);
        expect(findings[0]!.index, `${column} byte ${byte}`).toBe(17);
      }
      write.run(row.bytes);
    }
    database.close();
    expect(verifyLedger(path).sound).toBe(true);
  });

  it.each([
    ['the entries of a commit were deleted', 'DELETE FROM segment WHERE first = 16', 16, 'dropped'],
    ['the last entries were deleted', 'DELETE FROM segment WHERE first >= 36', 36, 'truncated'],
    ['all entries were deleted', 'DELETE FROM segment', 0, 'truncated'],
    [
      'two commits were swapped',
      'UPDATE segment SET first = 1000 WHERE first = 4; UPDATE segment SET first = 4 WHERE first = 6; UPDATE segment SET first = 6 WHERE first = 1000',
      4,
      'reordered',
    ],
    [
      'entries were moved to another realm',
      `UPDATE segment SET realm = 'other' WHERE first = 16`,
      16,
      'foreign',
    ],
    [
      'entries were moved to another host',
      `UPDATE segment SET host = 'ffffffffffff' WHERE first = 16`,
      17,
      'foreign',
    ],
    [
      'entries were stored at another index',
      'UPDATE segment SET first = 40 WHERE first = 38',
      38,
      'dropped',
    ],
    [
      'a row counts fewer entries than it holds',
      'UPDATE segment SET count = 1 WHERE first = 16',
      17,
      'dropped',
    ],
    [
      'a row counts more entries than it holds',
      'UPDATE segment SET count = 3 WHERE first = 38',
      40,
      'changed',
    ],
    ['a row counts no entries', 'UPDATE segment SET count = 0 WHERE first = 38', 38, 'changed'],
    ['the last entry of a commit was cut off', cutRow('count = 1'), 17, 'dropped'],
    ['the first entry of a commit was cut out', cutRow('count = 1, first = 17', 2), 16, 'dropped'],
    [
      'bytes were added to a row',
      `UPDATE segment SET bodies = CAST(bodies || x'00' AS BLOB) WHERE first = 16`,
      17,
      'changed',
    ],
    ['the committed length was lowered', 'UPDATE host SET ledger_length = 39', 39, 'changed'],
    ['the committed length was raised', 'UPDATE host SET ledger_length = 41', 40, 'truncated'],
    ['the committed end was changed', 'UPDATE host SET ledger_root = zeroblob(32)', 40, 'changed'],
    ['the host row is gone', 'DELETE FROM host', 0, 'foreign'],
  ])('finds that %s', (_what, sql, index, problem) => {
    change((database) => database.exec(sql));
    const { sound, findings } = verifyLedger(path);
    expect(sound).toBe(false);
    expect(findings).toContainEqual(expect.objectContaining({ index, problem }));
  });

  it('finds two entries that were swapped within their commit', () => {
    change((database) => {
      const row = database
        .prepare('SELECT leaves, headers, body_hashes, bodies FROM segment WHERE first = 16')
        .get()!;
      for (const [column, bytes] of Object.entries(row) as unknown as [string, Uint8Array][]) {
        const half = bytes.length / 2;
        const swapped = Buffer.concat([bytes.subarray(half), bytes.subarray(0, half)]);
        database.prepare(`UPDATE segment SET ${column} = ? WHERE first = 16`).run(swapped);
      }
    });
    const { findings } = verifyLedger(path);
    expect(findings).toContainEqual(expect.objectContaining({ index: 16, problem: 'reordered' }));
  });

  it('counts erased entry bodies and verifies the rest', async () => {
    const store = newStore();
    await open(store);
    const erasure = { ...entry(41), kind: 'erasure', body: '{"erased":[3,4]}' } as const;
    await commit(store, { sequence: 1, writes: [], entries: [erasure] });
    await close(store);
    // 40 names the key of this copy.
    const erasures = ['entry 3: body erased by entry 41', 'entry 4: body erased by entry 41'];
    expect(verifyLedger(path)).toMatchObject({ sound: true, entries: 42, erased: 2, erasures });
    // That of entry 24; the other one is gone.
    expect(readFileSync(path).includes('{"n": 5}')).toBe(true);
    expect(
      readEntries(path)
        .map(({ body }) => (body === null ? null : String(Buffer.from(body))))
        .slice(2, 6),
    ).toEqual(['{"n": 4}', null, null, '{"n": 7}']);
  });

  it('finds entry bodies that are missing without a recorded erasure', () => {
    change((database) => new Segments(database, OWNER).erase([3, 17]));
    expect(verifyLedger(path)).toMatchObject({
      sound: false,
      erased: 0,
      findings: [
        {
          index: 3,
          problem: 'dropped',
          detail: expect.stringContaining('no entry records an erasure') as unknown,
        },
        { index: 17, problem: 'dropped' },
      ],
    });
  });

  it('finds a body that is falsely marked as erased or as present', () => {
    for (const [ends, index] of [
      [[8, 16 + 0x8000_0000], 17],
      [[0, 8], 16],
    ] as const) {
      const bytes = Buffer.alloc(8);
      for (const [i, end] of ends.entries()) bytes.writeUInt32LE(end, i * 4);
      change((database) =>
        database.prepare('UPDATE segment SET ends = ? WHERE first = 16').run(bytes),
      );
      expect(verifyLedger(path).findings[0]).toMatchObject({ index, problem: 'changed' });
    }
  });

  it('finds every changed byte of a checkpoint', () => {
    const database = new DatabaseSync(path);
    const { note } = database.prepare('SELECT note FROM checkpoint WHERE size = 40').get() as {
      note: string;
    };
    const write = database.prepare('UPDATE checkpoint SET note = ? WHERE size = 40');
    for (let at = 0; at < note.length; at += 7) {
      write.run(`${note.slice(0, at)}${note[at] === 'x' ? 'y' : 'x'}${note.slice(at + 1)}`);
      expect(verifyLedger(path).findings, `character ${at}`).toContainEqual(
        expect.objectContaining({ index: 40, problem: 'checkpoint' }),
      );
    }
    write.run(note);
    database.close();
    expect(verifyLedger(path).sound).toBe(true);
  });

  it('finds a ledger spliced from two histories of one host, even if its rows and head were adjusted', () => {
    const other = join(directory, 'other.db');
    copyFileSync(path, other);
    const body = Buffer.from('{"n": 0}');
    rewrite(path, 17, body);
    const { findings, signed } = verifyLedger(path);
    expect(findings).toContainEqual(
      expect.objectContaining({
        problem: 'checkpoint',
        detail: expect.stringContaining('the checkpoint at 20 signs a different root') as unknown,
      }),
    );
    expect(signed).toBe(0);
    change((database) => database.exec('DELETE FROM checkpoint'));
    expect(verifyLedger(path).findings).toMatchObject([
      { problem: 'dropped', detail: expect.stringContaining('checkpoint at 40') as unknown },
    ]);
    const against = verifyLedger(other).checkpoint!;
    expect(verifyLedger(path, { against }).findings).toContainEqual(
      expect.objectContaining({
        problem: 'checkpoint',
        detail: expect.stringContaining('saved checkpoint signs a different root') as unknown,
      }),
    );
  });

  it('finds a ledger truncated together with its checkpoint only by comparison with a saved checkpoint', () => {
    const against = verifyLedger(path).checkpoint!;
    cutTo(path, 20);
    expect(verifyLedger(path)).toMatchObject({ sound: true, entries: 20, signed: 20 });
    expect(verifyLedger(path, { against }).findings).toMatchObject([
      {
        index: 20,
        problem: 'truncated',
        detail: expect.stringContaining('saved checkpoint signs 40 entries') as unknown,
      },
    ]);
  });

  it('reports that an invalid checkpoint or one of another host proves nothing about this ledger', () => {
    expect(verifyLedger(path, { against: 'hello' }).findings).toMatchObject([
      { detail: expect.stringContaining('not a checkpoint') as unknown },
    ]);
    expect(verifyLedger(path, { keys: '' }).findings).toMatchObject([
      { detail: expect.stringContaining('no known key signed it') as unknown },
      { detail: expect.stringContaining('no known key signed it') as unknown },
    ]);
  });

  it('does not let a host append to a truncated ledger', async () => {
    change((database) => database.exec('DELETE FROM segment WHERE first >= 36'));
    await expect(open(newStore())).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining('verify') as unknown,
    });
  });
});

describe('keys in a ledger', () => {
  const DAY = 86_400_000;
  const signer = (byte: number): SeedSigner =>
    new SeedSigner(new Uint8Array(32).fill(byte), primitives);
  const fact = (n: number, body: KeyFact, day: number): Commit['entries'][number] => ({
    ...entry(n),
    kind: 'membership',
    time: 1_700_000_000_000 + day * DAY,
    body: JSON.stringify(body),
  });

  it("record who used which key and when, and an admission without an authority's signature is detected", async () => {
    const [authority, first, second, stranger] = [signer(1), signer(2), signer(3), signer(4)];
    const member = 'host:test/0123456789ab';
    const at = (day: number): number => 1_700_000_000_000 + day * DAY;
    const admitted = admitMember({ member, from: at(1), until: at(35), key: first }, authority);
    const succeeded = succeedKey({ member, from: at(30), until: at(60), key: second }, first);
    const revoked = revokeKey({ member, from: at(40), about: second.id }, authority);
    const intruder = admitMember(
      { member: 'agent:test/x', from: at(1), until: at(9), key: stranger },
      stranger,
    );
    const entries = [
      fact(1, { authority: 'operator:test/a', publicKey: hex(authority.publicKey) }, 0),
      fact(2, { record: hex(admitted) }, 1),
      fact(3, { record: hex(succeeded) }, 29),
      fact(4, { record: hex(revoked) }, 41),
    ];
    const store = newStore();
    await open(store);
    await commit(store, { sequence: 1, writes: [], entries });
    const { sound, keys } = verifyLedger(path);
    expect(sound).toBe(true);
    expect(keys.map(({ id, from, until, revokedFrom }) => [id, from, until, revokedFrom])).toEqual([
      [hex(authority.id), at(0), null, null],
      [hex(first.id), at(1), at(30), null],
      [hex(second.id), at(30), at(60), at(40)],
    ]);
    await commit(store, {
      sequence: 2,
      writes: [],
      entries: [fact(5, { record: hex(intruder) }, 42)],
    });
    await close(store);
    expect(verifyLedger(path).findings).toMatchObject([{ index: 4, problem: 'membership' }]);
  });

  it('are trusted to sign checkpoints only if an entry records the key change', async () => {
    const commitAndClose = async (n: number): Promise<void> => {
      const store = newStore();
      await open(store);
      await commit(store, { sequence: 1, writes: [], entries: [entry(n)] });
      await close(store);
    };
    await commitAndClose(1);
    const before = readFileSync(path);
    rmSync(join(directory, 'host.key'));
    await commitAndClose(2);
    expect(verifyLedger(path)).toMatchObject({ sound: true, entries: 3 });
    expect(Buffer.from(readEntries(path)[1]!.body!).toString()).toContain(
      '"checkpoints":"skein/test/0123456789ab+',
    );
    // Somebody signs the old log with the new key, and no entry says so.
    const signed = verifyLedger(path).checkpoint!;
    writeFileSync(path, before);
    rmSync(join(directory, 'host.pub'));
    await commitAndClose(3);
    change((database) =>
      database.prepare('UPDATE checkpoint SET note = ? WHERE size = 3').run(signed),
    );
    expect(verifyLedger(path).sound).toBe(false);
  });
});

describe('a ledger witness', () => {
  let prepared = '';
  let witness = '';

  /** A host that is shown to the witness when it closes. */
  async function commitAndClose(from: number, entries: number): Promise<void> {
    const store = new SqliteStore({ path, ...OWNER, witness: { path: witness, name: 'run/1' } });
    await open(store);
    await commit(store, {
      sequence: 1,
      writes: [],
      entries: Array.from({ length: entries }, (_, n) => entry(from + n)),
    });
    await close(store);
  }

  beforeAll(async () => {
    prepared = temporaryDirectory('witness');
    path = join(prepared, 'store.db');
    witness = join(prepared, 'witness', 'seen.db');
    await commitAndClose(1, 20);
    copyFileSync(path, join(prepared, 'earlier.db'));
    await commitAndClose(21, 21);
  });
  beforeEach(() => {
    cpSync(prepared, directory, { recursive: true });
    witness = join(directory, 'witness', 'seen.db');
  });

  it('countersigns a checkpoint that extends the ledger it has seen', () => {
    expect(verifyLedger(path, { witness })).toMatchObject({
      sound: true,
      entries: 41,
      witnessed: { by: 'skein/witness', size: 41, at: expect.any(Number) as unknown },
    });
  });

  it('detects a ledger that was rolled back with its checkpoints, even after new entries were appended', async () => {
    copyFileSync(join(directory, 'earlier.db'), path);
    expect(verifyLedger(path)).toMatchObject({ sound: true, entries: 20 });
    expect(verifyLedger(path, { witness }).findings).toMatchObject([
      {
        index: 20,
        problem: 'truncated',
        detail: expect.stringContaining('witness countersigned signs 41') as unknown,
      },
    ]);
    await commitAndClose(100, 30); // longer than what was cut, and signed by the host itself
    expect(verifyLedger(path)).toMatchObject({ sound: true, entries: 50 });
    const { findings, witnessed } = verifyLedger(path, { witness });
    expect(findings.map(({ detail }) => detail)).toEqual([
      expect.stringContaining(
        'a different history of this ledger: its 50 entries do not extend the earlier 41',
      ),
      expect.stringContaining(
        'the checkpoint that the witness countersigned signs a different root',
      ),
    ]);
    expect(witnessed).toMatchObject({ size: 41 });
  });

  it('is reported when missing, and can be replaced by a new one that countersigns the ledger', () => {
    rmSync(join(directory, 'witness'), { recursive: true });
    expect(verifyLedger(path, { witness }).findings).toMatchObject([
      { problem: 'dropped', detail: expect.stringContaining('restore that file') as unknown },
    ]);
    mkdirSync(join(directory, 'witness'));
    const other = new WitnessFile(witness);
    const note = verifyLedger(path).checkpoint!;
    const { checkpoint } = parseNote(note)!;
    expect(
      other.countersignOffer(
        { name: 'run/1', checkpoint, note, prove: () => ({ before: 0, path: [] }) },
        1_700_000_000_000,
      ).ok,
    ).toBe(true);
    other.close();
    expect(verifyLedger(path, { witness })).toMatchObject({
      sound: true,
      witnessed: { at: 1_700_000_000_000 },
    });
  });
});

function newStore(): SqliteStore {
  return new SqliteStore({ path, ...OWNER });
}

function open(store: SqliteStore): Promise<Opened> {
  return new Promise((resolve, reject) =>
    store.open((error, opened) => (error === null ? resolve(opened!) : reject(error))),
  );
}

function commit(store: SqliteStore, one: Commit): Promise<void> {
  return new Promise((resolve, reject) =>
    store.commit(one, (error) => (error === null ? resolve() : reject(error))),
  );
}

function close(store: SqliteStore): Promise<void> {
  return new Promise((resolve) => store.close(resolve));
}

async function fill(store: SqliteStore): Promise<{ acknowledged: number; error: StoreError }> {
  for (let sequence = 1; ; sequence++) {
    const value = JSON.stringify('x'.repeat(4000));
    const writes = [{ actor: 'work', table: 't', key: String(sequence), version: 1, value }];
    try {
      await commit(store, { sequence, writes, entries: [entry(sequence)] });
    } catch (error) {
      return { acknowledged: sequence - 1, error: error as StoreError };
    }
  }
}

function entry(n: number): Commit['entries'][number] {
  const id = n.toString(16).padStart(32, '0') as Id;
  return {
    kind: 'cost',
    id,
    causation: id,
    time: 1_700_000_000_000 + n,
    body: `{"n":${String(n).padStart(2)}}`,
  };
}

function change(how: (database: DatabaseSync) => void): void {
  const database = new DatabaseSync(path);
  how(database);
  database.close();
}

/**
 * Every leaf, node and the end as if entry `from` had always had this body: what somebody without
 * the host's seed can do.
 */
function rewrite(file: string, from: number, body: Uint8Array): void {
  const entries = readEntries(file);
  const database = new DatabaseSync(file);
  database.exec('DELETE FROM segment');
  const range = new MerkleRange(sha256);
  const segment = new SegmentWriter(database, OWNER, {
    range,
    every: CHECKPOINT_EVERY,
    reached: () => {},
  });
  for (const { index, header, bodyHash, body: bodyBefore } of entries) {
    segment.append(header, index === from ? body : (bodyBefore ?? { erased: bodyHash }));
  }
  segment.flush();
  database.prepare('UPDATE host SET ledger_root = ?').run(range.root());
  database.close();
}

function cutTo(file: string, size: number): void {
  const database = new DatabaseSync(file);
  database.exec(
    `DELETE FROM segment WHERE first >= ${size}; DELETE FROM checkpoint WHERE size > ${size}`,
  );
  const range = new MerkleRange(sha256);
  for (const { leaf } of storedEntries(database)) range.append(leaf);
  database.prepare('UPDATE host SET ledger_length = ?, ledger_root = ?').run(size, range.root());
  database.close();
}

/** Takes one of the two entries 16 and 17 out of their row, cleanly. */
function cutRow(set: string, from = 1): string {
  const one = (column: string, size: number): string =>
    `${column} = substr(${column}, ${(from - 1) * size + 1}, ${size})`;
  const columns = [
    one('leaves', 32),
    one('headers', 96),
    one('body_hashes', 32),
    one('bodies', 8),
  ].join(', ');
  return `UPDATE segment SET ${set}, ${columns}, ends = x'08000000', nodes = substr(nodes, 1, ${(from - 1) * 32}) WHERE first = 16`;
}

function mountable(): boolean {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return false;
  const at = temporaryDirectory('mount');
  const mounted =
    spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'skein-test', at]).status === 0;
  if (mounted) execFileSync('umount', [at]);
  rmSync(at, { recursive: true });
  return mounted;
}
