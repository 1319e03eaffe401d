/**
 * One hash for many records, so that one entry of the ledger speaks for all that people are shown. SHA-256 over the SHA-256 of the
 * canonical JSON of each: ten thousand tasks are no text that fits a string.
 */
import { canonicalJson, sha256Hex } from '../../../core/kernel/index.ts';
import type { work } from '../../../core/contracts/index.ts';
import { withStandings } from './standings.ts';

export function hashOfRecords(records: readonly unknown[]): string {
  return sha256Hex(records.map((record) => sha256Hex(canonicalJson(record))).join(' '));
}

/** What a run was asked for. Its limits and standings may change with every session, and the ledger has them in full. */
export function hashOfRequest(spec: work.RunRecord['spec'], tasks: readonly work.TaskSpec[]): string {
  const { limits: _, ...rest } = spec;
  return hashOfRecords([{ ...rest, agents: withStandings(rest.agents, []) }, ...tasks]);
}
