/** A task's finished work as the fleet stores it, so that a new run can judge and describe the task as a whole. */
import type { work } from '../../core/contracts/index.ts';
import { landedRounds, type Round, type RunView, withoutTests, workSoFar } from '../../features/run/index.ts';
import { fileBlobs } from '../../runtime/embedded/blobs.ts';
import type { Places } from '../../runtime/embedded/index.ts';

const TESTS_BYTES_MAX = 1_000_000;
const OUTDATED = 'the branch was rewritten or recovered, so parts of the explanation may no longer apply';

export interface StoredWork {
  readonly earlier: work.EarlierWork;
  /** The content of the blob with the reproduction's files. */
  readonly tests?: string;
  readonly rounds: readonly (Round & { readonly runId: string | null })[];
}

interface State {
  readonly runId: string | null;
  readonly work?: StoredWork | undefined;
  readonly summary?: { readonly completion: string } | undefined;
}

/** Returns the stored work together with what has landed in the current run. */
export async function collectWork(places: Places, state: State, { run, tasks }: RunView): Promise<StoredWork | undefined> {
  if (run.landed === 0) return state.work;
  const rounds = [...earlierRounds(state), ...landedRounds(tasks).map((round) => ({ ...round, runId: state.runId }))];
  const earlier = workSoFar(tasks);
  const { reproduction } = earlier;
  if (reproduction === undefined || 'missing' in reproduction) return { earlier, rounds };
  if (reproduction.files.bytes > TESTS_BYTES_MAX)
    return { earlier: withoutTests(earlier, 'its files exceed the 1 MB that is kept between runs'), rounds };
  return { earlier, rounds, tests: String(await fileBlobs(places.blobs(run.spec.run)).get(reproduction.files)) };
}

/** The rounds of the runs before the current one. */
export function earlierRounds(state: State): StoredWork['rounds'] {
  return state.work?.rounds.filter(({ runId }) => runId !== state.runId) ?? [];
}

/** The stored work for a new run. Its last round differs from the summary if the branch is no longer as that round left it. */
export function workToContinue({ work: stored, summary }: State): StoredWork | undefined {
  const last = stored?.rounds.at(-1);
  if (last === undefined || last.completion === summary?.completion || last.notes.includes(OUTDATED)) return stored;
  return { ...stored!, rounds: [...stored!.rounds.slice(0, -1), { ...last, notes: [...last.notes, OUTDATED] }] };
}

/** Gives a run the files of the reproduction that its task refers to. */
export async function restoreTests(places: Places, state: State, run: string): Promise<void> {
  if (state.work?.tests !== undefined) await fileBlobs(places.blobs(run)).put(state.work.tests);
}
