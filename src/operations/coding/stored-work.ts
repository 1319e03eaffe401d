/**
 * A fleet's coding task can outlast a run: each round of feedback may land another change, possibly
 * in a new run. This file keeps the ready work in the task's state, so that a new run can judge
 * and describe the task as a whole.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import {
  readyRounds,
  type Round,
  type RunView,
  withoutTests,
  workSoFar,
} from '../../features/runs/index.ts';
import { fileBlobs } from '../../runtime/embedded/blobs.ts';
import type { Places } from '../../runtime/embedded/index.ts';

const REPRODUCTION_BYTES_MAX = 1_000_000;
const OUTDATED_NOTE =
  'the branch was rewritten or recovered, so parts of the explanation may no longer apply';

export interface StoredWork {
  /** The evidence of all rounds together, which a new run continues from. */
  readonly earlier: work.EarlierWork;
  /** The content of the blob with the reproduction's files. */
  readonly tests?: string;
  readonly rounds: readonly (Round & { readonly runId: string | null })[];
}

interface TaskWorkState {
  readonly runId: string | null;
  readonly work?: StoredWork | undefined;
  /** Describes the task's branch as it is now. */
  readonly summary?: { readonly completion: string } | undefined;
}

/** Returns the stored work together with what is ready in the current run. */
export async function collectWork(
  places: Places,
  state: TaskWorkState,
  { run, tasks }: RunView,
): Promise<StoredWork | undefined> {
  if (run.landed === 0) return state.work;
  const currentRounds = readyRounds(tasks).map((round) => ({ ...round, runId: state.runId }));
  const rounds = [...roundsOfEarlierRuns(state), ...currentRounds];
  const earlier = workSoFar(tasks);
  const { reproduction } = earlier;
  if (reproduction === undefined || 'missing' in reproduction) return { earlier, rounds };
  if (reproduction.files.bytes > REPRODUCTION_BYTES_MAX) {
    return {
      earlier: withoutTests(earlier, 'its files exceed the 1 MB that is kept between runs'),
      rounds,
    };
  }
  const files = await fileBlobs(places.blobs(run.spec.run)).get(reproduction.files);
  return { earlier, rounds, tests: String(files) };
}

export function roundsOfEarlierRuns(state: TaskWorkState): StoredWork['rounds'] {
  return state.work?.rounds.filter(({ runId }) => runId !== state.runId) ?? [];
}

/**
 * The stored work for a new run, with a note on its last round if the branch is no longer as that
 * round left it.
 */
export function workToContinue({ work: stored, summary }: TaskWorkState): StoredWork | undefined {
  const lastRound = stored?.rounds.at(-1);
  if (stored === undefined || lastRound === undefined) return stored;
  const isBranchUnchanged = lastRound.completion === summary?.completion;
  if (isBranchUnchanged || lastRound.notes.includes(OUTDATED_NOTE)) return stored;
  const outdatedRound = { ...lastRound, notes: [...lastRound.notes, OUTDATED_NOTE] };
  return { ...stored, rounds: [...stored.rounds.slice(0, -1), outdatedRound] };
}

export async function restoreReproductionFiles(
  places: Places,
  state: TaskWorkState,
  run: string,
): Promise<void> {
  if (state.work?.tests !== undefined) await fileBlobs(places.blobs(run)).put(state.work.tests);
}
