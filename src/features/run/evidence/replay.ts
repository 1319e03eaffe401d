/** Replays a run: feeds its journaled inputs to the actor of this build, and compares the results with the ledger. */
import { replay, type Replayed } from '../../../core/host/index.ts';
import type { JournaledLife, LedgerEntry } from '../../../core/ports/index.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import { WorkRoom } from '../core/index.ts';
import { gapsOf, isOfEarlierVersion, logsIn, uncovered } from './records.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { ReplayReport } from '../types.ts';
import { hostOf } from '../work-host.ts';

/** Replays one session (`life`) of a run. */
export function replayed(repository: string, run: string, life: JournaledLife, entries: readonly LedgerEntry[]): Replayed {
  const { realm, host } = hostOf(repository, run);
  return replay({ rooms: [() => new WorkRoom()], seed: `${realm}/${host}`, host, life, entries });
}

export async function replayRun(places: Places, repository: string, run: string): Promise<Outcome<ReplayReport>> {
  const read = logsIn(places.store(run));
  const gaps = gapsOf(read);
  if (gaps.length > 0) return uncovered(run, 'replayed', gaps);
  const sum = { lives: read.lives.length, commits: 0, inputs: 0, entries: 0 };
  let earlier: ReplayReport['divergence'] = null;
  for (const life of read.lives) {
    const again = replayed(repository, run, life, read.entries);
    if (again.kind === 'refused') return uncovered(run, 'replayed', again.gaps);
    if (again.kind === 'diverged') {
      const { divergence } = again;
      if (!isOfEarlierVersion(read.entries, life.incarnation)) return { ok: true, value: { ...sum, same: false, divergence } };
      earlier ??= divergence; // later sessions can still be compared
      continue;
    }
    sum.commits += again.commits;
    sum.inputs += again.inputs;
    sum.entries += again.entries;
  }
  if (earlier !== null) return { ok: true, value: { ...sum, same: false, divergence: earlier, earlierVersion: true } };
  return { ok: true, value: { ...sum, same: true, divergence: null } };
}
