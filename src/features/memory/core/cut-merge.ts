/**
 * Merges the compacted part of a log with a peer's. The longer cut wins, and an item in front of both cuts stays live only if it is
 * live in both. A payload that either side erased stays erased.
 *
 * This is exact because every cut is closed: an operation in front of it supersedes only operations in front of it. So the masks of one
 * side account for all that this side compacted, their intersection accounts for all that either side compacted, and the rest follows
 * the cuts as ordinary operations. Maximum and intersection are commutative, associative and idempotent, so the order in which replicas
 * meet does not matter.
 */
import { concat, equalBytes } from '../../../core/kernel/index.ts';
import type { Crypto } from '../../../core/protocol/index.ts';
import { type CutLog, cutOf, type Row, rowOf } from './cut.ts';
import { ByteReader } from './lanes.ts';
import { firstOf, type Log, step } from './log.ts';
import { OperationReader } from './operation.ts';
import type { Scope } from './scope.ts';

const operation = new OperationReader();

/**
 * Checks a peer's rows as far as that is possible: against the operations that this replica holds itself, and against the signed chain
 * if the peer dropped none. `forked`: the peer compacted another history of the same log.
 */
export function checkCut(theirs: CutLog, scope: Scope): 'ok' | 'forked' | 'forged' {
  const { crypto: primitives } = scope.options;
  const log = scope.log(theirs.name);
  for (const row of theirs.rows) {
    if (log === null || !holds(log, row.sequence)) continue;
    const own = rowOf(log, row.sequence, 0);
    if (own.low !== row.low || own.high !== row.high) return 'forked';
    if (own.ms !== row.ms || own.count !== row.count) return 'forged';
    if (own.stripped === row.stripped && equalBytes(own.bytes, row.bytes)) continue;
    if (!equalBytes(stripped(own, primitives).bytes, stripped(row, primitives).bytes)) return 'forged';
  }
  if (theirs.rows.length < theirs.mark.length) return 'ok';
  let chain = firstOf(theirs.name, scope.hash, primitives);
  for (const row of theirs.rows) {
    const payload = payloadAt(row);
    const rest = row.bytes.subarray(payload);
    chain = step(chain, row.bytes, 0, payload, row.stripped ? rest : primitives.hash(rest), primitives);
  }
  return equalBytes(chain, theirs.mark.chain) ? 'ok' : 'forged';
}

/** `theirs` has passed `checkCut`. The result may hold views of the scope's logs. */
export function mergeCut(theirs: CutLog, scope: Scope): CutLog {
  const log = scope.log(theirs.name);
  if (log === null) return theirs;
  const ours = log.base > 0 ? cutOf(scope, log) : null;
  const [longer, shorter] = ours !== null && log.base >= theirs.mark.length ? [ours, theirs] : [theirs, ours];
  const others = new Map(shorter?.rows.map((row) => [row.sequence, row]));
  const rows = longer.rows.map((row) => {
    const other = others.get(row.sequence);
    const mask = row.sequence < (shorter?.mark.length ?? 0) ? (row.mask & (other?.mask ?? 0)) >>> 0 : row.mask;
    const gone = mask === 0 || other?.stripped === true || log.erasing.has(row.sequence);
    return { ...(gone ? stripped(row, scope.options.crypto) : row), mask };
  });
  return { ...longer, rows };
}

/** Whether the log holds a payload that the merged cut no longer has. */
export function dropsPayload(log: Log, merged: CutLog): boolean {
  const kept = new Set(merged.rows.flatMap((row) => (row.stripped ? [] : [row.sequence])));
  for (let sequence = 0; sequence < Math.min(log.length, merged.mark.length); sequence++) {
    if (holds(log, sequence) && !log.stripped.has(sequence) && !kept.has(sequence)) return true;
  }
  return false;
}

function holds(log: Log, sequence: number): boolean {
  return sequence < log.length && log.row(sequence) !== -1;
}

function stripped(row: Row, primitives: Crypto): Row {
  if (row.stripped) return row;
  const payload = payloadAt(row);
  return { ...row, stripped: true, bytes: concat(row.bytes.subarray(0, payload), primitives.hash(row.bytes.subarray(payload))) };
}

function payloadAt({ bytes }: Row): number {
  operation.header(new ByteReader(bytes), 0, -1, Infinity);
  return operation.payload;
}
