/**
 * Hashes many records into one value, so that a single ledger entry can attest to all of them. The
 * result is the SHA-256 of the SHA-256 hashes of each record's canonical JSON, because the JSON of
 * 10,000 tasks may not fit in one string.
 */
import { canonicalJson, sha256Hex } from '../../../../core/kernel/index.ts';
import type { work } from '../../contracts/index.ts';
import { withStandings } from './standings.ts';

export function hashOfRecords(records: readonly unknown[]): string {
  return sha256Hex(records.map((record) => sha256Hex(canonicalJson(record))).join(' '));
}

/**
 * Hashes a run's request. Limits and agent reputations (standings) are left out, because they can
 * change on every resume and the ledger records them in full.
 */
export function hashOfRequest(
  spec: work.RunRecord['spec'],
  tasks: readonly work.TaskSpec[],
): string {
  const { limits: _, ...rest } = spec;
  return hashOfRecords([{ ...rest, agents: withStandings(rest.agents, []) }, ...tasks]);
}
