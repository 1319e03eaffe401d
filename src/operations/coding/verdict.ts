/**
 * Interprets the records of the run that carries out a coding agent's task. It tells whether the
 * run has ended, builds the result for the caller (its "verdict"), and describes the attempts as
 * ledger notes. Costs are in millionths of a USD.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { completionText } from '../../features/runs/contracts/completion.ts';
import { withoutStaffText } from '../../features/fleet/engine/index.ts';
import { pullRequestText, type RunView } from '../../features/runs/index.ts';
import type { CodingVerdict } from './contract.ts';
import { roundsOfEarlierRuns } from './stored-work.ts';
import { newState, type TaskState, totalCost } from './task-state.ts';
import { costLimit } from '../../features/runs/plan/cost-limits.ts';

/** The task states in which the run has nothing more to do by itself. */
const SETTLED: ReadonlySet<work.TaskState> = new Set([
  READY,
  'held',
  'needs-input',
  'open',
  'blocked',
  'failed',
]);
/**
 * The stop reasons that interrupt a run, so that it can be resumed. With `review`, the run was
 * opened only to apply an approval. It then starts no agent, even if the change turns out to need
 * one.
 */
const INTERRUPTIONS: ReadonlySet<work.RunRecord['reason']> = new Set([
  'killed',
  'drained',
  'review',
]);
const CHECK_RESULTS: Readonly<Record<string, string>> = { green: 'passed', red: 'failed' };

export function emptyVerdict(cost: number): CodingVerdict {
  const nothing = {
    run: '',
    commit: null,
    heldChange: null,
    message: '',
    completion: '',
    description: '',
    version: '',
  };
  return { state: 'forgotten', ...nothing, confirmed: false, costUsd: cost / 1e6 };
}

export function hasWorkLeft({ tasks }: RunView): boolean {
  return tasks.some(({ state, hasNewReply }) => !SETTLED.has(state) || hasNewReply === true);
}

/**
 * Whether a crash, a halt or a cancellation has ended the session, so that the run has no verdict
 * yet.
 */
export function isInterrupted(view: RunView): boolean {
  const { phase, reason } = view.run;
  return (
    (phase !== 'stopped' && phase !== 'finished') ||
    (INTERRUPTIONS.has(reason) && hasWorkLeft(view))
  );
}

/**
 * `costMax` is the limit of the whole task. The run has only that of its last session. `stored` has
 * its earlier runs.
 */
export function buildVerdict(
  view: RunView,
  costMax: number,
  stored: TaskState = newState(''),
): Omit<CodingVerdict, 'commit' | 'costUsd' | 'version'> {
  const { run, tasks } = view;
  const task = tasks.findLast(({ state }) => state !== READY) ?? tasks.at(-1)!;
  const { state, attempts, messages = [], needsReview = [] } = task;

  // A merge that nobody had to edit does not show that the work is complete.
  const ready = tasks.filter((one) => one.state === READY);
  const last =
    ready.findLast((each) => each.merge === undefined || each.evidence !== undefined) ??
    ready.at(-1);
  const earlier = roundsOfEarlierRuns(stored);
  // The summary differs from the last round once a person has rewritten the branch.
  const before =
    earlier.at(-1)?.completion === stored.summary?.completion
      ? earlier.at(-1)?.evidence
      : undefined;
  const evidence = state === 'held' ? task.evidence : (last?.evidence ?? before);

  const spent = Math.max(run.spent, totalCost(stored));
  const unknown = Object.values(stored.counted).reduce(
    (sum, { unknownAttempts = 0 }) => sum + unknownAttempts,
    0,
  );
  const unknownCosts = Math.max(run.unknownCosts, unknown);

  const common = {
    run: run.spec.run,
    heldChange: state === 'held' ? attempts.at(-1)!.change : null,
    completion:
      last === undefined
        ? ''
        : completionText(last.verdicts, last.verifiedBy ?? [], last.newTests, last.evidence),
    confirmed: last?.evidence?.label === 'confirmed',
    ...(evidence === undefined ? {} : { evidence }),
    ...decisionsField(tasks),
    description: pullRequestText({
      ...view,
      earlier,
      run: {
        ...run,
        spent,
        unknownCosts,
        spec: { ...run.spec, limits: { ...run.spec.limits, shownCostMax: costMax } },
      },
    }).body,
  };

  // An attempt's `said` is its agent's final message.
  const lastMessage =
    tasks.flatMap((one) => one.attempts).findLast((one) => one.said !== undefined)?.said ?? '';
  if (state === READY) return { ...common, state, message: lastMessage };
  if (state === 'needs-input') {
    return {
      ...common,
      state,
      message: messages.findLast(({ from }) => from === 'agent')?.text ?? lastMessage,
    };
  }
  if (state === 'held') {
    return {
      ...common,
      state,
      message: needsReview.map(({ kind, detail }) => `${kind}: ${detail}`).join('\n'),
    };
  }

  const limit =
    run.reason === 'budget'
      ? `${formatDollars(run.spent)} of ${formatDollars(costLimit(run.spec.limits) ?? 0)} is spent`
      : '';
  const reasons = new Set(
    [SETTLED.has(state) ? '' : run.detail, limit, task.detail].filter((text) => text !== ''),
  );
  const message = withoutStaffText([...reasons]).join('; ') || `the run has stopped: ${run.reason}`;
  return { ...common, state: 'not-done', message, ...(limit === '' ? {} : { isOverBudget: true }) };
}

/**
 * The record of the work that is not ready if there is any, and otherwise of the last that is.
 * Merges are left out.
 */
function decisionsField(tasks: RunView['tasks']): Pick<CodingVerdict, 'decisionRecord'> {
  const own = tasks.filter(({ merge }) => merge === undefined);
  const { state, attempts = [] } = own.findLast((one) => one.state !== READY) ?? own.at(-1) ?? {};
  const isReady = state === READY;
  const { decisionRecord } =
    (isReady ? attempts.find(({ outcome }) => outcome === READY) : attempts.at(-1)) ?? {};
  return decisionRecord === undefined
    ? {}
    : { decisionRecord: { ...decisionRecord, landed: isReady } };
}

/**
 * One ledger note for each running or finished attempt, keyed by task, attempt number and outcome.
 * The notes contain no text from a person or an agent.
 */
export function attemptNotes({ run, tasks }: RunView): Map<string, string> {
  const notes = new Map<string, string>();
  for (const [index, task] of tasks.entries()) {
    for (const attempt of task.attempts) {
      const { fence: attemptNumber, agent, automatic, editedBy, outcome } = attempt;
      if (outcome === 'running' && (attempt.lane ?? task).state !== 'working') continue;
      const editor = editedBy === undefined ? agent : 'a person';
      const who = automatic === true ? 'git' : editor;
      const what = outcome === 'running' ? 'started' : formatOutcome(task, attempt);
      notes.set(
        `${index}/${attemptNumber}/${outcome}`,
        `run ${run.spec.run}, attempt ${attemptNumber} by ${who}: ${what}`,
      );
    }
  }
  return notes;
}

function formatOutcome(
  task: work.TaskRecord,
  { outcome, cost, reviewCost, violations, verdicts = [] }: work.AttemptRecord,
): string {
  const isReady = outcome === READY;
  return [
    isReady
      ? `ready as ${task.commit}`
      : [outcome, ...new Set(violations.map(({ rule }) => rule))].join(', '),
    ...(isReady ? task.verdicts : verdicts).map(
      ({ check, status }) => `check ${check} ${CHECK_RESULTS[status] ?? status}`,
    ),
    cost === null ? 'unknown cost' : formatDollars(cost),
    ...(reviewCost === undefined ? [] : [`review ${formatDollars(reviewCost)}`]),
  ].join('; ');
}

export function formatDollars(micros: number): string {
  return `$${(micros / 1e6).toFixed(2)}`;
}
