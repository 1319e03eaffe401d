/**
 * Tracks which operations of a replica's memory scopes a shared store (such as PostgreSQL or Redis)
 * already has. The replicas sync through that store, which is called relaying. This class applies
 * the rows read from the store, and computes the rows to write.
 *
 * A row is either a segment (a signed range of one log) or a snapshot of a compacted scope, which
 * replaces all earlier rows of that scope. When a memory is erased, its operations are `stripped`
 * of their payloads, and the rows that contain them are rewritten. A write has an `expected` row
 * version: 0 if the row must be new, or null if any version may be overwritten.
 *
 *   row   u8 kind · length of the scope's name · the name · a segment (see `log.ts`) or a snapshot (see `snapshot.ts`)
 */
import { memory } from '../../../../core/contracts/index.ts';
import { concat, hex, type Json, sha256Hex, utf8 } from '../../../../core/kernel/index.ts';
import type { RowWrite, SharedRow } from '../../../../core/contracts/memory-rows.ts';
import { baseScopeName } from '../sharing/access.ts';
import type { EntryScope } from '../entries/entry-scope.ts';
import { ByteReader, ByteWriter } from '../log/byte-codec.ts';
import { type Log, readSegment, type Segment, writeSegment } from '../log/log.ts';
import { KINDS, type LogName, OperationReader } from '../log/operation.ts';
import type { RelayTurn } from './relay.ts';
import { logKey, type Scope } from '../scopes/scope.ts';
import { mergeSnapshot, readSnapshot, Snapshot } from '../log/snapshot.ts';

export const SEGMENT = 1;
export const SNAPSHOT = 2;
const SEGMENT_BYTES = 131_072;
const BATCH_BYTES = 4_194_304;
// A scope's list of authors is passed on to peers, in a message that allows 1,000.
const AUTHORS_MAX = 900;
/** The cost of a step, in units of one applied operation. */
const ROW_COST = 20;
const RECORD_COST = 2;

/** Thrown for a row that is malformed or fails verification. */
export class BadRow extends Error {}

export interface Outgoing {
  readonly rows: readonly RowWrite[];
  /**
   * Whether the rows replace a whole scope. They may then be written only if the store has not
   * changed since it was read.
   */
  readonly isExclusive: boolean;
  /** Whether more rows remain to be written after these. */
  readonly hasMore: boolean;
}

interface StoredSegment {
  readonly version: number;
  readonly from: number;
  readonly to: number;
  /** How many of the segment's operations have had their payloads erased in the stored row. */
  readonly stripped: number;
  readonly signature: Uint8Array;
}

interface StoredLog {
  /** How many operations the stored rows cover without a gap. */
  length: number;
  readonly rows: Map<string, StoredSegment>;
  /**
   * Rows beyond a gap, by their first sequence number. Gaps occur because a rewritten row is read
   * after those that follow it.
   */
  readonly waiting: Map<number, { readonly row: SharedRow; readonly segment: Segment }[]>;
  /**
   * The value of `log.stripped.size` at the last scan that found no row to rewrite. While it is
   * unchanged, `#staleRows` skips its scan.
   */
  clean: number;
}

interface StoredScope {
  readonly logs: Map<string, StoredLog>;
  readonly isCompacted: boolean;
}

export class RelayIndex {
  readonly #selects: (scope: string) => boolean;
  readonly #stored: Map<string, StoredScope> = new Map();

  constructor(selects: (scope: string) => boolean) {
    this.#selects = selects;
  }

  /**
   * Applies rows in version order, and yields the cost of each step. The caller spreads the steps
   * over several turns, and keeps `turn.at` set to the current turn.
   * @throws BadRow
   */
  *apply(rows: readonly SharedRow[], turn: { readonly at: RelayTurn }): Generator<number, void> {
    for (const row of rows) {
      const from = new ByteReader(row.bytes);
      const kind = from.byte();
      const name = String.fromCodePoint(...from.raw(from.varint()));
      if (from.failed || (kind !== SEGMENT && kind !== SNAPSHOT)) {
        throw new BadRow(`row ${row.key} has an unknown format`);
      }
      if (!this.isShared(name, turn.at)) continue;
      if (kind === SNAPSHOT) {
        yield* this.#takeSnapshot(name, row.bytes.subarray(from.at), turn);
        continue;
      }
      const segment = readSegment(from);
      if (segment === null) throw new BadRow(`row ${row.key} of ${name} is damaged`);
      yield* this.#takeSegment(name, row, segment, turn);
    }
  }

  /**
   * Whether a scope syncs through the store. Scopes that are restricted to a region or belong to a
   * federation never do.
   */
  isShared(name: string, { scopes }: RelayTurn): boolean {
    const { region, members } = scopes.settings(name);
    return region === null && members === null && this.#selects(baseScopeName(name));
  }

  /** Whether the store has the operation that created this memory. */
  has(id: string, { scopes }: RelayTurn): boolean {
    const localScope = scopes.findByEntryId(id);
    const log = localScope?.scope.logByTag(id.slice(0, 16)) ?? null;
    return (
      log !== null &&
      this.#storedLog(localScope!.name, log.name).length > Number.parseInt(id.slice(17), 36)
    );
  }

  /**
   * Returns the rows to write next. Rows with erased text are rewritten last, once the erase
   * operation is in the store. Otherwise other replicas would see a missing payload without a
   * reason, and wait for it.
   */
  outgoing(turn: RelayTurn): Outgoing {
    const sharedScopes = [...turn.scopes.names()].flatMap((name) =>
      this.isShared(name, turn) ? (turn.scopes.get(name) ?? []) : [],
    );
    const toSnapshot = sharedScopes.find((each) => this.#needsSnapshot(each));
    if (toSnapshot !== undefined) {
      return { rows: this.#snapshotRows(toSnapshot), isExclusive: true, hasMore: true };
    }
    const rows: RowWrite[] = [];
    let bytes = 0;
    for (const { name, scope } of sharedScopes) {
      for (const log of scope.logs) {
        for (const row of segmentRows(name, log, this.#storedLog(name, log.name).length, 0)) {
          if (bytes > BATCH_BYTES) return { rows, isExclusive: false, hasMore: true };
          rows.push(row);
          bytes += row.bytes!.length;
        }
      }
    }
    for (const { name, scope } of sharedScopes) {
      for (const log of scope.logs) {
        for (const row of this.#rewrittenRows(name, log)) rows.push(row);
      }
    }
    return { rows, isExclusive: false, hasMore: false };
  }

  /**
   * Applies a segment row, and any waiting rows that it connects to. A row beyond a gap is put in
   * `waiting`.
   */
  *#takeSegment(
    name: string,
    row: SharedRow,
    segment: Segment,
    turn: { readonly at: RelayTurn },
  ): Generator<number, void> {
    const stored = this.#storedLog(name, segment.name);
    if (segment.from > stored.length) {
      const others = stored.waiting.get(segment.from) ?? [];
      stored.waiting.set(segment.from, [
        ...others.filter((each) => each.row.key !== row.key),
        { row, segment },
      ]);
      return;
    }
    const ready = [{ row, segment }];
    for (let next = ready.pop(); next !== undefined; next = ready.pop()) {
      const { from, count, stripped, signature } = next.segment;
      const taken = prepareSharedScope(name, [segment.name], turn.at).scope.take(
        next.segment,
        turn.at.now,
        true,
      );
      if (!taken.ok) {
        throw new BadRow(`row ${next.row.key} of ${name} is damaged (${taken.reason})`);
      }
      const to = from + count;
      const { key, version } = next.row;
      stored.rows.set(key, {
        version,
        from,
        to,
        stripped: stripped.length,
        signature: Uint8Array.from(signature),
      });
      stored.clean = 0;
      for (; stored.length < to; stored.length++) {
        ready.push(...(stored.waiting.get(stored.length + 1) ?? []));
        stored.waiting.delete(stored.length + 1);
      }
      yield ROW_COST + taken.added;
    }
  }

  /**
   * Merges a snapshot with the local scope into a new copy of the scope (its next generation),
   * which then replaces the local one.
   */
  *#takeSnapshot(
    name: string,
    bytes: Uint8Array,
    turn: { readonly at: RelayTurn },
  ): Generator<number, void> {
    const older = prepareSharedScope(name, [], turn.at);
    const compactedLogs = yield* readSnapshot([bytes], older.scope);
    if (compactedLogs === null) throw new BadRow(`the snapshot of ${name} is damaged`);
    const names = compactedLogs.map((compacted) => compacted.name);
    prepareSharedScope(name, names, turn.at);
    const { scopes } = turn.at;
    const next = scopes.createNextGeneration(name);
    const put = (table: string, key: string, value: Json | null): void =>
      turn.at.out.put(table, key, value);
    const save = (): void => next.logs.save((key, value) => put('log', key, value), 1);
    const { outcome, erased } = yield* mergeSnapshot(
      compactedLogs,
      older.scope,
      next.scope,
      turn.at.now,
      save,
    );
    if (outcome === 'merged') {
      const before = scopes.replace(name, next, turn.at);
      turn.at.replaced(name);
      for (const _ of scopes.cleanUpReplaced(before, put)) yield RECORD_COST;
      // An infinite cost ends the turn, so this waits until the new scope's entries have been
      // derived.
      while (next.hasStaleEntries) yield Infinity;
      if (erased) put(memory.ERASED_TABLE, hex(next.scope.hash.subarray(0, 8)), name);
    } else {
      for (const _ of next.logs.dropAll((key) => put('log', key, null))) yield RECORD_COST;
    }
    if (outcome === 'forged') {
      throw new BadRow(`the snapshot of ${name} contradicts what its authors signed`);
    }
    this.#stored.set(name, { logs: new Map(), isCompacted: compactedLogs.length > 0 });
    for (const compacted of compactedLogs) {
      this.#storedLog(name, compacted.name).length = compacted.mark.length;
    }
  }

  /**
   * Whether the scope must be written as a snapshot. Operations before a log's compaction point
   * (`log.base`) cannot be written as segments. A snapshot is therefore needed if the store lacks
   * some of them, or if a compacted scope has text to erase.
   */
  #needsSnapshot({ name, scope }: EntryScope): boolean {
    const storedLength = (log: Log): number => this.#storedLog(name, log.name).length;
    if (scope.logs.some((log) => log.base > storedLength(log))) return true;
    const isCompacted =
      this.#storedScope(name).isCompacted || scope.logs.some(({ base }) => base > 0);
    return (
      isCompacted &&
      scope.logs.some(
        (log) => hasEraseOperation(log, storedLength(log)) || this.#staleRows(name, log).length > 0,
      )
    );
  }

  #snapshotRows({ name, scope }: EntryScope): RowWrite[] {
    const snapshot = {
      key: sha256Hex(name),
      bytes: rowBytes(SNAPSHOT, name, encodeSnapshot(scope)),
      expected: null,
    };
    const rows = [
      snapshot,
      ...scope.logs.flatMap((log) => Array.from(segmentRows(name, log, log.base, null))),
    ];
    const kept = new Set(rows.map(({ key }) => key));
    const old = [...this.#storedScope(name).logs.values()].flatMap(
      ({ rows: storedRows, waiting }) =>
        Array.from(storedRows.keys()).concat(
          [...waiting.values()].flat().map(({ row }) => row.key),
        ),
    );
    return [
      ...rows,
      ...old.filter((key) => !kept.has(key)).map((key) => ({ key, bytes: null, expected: null })),
    ];
  }

  #rewrittenRows(name: string, log: Log): RowWrite[] {
    return this.#staleRows(name, log).map(([key, { from, to, signature, version }]) => ({
      key,
      bytes: segmentBytes(name, log.between(from, to, signature)),
      expected: version,
    }));
  }

  /** Returns the stored rows that contain text which this replica has erased. */
  #staleRows(name: string, log: Log): [string, StoredSegment][] {
    const stored = this.#storedLog(name, log.name);
    if (log.stripped.size === stored.clean) return [];
    const stale = [...stored.rows].filter(([, { from, to, stripped }]) => {
      let count = 0;
      for (let sequence = from; sequence < to; sequence++) {
        if (log.stripped.has(sequence)) count += 1;
      }
      return count > stripped;
    });
    if (stale.length === 0) stored.clean = log.stripped.size;
    return stale;
  }

  #storedScope(name: string): StoredScope {
    const stored = this.#stored.get(name) ?? { logs: new Map(), isCompacted: false };
    this.#stored.set(name, stored);
    return stored;
  }

  #storedLog(name: string, log: LogName): StoredLog {
    const { logs } = this.#storedScope(name);
    const key = logKey(log);
    const stored = logs.get(key) ?? { length: 0, rows: new Map(), waiting: new Map(), clean: 0 };
    logs.set(key, stored);
    return stored;
  }
}

/**
 * Configures the scope to sync through a shared store, adds the authors of these logs to it, and
 * returns it.
 */
function prepareSharedScope(
  name: string,
  logs: readonly LogName[],
  { scopes, now, out }: RelayTurn,
): EntryScope {
  const settings = scopes.settings(name);
  const { authors = [] } = settings;
  const ownKey = hex(scopes.keys.publicKey);
  const added = logs
    .map(({ author }) => hex(author))
    .filter((key) => key !== ownKey && !authors.includes(key));
  if (settings.isRelayed !== true || (added.length > 0 && authors.length < AUTHORS_MAX)) {
    const all = [
      ...authors,
      ...[...new Set(added)].slice(0, Math.max(0, AUTHORS_MAX - authors.length)),
    ];
    scopes.configure(baseScopeName(name), { ...settings, isRelayed: true, authors: all }, now, out);
  }
  return scopes.getForWrite(name, out);
}

function* segmentRows(
  name: string,
  log: Log,
  start: number,
  expected: 0 | null,
): Generator<RowWrite, void> {
  for (let from = start; from < log.signed;) {
    const segment = log.segment(from, SEGMENT_BYTES);
    if (segment === null) return;
    yield { key: segmentRowKey(name, segment), bytes: segmentBytes(name, segment), expected };
    from += segment.count;
  }
}

export function segmentRowKey(scope: string, { name, from, count }: Segment): string {
  return sha256Hex(`${scope} ${logKey(name)} ${from} ${count}`);
}

/** Whether the log has a signed erase operation at or after `from`. */
function hasEraseOperation(log: Log, from: number): boolean {
  const operation = new OperationReader();
  for (let sequence = from; sequence < log.signed; sequence++) {
    log.read(sequence, operation);
    if (KINDS[operation.kind] === 'erase') return true;
  }
  return false;
}

function encodeSnapshot(scope: Scope): Uint8Array {
  const snapshot = new Snapshot(scope);
  const writer = new ByteWriter();
  for (let part = 0; ; part++) {
    const { bytes, last } = snapshot.part(part);
    writer.raw(bytes);
    if (last) return writer.toBytes();
  }
}

function segmentBytes(name: string, segment: Segment): Uint8Array {
  const to = new ByteWriter();
  writeSegment(to, segment);
  return rowBytes(SEGMENT, name, to.toBytes());
}

/** Encodes a row. Scope names are ASCII, so their length in characters and bytes is the same. */
function rowBytes(kind: number, name: string, content: Uint8Array): Uint8Array {
  const to = new ByteWriter();
  to.byte(kind);
  to.varint(name.length);
  to.raw(utf8(name));
  return concat(to.toBytes(), content);
}
