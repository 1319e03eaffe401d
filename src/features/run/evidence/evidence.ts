/** What a page about a run shows beside its records, read from git and from the ledger. */
import type { GitIo } from '../adapters/index.ts';
import { readDiffs } from '../adapters/repository/read-diffs.ts';
import { readLedger } from '../../../runtime/embedded/store/ledger-page.ts';
import { verifyRun } from './receipts.ts';
import type { RunEvidence } from '../types.ts';

const LEDGER_ROWS_MAX = 200; // a page; `skein verify` looks at every entry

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
