/**
 * The workload of the memory bench in document CRDTs: records in a map of maps, edits on both
 * sides, then one sync each way. CPU in us.
 */
import * as Automerge from '@automerge/automerge';
import { LoroDoc, LoroMap } from 'loro-crdt';
import * as Y from 'yjs';
import {
  collect,
  cpu,
  type Edit,
  type SampleRecord,
  type Pending,
  brotliBytes,
} from './workload.ts';

export interface PeerFigures {
  readonly name: string;
  readonly records: number;
  /** CPU of one record written, in transactions of 64. */
  readonly write: number;
  readonly load: number;
  readonly sync: number;
  /** Both ways, with what was asked, as it goes over the line. */
  readonly bytes: number;
  readonly compressed: number;
  /** Of a sync of equal replicas. */
  readonly idle: number;
  /** Fields that show both of two concurrent values. */
  readonly conflictsKept: number;
}

const TOGETHER = 64;
const keyOf = (record: number): string => `record-${String(record).padStart(15, '0')}`;

function* batches(
  records: readonly SampleRecord[],
): Iterable<readonly [from: number, part: readonly SampleRecord[]]> {
  for (let from = 0; from < records.length; from += TOGETHER) {
    yield [from, records.slice(from, from + TOGETHER)];
  }
}

export function yjsPeer(
  records: readonly SampleRecord[],
  editsA: readonly Pending[],
  editsB: readonly Pending[],
): PeerFigures {
  const a = new Y.Doc();
  let writes = 0;
  for (const [from, part] of batches(records)) {
    writes += cpu(() =>
      a.transact(() => {
        for (const [i, each] of part.entries()) {
          const map = new Y.Map();
          for (const [field, value] of Object.entries(each)) map.set(field, value);
          a.getMap('records').set(keyOf(from + i), map);
        }
      }),
    );
  }
  const saved = Y.encodeStateAsUpdateV2(a);
  const b = new Y.Doc();
  const load = cpu(() => Y.applyUpdateV2(b, saved));
  const edit = (doc: Y.Doc, edits: readonly Pending[]): void => {
    for (const each of edits) {
      doc.transact(() => {
        const map = doc.getMap('records').get(keyOf(each.record)) as Y.Map<unknown>;
        for (const [field, value] of Object.entries(each.edit)) map.set(field, value);
      });
    }
  };
  edit(a, editsA);
  edit(b, editsB);
  const sent: Uint8Array[] = [];
  collect();
  const sync = cpu(() => {
    for (const [to, from] of [
      [a, b],
      [b, a],
    ] as const) {
      const vector = Y.encodeStateVector(to);
      const update = Y.encodeStateAsUpdateV2(from, vector);
      Y.applyUpdateV2(to, update);
      sent.push(vector, update);
    }
  });
  const idle =
    Y.encodeStateAsUpdateV2(a, Y.encodeStateVector(b)).length + Y.encodeStateVector(b).length;
  return {
    name: 'Yjs',
    records: records.length,
    write: writes / records.length,
    load,
    sync,
    ...sizes(sent),
    idle,
    conflictsKept: 0,
  };
}

export function loroPeer(
  records: readonly SampleRecord[],
  editsA: readonly Pending[],
  editsB: readonly Pending[],
): PeerFigures {
  const a = new LoroDoc();
  const map = a.getMap('records');
  let writes = 0;
  for (const [from, part] of batches(records)) {
    writes += cpu(() => {
      for (const [i, each] of part.entries()) {
        const record = map.setContainer(keyOf(from + i), new LoroMap());
        for (const [field, value] of Object.entries(each)) record.set(field, value);
      }
      a.commit();
    });
  }
  const saved = a.export({ mode: 'snapshot' });
  const b = new LoroDoc();
  const load = cpu(() => void b.import(saved));
  const edit = (doc: LoroDoc, edits: readonly Pending[]): void => {
    const all = doc.getMap('records');
    for (const each of edits) {
      const record = all.get(keyOf(each.record)) as LoroMap;
      for (const [field, value] of Object.entries(each.edit)) record.set(field, value);
      doc.commit();
    }
  };
  edit(a, editsA);
  edit(b, editsB);
  const sent: Uint8Array[] = [];
  collect();
  const sync = cpu(() => {
    for (const [to, from] of [
      [a, b],
      [b, a],
    ] as const) {
      const version = to.version();
      const update = from.export({ mode: 'update', from: version });
      to.import(update);
      sent.push(version.encode(), update);
    }
  });
  const idle = a.export({ mode: 'update', from: b.version() }).length + b.version().encode().length;
  return {
    name: 'Loro',
    records: records.length,
    write: writes / records.length,
    load,
    sync,
    ...sizes(sent),
    idle,
    conflictsKept: 0,
  };
}

type Doc = { records: Record<string, Record<string, unknown>> };

/**
 * Its edits are one transaction a side: each one alone costs a tenth of a second in a map of
 * 100,000.
 */
export function automergePeer(
  records: readonly SampleRecord[],
  editsA: readonly Pending[],
  editsB: readonly Pending[],
): PeerFigures {
  // Plain strings would be texts that are edited together, and cost more.
  const toImmutable = (value: unknown): unknown =>
    typeof value === 'string' ? new Automerge.ImmutableString(value) : value;
  const fields = (of: SampleRecord | Edit): Record<string, unknown> =>
    Object.fromEntries(
      Object.entries(of).map(([field, value]) => [
        field,
        Array.isArray(value) ? value.map(toImmutable) : toImmutable(value),
      ]),
    );
  let a = Automerge.from<Doc>({ records: {} });
  const write = cpu(() => {
    a = Automerge.change(a, (doc) => {
      for (const [i, each] of records.entries()) doc.records[keyOf(i)] = fields(each);
    });
  });
  const saved = Automerge.save(a);
  let b = Automerge.init<Doc>();
  const load = cpu(() => (b = Automerge.load<Doc>(saved)));
  const edit = (doc: Automerge.Doc<Doc>, edits: readonly Pending[]): Automerge.Doc<Doc> =>
    Automerge.change(doc, (draft) => {
      for (const each of edits) {
        Object.assign(draft.records[keyOf(each.record)]!, fields(each.edit));
      }
    });
  a = edit(a, editsA);
  b = edit(b, editsB);
  const syncBothWays = (): readonly Uint8Array[] => {
    const sent: Uint8Array[] = [];
    let ofA = Automerge.initSyncState();
    let ofB = Automerge.initSyncState();
    for (let busy = true; busy;) {
      const [nextA, toB] = Automerge.generateSyncMessage(a, ofA);
      ofA = nextA;
      if (toB !== null) {
        sent.push(toB);
        [b, ofB] = Automerge.receiveSyncMessage(b, ofB, toB);
      }
      const [nextB, toA] = Automerge.generateSyncMessage(b, ofB);
      ofB = nextB;
      if (toA !== null) {
        sent.push(toA);
        [a, ofA] = Automerge.receiveSyncMessage(a, ofA, toA);
      }
      busy = toA !== null || toB !== null;
    }
    return sent;
  };
  let sent: readonly Uint8Array[] = [];
  collect();
  const sync = cpu(() => (sent = syncBothWays()));
  const idle = syncBothWays().reduce((sum, { length }) => sum + length, 0);
  const conflictsKept = editsA.reduce((sum, { record }) => {
    const conflicts = Automerge.getConflicts(a.records[keyOf(record)]!, 'text');
    return sum + (Object.keys(conflicts ?? {}).length > 1 ? 2 : 0);
  }, 0);
  return {
    name: 'Automerge',
    records: records.length,
    write: write / records.length,
    load,
    sync,
    ...sizes(sent),
    idle,
    conflictsKept,
  };
}

function sizes(sent: readonly Uint8Array[]): {
  readonly bytes: number;
  readonly compressed: number;
} {
  let bytes = 0;
  let compressed = 0;
  for (const each of sent) {
    bytes += each.length;
    compressed += Math.min(each.length, brotliBytes(each));
  }
  return { bytes, compressed };
}
