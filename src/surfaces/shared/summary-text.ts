/** Phrases about a run summary that the terminal and the console share. */
import { plural } from '../../core/kernel/plural.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import { READY, RUNNABLE } from '../../features/runs/contracts/stored-names.ts';
import { labelText, NO_TEST_RAN } from '../../features/runs/contracts/completion.ts';
import {
  type EvidenceDetail,
  evidenceLines,
  NOT_MEASURED,
} from '../../features/runs/verdict/evidence-display.ts';
import type { NextStep } from '../../platform/next-step.ts';
import type { RunSummary } from './schema.ts';
import { costAmount, money } from './terminal.ts';

export type Task = RunSummary['tasks'][number];
export type Verdict = Task['verdicts'][number];

const REPLIES_SHOWN = 3;
const STOP_REASONS: Readonly<Record<string, string>> = {
  time: 'time limit',
  budget: 'cost limit',
  limit: 'resource limit',
  'agent-failing': 'agent keeps failing',
  quota: 'quota exhausted',
  login: 'login failed',
  'exposed-server': 'your server is exposed',
  review: 'waiting for review',
  input: 'waiting for input',
  'baseline-failed': 'checks unusable',
  'landing-refused': 'branch blocked',
};
const OUTCOMES: Readonly<Record<string, string>> = {
  reproduced: 'wrote the reproduction',
  'sent-back': 'sent back',
  candidate: 'waiting for other candidates',
  refused: 'rejected',
  [READY]: 'accepted',
  held: 'needs review',
  nothing: 'no change',
  asked: 'needs input',
  continued: 'continued after a reply',
  'agent-failed': 'agent failed',
};
const CHECK_STATUSES: Readonly<Record<string, string>> = {
  green: 'passed',
  red: 'failed',
  'timed-out': 'timed out',
};

/**
 * The `reason` of a run in prose. Like `outcomeText` and `checkStatusText`, it returns an unlisted
 * value unchanged.
 */
export function stopReasonText(reason: string): string {
  return STOP_REASONS[reason] ?? reason;
}

/**
 * Whether a run's alert is worth showing. Coding agents keep the machine busy, so Skein's own
 * messages are often slower than their target, which does not affect the work. The JSON events, the
 * JSON summary and the metrics keep that alert.
 */
export function concernsUser({ rule }: { readonly rule: string }): boolean {
  return rule !== 'message-slo-missed';
}

/** Whether a run with this `reason` has stopped to wait for a person's review or reply. */
export function awaitsPerson(reason: string): boolean {
  return reason === 'review' || reason === 'input';
}

/** The `outcome` of an attempt in prose. The other arguments are the attempt's. */
export function outcomeText(
  outcome: string,
  role?: string,
  isCorrection = false,
  isRevision = false,
): string {
  if (isRevision && outcome === 'reproduced') return 'revised the reproduction';
  if (isCorrection && outcome === 'reproduced') return 'corrected the reproduction';
  if ((isCorrection || isRevision) && outcome === 'nothing') return 'kept the reproduction';
  if (role === 'reproduction' && outcome === 'refused') return 'not usable';
  if (role === 'reproduction' && outcome === 'nothing') return 'no tests';
  return OUTCOMES[outcome] ?? outcome;
}

/** The `status` of a verdict in prose. */
export function checkStatusText(status: string): string {
  return CHECK_STATUSES[status] ?? status;
}

/** Like `checkStatusText`, but a check that tested nothing has not passed. */
export function checkResultText({
  status,
  notCompared,
}: {
  readonly status: string;
  readonly notCompared?: string;
}): string {
  return notCompared === NO_TEST_RAN ? 'no test ran' : checkStatusText(status);
}

export function hasCheckPassed({
  status,
  notCompared,
}: {
  readonly status: string;
  readonly notCompared?: string;
}): boolean {
  return status === 'green' && notCompared !== NO_TEST_RAN;
}

/** One thing that a person does to continue a run. */
export interface RunStep {
  readonly action: NextStep['action'];
  readonly command: string;
}

export function continueCommands(summary: RunSummary): string[] {
  return continueSteps(summary).map(({ command }) => command);
}

/**
 * The steps that continue a stopped run, in order: lift its halts, answer its agents, review held
 * changes, and resume. A halt's `ends` is the command that lifts it. If that is empty, the halt is
 * permanent, and there are no steps.
 */
export function continueSteps({ run, halts, exit, reason, tasks: all }: RunSummary): RunStep[] {
  if (halts.some(({ ends }) => ends === '')) return [];
  const tasks = all.filter(({ dismissed }) => dismissed !== true);
  // If the run stopped at a limit, a plain resume would hit it again. In that case, the explanation
  // of the exit code (`exit.why`) contains a resume command with a higher limit, which is extracted
  // here.
  const [resumeCommand = `skein resume ${run}`] =
    /skein resume \d+(?: --(?!yes)[a-z-]+[ =][\w.=]+)+(?: --yes)?/.exec(exit.why) ?? [];
  const steps: RunStep[] = halts.map(({ ends }) => ({ action: 'lift-halt', command: ends }));
  for (const { next = '' } of tasks
    .filter(({ state }) => state === 'needs-input')
    .slice(0, REPLIES_SHOWN)) {
    steps.push({ action: 'reply', command: next });
  }
  if (tasks.some(({ state }) => state === 'held')) {
    steps.push({ action: 'review', command: `skein review ${run}` });
  }

  // Do not suggest a resume if the run only waits for a person, and no other task could start. A
  // `ready` task could. A `waiting` task also counts, unless the run stopped for input.
  const needsOnlyPerson =
    awaitsPerson(reason) &&
    tasks.every(({ state }) => state !== RUNNABLE && (state !== 'waiting' || reason === 'input'));
  if (needsOnlyPerson) return steps;
  // A resume can raise the limit of the cost by itself. Any other limit needs the command.
  return [
    ...steps,
    {
      action: resumeCommand.includes(' --limit') ? 'raise-limit' : 'resume-run',
      command: resumeCommand,
    },
  ];
}

/** The status text for a task that was still unfinished when its run stopped. */
export function unfinishedText(summary: RunSummary): string {
  return continueCommands(summary).length > 0
    ? 'continues with skein resume'
    : 'killed: cannot be resumed';
}

/**
 * Describes a ready task. `completion` says whether it is verified. `accepted` lists the reasons
 * why it needed review. Either a person approved them (`approvedBy`), or the run's settings allowed
 * them in advance.
 */
export function readyStatusText({
  completion: phrase = '',
  evidence,
  accepted = [],
  approvedBy,
}: Task): string {
  const completion = labelText(phrase, evidence);
  const kinds = [...new Set(accepted.map(({ kind }) => kind))].join(', ');
  if (approvedBy !== undefined) {
    return `${completion}; approved by ${approvedBy}${kinds === '' ? '' : ` (${kinds})`}`;
  }
  return kinds === '' ? completion : `${completion}; allowed in advance (${kinds})`;
}

/** The evidence of a ready or held task. */
export function taskEvidenceLines(task: Task, detail?: EvidenceDetail): string[] {
  const { state, evidence, merge } = task;
  if (evidence !== undefined) {
    // The reason for the hold already names the reproduction's failing tests.
    return evidenceLines(evidence, detail, detail !== 'brief' || !isHeldForReproduction(task));
  }
  return state === READY && merge === undefined ? [NOT_MEASURED] : [];
}

/** Whether a person must decide between the task's change and its reproduction. */
export function isHeldForReproduction({ state, needsReview = [] }: Task): boolean {
  return state === 'held' && needsReview.some(({ kind }) => kind === 'reproduction');
}

/**
 * The check results for the branch's tip, or else the latest known ones. Null if nothing is ready.
 */
export function tipVerdicts(summary: RunSummary): readonly Verdict[] | null {
  const ready = summary.tasks.filter((task) => task.state === READY && task.verdicts.length > 0);
  return (
    (ready.find((task) => task.commit === summary.tip.commit) ?? ready.at(-1))?.verdicts ?? null
  );
}

export function costText(cost: RunSummary['cost']): string {
  const cap = cost.cap === null ? '' : ` of ${money(cost.cap)}`;
  if (cost.total !== 'unknown') return `${costAmount(cost.total, cost)}${cap}`;
  return `unknown${cap}: ${plural(cost.unknownAttempts, 'attempt')} reported no cost (known: ${costAmount(cost.spent, cost)})`;
}

const STATE_LABELS: Partial<Record<work.TaskState, string>> = {
  ready: 'queued',
  queued: 'checking',
  landing: 'committing',
  [READY]: 'ready',
  held: 'needs review',
  'needs-input': 'needs input',
  open: 'not done',
  taking: 'collecting',
  vetting: 'evaluating',
};

export function stateWord(state: work.TaskState): string {
  return STATE_LABELS[state] ?? state;
}

/** A task's state as people read it. */
export function stateText(task: work.TaskRecord): string {
  const { state, reviewer = null, cancelledBy } = task;
  if (cancelledBy !== undefined) return state === 'failed' ? 'cancelled' : 'cancelling';
  return (
    evidenceStepText(task) ||
    (state === 'vetting' && reviewer !== null ? 'reviewing' : stateWord(state))
  );
}

/** What the task is doing to get evidence, or '' if it is doing something else. */
export function evidenceStepText({ state, isAssessing, attempts }: work.TaskRecord): string {
  if (state === 'vetting' && isAssessing === true) return 'gathering evidence';
  if (attempts.at(-1)?.role !== 'reproduction') return '';
  if (state === 'working' && attempts.at(-1)!.isCorrection === true) {
    return 'reviewing the reproduction';
  }
  if (state === 'working' && attempts.at(-1)!.isRevision === true) {
    return 'revising the reproduction';
  }
  return state === 'working'
    ? 'writing a reproduction'
    : state === 'vetting'
      ? 'trying the reproduction'
      : '';
}
