/**
 * What a halt means for runs: the buttons that cannot work meanwhile, and the offer to resume the
 * runs when it is lifted.
 */
import {
  endpoint,
  escapeInvisible,
  IS_REPORT,
  Load,
  plural,
  post,
  type Schema,
  toast,
  toProblem,
  useData,
  useMissingRoleReason,
  type View,
} from '../../ui.ts';
import { formatCost } from './runs-labels.tsx';

type HaltedRun = Schema<'HaltedRun'>;

export const HALTED = 'A halt stops this. Lift the halt first.';
const POLL_MS = 2000;
const FIELD_PREFIX = 'resume ';

/**
 * The reason to disable a button that needs the run, or false. Without `run`, it is for a new run,
 * and null is never halted. Only an active halt makes it ask the server, because the inbox has a
 * card for each task.
 */
export function useHaltReason(run?: string | null): string | false {
  const halts =
    useData(IS_REPORT ? null : endpoint('/halts', { limit: 1 }), POLL_MS).data?.total ?? 0;
  const ofRun = useData(
    halts > 0 && typeof run === 'string' ? endpoint('/runs/{run}', { run }) : null,
    POLL_MS,
  );
  const ofNewRun = useData(
    halts > 0 && run === undefined ? endpoint('/run-options') : null,
    POLL_MS,
  );
  return (ofRun.data ?? ofNewRun.data)?.isHalted === true && HALTED;
}

/**
 * The part of a halt's dialog in which a person chooses the runs to resume. None is chosen at
 * first, because they cost money.
 */
export function HaltedRuns({ halt }: { readonly halt: string }): View {
  const missingRole = useMissingRoleReason('operator');
  const choice = ({ run, title, session, unfinished, cost, obstacle }: HaltedRun): View => (
    <label key={run}>
      <input
        type="checkbox"
        name={FIELD_PREFIX + run}
        value={session}
        disabled={(obstacle ?? missingRole) !== ''}
      />
      <span>
        <b>Resume run {run}</b> {escapeInvisible(title)}
        <div class="dim">
          {plural(unfinished, 'unfinished task')}, {formatCost(cost.spent)} spent
          {cost.limit !== null && ` of ${formatCost(cost.limit)}`}. {obstacle ?? missingRole}
        </div>
      </span>
    </label>
  );
  const show = ({ runs }: Schema<'HaltedRuns'>): View | null =>
    runs.length === 0 ? null : (
      <fieldset>
        <legend>Runs that it has stopped</legend>
        <p class="dim">
          A run stays stopped unless you resume it. It then spends up to its limit, and retries its
          failed tasks.
        </p>
        {runs.map(choice)}
      </fieldset>
    );
  return <Load of={useData(endpoint('/halts/{halt}/runs', { halt }), POLL_MS)}>{show}</Load>;
}

/**
 * Resumes the runs that were chosen in `HaltedRuns`. Each gets its own toast, because the halt is
 * lifted in any case.
 */
export async function resumeChosenRuns(fields: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, session] of Object.entries(fields).filter(([field]) =>
    field.startsWith(FIELD_PREFIX),
  )) {
    const run = name.slice(FIELD_PREFIX.length);
    await post('/runs/{run}/resume', { run }, { session: Number(session) }).then(
      () => toast(`Resumed run ${run}`),
      (error: unknown) => toast(`Run ${run} was not resumed: ${toProblem(error).detail}`, 'bad'),
    );
  }
}
