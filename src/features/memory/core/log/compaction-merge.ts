/**
 * Merges the compacted prefix of an operation log with a peer's version of that prefix.
 *
 * An item is one field change of an operation, and is live until a later operation supersedes it. A
 * compacted prefix (`CompactedLog`) covers the first `mark.length` operations of a log, but keeps
 * only some of them, as rows. Each row has a bit mask of its live items. A `stripped` row has had
 * its payload (the values) replaced by a hash.
 *
 * The longer prefix wins. An item that both prefixes cover stays live only if it is live in both. A
 * payload that either side erased stays erased.
 *
 * The result is exact because a compacted operation supersedes only other compacted operations.
 * Each side's masks therefore reflect everything that it compacted, and their intersection reflects
 * what either side compacted. Later operations are applied as usual. Maximum and intersection are
 * commutative, associative and idempotent, so the order of merges does not matter.
 */
import { concat, equalBytes } from '../../../../core/kernel/index.ts';
import type { Crypto } from '../../../../core/protocol/index.ts';
import {
  type CompactedLog,
  compactedPrefix,
  type CompactedRow,
  operationAsRow,
} from './compaction.ts';
import { ByteReader } from './byte-codec.ts';
import { initialChain, type Log, extendChain } from './log.ts';
import { OperationReader } from './operation.ts';
import type { Scope } from '../scopes/scope.ts';

const operation = new OperationReader();

/**
 * Verifies a peer's rows as far as possible. They are compared with the operations that this
 * replica has. If the peer's prefix is complete, they are also checked against the signed hash
 * chain. Returns `forked` if the peer compacted a different history of the same log, and `forged`
 * if a row was altered.
 */
export function verifyCompactedLog(theirs: CompactedLog, scope: Scope): 'ok' | 'forked' | 'forged' {
  const { crypto: primitives } = scope.options;
  const log = scope.log(theirs.name);
  for (const row of theirs.rows) {
    if (log === null || !hasOperation(log, row.sequence)) continue;
    const own = operationAsRow(log, row.sequence, 0);
    // `low` and `high` are the start of the hash chain value after the operation. `ms` and `count`
    // are its timestamp.
    if (own.low !== row.low || own.high !== row.high) return 'forked';
    if (own.ms !== row.ms || own.count !== row.count) return 'forged';
    if (own.stripped === row.stripped && equalBytes(own.bytes, row.bytes)) continue;
    if (!equalBytes(withoutPayload(own, primitives).bytes, withoutPayload(row, primitives).bytes)) {
      return 'forged';
    }
  }
  if (theirs.rows.length < theirs.mark.length) return 'ok';
  let chain = initialChain(theirs.name, scope.hash, primitives);
  for (const row of theirs.rows) {
    const payload = payloadOffset(row);
    const rest = row.bytes.subarray(payload);
    chain = extendChain(
      chain,
      row.bytes,
      0,
      payload,
      row.stripped ? rest : primitives.hash(rest),
      primitives,
    );
  }
  return equalBytes(chain, theirs.mark.chain) ? 'ok' : 'forged';
}

/**
 * Returns the merged prefix. `theirs` must have passed `verifyCompactedLog`. The result may share
 * buffers with the scope's logs.
 */
export function mergeCompactedLog(theirs: CompactedLog, scope: Scope): CompactedLog {
  const log = scope.log(theirs.name);
  if (log === null) return theirs;
  // `log.base` is the length of this replica's compacted prefix.
  const ours = log.base > 0 ? compactedPrefix(scope, log) : null;
  const [longer, shorter] =
    ours !== null && log.base >= theirs.mark.length ? [ours, theirs] : [theirs, ours];
  const others = new Map(shorter?.rows.map((row) => [row.sequence, row]));
  const rows = longer.rows.map((row) => {
    const other = others.get(row.sequence);
    const mask =
      row.sequence < (shorter?.mark.length ?? 0) ? (row.mask & (other?.mask ?? 0)) >>> 0 : row.mask;
    // Drop the payload if no item is live, the other side has stripped it, or an erasure targets it
    // (`log.erasing`).
    const dropsRowPayload = mask === 0 || other?.stripped === true || log.erasing.has(row.sequence);
    return { ...(dropsRowPayload ? withoutPayload(row, scope.options.crypto) : row), mask };
  });
  return { ...longer, rows };
}

/** Whether the log has a payload that the merged prefix no longer has. */
export function dropsPayload(log: Log, merged: CompactedLog): boolean {
  const kept = new Set(merged.rows.flatMap((row) => (row.stripped ? [] : [row.sequence])));
  for (let sequence = 0; sequence < Math.min(log.length, merged.mark.length); sequence++) {
    if (hasOperation(log, sequence) && !log.stripped.has(sequence) && !kept.has(sequence)) {
      return true;
    }
  }
  return false;
}

function hasOperation(log: Log, sequence: number): boolean {
  return sequence < log.length && log.row(sequence) !== -1;
}

/** Returns the row with its payload replaced by the payload's hash. */
function withoutPayload(row: CompactedRow, primitives: Crypto): CompactedRow {
  if (row.stripped) return row;
  const payload = payloadOffset(row);
  return {
    ...row,
    stripped: true,
    bytes: concat(row.bytes.subarray(0, payload), primitives.hash(row.bytes.subarray(payload))),
  };
}

function payloadOffset({ bytes }: CompactedRow): number {
  operation.readHeader(new ByteReader(bytes), 0, -1, Infinity);
  return operation.payload;
}
