/**
 * Checks the rows of a shared store (see `relay-index.ts`) against the signatures and hash chains
 * of the logs in them.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { Crypto } from '../../../../core/protocol/index.ts';
import { ByteReader } from '../log/byte-codec.ts';
import { readSegment, type Segment } from '../log/log.ts';
import { END_OF_TIME, scratchScope } from '../log/record-check.ts';
import { SEGMENT, segmentRowKey, SNAPSHOT } from './relay-index.ts';
import type { Scope } from '../scopes/scope.ts';
import { mergeSnapshot, readSnapshot } from '../log/snapshot.ts';
import { erasedIds } from '../log/tombstones.ts';

const NAME_BYTES_MAX = 4096;
/** The length of a log's tag, which identifies the log in the ids of its memories. */
const TAG_CHARS = 16;

interface Row {
  readonly key: string;
  readonly bytes: Uint8Array;
}

export interface RowsChecked {
  readonly memories: number;
  /** Whether a scope has a snapshot, which has replaced earlier rows. */
  readonly isCompacted: boolean;
  readonly findings: readonly string[];
  /** How many rows could not be checked, because they continue a row that was left out. */
  readonly skipped: number;
  /** The ids of the memories that the logs have erased. */
  readonly erased: readonly string[];
}

/**
 * `rows` are decrypted. `learned` has ids of memories that the store is known to have received. It
 * is null if some rows were left out, in which case nothing is reported as missing.
 */
export function checkRows(
  rows: readonly Row[],
  learned: readonly string[] | null,
  primitives: Crypto,
): RowsChecked {
  const findings: string[] = [];
  const parsed = rows.flatMap(
    (row) =>
      parseRow(row) ?? (findings.push(`the row ${row.key} was changed: it is malformed`), []),
  );
  const logLengths = new Map<string, number>();
  const erased: string[] = [];
  let memories = 0;
  let skipped = 0;
  for (const [name, own] of groupBy(parsed, (row) => row.name)) {
    const changed = (key: string, why: string): void =>
      void findings.push(`the row ${key} of the scope ${name} ${why}`);
    const scope = scratchScope(name, primitives);
    for (const { key, segment, rest } of own.toSorted(
      (a, b) => (a.segment?.from ?? -1) - (b.segment?.from ?? -1),
    )) {
      if (key !== (segment === null ? sha256Hex(name) : segmentRowKey(name, segment))) {
        changed(key, 'was changed: its scope, author or position does not match its key');
      } else if (segment === null) {
        if (!takeSnapshot(rest, scope)) changed(key, 'was changed: it is not a valid snapshot');
      } else {
        // Admission and quotas do not apply to stored rows, but signatures are still verified.
        const skipsAdmission = true;
        const taken = scope.take(segment, END_OF_TIME, skipsAdmission);
        if (!taken.ok && taken.reason === 'gap' && learned === null) {
          skipped += 1;
        } else if (!taken.ok) {
          changed(
            key,
            taken.reason === 'gap'
              ? 'follows one that is missing or was changed'
              : 'was changed: it does not match its signature',
          );
        }
      }
    }
    for (const id of erasedIds(scope)) erased.push(id);
    if (learned !== null && scope.held().some(({ reason }) => reason === 'withheld')) {
      findings.push(`text was removed from the scope ${name}, and no signed operation erases it`);
    }
    for (const { tag, length } of scope.logs) logLengths.set(tag, length);
    for (const record of scope.fold.records()) if (scope.read(record) !== null) memories += 1;
  }
  for (const id of learned ?? []) {
    if (!isInLogs(id, logLengths)) {
      findings.push(`the memory ${id} was learned, but its row is missing or was changed`);
    }
  }
  return {
    memories,
    isCompacted: parsed.some(({ segment }) => segment === null),
    findings,
    skipped,
    erased,
  };
}

/**
 * Whether a memory's log is long enough to contain it. Its id is
 * `<log tag>.<position in the log, in base 36>`.
 */
function isInLogs(id: string, logLengths: ReadonlyMap<string, number>): boolean {
  const tag = id.slice(0, TAG_CHARS);
  const position = Number.parseInt(id.slice(TAG_CHARS + 1), 36);
  return position < (logLengths.get(tag) ?? 0);
}

/** Whether the bytes are an unencrypted row that belongs under its key. */
export function isPlainRow(row: Row): boolean {
  const parsed = parseRow(row);
  return (
    parsed !== null &&
    row.key ===
      (parsed.segment === null
        ? sha256Hex(parsed.name)
        : segmentRowKey(parsed.name, parsed.segment))
  );
}

/** `segment` is null for a snapshot. Returns null if the row is malformed. */
function parseRow({
  key,
  bytes,
}: Row): { key: string; name: string; segment: Segment | null; rest: Uint8Array } | null {
  const from = new ByteReader(bytes);
  const kind = from.byte();
  const length = from.varint();
  if (length > NAME_BYTES_MAX) return null;
  const name = String.fromCodePoint(...from.raw(length));
  const rest = bytes.subarray(from.at);
  const segment = kind === SEGMENT ? readSegment(from) : null;
  return from.failed || (segment === null && kind !== SNAPSHOT)
    ? null
    : { key, name, segment, rest };
}

/** Merges a snapshot into the scope, and returns whether it is valid. */
function takeSnapshot(bytes: Uint8Array, scope: Scope): boolean {
  const empty = scratchScope(scope.terms.name, scope.options.crypto);
  const logs = finish(readSnapshot([bytes], empty));
  return (
    logs !== null &&
    finish(mergeSnapshot(logs, empty, scope, END_OF_TIME, () => {})).outcome !== 'forged'
  );
}

function finish<T>(steps: Generator<number, T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done === true) return step.value;
}
