/**
 * Replays a run: feeds its journaled inputs to the actor of this build, and compares the results
 * with the ledger.
 */
import { replay, type Replayed } from '../../../core/host/index.ts';
import type { JournaledIncarnation, LedgerEntry } from '../../../core/ports/index.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import { WorkActor } from '../core/index.ts';
import {
  journalGaps,
  isOfEarlierVersion,
  readRunLogs,
  refuseIncompleteJournal,
} from './run-logs.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { ReplayReport } from '../types.ts';
import { runHostIdentity } from '../work-host.ts';

/** Replays one session of a run, from its journal (`journaled`). */
export function replayRunSession(
  repository: string,
  run: string,
  journaled: JournaledIncarnation,
  entries: readonly LedgerEntry[],
): Replayed {
  const { realm, host } = runHostIdentity(repository, run);
  return replay({
    actors: [() => new WorkActor()],
    seed: `${realm}/${host}`,
    host,
    life: journaled,
    entries,
  });
}

/**
 * Replays every session (`logs.lives`), and reports the first divergence from the ledger. A
 * divergence in a session with another `RULES_VERSION` is expected, so it is reported only if no
 * other session diverges.
 */
export async function replayRun(
  places: Places,
  repository: string,
  run: string,
): Promise<Outcome<ReplayReport>> {
  const logs = readRunLogs(places.store(run));
  const gaps = journalGaps(logs);
  if (gaps.length > 0) return refuseIncompleteJournal(run, 'replayed', gaps);
  const sum = { lives: logs.lives.length, commits: 0, inputs: 0, entries: 0 };
  let earlier: ReplayReport['divergence'] = null;
  for (const journaled of logs.lives) {
    const result = replayRunSession(repository, run, journaled, logs.entries);
    if (result.kind === 'refused') return refuseIncompleteJournal(run, 'replayed', result.gaps);
    if (result.kind === 'diverged') {
      const { divergence } = result;
      if (!isOfEarlierVersion(logs.entries, journaled.incarnation)) {
        return { ok: true, value: { ...sum, same: false, divergence } };
      }
      earlier ??= divergence; // later sessions can still be compared
      continue;
    }
    sum.commits += result.commits;
    sum.inputs += result.inputs;
    sum.entries += result.entries;
  }
  if (earlier !== null) {
    return { ok: true, value: { ...sum, same: false, divergence: earlier, earlierVersion: true } };
  }
  return { ok: true, value: { ...sum, same: true, divergence: null } };
}
