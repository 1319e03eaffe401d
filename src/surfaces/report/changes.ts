/**
 * Renders the sections of a run's HTML report that show changes: landed and held changes with side-by-side diffs, and rejected
 * attempts ("refusals") with the evidence for the rejection.
 *
 * `markup` is a template tag that escapes its values and omits `false` and null. `short` truncates text. An attempt's `change` is
 * its commit, `fence` is its number, and `said` is the agent's last message.
 */
import { stripVTControlCharacters } from 'node:util';
import { ruleName } from '../../core/structures/plain-names.ts';
import type { RunView } from '../../features/run/index.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { attemptCountText, attemptName, byNumber } from '../shared/attempt-text.ts';
import { changeNotes } from '../shared/change-notes.ts';
import { attemptMarks, type DiffMark, diffMarks, markLegend } from '../shared/diff-marks.ts';
import { checkStatusText, isHeldForReproduction, landedStatusText, taskEvidenceLines } from '../shared/summary-text.ts';
import { formatDuration } from '../../core/kernel/duration.ts';
import { plural } from '../shared/terminal.ts';
import { titleBeside } from '../shared/titles.ts';
import {
  type Attempt,
  DIFF_LINES_MAX,
  changedLineCount,
  type ReportData,
  type Task,
  type Verdict,
  wasRefused,
  landedAttempt,
} from './data.ts';
import { type FileDiff, readDiff, type Row, type Side } from './diff.ts';
import { type Markup, markup, short } from './markup.ts';
import { excerptFromChange, excerptFromOutput, type Excerpt } from './rejection-excerpt.ts';

const CHANGES_MAX = 250; // changes shown in full; the table of all tasks has the rest
const REFUSALS_MAX = 150;
const DIFF_BYTES_MAX = 1_000_000; // the markup of all diffs together; keeps the page under 3 MB
const OPEN_LINES_MAX = 40; // only diffs up to this length start expanded
const OPEN_MAX = 4; // the most diffs that start expanded
const LINE_CHARS_MAX = 2000;
const VIOLATIONS_SHOWN = 4;
/** How many of the items that a change fixes, such as lint findings, are listed. */
const FIXED_ITEMS_SHOWN = 12;
const STEPS_SHOWN = 8;
const STEP_TYPES: ReadonlySet<string> = new Set(['tool-call', 'denial', 'retry', 'error']);
const EXCERPT_LINES = 8;
const EXCERPT_CHARS = 1500;

/** What is left of the page's allowance for diffs. Rendering a diff updates it. */
export interface DiffBudget {
  /** The bytes of diff markup that still fit. */
  left: number;
  /** The number of diffs that may still start expanded. */
  open: number;
  /** The number of diffs that were replaced by a `git show` command. */
  named: number;
}

export const newDiffBudget = (): DiffBudget => ({ left: DIFF_BYTES_MAX, open: OPEN_MAX, named: 0 });

/** Renders the changes that landed. */
export function changes(data: ReportData, diffBudget: DiffBudget): Markup {
  const landed = data.summary.tasks.filter((task) => task.state === 'landed');
  if (landed.length === 0) return markup`<p class="none">No changes landed.</p>`;
  const shown = landed.slice(0, CHANGES_MAX);
  const more = landed.length - shown.length;
  return markup`${shown.map((task) => change(task, data, diffBudget))}${more > 0 && markup`<p class="none">${plural(more, 'more change')} landed. The table of all tasks lists their commits.</p>`}`;
}

function change(task: Task, data: ReportData, diffBudget: DiffBudget): Markup {
  const landedBy = landedAttempt(task);
  const files = landedBy?.files ?? [];
  const added = files.reduce((sum, file) => sum + file.added, 0);
  const removed = files.reduce((sum, file) => sum + file.removed, 0);
  const tries = task.attempts.filter(({ role }) => role === undefined).length > 1 ? `, ${attemptCountText(task.attempts)}` : '';
  // When several changes land in one batch, the checks run only on the batch's last commit, which is `checkedAs`.
  const batched = task.checkedAs !== undefined && task.checkedAs !== task.commit;
  // For a task that a goal found, `vet` is the result of the goal's judge, and `closed` lists the items that the change fixes.
  const fixedItems = findAttemptRecord(data.view, task.id, landedBy)?.vet?.closed ?? [];
  const rivals = task.attempts.filter((attempt) => attempt.outcome === 'outscored').map((attempt) => attempt.agent);
  return markup`<article id="${anchor(data, task)}" data-kind="change" tabindex="-1">
    <div class="ahead">${title(task)}<span class="mono dim">${(task.commit ?? '').slice(0, 9)}</span></div>
    <p class="meta">
      by <b>${short(landedBy?.agent ?? 'unknown', 80)}</b>${landedBy?.machine !== undefined && ` on ${short(landedBy.machine, 80)}`}${tries}, ${plural(landedBy?.filesTotal ?? 0, 'file')}, +${added}
      −${removed}${landedBy?.durationMs != null && `, ${formatDuration(landedBy.durationMs)}`}${rivals.length > 0 && `, scored higher than ${short([...new Set(rivals)].join(', '), 120)}`}
    </p>
    ${verdicts(task.verdicts)}${batched && markup`<p class="meta">Not checked on its own: these results are for commit ${task.checkedAs!.slice(0, 9)}, which landed in the same batch.</p>`}
    <p class="meta">${short(landedStatusText(task), 600)}</p>${renderEvidence(task)}${renderReasons(task.accepted)}${renderNotes(task)}${renderFlakyChecks(task)}${renderActivity(task, landedBy, data)}${
      fixedItems.length > 0 &&
      markup`<details>
        <summary>Fixes ${plural(fixedItems.length, 'item')}</summary>
        <p class="meta mono">
          ${fixedItems.slice(0, FIXED_ITEMS_SHOWN).map((item) => markup`${short(item, 300)}<br />`)}${fixedItems.length > FIXED_ITEMS_SHOWN && `and ${fixedItems.length - FIXED_ITEMS_SHOWN} more`}
        </p>
      </details>`
    }${renderDiff(task.commit, landedBy, data, diffBudget, diffMarks(task.evidence))}
  </article>`;
}

/** The changes that await review, each with its reasons, its diff and the commands that approve or reject it. */
export function heldChanges(data: ReportData, diffBudget: DiffBudget): Markup | null {
  const { run, tasks } = data.summary;
  const held = tasks.filter(({ state }) => state === 'held');
  if (held.length === 0) return null;
  const articles = held.slice(0, CHANGES_MAX).map((task) => {
    const attempt = task.attempts.at(-1)!;
    const record = data.view.tasks.find(({ spec }) => spec.id === task.id)!;
    const { marks, unmarked } = attemptMarks(data.view.tasks, record, record.attempts.at(-1)!);
    const commandArguments = `${run} ${shellWord(task.id)} --change ${attempt.change!.slice(0, 12)}`;
    return markup`<article data-kind="change" tabindex="-1">
<div class="ahead">${title(task)}<span class="open">needs review</span></div>
${renderReasons(task.needsReview)}${renderEvidence(task)}${renderNotes(task)}${verdicts(task.verdicts)}${renderFlakyChecks(task)}${renderActivity(task, attempt, data)}${renderDiff(attempt.change, attempt, data, diffBudget, marks)}${unmarked.map((path) => markup`<p class="meta">${short(path, 300)} has no marks, because another task changed it meanwhile.</p>`)}${renderReproduction(task, data, diffBudget)}
${command(`skein approve ${commandArguments}`)}${command(`skein reject ${commandArguments} -m REASON`)}</article>`;
  });
  return markup`<section id="review"><h2>Needs review <small>${plural(held.length, 'change')}</small></h2>${articles}</section>`;
}

function renderReasons(reasons: Task['needsReview'] = []): Markup {
  return markup`${reasons.map(({ kind, detail }) => markup`<p class="meta"><span class="rule">${kind}</span> <b>${short(detail, 500)}</b></p>`)}`;
}

function renderEvidence(task: Task): Markup {
  return markup`${taskEvidenceLines(task, 'full').map((line) => markup`<p class="meta">${short(line, 2000)}</p>`)}`;
}

/** The other side of a change that fails its reproduction: the tests, and how they fail. */
function renderReproduction(task: Task, data: ReportData, diffBudget: DiffBudget): Markup | null {
  if (!isHeldForReproduction(task)) return null;
  const { author = 'an agent', status, detail: output = '' } = task.evidence?.reproduction ?? {};
  const detail = status === 'fails' ? output : 'none since its author corrected it';
  const tests = data.reproductions?.get(task.id);
  const drawn = tests != null && 'patch' in tests ? markup`${readDiff(tests.patch).map(renderFile)}` : null;
  const size = Buffer.byteLength(String(drawn));
  const fits = drawn !== null && size <= diffBudget.left;
  if (fits) diffBudget.left -= size;
  return markup`<details open><summary>The reproduction, by ${short(author, 80)}, who never saw the change</summary>${fits ? drawn : command(`skein review ${data.summary.run} ${shellWord(task.id)}`)}<p class="meta">Its failure with the change:</p><pre class="diag">${short(stripVTControlCharacters(detail), 4000)}</pre></details>`;
}

function renderNotes(task: Task): Markup {
  return markup`${changeNotes(task, task.needsReview ?? task.accepted).map((note) => markup`<p class="meta">${short(note, 1000)}</p>`)}`;
}

function renderFlakyChecks({ flaky }: Task): Markup | null {
  return flaky === undefined
    ? null
    : markup`<p class="meta">Flaky (failed, then passed on a retry): ${short(flaky.join(', '), 1000)}</p>`;
}

/** The agent's last steps and last message, and where the whole transcript is. */
function renderActivity(task: Task, attempt: Attempt | null, { summary, activity }: ReportData): Markup | null {
  if (attempt === null) return null;
  const events = activity?.(task.id, attempt.fence) ?? [];
  const steps = events.filter(({ type }) => STEP_TYPES.has(type)).slice(-STEPS_SHOWN);
  const message =
    attempt.said === undefined
      ? null
      : markup`<p class="meta">The agent's last message:</p><pre class="diag plain">${short(attempt.said, 2000)}</pre>`;
  if (steps.length === 0 && message === null) return null;
  const denials = events.filter(({ type }) => type === 'denial').length;
  const lines = steps.map(({ type, tool, text }) =>
    short(`${type === 'tool-call' ? '' : `${type}: `}${tool ?? ''} ${text.replaceAll(/\s+/g, ' ')}`.trim(), 160),
  );
  return markup`${message}<details><summary>Agent's last steps${denials > 0 && ` (${plural(denials, 'denied tool call')})`}</summary>${lines.length > 0 && markup`<pre class="diag plain">${lines.join('\n')}</pre>`}${command(`skein logs ${summary.run} ${shellWord(task.id)}`)}</details>`;
}

/**
 * Renders a commit's diff and subtracts its size from `diffBudget`. If the diff is too long, is unreadable or does not fit, this
 * renders the `git show` command for it instead.
 */
function renderDiff(
  commit: string | null,
  attempt: Attempt | null,
  data: ReportData,
  diffBudget: DiffBudget,
  marks: readonly DiffMark[] = [],
): Markup | null {
  if (commit === null || attempt === null) return null;
  const showCommandInstead = (why: string): Markup => {
    diffBudget.named += 1;
    return markup`<p class="meta">${why}:</p>
      ${command(`git show ${commit.slice(0, 12)}`)}`;
  };
  if (changedLineCount(attempt) > DIFF_LINES_MAX)
    return showCommandInstead(`The change has ${changedLineCount(attempt)} lines, too many to show here`);
  const text = data.evidence.diffs.get(commit);
  if (text === undefined) return showCommandInstead('The diff could not be read');
  const files = readDiff(text, marks);
  if (files.some(({ status }) => status === 'unreadable')) return showCommandInstead('The diff could not be read');
  const drawn = markup`${renderLegend(files)}${files.map(renderFile)}`;
  const size = Buffer.byteLength(String(drawn));
  if (size > diffBudget.left) return showCommandInstead('The report reached its size limit for diffs');
  diffBudget.left -= size;
  const lines = files.reduce((sum, file) => sum + file.added + file.removed, 0);
  const open = diffBudget.open > 0 && lines <= OPEN_LINES_MAX;
  if (open) diffBudget.open -= 1;
  return markup`<details${open && markup` open`}><summary>Diff</summary>${drawn}</details>`;
}

function renderLegend(files: readonly FileDiff[]): Markup | null {
  const legend = markLegend(files.flatMap(({ hunks }) => hunks.flatMap(({ rows }) => rows.flatMap(({ mark }) => mark ?? []))));
  return legend.length === 0
    ? null
    : markup`<ul class="legend">${legend.map(({ symbol, meaning }) => markup`<li><mark>${symbol}</mark>${meaning}</li>`)}</ul>`;
}

function renderFile(file: FileDiff): Markup {
  const what = file.status === 'modified' ? '' : file.status === 'moved' ? `moved from ${file.from}` : file.status;
  return markup`<div class="file"><h4><span>${short(file.path, 300)}</span><small>${what !== '' && `${short(what, 200)} `}+${file.added} −${file.removed}</small></h4>${file.hunks.map(
    ({ head, rows }, i) =>
      markup`${(i > 0 || head !== '') && markup`<div class="gap">⋯ ${short(head, 160)}</div>`}${rows.map(renderRow)}`,
  )}${file.status === 'binary' && markup`<div class="gap">binary, not shown</div>`}</div>\n`;
}

/** Renders one diff row. Whitespace is preserved in lines, so the template must have none between its tags. */
function renderRow({ before, after, same, mark }: Row): Markup {
  if (same && before !== null && after !== null)
    return markup`<div class="r"><span aria-hidden="true" data-n="${before.number}">${renderLineText(before)}</span><span data-n="${after.number}">${renderLineText(after)}</span></div>`;
  const sign =
    mark !== undefined && markup`<mark role="img" aria-label="${mark.meaning}" title="${mark.meaning}">${mark.symbol}</mark>`;
  const notes = mark?.notes.map((note) => markup`<em>${short(note, 300)}</em>`) ?? [];
  const old =
    before === null
      ? markup`<i></i>`
      : markup`<del data-n="${before.number}">${after === null && sign}${renderLineText(before)}</del>`;
  const now =
    after === null ? markup`<i></i>` : markup`<ins data-n="${after.number}">${sign}${renderLineText(after)}${notes}</ins>`;
  return markup`<div class="r">${old}${now}</div>`;
}

function renderLineText(side: Side): Markup {
  return markup`${side.parts.map((part) => (part.differs ? markup`<b>${short(part.text, LINE_CHARS_MAX)}</b>` : short(part.text, LINE_CHARS_MAX)))}`;
}

interface Refusal {
  readonly task: Task;
  /** The task's attempts that were rejected for the same reasons, oldest first. */
  readonly attempts: readonly Attempt[];
}

/** Renders the rejected attempts. Attempts at one task that were rejected for the same reasons share an article. */
export function refusals(data: ReportData, diffBudget: DiffBudget): Markup {
  const all = data.summary.tasks.flatMap((task) => {
    const byReasons = new Map<string, Attempt[]>();
    for (const attempt of byNumber(task.attempts).filter(wasRefused)) {
      const reasons = JSON.stringify([attempt.outcome, attempt.violations, attempt.failure]);
      byReasons.set(reasons, [...(byReasons.get(reasons) ?? []), attempt]);
    }
    return [...byReasons.values()].map((attempts): Refusal => ({ task, attempts }));
  });
  if (all.length === 0) return markup`<p class="none">No attempts were rejected.</p>`;
  const shown = all.slice(0, REFUSALS_MAX);
  const more = all.length - shown.length;
  return markup`${shown.map((each) => renderRejection(each, data, diffBudget))}${more > 0 && markup`<p class="none">${plural(more, 'more rejection')}: see <code>skein runs show ${data.summary.run} --json</code>.</p>`}`;
}

/**
 * Renders one rejection, with the rules that the change broke (`violations`). Each rule is shown with the lines of the diff that
 * it refers to. If no rule refers to any lines, an excerpt of the checks' output and the whole diff are shown instead.
 */
function renderRejection({ task, attempts }: Refusal, data: ReportData, diffBudget: DiffBudget): Markup {
  const attempt = attempts.at(-1)!;
  const files = parseCommitDiff(attempt.change, data);
  const failure = findAttemptRecord(data.view, task.id, attempt)?.failure ?? attempt.failure;
  const attemptLabels = attempts.map((each) => markup`${attemptName(each, task.attempts)} by <b>${short(each.agent, 80)}</b>`);
  const taskOutcome =
    task.state === 'landed'
      ? markup`<a href="#${anchor(data, task)}">${attempt.candidate === true ? 'another attempt landed' : 'landed later'}</a>`
      : `the task is ${task.state}`;
  const shownViolations = attempt.violations.slice(0, VIOLATIONS_SHOWN);
  const shownExcerpts = new Set<string>();
  const reasons = shownViolations.map(({ rule, detail }) => {
    const found = excerptFromChange(detail, files);
    const isNewExcerpt = found !== null && !shownExcerpts.has(found.at);
    if (found !== null) shownExcerpts.add(found.at);
    return markup`<p class="meta"><span class="rule">${ruleName(rule)}</span> <b>${short(detail, 400)}</b></p>${isNewExcerpt && renderExcerpt(found)}`;
  });
  const details = attempt.violations.map((violation) => violation.detail);
  const outputExcerpt = shownExcerpts.size > 0 ? null : excerptFromOutput(details, failure);
  const excerpt = short(failure.trim().split('\n').slice(0, EXCERPT_LINES).join('\n'), EXCERPT_CHARS);
  const noViolationText =
    attempt.outcome === 'agent-failed' ? 'The agent failed without making a change.' : 'No reason was recorded.';
  const more = attempt.violations.length - shownViolations.length;
  return markup`<article data-kind="refusal" tabindex="-1">
<div class="ahead">${title(task)}<span class="open">rejected</span></div>
<p class="meta">${attemptLabels.map((each, i) => markup`${i > 0 && ', '}${each}`)}; ${taskOutcome}</p>
${shownViolations.length > 0 ? reasons : markup`<p class="meta">${noViolationText}</p>${excerpt !== '' && markup`<pre class="diag">${excerpt}</pre>`}`}${more > 0 && markup`<p class="meta">and ${more} more</p>`}${outputExcerpt !== null && renderExcerpt(outputExcerpt)}${renderActivity(task, attempt, data)}${attempt === task.attempts.at(-1) && task.next !== undefined && markup`<p class="meta">Next: ${short(task.next, 500)}</p>`}
${shownExcerpts.size === 0 && shownViolations.length > 0 ? renderDiff(attempt.change, attempt, data, diffBudget) : attempt.change !== null && markup`<details><summary>Diff</summary>${command(`git show ${attempt.change.slice(0, 12)}`)}</details>`}</article>`;
}

function parseCommitDiff(commit: string | null, data: ReportData): readonly FileDiff[] {
  const text = commit === null ? undefined : data.evidence.diffs.get(commit);
  return text === undefined ? [] : readDiff(text);
}

/**
 * Renders an excerpt, headed by its source `at`, with the relevant line (`hit`) in bold. `printed` is true if it comes from a
 * check's output. Otherwise it comes from a diff, and its lines keep their `+` or `-` mark.
 */
function renderExcerpt({ at, lines, printed }: Excerpt): Markup {
  return markup`<pre class="diag"><span class="at">${short(at, 300)}</span>${lines.map(({ text, hit, mark }) => markup`${!printed && `${mark} `}${hit ? markup`<b>${text}</b>` : text}${'\n'}`)}</pre>`;
}

export function verdicts(list: readonly Verdict[]): Markup | null {
  if (list.length === 0) return null;
  return markup`<ul class="verdicts">
    ${list.map((verdict) => {
      const bad = verdict.status === 'red' || verdict.status === 'timed-out';
      const kind = verdict.status === 'green' ? '' : bad ? 'bad' : 'unsure';
      return markup`<li class="${kind}">${short(verdict.check, 80)} <span class="dim">${formatCheckResult(verdict)}</span></li>`;
    })}
  </ul>`;
}

export function formatCheckResult(verdict: Verdict): string {
  const counts = [
    verdict.passed > 0 ? `${verdict.passed} passed` : '',
    verdict.failed > 0 ? `${verdict.failed} failed` : '',
    verdict.skipped > 0 ? `${verdict.skipped} skipped` : '',
    verdict.findings > 0 ? plural(verdict.findings, 'finding') : '',
  ].filter((text) => text !== '');
  const time = verdict.status === 'unavailable' ? [] : [verdict.cached ? 'cached' : formatDuration(verdict.durationMs)];
  return [...(counts.length > 0 ? counts : [checkStatusText(verdict.status)]), ...time].join(', ');
}

export function command(text: string): Markup {
  return markup`<div class="command">
    <code>${text}</code><button type="button" class="copy needs-js" data-do="copy">Copy</button>
  </div>`;
}

/** The element id for a task. It uses the task's position, because task ids are arbitrary user text. */
export function anchor(data: ReportData, task: Pick<Task, 'id'>): string {
  return `c${data.summary.tasks.findIndex((each) => each.id === task.id) + 1}`;
}

function title(task: Task): Markup {
  const beside = titleBeside(task.id, task.title);
  return beside === ''
    ? markup`<h3>${short(task.title, 300)}</h3>`
    : markup`<h3><code>${short(task.id, 60)}</code>${short(beside, 300)}</h3>`;
}

/** The full stored record of an attempt, which has more fields than its summary. */
function findAttemptRecord(
  view: RunView,
  task: string,
  attempt: Attempt | null,
): RunView['tasks'][number]['attempts'][number] | undefined {
  if (attempt === null) return undefined;
  return view.tasks.find((each) => each.spec.id === task)?.attempts.find((each) => each.fence === attempt.fence);
}
