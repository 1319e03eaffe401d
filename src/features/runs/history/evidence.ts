/**
 * Reads the evidence that a run's report shows besides its records: the diffs from git, and the
 * verified ledger.
 */
import type { GitIo } from '../workspace/io/index.ts';
import { readDiffs } from '../workspace/io/repository/read-diffs.ts';
import { readLedger } from '../../../runtime/embedded/store/ledger/ledger-page.ts';
import { verifyRun } from './verify-records.ts';
import type { RunEvidence } from '../types.ts';

const LEDGER_ROWS_MAX = 200; // rows shown in a report; verification still covers every entry

export async function readEvidence(
  io: GitIo,
  top: string,
  store: string,
  witness: string,
  commits: readonly string[],
): Promise<RunEvidence> {
  const diffs = await readDiffs(io, top, commits).catch(() => new Map<string, string>());
  try {
    const { kinds, lines } = readLedger(store, LEDGER_ROWS_MAX);
    return { diffs, ledger: { ...verifyRun(store, { witness }), kinds, rows: lines } };
  } catch {
    return { diffs, ledger: null };
  }
}
