/**
 * Builds the ledger entry for each stored part (begin, decision, result) of a coordinated action in
 * the mesh. There may be many members, so the result's entry has only a hash of their outcomes.
 */
import { canonicalJson, copyJson, type Json, sha256Hex } from '../../../core/kernel/index.ts';
import type { OperationRecords } from './core/index.ts';

export const OPERATION_PARTS = ['begin', 'decision', 'result'] as const;

/** The operation's records must include `part`. */
export function ledgerEntry(
  id: string,
  part: keyof OperationRecords,
  { begin, decision, result }: OperationRecords,
): Json {
  const entry = (fields: object): Json =>
    copyJson({ operation: id, part, ...fields }, 'a ledger entry');
  if (part === 'begin') {
    return entry({ action: begin!.action, digest: begin!.digest, sectors: begin!.sectors });
  }
  if (part === 'decision') {
    return entry({ decision: decision!.decision, at: decision!.at, reason: decision!.reason });
  }
  const { members, away = [], ...summary } = result!;
  const absence = away.length > 0 && {
    away: away.length,
    awaySha256: sha256Hex(canonicalJson(away)),
  };
  return entry({ ...summary, ...absence, membersSha256: sha256Hex(canonicalJson(members)) });
}
