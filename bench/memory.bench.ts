/**
 * Shared memory: 100,000 records, then 1,100 edits of 1,000 of them on two replicas, 100 on both. Every operation is hashed onto
 * its author's chain and every batch signed. Peers in the same run, which sign nothing: Yjs and Loro with a map of maps, Automerge with as many of the records as it manages in 30 s.
 * The same once more over 1,000,000 records, and recall over 100,000 engrams. CPU time; bytes are exact.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { memory } from '../src/contracts/index.ts';
import { canonicalJson, type Random, seededRandom } from '../src/kernel/index.ts';
import {
  answer,
  compareHeads,
  frontier,
  headCells,
  type LocalDot,
  openScope,
  openWriter,
  type Scope,
  ScopeLogs,
  type ScopeWriter,
  SyncSession,
  takeDelta,
  wholeDelta,
} from '../src/features/memory/core/index.ts';
import type { Crypto, KeyPair } from '../src/protocol/index.ts';
import { openCrypto, SqliteQuery } from '../src/runtime/embedded/index.ts';
import { readEngram, recall } from '../src/features/memory/io/index.ts';
import { HybridClock } from '../src/structures/index.ts';
import { median, quantile } from '../tools/bench/figures.ts';
import type { Row } from '../tools/bench/row.ts';
import { automergePeer, loroPeer, type PeerFigures, yjsPeer } from './memory/peers.ts';
import {
  BATCH,
  collect,
  cpu,
  type Edit,
  type Made,
  makeEdit,
  makeRecord,
  NOW,
  type Pending,
  squeezed,
} from './memory/workload.ts';

const RECORDS = 100_000;
const CHANGED = 1000;
const BOTH = 100;
const ROUNDS = 9;
const SYNCS = 7;
const AUTHORS = 30_000;
const MOVED = 300;
const LARGE = 1_000_000;
const AUTOMERGE_FIRST = 2500; // more than the 1,000 records that are edited
const SCOPE = 'collective/bench';

/** Bytes that live, after a collection. */
function resident(): number {
  collect();
  collect(); // the first one leaves the sweeping of buffers to other threads
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

interface Replica {
  readonly scope: Scope;
  readonly writer: ScopeWriter;
}

function replica(crypto: Crypto, n: number, keys: KeyPair = crypto.keyPair(new Uint8Array(32).fill(n + 1))): Replica {
  const clock = new HybridClock(5000);
  const opened = openScope(
    {
      name: SCOPE,
      fields: (['type', 'subject', 'relation', 'object', 'text', 'confidence', 'createdAt', 'tags'] as const).map((name) => ({
        name,
        kind: name === 'text' || name === 'confidence' ? 'mvr' : 'lww',
      })),
    },
    { crypto, clock, salt: [0x5eed, 0xf00d] },
  );
  if (!opened.ok) throw new Error(opened.message);
  const writer = openWriter(opened.scope, keys, 0);
  if (!writer.ok) throw new Error(writer.message);
  return { scope: opened.scope, writer: writer.writer };
}

function must<T extends { readonly ok: boolean }>(of: T): Extract<T, { ok: true }> {
  if (!of.ok) throw new Error(`a step of the bench was refused: ${JSON.stringify(of)}`);
  return of as Extract<T, { ok: true }>;
}

const createChanges = (made: Made) => Object.entries(made).map(([field, set]) => ({ field, set }));
const editChanges = ({ text: words, confidence }: Edit) => [
  { field: 'text', set: words },
  { field: 'confidence', set: confidence },
];

function row(
  claim: string,
  target: number,
  unit: string,
  samples: readonly number[],
  more: Partial<Row> & { readonly atLeast?: boolean } = {},
): Row {
  const { atLeast = false, ...rest } = more;
  const ours = median(samples);
  return {
    claim,
    target: `${atLeast ? '>=' : '<='} ${target} ${unit}`,
    ours,
    unit,
    p50: ours,
    p99: quantile(samples, atLeast ? 0.01 : 0.99),
    met: atLeast ? ours >= target : ours <= target,
    ...rest,
  };
}

/** One figure beside that of every peer; the ratio is to the best of them. */
function beside(peers: readonly PeerFigures[], ours: number, of: (peer: PeerFigures) => number, more = false): Partial<Row> {
  const values = peers.map((peer) => ({ name: peer.name, value: of(peer) }));
  const best = values.toSorted((a, b) => (more ? b.value - a.value : a.value - b.value))[0]!;
  const baseline = values.map(({ name, value }) => `${name} ${Number(value.toPrecision(3))}`).join(', ');
  return { baseline, peer: best, ratio: more ? ours / best.value : best.value / ours };
}

export default async function memoryBench(): Promise<readonly Row[]> {
  next('100,000 records, edited on two replicas');
  const { crypto } = await openCrypto();
  const random = seededRandom('memory bench');
  const records = Array.from({ length: RECORDS }, () => makeRecord(random));
  const pending = (from: number, to: number): Pending[] =>
    Array.from({ length: to - from }, (_, i) => ({ record: (from + i) * 97, edit: makeEdit(random) }));
  const half = (CHANGED - BOTH) / 2;
  const editsA = pending(0, half + BOTH); // 0..549, and on both sides 450..549
  const editsB = pending(half, CHANGED);

  const a = replica(crypto, 1);
  const ids: LocalDot[] = [];
  const writes: number[] = [];
  for (let from = 0; from < RECORDS; from += 10_000) {
    const changes = records.slice(from, from + 10_000).map(createChanges);
    const spent = cpu(() => {
      for (const [i, each] of changes.entries()) {
        ids.push(must(a.writer.create(each, NOW + from + i)).record);
        if (i % BATCH === BATCH - 1) a.writer.sign();
      }
      a.writer.sign();
    });
    writes.push(spent / changes.length);
  }
  const stored = wholeDelta(a.scope);
  const loads: number[] = [];
  const residents: number[] = [];
  let b = replica(crypto, 2);
  for (let round = 0; round < 3; round++) {
    b = replica(crypto, 2);
    const before = resident();
    const spent = cpu(() => void takeDelta(b.scope, stored, NOW * 1.5));
    if (round === 0) residents.push((resident() - before) / RECORDS); // later the one before is still being collected
    loads.push((RECORDS / spent) * 1e6);
  }
  const local = (to: Replica, record: number): LocalDot =>
    to === a ? ids[record]! : to.scope.localOf(a.scope.dotOf(ids[record]!))!;
  const edit = (to: Replica, edits: readonly Pending[], at: number): number =>
    cpu(() => {
      for (const [i, each] of edits.entries()) {
        must(to.writer.update(local(to, each.record), editChanges(each.edit), at + i));
        if (i % BATCH === BATCH - 1) to.writer.sign();
      }
      to.writer.sign();
    });

  // Repair without history: how long a prefix of the state sketch tells which records differ.
  edit(a, editsA, NOW + 1e6);
  edit(b, editsB, NOW + 1e6);
  const edited: number[] = [];
  let cells = 16;
  while (!a.scope.fold.sketch.decode(b.scope.fold.sketch.encode(cells)).ok) cells = Math.ceil(cells * 1.05);

  /** A sync each way: its CPU, and what went over the line. */
  const meet = (): {
    readonly spent: number;
    readonly sent: readonly { readonly asked: number; readonly delta: Uint8Array }[];
  } => {
    const sent: { readonly asked: number; readonly delta: Uint8Array }[] = [];
    collect();
    const spent = cpu(() => {
      for (const [to, from] of [
        [a, b],
        [b, a],
      ] as const) {
        const wants = frontier(to.scope);
        const { delta } = must(answer(from.scope, wants));
        takeDelta(to.scope, delta, NOW * 1.5);
        sent.push({ asked: wants.length, delta });
      }
    });
    return { spent, sent };
  };
  const { spent: sync, sent } = meet();
  const raw = sent.reduce((sum, { asked, delta }) => sum + asked + delta.length, 0);
  const compressed = sent.reduce((sum, { asked, delta }) => sum + asked + squeezed(delta), 0);
  const equal = must(compareHeads(a.scope, headCells(b.scope, 1))).equal;
  const contested = ids.filter((id) => {
    const view = a.scope.read(id)!;
    return view.fields.get('text')!.contested && view.fields.get('confidence')!.contested;
  }).length;
  if (!equal || contested !== BOTH) throw new Error(`${contested} records are contested, ${BOTH} were edited on both sides`);

  // The peers have one sync to compare with our first; what it costs otherwise is the median of several.
  const syncs = [sync];
  while (syncs.length < SYNCS) {
    edit(a, editsA, NOW + 1e6 + syncs.length * 1e4);
    edit(b, editsB, NOW + 1e6 + syncs.length * 1e4);
    syncs.push(meet().spent);
  }

  const applies: number[] = [];
  for (let round = -2; round < ROUNDS; round++) {
    // The first two warm up.
    const edits = Array.from({ length: 5000 }, () => ({ record: random.below(RECORDS), edit: makeEdit(random) }));
    const spent = edit(a, edits, NOW + 3e6 + round * 1e4) / edits.length;
    const { delta } = must(answer(a.scope, frontier(b.scope)));
    const applied = cpu(() => void takeDelta(b.scope, delta, NOW * 1.5)) / edits.length;
    if (round < 0) continue;
    edited.push(spent);
    applies.push(applied);
  }

  const idle = sessionBytes(a.scope, b.scope);
  next('loading from records');
  const storedLoads = storedLoad(crypto, a.scope);
  next('30,000 authors');
  const reconnect = manyAuthors(crypto);
  next('recall');
  const recalls = await recallTimes(random);
  next('1,000,000 records');
  const large = largeSync(crypto);
  const peers = [
    (next('yjs'), yjsPeer(records, editsA, editsB)),
    (next('loro'), loroPeer(records, editsA, editsB)),
    (next('automerge'), automergeWithin(30_000, records, editsA, editsB)),
  ];
  next('done');
  // What a replica waits for that was closed: some open at once and read when they are first touched.
  const opened = RECORDS / median(loads) + sync / 1e6;
  const openedBy = (each: PeerFigures): number => (each.load * RECORDS) / each.records / 1e6 + each.sync / 1e6;
  return [
    row('1,100 edits over 100,000 records, both ways, signed, conflicts kept, brotli 5', 64, 'kB', [compressed / 1000], {
      ...beside(peers, compressed / 1000, (each) => each.compressed / 1000),
    }),
    row(
      'the same before compression',
      160,
      'kB',
      [raw / 1000],
      beside(peers, raw / 1000, (each) => each.bytes / 1000),
    ),
    row('the same over 1,000,000 records, brotli 5', 64, 'kB', [large / 1000]),
    row(
      `CPU of both sides for it, without compression, median of ${SYNCS} (the first, as the peers': ${(sync / 1000).toFixed(1)} ms)`,
      20,
      'ms',
      syncs.map((each) => each / 1000),
      beside(peers, sync / 1000, (each) => each.sync / 1000),
    ),
    row(
      'opening a stored replica and then that sync, faster than all three',
      Number(Math.min(...peers.map(openedBy)).toFixed(2)),
      'CPU-s',
      [opened],
      {
        ...beside(peers, opened, openedBy),
      },
    ),
    row('concurrent values that both stay to be read, of 200', 200, 'values', [contested * 2], {
      atLeast: true,
      baseline: peers.map((each) => `${each.name} ${each.conflictsKept}`).join(', '),
    }),
    row(
      'a sync of equal replicas, all messages of both',
      64,
      'B',
      [idle],
      beside(peers, idle, (each) => each.idle),
    ),
    row('write of a record of eight fields, signed in batches of 64', 8, 'us', writes, {
      ...beside(peers, median(writes), (each) => each.write),
    }),
    row('edit of two fields, signed in batches of 64', 8, 'us', edited),
    row('verified apply of an edit, in deltas of 5,000', 5, 'us', applies),
    row('verified load of 100,000 operations; no peer verifies, Loro reads later', 200_000, '/CPU-s', loads, {
      atLeast: true,
      ...beside(peers, median(loads), (each) => (RECORDS / each.load) * 1e6 * (each.records / RECORDS), true),
    }),
    row('the same from the records of a host', 200_000, '/CPU-s', storedLoads, { atLeast: true }),
    row('memory for a record that was loaded, its bytes included', 600, 'B', residents),
    row('recall over 100,000 engrams: three words, filters, one step along links, p95', 10, 'ms', [quantile(recalls, 0.95)], {
      p50: median(recalls),
      p99: quantile(recalls, 0.99),
    }),
    row('finding 1,000 changed records without history', 40, 'B a record', [(cells * 13) / CHANGED]),
    row('reconnect with 30,000 authors of whom 300 moved, without the operations', 16, 'kB', [reconnect / 1000]),
  ];
}

/** As many of the records as it manages in the time; a document twice as large takes it about four times as long. */
function automergeWithin(
  limitMs: number,
  records: readonly Made[],
  editsA: readonly Pending[],
  editsB: readonly Pending[],
): PeerFigures {
  const until = performance.now() + limitMs;
  for (let size = AUTOMERGE_FIRST; ; size *= 2) {
    const few = (edits: readonly Pending[]): readonly Pending[] => edits.map((each) => ({ ...each, record: each.record % size }));
    const began = performance.now();
    const figures = automergePeer(records.slice(0, size), few(editsA), few(editsB));
    const ended = performance.now();
    if (size * 2 > records.length || ended + 4 * (ended - began) > until)
      return { ...figures, name: `automerge (${size} records)` };
  }
}

/** Says on stderr what comes next: the bench takes minutes. */
function next(what: string): void {
  console.error(`${(performance.now() / 1000).toFixed(1).padStart(6)} s  ${what}`);
}

/** Bytes until the heads of 30,000 logs are compared and asked for. */
function manyAuthors(crypto: Crypto): number {
  const keys = Array.from({ length: AUTHORS }, (_, i) => {
    const seed = new Uint8Array(32);
    new DataView(seed.buffer).setUint32(0, i + 1000);
    return crypto.keyPair(seed);
  });
  const from = replica(crypto, 3);
  const to = replica(crypto, 4);
  const writers = keys.map((each) => must(openWriter(from.scope, each, 0)).writer);
  for (const each of writers) {
    must(each.create([{ field: 'text', set: 'here' }], NOW));
    each.sign();
  }
  takeDelta(to.scope, wholeDelta(from.scope), NOW * 1.5);
  for (let i = 0; i < MOVED; i++) {
    must(writers[i * 97]!.create([{ field: 'text', set: 'moved' }], NOW + 1));
    writers[i * 97]!.sign();
  }
  let cells = 1;
  for (; ; cells = Math.ceil(cells * 1.1)) {
    const compared = compareHeads(to.scope, headCells(from.scope, cells));
    if (compared.ok) {
      const { delta } = must(answer(from.scope, compared.wants));
      if (takeDelta(to.scope, delta, NOW * 1.5).added !== MOVED) throw new Error('not what moved was sent');
      return cells * 13 + compared.wants.length;
    }
  }
}

/** Both sides of a sync that finds nothing, with the length before each message. */
function sessionBytes(a: Scope, b: Scope): number {
  const sides = [new SyncSession(() => a), new SyncSession(() => b)] as const;
  let bytes = 0;
  // The first one names the scope; from then on it has a number.
  for (let round = 0; round < 2; round++) {
    bytes = 0;
    let [to, way] = [1, [...sides[0].sync(SCOPE, NOW * 1.5)]];
    for (; way.length > 0; to = 1 - to) {
      for (const each of way) bytes += each.length + 1;
      way = way.flatMap((each) => [...sides[to]!.hear(each, NOW * 1.5).send]);
    }
  }
  return bytes;
}

/** As a host gets it back after a restart: base 64 in records, every chain and signature checked. */
function storedLoad(crypto: Crypto, from: Scope): readonly number[] {
  const records: { key: string; value: string }[] = [];
  const operations = from.logs.reduce((sum, log) => sum + log.length, 0);
  for (const log of from.logs) from.changed.add(log);
  new ScopeLogs(from).save((key, value) => void (value !== null && records.push({ key, value })));
  records.sort((a, b) => (a.key < b.key ? -1 : 1));
  const rounds = Array.from({ length: 6 }, (_, round) => {
    const { scope } = replica(crypto, 10 + round);
    collect(); // what the round before left is none of its cost
    let loaded = 0;
    const spent = cpu(() => (loaded = new ScopeLogs(scope).load(records, NOW * 1.5).operations));
    if (loaded !== operations) throw new Error(`${loaded} of ${operations} operations were loaded`);
    return (loaded / spent) * 1e6;
  });
  return rounds.slice(1); // the first one warms up
}

/** Compressed bytes of the same edits where there is ten times as much to compare. */
function largeSync(crypto: Crypto): number {
  const random = seededRandom('memory bench, large');
  const a = replica(crypto, 20);
  const b = replica(crypto, 21);
  const ids: LocalDot[] = [];
  for (let i = 0; i < LARGE; i++) {
    ids.push(must(a.writer.create(createChanges(makeRecord(random)), NOW + i)).record);
    if (i % BATCH === BATCH - 1) a.writer.sign();
  }
  a.writer.sign();
  for (let more = true; more;) {
    const answered = must(answer(a.scope, frontier(b.scope)));
    takeDelta(b.scope, answered.delta, NOW * 1.5);
    ({ more } = answered);
  }
  const half = (CHANGED - BOTH) / 2;
  for (const [of, from, to] of [
    [a, 0, half + BOTH],
    [b, half, CHANGED],
  ] as const) {
    for (let i = from; i < to; i++) {
      const record = of === a ? ids[i * 97]! : b.scope.localOf(a.scope.dotOf(ids[i * 97]!))!;
      must(of.writer.update(record, editChanges(makeEdit(random)), NOW + 2e6 + i));
      if (i % BATCH === BATCH - 1) of.writer.sign();
    }
    of.writer.sign();
  }
  let bytes = 0;
  for (const [to, from] of [
    [a, b],
    [b, a],
  ] as const) {
    const wants = frontier(to.scope);
    const { delta } = must(answer(from.scope, wants));
    takeDelta(to.scope, delta, NOW * 1.5);
    bytes += wants.length + squeezed(delta);
  }
  if (!must(compareHeads(a.scope, headCells(b.scope, 1))).equal) throw new Error('the large replicas did not become equal');
  return bytes;
}

/** Words as people use them: a few everywhere, most of them rare. ms of wall time, as whoever asks waits. */
async function recallTimes(random: Random): Promise<readonly number[]> {
  const vocabulary = 20_000;
  const word = (): string => `word${Math.floor(vocabulary ** random.unit())}`;
  const directory = mkdtempSync(join(tmpdir(), 'recall-')); // a file, as people have it
  const query = new SqliteQuery({ read: readEngram, path: join(directory, 'index') });
  const idOf = (n: number): string => `${n.toString(16).padStart(16, '0')}.0`;
  const none = { subject: null, relation: null, object: null, validFrom: null, validTo: null, origin: null, expires: null };
  const no = { sources: [], values: [], events: [], succeeded: 0, failed: 0, contested: false, archived: false, proposed: false };
  const writes = Array.from({ length: RECORDS }, (_, n) => {
    const said = { text: Array.from({ length: 16 }, word).join(' '), tags: [`tag${n % 50}`], confidence: random.below(1000) };
    const links = n === 0 ? [] : [{ kind: 'follows', to: idOf(random.below(n)) }];
    const place = {
      scope: n % 10 === 0 ? `agent/a${n % 100}` : 'collective/all',
      author: `agent:b/a${n % 100}`,
      type: 'semantic',
    };
    const engram = {
      ...none,
      ...no,
      ...said,
      ...place,
      links,
      id: idOf(n),
      status: 'observed',
      authority: 1000,
      at: NOW - n,
      changed: NOW - n,
    };
    return { room: 'memory', table: 'engram', key: engram.id, version: 1, value: canonicalJson(engram) };
  });
  query.apply(writes, true);
  const times: number[] = [];
  for (let i = -20; i < 400; i++) {
    const request: memory.RecallRequest = { text: `${word()} ${word()} ${word()}`, hops: 1, confidenceMin: 200, limit: 20 };
    const began = performance.now();
    // oxlint-disable-next-line no-await-in-loop -- one question after another
    const { found } = await recall(query, {
      request,
      scopes: ['collective/all', `agent/a${(i + 100) % 100}`],
      trust: {},
      now: NOW,
    });
    if (i >= 0) times.push(performance.now() - began);
    if (found.length > 100) throw new Error('more than was asked for');
  }
  query.close();
  rmSync(directory, { recursive: true });
  return times;
}
