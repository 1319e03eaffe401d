/**
 * Sync of two replicas with 100,000 records after 1,100 edits to 1,000 of them, 100 on both sides.
 * Skein hashes every operation and signs every batch. The peers, which do neither, are Yjs and Loro
 * with a map of maps, and Automerge with a tenth of the records. Each system syncs once. Also
 * recall over 100,000 memories.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { memory } from '../src/core/contracts/index.ts';
import { type Random, seededRandom } from '../src/core/kernel/index.ts';
import {
  answerRequest,
  compareHeads,
  frontier,
  headCells,
  type LocalDot,
  openScope,
  openWriter,
  type Scope,
  type ScopeWriter,
  SyncSession,
  applyDelta,
  wholeDelta,
} from '../src/features/memory/core/index.ts';
import type { Crypto, KeyPair } from '../src/core/protocol/index.ts';
import { openCrypto } from '../src/runtime/embedded/index.ts';
import { recall } from '../src/features/memory/io/index.ts';
import { indexOf } from '../test/features/memory/recall-index.ts';
import { HybridClock } from '../src/core/structures/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { automergePeer, loroPeer, type PeerFigures, yjsPeer } from './memory/peers.ts';
import {
  BATCH,
  collect,
  cpu,
  type Edit,
  type SampleRecord,
  makeEdit,
  makeRecord,
  NOW,
  type Pending,
  brotliBytes,
} from './memory/workload.ts';

const RECORDS = 100_000;
const CHANGED = 1000;
const BOTH = 100;
const AUTOMERGE_RECORDS = 10_000; // its time grows with the square of the document's size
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

function replica(
  crypto: Crypto,
  n: number,
  keys: KeyPair = crypto.keyPair(new Uint8Array(32).fill(n + 1)),
): Replica {
  const clock = new HybridClock(5000);
  const opened = openScope(
    {
      name: SCOPE,
      fields: (
        [
          'type',
          'subject',
          'relation',
          'object',
          'text',
          'confidence',
          'createdAt',
          'tags',
        ] as const
      ).map((name) => ({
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

function assertOk<T extends { readonly ok: boolean }>(of: T): Extract<T, { ok: true }> {
  if (!of.ok) throw new Error(`a step of the bench was refused: ${JSON.stringify(of)}`);
  return of as Extract<T, { ok: true }>;
}

const createChanges = (made: SampleRecord) =>
  Object.entries(made).map(([field, set]) => ({ field, set }));
const editChanges = ({ text: words, confidence }: Edit) => [
  { field: 'text', set: words },
  { field: 'confidence', set: confidence },
];

/** Skein's samples against the peer with the lowest figure. */
function againstPeers(
  name: string,
  unit: string,
  samples: readonly number[],
  peers: readonly PeerFigures[],
  of: (peer: PeerFigures) => number,
): Measurement {
  const best = peers.toSorted((a, b) => of(a) - of(b))[0]!;
  return { name, unit, samples, baseline: { name: best.name, samples: [of(best)] } };
}

export default async function memoryBench(): Promise<readonly Measurement[]> {
  next('100,000 records, edited on two replicas');
  const { crypto } = await openCrypto();
  const random = seededRandom('memory bench');
  const records = Array.from({ length: RECORDS }, () => makeRecord(random));
  const pending = (from: number, to: number): Pending[] =>
    Array.from({ length: to - from }, (_, i) => ({
      record: (from + i) * 97,
      edit: makeEdit(random),
    }));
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
        ids.push(assertOk(a.writer.create(each, NOW + from + i)).record);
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
    const spent = cpu(() => void applyDelta(b.scope, stored, NOW * 1.5));
    // Later the one before is still being collected.
    if (round === 0) residents.push((resident() - before) / RECORDS);
    loads.push(spent / RECORDS);
  }
  const local = (to: Replica, record: number): LocalDot =>
    to === a ? ids[record]! : to.scope.toLocalDot(a.scope.toGlobalDot(ids[record]!))!;
  const edit = (to: Replica, edits: readonly Pending[], at: number): number =>
    cpu(() => {
      for (const [i, each] of edits.entries()) {
        assertOk(to.writer.update(local(to, each.record), editChanges(each.edit), at + i));
        if (i % BATCH === BATCH - 1) to.writer.sign();
      }
      to.writer.sign();
    });

  edit(a, editsA, NOW + 1e6);
  edit(b, editsB, NOW + 1e6);

  /** A sync each way: its CPU, and what went over the line. */
  const syncBothWays = (): {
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
        const { delta } = assertOk(answerRequest(from.scope, wants));
        applyDelta(to.scope, delta, NOW * 1.5);
        sent.push({ asked: wants.length, delta });
      }
    });
    return { spent, sent };
  };
  const { spent: sync, sent } = syncBothWays();
  const raw = sent.reduce((sum, { asked, delta }) => sum + asked + delta.length, 0);
  const compressed = sent.reduce((sum, { asked, delta }) => sum + asked + brotliBytes(delta), 0);
  const equal = assertOk(compareHeads(a.scope, headCells(b.scope, 1))).equal;
  const contested = ids.filter((id) => {
    const view = a.scope.read(id)!;
    return view.fields.get('text')!.contested && view.fields.get('confidence')!.contested;
  }).length;
  if (!equal || contested !== BOTH) {
    throw new Error(`${contested} records are contested, ${BOTH} were edited on both sides`);
  }

  const idle = sessionBytes(a.scope, b.scope);
  next('recall');
  const recalls = await recallTimes(random);
  const limitToAutomergeRecords = (edits: readonly Pending[]): Pending[] =>
    edits.map((each) => ({ ...each, record: each.record % AUTOMERGE_RECORDS }));
  const peers = [
    (next('Yjs'), yjsPeer(records, editsA, editsB)),
    (next('Loro'), loroPeer(records, editsA, editsB)),
    (next('Automerge'),
    automergePeer(
      records.slice(0, AUTOMERGE_RECORDS),
      limitToAutomergeRecords(editsA),
      limitToAutomergeRecords(editsB),
    )),
  ];
  return [
    {
      ...againstPeers(
        'CPU time of the sync, both sides',
        'ms',
        [sync / 1000],
        peers,
        (peer) => peer.sync / 1000,
      ),
      target: { ratio: 1 },
    },
    againstPeers('Bytes sent, both ways', 'kB', [raw / 1000], peers, (peer) => peer.bytes / 1000),
    againstPeers(
      'The same after Brotli',
      'kB',
      [compressed / 1000],
      peers,
      (peer) => peer.compressed / 1000,
    ),
    againstPeers('Bytes sent between equal replicas', 'B', [idle], peers, (peer) => peer.idle),
    againstPeers(
      'CPU time to write a record of eight fields',
      'µs',
      writes,
      peers,
      (peer) => peer.write,
    ),
    againstPeers(
      'CPU time to load a record (Skein verifies it, Loro loads lazily)',
      'µs',
      loads,
      peers,
      (peer) => peer.load / peer.records,
    ),
    { name: 'Memory per loaded record', unit: 'B', samples: residents, target: { value: 600 } },
    {
      name: 'Recall over 100,000 memories: three words, a filter, one link hop',
      unit: 'ms',
      samples: recalls,
    },
  ];
}

/** Says on stderr what comes next: the bench takes minutes. */
function next(what: string): void {
  console.error(`${(performance.now() / 1000).toFixed(1).padStart(6)} s  ${what}`);
}

/** Both sides of a sync that finds nothing, with the length before each message. */
function sessionBytes(a: Scope, b: Scope): number {
  const sides = [new SyncSession(() => a), new SyncSession(() => b)] as const;
  let bytes = 0;
  // The first one names the scope; from then on it has a number.
  for (let round = 0; round < 2; round++) {
    bytes = 0;
    let to = 1;
    let way = [...sides[0].sync(SCOPE, NOW * 1.5)];
    for (; way.length > 0; to = 1 - to) {
      for (const each of way) bytes += each.length + 1;
      way = way.flatMap((each) => [...sides[to]!.receive(each, NOW * 1.5).send]);
    }
  }
  return bytes;
}

/**
 * Words as people use them: a few everywhere, most of them rare. ms of wall time, as whoever asks
 * waits.
 */
async function recallTimes(random: Random): Promise<readonly number[]> {
  const vocabulary = 20_000;
  const word = (): string => `word${Math.floor(vocabulary ** random.unit())}`;
  const directory = mkdtempSync(join(tmpdir(), 'recall-')); // a file, as people have it
  const idOf = (n: number): string => `${n.toString(16).padStart(16, '0')}.0`;
  const none = {
    subject: null,
    relation: null,
    object: null,
    validFrom: null,
    validTo: null,
    origin: null,
    expires: null,
  };
  const no = {
    sources: [],
    values: [],
    events: [],
    succeeded: 0,
    failed: 0,
    contested: false,
    archived: false,
    proposed: false,
  };
  const engrams = Array.from({ length: RECORDS }, (_, n) => {
    const said = {
      text: Array.from({ length: 16 }, word).join(' '),
      tags: [`tag${n % 50}`],
      confidence: random.below(1000),
    };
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
    return engram as unknown as memory.EngramRecord;
  });
  const query = indexOf(engrams, join(directory, 'index'));
  const times: number[] = [];
  for (let i = -20; i < 400; i++) {
    const request: memory.RecallRequest = {
      text: `${word()} ${word()} ${word()}`,
      hops: 1,
      confidenceMin: 200,
      limit: 20,
    };
    const began = performance.now();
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
