/** The texts at the top of a run's HTML report: headline, summary paragraph and status label. Pure. */
import type { RunView } from '../../features/run/index.ts';
import { awaitsPerson, costText, stopReasonText, tipVerdicts } from '../shared/summary-text.ts';
import type { RunSummary } from '../shared/schema.ts';
import { formatDuration } from '../../core/kernel/duration.ts';
import { costAmount, plural } from '../shared/terminal.ts';
import { type Attempt, wasRefused } from './data.ts';

export interface Overview {
  /** The outcome of the run in one line. */
  readonly headline: string;
  /** The sentences of the paragraph below the headline. */
  readonly lede: readonly string[];
  /** The status label. Its `tone` is a colour: `ready` for success, `transit` for an incomplete run, and `open` for a failure. */
  readonly state: { readonly text: string; readonly tone: 'ready' | 'transit' | 'open' };
}

const NAMES_SHOWN = 3;

export function buildOverview(summary: RunSummary, view: RunView): Overview {
  return { headline: headline(summary, view), lede: lede(summary, view).map(withNoBreakUnits), state: statusLabel(summary) };
}

function headline(summary: RunSummary, view: RunView): string {
  const { tasks, landed } = summary;
  const notLanded = tasks.length - landed;
  const held = tasks.filter((task) => task.state === 'held').length;
  const rest = [held > 0 && `${held} ${held === 1 ? 'needs' : 'need'} review`, notLanded > held && `${notLanded - held} not done`]
    .filter(Boolean)
    .join(', ');
  if (summary.reason === 'baseline-failed') return 'The checks could not run on the base commit';
  if (hasOnlyProposedTasks(summary)) return headlineWithoutTasks(summary, view);
  const stopPrefix =
    summary.phase === 'interrupted'
      ? 'Interrupted: '
      : summary.phase === 'stopped' && !awaitsPerson(summary.reason)
        ? 'Stopped early: '
        : '';
  const text =
    notLanded === 0
      ? tasks.length === 1
        ? 'the task landed'
        : `all ${tasks.length} tasks landed`
      : landed === 0
        ? `nothing landed, ${rest}`
        : `${landed} of ${plural(tasks.length, 'task')} landed, ${rest}`;
  return stopPrefix === '' ? capitalize(text) : `${stopPrefix}${text}`;
}

/** Whether the run only reports what it found: the user gave no task, and no agent attempted a task that a goal proposed. */
export function hasOnlyProposedTasks({ tasks, phase }: RunSummary): boolean {
  return tasks.length === 0 || (phase === 'finished' && tasks.every((task) => !task.given && task.attempts.length === 0));
}

/** The headline of a run in which no agent worked. It reports the baseline checks and the number of findings. */
function headlineWithoutTasks(summary: RunSummary, view: RunView): string {
  const verdicts = summary.baseline?.verdicts ?? [];
  const bad = verdicts.filter((verdict) => verdict.status !== 'green').length;
  const found = countFindings(view);
  const findingsSuffix = found === 0 ? '' : `; ${plural(found, 'finding')}`;
  if (verdicts.length === 0) return `No checks were found, so this commit was not tested${findingsSuffix}`;
  if (bad > 0) return `${bad} of ${plural(verdicts.length, 'check')} did not pass${findingsSuffix}`;
  return `Nothing to fix: ${verdicts.length === 1 ? 'the check' : verdicts.length === 2 ? 'both checks' : `all ${verdicts.length} checks`} passed${findingsSuffix}`;
}

/** The number of problems that the probes found, including those that they counted (`more`) but did not list. */
export function countFindings(view: RunView): number {
  return view.probes.reduce(
    (sum, probe) => sum + (probe.result === null ? 0 : probe.result.findings.length + probe.result.more),
    0,
  );
}

/** The summary paragraph: rejected attempts, unfinished and held tasks, the checks that passed, and the duration and cost. */
function lede(summary: RunSummary, view: RunView): string[] {
  const attempts = summary.tasks.flatMap((task) => task.attempts);
  const sentences: string[] = [];
  const refused = attempts.filter(wasRefused);
  if (refused.length > 0) {
    const rejectedAgents = alwaysRejectedAgents(attempts);
    const who = rejectedAgents.length === 0 ? '' : `, including every attempt by ${formatNameList(rejectedAgents)}`;
    sentences.push(`${refused.length === 1 ? 'One attempt was' : `${refused.length} attempts were`} rejected${who}.`);
  }
  const open = summary.tasks.filter((task) => task.state === 'open' || task.state === 'failed').length;
  const onlyProposed = hasOnlyProposedTasks(summary);
  if (open > 0)
    sentences.push(
      onlyProposed
        ? `${capitalize(plural(open, 'task'))} can be given to any agent.`
        : `${capitalize(plural(open, 'task'))} ${open === 1 ? 'is' : 'are'} still open.`,
    );
  const held = summary.tasks.filter((task) => task.state === 'held').length;
  if (held > 0) sentences.push(`${capitalize(plural(held, 'change'))} ${held === 1 ? 'needs' : 'need'} review.`);
  if (summary.reason === 'baseline-failed') sentences.push(summary.detail);
  if (summary.landed > 0) sentences.push(finalChecksSentence(summary));
  else if (onlyProposed) {
    const verdicts = summary.baseline?.verdicts ?? [];
    const passed = verdicts.reduce((sum, verdict) => sum + verdict.passed, 0);
    const probeDescriptions = view.probes.filter((probe) => probe.state === 'done').map((probe) => probe.spec.says);
    if (passed > 0) sentences.push(`${capitalize(plural(passed, 'test'))} passed.`);
    if (probeDescriptions.length > 0) sentences.push(`Looked for: ${probeDescriptions.join('; ')}.`);
    sentences.push('No agent was started, and no file was changed.');
  }
  const cost =
    attempts.length === 0
      ? ''
      : summary.cost.total === 'unknown'
        ? `; cost ${costText(summary.cost)}`
        : summary.cost.total === 0
          ? ' at no cost'
          : ` and cost ${costAmount(summary.cost.total, summary.cost)}`;
  sentences.push(
    `The run took ${formatDuration(summary.durationMs)}${summary.sittings > 1 ? ` in ${summary.sittings} sessions` : ''}${cost}.`,
  );
  return sentences;
}

/** A sentence that says which checks pass on the last commit of the run's branch. */
function finalChecksSentence(summary: RunSummary): string {
  const passing = (tipVerdicts(summary) ?? []).filter((verdict) => verdict.status === 'green');
  const failing = (tipVerdicts(summary) ?? []).filter((verdict) => verdict.status !== 'green').map((verdict) => verdict.check);
  const rest = failing.length === 0 ? '' : ` ${formatNameList(failing)} did not pass.`;
  if (passing.length === 0) return 'No check passed on the landed changes: review them before you use them.';
  const tests = passing.reduce((sum, verdict) => sum + verdict.passed, 0);
  const testCountText = tests === 0 ? '' : ` (${plural(tests, 'test')})`;
  return `The final commit passes ${formatNameList(passing.map((verdict) => verdict.check))}${testCountText}.${rest}`;
}

/** The agents whose attempts were all rejected. Empty if that is true of every agent, since none stands out then. */
function alwaysRejectedAgents(attempts: readonly Attempt[]): string[] {
  const names = [...new Set(attempts.map((attempt) => attempt.agent))];
  const refused = names.filter((name) => attempts.every((attempt) => attempt.agent !== name || wasRefused(attempt)));
  return refused.length === names.length ? [] : refused;
}

function statusLabel(summary: RunSummary): Overview['state'] {
  const { phase, reason, exit } = summary;
  if (phase === 'interrupted') return { text: 'interrupted', tone: 'transit' };
  if (phase === 'stopped')
    return { text: `stopped: ${stopReasonText(reason)}`, tone: reason === 'baseline-failed' ? 'open' : 'transit' };
  if (phase !== 'finished') return { text: phase, tone: 'transit' };
  return exit.code === 0 ? { text: 'finished', tone: 'ready' } : { text: 'finished with open tasks', tone: 'transit' };
}

export function formatNameList(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN);
  if (names.length > shown.length) return `${shown.join(', ')} and ${names.length - shown.length} more`;
  return shown.length < 2 ? (shown[0] ?? '') : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`;
}

/** Joins a figure and its unit with a no-break space. */
function withNoBreakUnits(text: string): string {
  return text.replaceAll(/(\d) (ms|s|min|h|tests?|attempts?|tasks?)\b/g, '$1\u00a0$2');
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
