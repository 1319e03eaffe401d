/**
 * Renders the summary of a run for a terminal: what is ready, what was rejected and why, and what
 * is not done. Each function named `...Part` returns one section, or no lines if it has nothing to
 * show. Does no I/O.
 *
 * Some stored names differ from the words shown:
 * - The check status `green` means passed, and `red` failed.
 * - An attempt that is `refused` was rejected, and its `said` is the agent's last message.
 * - A task that is `open` was given up.
 * - A task is `given` if the user wrote it. Otherwise a probe of its `goal` found it.
 *
 * The array passed to `table` lists the columns to narrow if it is too wide. `beside` wraps text
 * next to a label, given the label's width and the most lines to show.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { exitText, ruleName, taskDetailText } from '../../../core/structures/plain-names.ts';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import {
  fileListText,
  unusableOutputLines,
  describeObjections,
} from '../../../features/runs/verdict/evidence-display.ts';
import { attemptCountText, attemptName, byNumber, isRejected } from '../../shared/attempt-text.ts';
import { changeNotes, conflictNotes, conflictText } from '../../shared/change-notes.ts';
import { collapsedLines, groupTasks, type TaskGroups } from '../../shared/collapsed-tasks.ts';
import type { RunSummary } from '../../shared/schema.ts';
import {
  beside,
  type Cell,
  clean,
  clip,
  type Style,
  symbol,
  table,
  wrap,
} from '../../shared/terminal.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { titleBeside } from '../../shared/titles.ts';
import {
  awaitsPerson,
  checkResultText,
  hasCheckPassed,
  outcomeText,
  stopReasonText,
  unfinishedText,
  continueCommands,
  readyStatusText,
  taskEvidenceLines,
  tipVerdicts,
  costText,
  type Task,
  type Verdict,
} from '../../shared/summary-text.ts';
import { spellOut } from '../../../core/structures/invisible-text.ts';
import { deliveredTasks, wholeTaskDocuments } from '../../shared/whole-tasks.ts';
import { READY, RUNNABLE } from '../../../features/runs/contracts/stored-names.ts';
type Attempt = Task['attempts'][number];

const OUTCOME_EXPLANATIONS: Record<Exclude<Attempt['outcome'], 'conflict'>, string> = {
  running: 'still running',
  reproduced: 'wrote the reproduction',
  'sent-back': 'sent back',
  candidate: 'waiting for competing candidates',
  [READY]: 'accepted',
  held: 'needs review',
  outscored: 'another candidate scored higher',
  nothing: 'proposed no change',
  asked: 'the agent needs input',
  continued: 'continued after a reply',
  refused: 'no reason was recorded',
  interrupted: 'interrupted; does not count as an attempt',
  'agent-failed': 'the agent failed and made no change',
};
const VIOLATIONS_SHOWN = 3; // per attempt; the JSON document has all
const FINDINGS_SHOWN = 5; // per kind; the HTML report and the JSON document have all
const NOTES_SHOWN = 3;
const FILES_SHOWN = 10;
/** The number of lines to keep at each end of a long message from an agent. */
const MESSAGE_END_LINES = 2;
const DETAIL_LINES = 3; // a failing assertion can be pages long

/**
 * `shownNotes` are already on the terminal, and are left out. `delivered` has the tasks that are on
 * the user's branch. Many finished tasks are collapsed, unless `listsAll` is set.
 */
export function runReportLines(
  whole: RunSummary,
  style: Style,
  shownNotes: ReadonlySet<string> = new Set(),
  delivered: ReadonlySet<string> = new Set(),
  listsAll = false,
): string[] {
  const summary = {
    ...withoutRepeatedNotes(whole, shownNotes),
    tasks: wholeTaskDocuments(whole.tasks),
  };
  const { tasks } = summary;
  const lines = [headline(summary, style)];
  if (tasks.length === 0 && summary.skipped === undefined) {
    lines.push(...repositoryOverview(summary, style));
  } else if (tasks.length > 0) {
    const groups = groupTasks(tasks, deliveredTasks(whole.tasks, delivered), listsAll);
    const total = tasks.filter((task) => !isSuggestion(task)).length;
    const listed = tasks.filter(
      (task) => !groups.collapsed.has(task.id) && !groups.dismissed.includes(task),
    );
    if (total > 0) lines.push(...finishedParts(summary.run, groups, total, style));
    lines.push(
      ...sentBackPart(listed, style),
      ...rejectedPart(listed, style),
      ...inputPart({ ...summary, tasks: listed }, style),
      ...heldPart({ ...summary, tasks: listed }, style),
      ...openPart(summary, style),
      ...dismissedPart(summary.run, groups.dismissed, style),
      ...suggestedPart({ ...summary, tasks: listed }, style),
    );
    lines.push(...findingsPart(summary, style));
    // `swarm.why` explains whether running agents in parallel would pay off.
    if (summary.swarm !== null) lines.push('', ...wrap(style, summary.swarm.why, 0));
    lines.push('', ...checksLine(whole, style), ...cautionLines(summary, style));
  }
  lines.push(...rememberedPart(summary, style), ...footer(summary, style));
  const next = [
    ...(summary.phase === 'interrupted' || summary.phase === 'stopped'
      ? continueCommands(summary)
      : []),
    ...(whole.tasks.some(
      ({ id, state, merge, dismissed }) =>
        state === READY && merge === undefined && !dismissed && !delivered.has(id),
    )
      ? [
          `git diff HEAD...skein/${summary.run}`,
          `skein land ${summary.run}`,
          `skein pr ${summary.run}`,
        ]
      : []),
  ];
  return [...lines, ...nextPart(next, style)];
}

function withoutRepeatedNotes(summary: RunSummary, shown: ReadonlySet<string>): RunSummary {
  const notes = [...new Set(summary.notes)].filter((note) => !shown.has(note));
  const { baseline } = summary;
  if (baseline?.notes === undefined) return { ...summary, notes };
  const baselineNotes = baseline.notes.filter((note) => !shown.has(note) && !notes.includes(note));
  return { ...summary, notes, baseline: { ...baseline, notes: baselineNotes } };
}

/** Lists what the run added to the repository's memory. */
export function rememberedPart(
  { remembered = [] }: Pick<RunSummary, 'remembered'>,
  style: Style,
): string[] {
  const lines = remembered.flatMap(({ id, task, author, text }) => [
    ...wrap(style, clean(text), 2),
    style.paint('dim', clean(`    ${id} by ${author}, from ${task}`)),
  ]);
  return lines.length === 0 ? [] : ['', style.paint('strong', 'remembered'), ...lines];
}

/**
 * The "next steps" section. Commands are never wrapped or annotated, so that they can be copied.
 */
export function nextPart(commands: readonly string[], style: Style): string[] {
  return commands.length === 0
    ? []
    : ['', style.paint('strong', 'next steps'), ...commands.map((command) => `  ${command}`)];
}

function headline(summary: RunSummary, style: Style): string {
  const ended = summary.phase === 'finished' || summary.phase === 'stopped';
  const why = summary.phase === 'stopped' ? ` (${stopReasonText(summary.reason)})` : '';
  const words = ended ? `${summary.phase}${why} after` : `${summary.phase}, started`;
  const time = `${words} ${formatDuration(summary.durationMs)}${ended ? '' : ' ago'}`;
  const tone =
    summary.exit.code === 0 ? 'dim' : summary.phase === 'finished' || !ended ? 'plain' : 'alarm';
  return `${style.paint('strong', `run ${summary.run}`)}  ${style.paint(tone, time)}`;
}

export function sectionTitle(style: Style, text: string, count: string): string {
  return `${style.paint('strong', text)}${count === '' ? '' : `  ${style.paint('dim', count)}`}`;
}

function finishedParts(
  run: string,
  { landed, ready, collapsed }: TaskGroups,
  total: number,
  style: Style,
): string[] {
  const part = (title: string, own: readonly Task[]): string[] => [
    '',
    sectionTitle(style, title, `${own.length} of ${plural(total, 'task')}`),
    ...(own.some(({ id }) => collapsed.has(id))
      ? collapsedLines(own, title, `skein runs show ${run} --all`, style)
      : finishedLines(own, style)),
  ];
  const place = wrap(
    style,
    `on the branch skein/${run}; your own branch changes only when you land the run`,
    2,
  );
  return [
    ...(landed.length === 0 ? [] : part('landed', landed)),
    ...(ready.length === 0 && landed.length > 0 ? [] : part('ready', ready)),
    ...(ready.length === 0 ? [] : place),
  ];
}

function dismissedPart(run: string, tasks: readonly Task[], style: Style): string[] {
  if (tasks.length === 0) return [];
  const rows = tasks.map(({ id, title }): Cell[] => [
    { text: clean(id) },
    { text: titleBeside(id, title), tone: 'dim' },
  ]);
  return [
    '',
    sectionTitle(style, 'dismissed', plural(tasks.length, 'task')),
    ...table(style, rows, [1, 0]),
    style.paint('dim', `  skein reply ${run} TASK -m TEXT brings one back`),
  ];
}

function finishedLines(finished: readonly Task[], style: Style): string[] {
  const rows = finished.map((task): Cell[] => {
    const winner = task.attempts.findLast((attempt) => attempt.outcome === READY);
    // For a task that a goal found, `vet` is the result of the goal's judge. `closed` lists the
    // items that the change fixed, such as lint findings, and `more` counts further ones.
    const fixedCount = (winner?.vet?.closed.length ?? 0) + (winner?.vet?.more ?? 0);
    const { filesTotal = 0, added = 0, removed = 0 } = task.content ?? {};
    return [
      { text: symbol(style, 'success'), tone: 'dim' },
      { text: clean(task.id) },
      { text: titleBeside(task.id, task.title) },
      { text: clean(winner?.agent ?? ''), tone: 'dim' },
      { text: plural(filesTotal, 'file'), tone: 'dim' },
      { text: `+${added} -${removed}`, tone: 'dim' },
      { text: fixedCount === 0 ? '' : `fixes ${fixedCount}`, tone: 'dim' },
      { text: (task.commit ?? '').slice(0, 9), tone: 'dim' },
    ];
  });
  return table(style, rows, [2, 1]).flatMap((line, i) => [
    line,
    ...[
      readyStatusText(finished[i]!),
      ...taskEvidenceLines(finished[i]!, 'brief'),
      filesText(finished[i]!, FILES_SHOWN),
      ...changeNotes(finished[i]!),
    ].flatMap((text) => dimLines(style, text)),
    ...messageLines(finished[i]!.lastMessage, style),
  ]);
}

function earlierRoundsNote({ follows }: Task): string {
  return follows === undefined ? '' : 'the change of its earlier rounds is kept';
}

function filesText({ content }: Task, max: number): string {
  return content === undefined || content.filesTotal === 0
    ? ''
    : `files: ${fileListText(content, max)}`;
}

function dimLines(style: Style, text: string): string[] {
  return text === '' ? [] : wrap(style, clean(text), 6).map((line) => style.paint('dim', line));
}

/**
 * Renders an agent's last message. A long one keeps its beginning and its end, where a refusal or a
 * question usually is.
 */
function messageLines(message: string | undefined, style: Style): string[] {
  const text = clean(message ?? '').trim();
  if (text === '') return [];
  const lines = beside(style, `      ${style.paint('dim', 'agent output')}  `, 20, text, Infinity);
  if (lines.length <= 2 * MESSAGE_END_LINES + 1) return lines;
  const gap = `${symbol(style, 'ellipsis')} ${lines.length - 2 * MESSAGE_END_LINES} more lines: --json`;
  return [
    ...lines.slice(0, MESSAGE_END_LINES),
    style.paint('dim', ' '.repeat(20) + gap),
    ...lines.slice(-MESSAGE_END_LINES),
  ];
}

/** The tasks that need input. Each question is shown in full, because the user must answer it. */
function inputPart({ tasks }: RunSummary, style: Style): string[] {
  const asking = tasks.filter(({ state }) => state === 'needs-input');
  if (asking.length === 0) return [];
  const lines = asking.flatMap((task) => [
    // Reuses only the title line of `heldLines`.
    ...heldLines({ ...task, lastMessage: '' }, style).slice(0, 1),
    ...(task.lastMessage ?? '').split('\n').flatMap((line) => wrap(style, clean(line), 6)),
    ...dimLines(style, earlierRoundsNote(task)),
    ...nextLine(task, style),
  ]);
  return ['', sectionTitle(style, 'needs input', plural(asking.length, 'task')), ...lines];
}

function heldPart({ tasks }: RunSummary, style: Style): string[] {
  const held = tasks.filter(({ state }) => state === 'held');
  if (held.length === 0) return [];
  const lines = held.flatMap((task) => [
    ...heldLines(task, style, VIOLATIONS_SHOWN),
    ...nextLine(task, style),
  ]);
  return ['', sectionTitle(style, 'needs review', plural(held.length, 'change')), ...lines];
}

/**
 * Renders a task for review, with at most `max` of the reasons for its hold. Without a limit, the
 * evidence is shown in full.
 */
export function heldLines(task: Task, style: Style, max = Infinity): string[] {
  const { id, title: name, needsReview = [] } = task;
  const more = needsReview.length - max;
  return [
    `  ${task.state === READY ? symbol(style, 'success') : style.paint('conflict', symbol(style, 'conflict'))} ${clip(style, `${clean(id)}  ${titleBeside(id, name)}`.trimEnd(), style.width - 4)}`,
    ...needsReview
      .slice(0, max)
      .flatMap(({ kind, detail }) =>
        beside(
          style,
          `      ${style.paint('conflict', kind)}  `,
          8 + kind.length,
          clean(spellOut(detail)),
          Math.min(max, 20),
        ),
      ),
    ...(more > 0 ? dimLines(style, `and ${more} more`) : []),
    ...[
      readyStatusText(task),
      ...taskEvidenceLines(task, max === Infinity ? 'full' : 'brief'),
      filesText(task, max === Infinity ? max : FILES_SHOWN),
      ...changeNotes(task),
    ].flatMap((text) => dimLines(style, text)),
    ...messageLines(task.lastMessage, style),
  ];
}

/** The task's next command. It is never wrapped, so that it can be copied. */
function nextLine({ next }: Task, style: Style): string[] {
  return next === undefined ? [] : [`      ${style.paint('dim', 'next:')} ${clean(next)}`];
}

/** Warns about flaky tests, and about checks that fail in a clone or cannot judge a change. */
function cautionLines({ tasks, baseline }: RunSummary, style: Style): string[] {
  const flaky = [...new Set(tasks.flatMap((task) => task.flaky ?? []))];
  const { unusable = [], notes = [] } = baseline ?? {};
  const otherNotes = notes.filter(
    (note) => !unusable.some(({ check }) => note.startsWith(`${check}: `)),
  );
  const wrapped = (texts: readonly string[]): string[] =>
    texts.flatMap((text) => wrap(style, clean(text), 8));
  return [
    ...unusable.flatMap((problem) => [
      ...wrapped([
        `unusable at the start: ${problem.check}: ${problem.cause}.`,
        `Remedy: ${problem.remedy}.`,
      ]),
      ...unusableOutputLines(problem).map((line) => `        ${clean(line)}`),
    ]),
    ...wrapped(otherNotes.slice(0, NOTES_SHOWN)),
    ...wrapped(
      otherNotes.length > NOTES_SHOWN
        ? [`and ${otherNotes.length - NOTES_SHOWN} more notes: --json`]
        : [],
    ),
    ...wrapped(
      flaky.length === 0
        ? []
        : [`flaky (failed, then passed on a retry): ${withCheckOnce(flaky).join(', ')}`],
    ),
  ];
}

/**
 * Lists the changes that went back to their agent because of their evidence, or because they lost
 * work in a conflict.
 */
function sentBackPart(tasks: readonly Task[], style: Style): string[] {
  const sent = tasks.flatMap((task) =>
    byNumber(task.attempts).flatMap((attempt) =>
      attempt.outcome === 'sent-back' ? [{ task, attempt }] : [],
    ),
  );
  const lines = sent.flatMap(({ task, attempt }) => {
    const failing = attempt.evidence?.reproduction?.failing ?? [];
    const { reviewer } = attempt.evidence ?? {};
    const shortfall =
      failing.length === 0
        ? 'needs more evidence'
        : `fails the reproduction: ${failing.join(', ')}`;
    const why =
      reviewer === undefined ? shortfall : `the reviewer shows ${describeObjections(reviewer)}`;
    return [
      `  ${style.paint('conflict', symbol(style, 'refused'))} ${clean(task.id)}  ${attemptName(attempt, task.attempts)} by ${clean(attempt.agent)}`,
      ...beside(
        style,
        '      ',
        6,
        clean(attempt.violations[0]?.detail ?? `passes the checks, but ${why}`),
        DETAIL_LINES,
      ),
    ];
  });
  return sent.length === 0
    ? []
    : ['', sectionTitle(style, 'sent back', plural(sent.length, 'attempt')), ...lines];
}

function rejectedPart(tasks: readonly Task[], style: Style): string[] {
  const count = tasks.flatMap((task) => task.attempts.filter(isRejected)).length;
  if (count === 0) return [];
  const lines = tasks.flatMap((task) =>
    groupRejections(task, style).flatMap(({ first, last, why }) => {
      const sequel = first.candidate === true ? ' (another attempt passed)' : ' (passed later)';
      const later = task.state === READY ? style.paint('dim', sequel) : '';
      const which =
        first === last
          ? attemptName(first, task.attempts)
          : `attempts ${first.fence}-${last.fence}`;
      return [
        `  ${style.paint('alarm', symbol(style, 'refused'))} ${clean(task.id)}  ${which} by ${clean(first.agent)}${later}`,
        ...why,
      ];
    }),
  );
  return ['', sectionTitle(style, 'rejected', plural(count, 'attempt')), ...lines];
}

/** A series of rejected attempts, from `first` to `last`, and the lines that explain why. */
interface Rejection {
  readonly first: Attempt;
  last: Attempt;
  readonly why: readonly string[];
}

/** Consecutive attempts of one agent that would print the same lines are listed once. */
function groupRejections({ attempts }: Task, style: Style): Rejection[] {
  const rejections: Rejection[] = [];
  const ordered = byNumber(attempts);
  for (const [index, attempt] of ordered.entries()) {
    if (!isRejected(attempt)) continue;
    const { agent, said, explanation } = attempt;
    const why = [...reasons(attempt, style), ...messageLines(explanation ?? said, style)];
    const previous = rejections.at(-1);
    const follows =
      previous !== undefined &&
      previous.last === ordered[index - 1] &&
      previous.last.candidate !== true;
    if (follows && previous.last.agent === agent && previous.why.join('\n') === why.join('\n')) {
      previous.last = attempt;
    } else {
      rejections.push({ first: attempt, last: attempt, why });
    }
  }
  return rejections;
}

function reasons(attempt: Attempt, style: Style): string[] {
  if (attempt.outcome === 'conflict') return dimLines(style, conflictText(attempt));
  if (attempt.violations.length === 0) {
    const how = OUTCOME_EXPLANATIONS[attempt.outcome];
    if (attempt.failure === '') return [`      ${style.paint('dim', how)}`];
    return beside(
      style,
      `      ${style.paint('alarm', 'failed')}  `,
      14,
      clean(attempt.failure.split('\n')[0]!),
      DETAIL_LINES,
    );
  }
  const first = attempt.violations.slice(0, VIOLATIONS_SHOWN);
  const details = withCheckOnce(first.map(({ detail }) => detail));
  const shown = first.flatMap(({ rule }, at) =>
    beside(
      style,
      `      ${style.paint('alarm', ruleName(rule))}  `,
      8 + ruleName(rule).length,
      clean(details[at]!),
      DETAIL_LINES,
    ),
  );
  const more = attempt.violations.length - first.length;
  return more > 0 ? [...shown, `      ${style.paint('dim', `and ${more} more`)}`] : shown;
}

/** Of consecutive texts that start with the same `check: `, only the first keeps it. */
function withCheckOnce(texts: readonly string[]): string[] {
  return texts.map((text, at) => {
    const [check = ''] = /^.+?: /.exec(texts[at - 1] ?? '') ?? [];
    return text.startsWith(check) ? text.slice(check.length) : text;
  });
}

/**
 * Whether the task is only a suggestion: Skein found it, and no agent attempted it. Tasks of the
 * goal named "red", which repair failing checks, are never suggestions.
 */
export function isSuggestion(task: Pick<Task, 'given' | 'goal' | 'attempts' | 'state'>): boolean {
  return (
    !task.given &&
    task.goal !== null &&
    task.goal !== 'red' &&
    task.attempts.length === 0 &&
    task.state === 'open'
  );
}

function suggestedPart({ tasks, agentsFound }: RunSummary, style: Style): string[] {
  const suggestions = tasks.filter(isSuggestion);
  if (suggestions.length === 0) return [];
  const agent = agentsFound[0]?.name ?? "'./your-agent.sh {task}'";
  const first = singleQuoted(clean(suggestions[0]!.title));
  return [
    '',
    sectionTitle(
      style,
      'suggested',
      `${plural(suggestions.length, 'task')} that you can give to an agent, for example:`,
    ),
    `  skein run -m ${first} --agent ${agent}`,
  ];
}

function openPart(summary: RunSummary, style: Style): string[] {
  const unfinished = summary.tasks.filter(
    (task) =>
      ![READY, 'held', 'needs-input'].includes(task.state) &&
      !isSuggestion(task) &&
      !task.dismissed,
  );
  if (unfinished.length === 0) return [];
  const rows = unfinished.map((task): Cell[] => [
    task.state === 'blocked'
      ? { text: symbol(style, 'blocked'), tone: 'dim' }
      : task.state === 'open' || task.state === 'failed'
        ? { text: symbol(style, 'open'), tone: 'alarm' }
        : { text: symbol(style, 'waiting'), tone: 'dim' },
    { text: clean(task.id) },
    { text: titleBeside(task.id, task.title) },
    { text: notDoneReason(task, summary), tone: task.state === 'open' ? 'plain' : 'dim' },
  ]);
  return [
    '',
    sectionTitle(style, 'not done', plural(unfinished.length, 'task')),
    ...table(style, rows, [2, 1]).flatMap((line, i) => [
      line,
      ...(isUntried(unfinished[i]!) ? whyUntried(unfinished[i]!, style) : []),
      ...[...conflictNotes(unfinished[i]!), earlierRoundsNote(unfinished[i]!)].flatMap((note) =>
        dimLines(style, note),
      ),
      // The message of a rejected attempt is already shown in the "rejected" section.
      ...(unfinished[i]!.attempts.slice(-1).some(isRejected)
        ? []
        : messageLines(unfinished[i]!.lastMessage, style)),
      ...nextLine(unfinished[i]!, style),
    ]),
  ];
}

/** Whether this is a user's task that no agent was allowed or able to attempt. */
function isUntried({ state, goal, attempts, detail }: Task): boolean {
  return state === 'open' && goal === null && attempts.length === 0 && detail !== '';
}

function whyUntried({ detail }: Task, style: Style): string[] {
  return wrap(style, clean(detail), 6).map((line) => style.paint('dim', line));
}

function notDoneReason(task: Task, summary: RunSummary): string {
  const state = new Map(summary.tasks.map((other) => [other.id, other.state]));
  switch (task.state) {
    case 'open':
      if (task.goal !== null && task.detail !== '') return clean(taskDetailText(task.detail));
      return task.attempts.length === 0
        ? 'not attempted'
        : `after ${attemptCountText(task.attempts)}`;
    case 'blocked':
      return `waiting for ${task.needs.filter((need) => state.get(need) !== READY).join(', ')}`;
    case 'failed':
      return clean(taskDetailText(task.detail));
    default:
      if (summary.reason === 'baseline-failed') return 'not started';
      if (awaitsPerson(summary.reason) && task.state === 'waiting' && task.needs.length > 0) {
        return `waiting for ${task.needs.filter((need) => state.get(need) !== READY).join(', ')}`;
      }
      return summary.phase === 'stopped' || summary.phase === 'interrupted'
        ? unfinishedText(summary)
        : task.state === RUNNABLE
          ? 'queued'
          : task.state;
  }
}

/**
 * The report of a run without tasks: the repository's checks, the findings and the agents on PATH.
 */
function repositoryOverview(summary: RunSummary, style: Style): string[] {
  const lines: string[] = [];
  const verdicts = summary.baseline?.verdicts ?? [];
  const sources = new Map(summary.checks.map((check) => [check.name, check.source]));
  const none = summary.checks.length === 0 ? 'none found' : 'stopped before they finished';
  lines.push(
    '',
    sectionTitle(
      style,
      'checks',
      verdicts.length === 0 ? none : `on commit ${summary.base.commit.slice(0, 9)}`,
    ),
  );
  const rows = table(
    style,
    verdicts.map((verdict) => verdictRow(verdict, sources.get(verdict.check) ?? '', style)),
    [4, 2],
  );
  for (const [i, { status, cause, skipNote }] of verdicts.entries()) {
    lines.push(rows[i]!);
    if (status !== 'green' && cause !== '') lines.push(...wrap(style, clean(cause), 6));
    if (skipNote !== undefined) lines.push(...wrap(style, clean(skipNote), 6));
  }
  if (verdicts.length === 0) {
    for (const { command, source } of summary.checks) {
      lines.push(`  ${clip(style, `${clean(command)}  (${clean(source)})`, style.width - 2)}`);
    }
  }
  if (summary.checks.length === 0) {
    lines.push(
      ...wrap(style, 'Pass --check "npm test", or list them under "checks" in skein.yaml.', 2),
    );
  }
  for (const name of summary.baseline?.unstable ?? []) {
    lines.push(
      `  ${style.paint('conflict', symbol(style, 'conflict'))} unstable (two runs on the same commit gave different results): ${clean(name)}`,
    );
  }
  if (summary.baseline?.serial === true) {
    lines.push(
      ...wrap(style, 'Tests run serially, because concurrent runs gave different results.', 2),
    );
  }
  const baselineNotes = summary.baseline?.notes ?? [];
  for (const note of baselineNotes.slice(0, NOTES_SHOWN)) {
    lines.push(...wrap(style, clean(note), 2));
  }
  if (baselineNotes.length > NOTES_SHOWN) {
    lines.push(
      style.paint('dim', `  and ${baselineNotes.length - NOTES_SHOWN} more notes: --json`),
    );
  }

  lines.push(...findingsPart(summary, style));
  const failing = verdicts.filter(
    (verdict) => verdict.status === 'red' || verdict.status === 'timed-out',
  );
  lines.push(
    '',
    sectionTitle(
      style,
      'agents',
      summary.agentsFound.length === 0 ? 'none on PATH' : 'found on PATH, not started',
    ),
  );
  const taskFlag =
    failing.length === 0
      ? `-m 'what to do'`
      : `-m 'make "${clean(failing[0]!.check).replaceAll(/['"]/g, '')}" pass'`;
  for (const agent of summary.agentsFound) {
    lines.push(`  ${agent.name}`);
    lines.push(`      skein run ${taskFlag} --agent ${agent.name}`);
    lines.push(style.paint('dim', `      runs: ${agent.command}`));
  }
  if (summary.agentsFound.length === 0) {
    lines.push(`      skein run ${taskFlag} --agent './your-agent.sh {task}'`);
  }
  return lines;
}

/**
 * Lists the first findings of each kind, each with a command that shows it, and then the probes'
 * measurements. A probe's `more` counts the findings that it did not list. The measurement
 * `detection-power` is the mutation score, which is shown with the checks instead.
 */
function findingsPart({ run, probes }: RunSummary, style: Style): string[] {
  const lines: string[] = [];
  const findings = probes.flatMap((probe) => probe.findings);
  const unlistedCount = probes.reduce((sum, probe) => sum + probe.more, 0);
  if (findings.length > 0) {
    lines.push(
      '',
      sectionTitle(style, 'found', plural(findings.length + unlistedCount, 'finding')),
    );
    for (const kind of new Set(findings.map((finding) => finding.kind))) {
      const ofKind = findings.filter((finding) => finding.kind === kind);
      for (const finding of ofKind.slice(0, FINDINGS_SHOWN)) {
        lines.push(
          ...beside(
            style,
            `  ${clean(kind)}  `,
            4 + kind.length,
            clean(finding.title),
            DETAIL_LINES,
          ),
        );
        // Never truncated, so that it can be copied.
        lines.push(style.paint('dim', `      ${clean(finding.show)}`));
      }
      const more = ofKind.length - FINDINGS_SHOWN;
      if (more > 0) {
        lines.push(
          style.paint('dim', `  and ${more} more ${kind} findings: skein runs show ${run} --json`),
        );
      }
    }
  }
  const measures = probes
    .flatMap((probe) => probe.measures)
    .filter((measure) => measure.name !== 'detection-power');
  if (measures.length > 0) {
    lines.push('', sectionTitle(style, 'measured', ''));
    for (const measure of measures) lines.push(...wrap(style, clean(measure.text), 2));
  }
  for (const probe of probes) {
    const why = probe.detail === '' ? '' : `: ${clean(probe.detail)}`;
    if (probe.state === 'passed-over' || probe.state === 'failed') {
      lines.push(
        ...wrap(
          style,
          `${probe.state === 'failed' ? 'failed' : 'skipped'}: the search for ${clean(probe.says)}${why}`,
          2,
        ),
      );
    }
    for (const note of probe.notes) lines.push(...wrap(style, clean(note), 2));
  }
  return lines;
}

/**
 * The mutation score: the share of deliberately injected faults that the checks detect. It is shown
 * beside passing checks, to indicate how much their passing proves.
 */
function mutationScoreLines(summary: RunSummary, style: Style): string[] {
  const measure = summary.probes
    .flatMap((probe) => probe.measures)
    .find((each) => each.name === 'detection-power');
  return measure === undefined ? [] : wrap(style, `mutation score: ${measure.text}`, 8);
}

export function verdictRow(verdict: Verdict, source: string, style: Style): Cell[] {
  const counts = [
    verdict.passed > 0 ? `${verdict.passed} passed` : '',
    verdict.failed > 0 ? `${verdict.failed} failed` : '',
    verdict.skipped > 0 ? `${verdict.skipped} skipped` : '',
    verdict.findings > 0 ? plural(verdict.findings, 'finding') : '',
  ].filter((text) => text !== '');
  const hasPassed = hasCheckPassed(verdict);
  // A check that tested nothing is shown like one that could not run.
  const unavailable = !hasPassed && ['green', 'unavailable'].includes(verdict.status);
  const resultText = (unavailable ? '' : counts.join(', ')) || checkResultText(verdict);
  return [
    hasPassed
      ? { text: symbol(style, 'success'), tone: 'dim' }
      : {
          text: symbol(style, unavailable ? 'unavailable' : 'refused'),
          tone: unavailable ? 'plain' : 'alarm',
        },
    { text: clean(verdict.check) },
    { text: resultText, tone: hasPassed ? 'dim' : 'plain' },
    {
      text: unavailable ? '' : verdict.cached ? 'cached' : formatDuration(verdict.durationMs),
      tone: 'dim',
    },
    { text: clean(source), tone: 'dim' },
  ];
}

function checkNames(verdicts: readonly Verdict[]): string {
  return verdicts.map((verdict) => clean(verdict.check)).join(', ');
}

/** The check results on the last ready commit, or on the base commit if nothing is ready. */
function checksLine(summary: RunSummary, style: Style): string[] {
  const verdicts = tipVerdicts(summary) ?? summary.baseline?.verdicts ?? [];
  if (verdicts.length === 0) {
    return [`${style.paint('strong', 'checks')}  ${style.paint('dim', 'none ran')}`];
  }
  const notPassing = verdicts.filter((verdict) => !hasCheckPassed(verdict));
  const passing = verdicts.filter(hasCheckPassed);
  const lines =
    passing.length === 0
      ? []
      : [
          `${style.paint('strong', 'checks')}  ${style.paint('dim', clip(style, `${tipVerdicts(summary) === null ? 'passed at baseline' : 'passed'}: ${checkNames(passing)}`, style.width - 8))}`,
        ];
  if (passing.length > 0) lines.push(...mutationScoreLines(summary, style));
  for (const verdict of notPassing) {
    const { status, check, cause } = verdict;
    const isOld = summary.reason !== 'baseline-failed' && failedAtBaseline(verdict, summary);
    const word =
      isOld && status === 'red' ? 'already failing at baseline' : checkResultText(verdict);
    const lead = lines.length === 0 ? `${style.paint('strong', 'checks')}  ` : ' '.repeat(8);
    const label = style.paint(
      isOld || ['green', 'unavailable'].includes(status) ? 'plain' : 'alarm',
      word,
    );
    const [first = '', ...rest] = beside(
      style,
      '',
      8,
      `${word}: ${clean(check)}${cause === '' ? '' : `: ${clean(cause)}`}`,
      Infinity,
    );
    lines.push(lead + first.replace(word, label), ...rest);
  }
  return lines;
}

/** Whether the check failed at the start too, with at least as many failing tests and findings. */
function failedAtBaseline(
  { check, status, failed, findings }: Verdict,
  { baseline }: RunSummary,
): boolean {
  const before = baseline?.verdicts.find((verdict) => verdict.check === check);
  return before?.status === status && before.failed >= failed && before.findings >= findings;
}

function footer(summary: RunSummary, style: Style): string[] {
  const label = (text: string): string => style.paint('strong', text.padEnd(8));
  const lines = summary.tasks.length === 0 ? [''] : [`${label('cost')}${costText(summary.cost)}`];
  if (summary.time !== undefined && summary.tasks.length > 0 && summary.endedAt !== null) {
    const { agentsMs, checksMs, skeinMs } = summary.time;
    lines.push(
      `${label('time')}agents ${formatDuration(agentsMs)}, checks ${formatDuration(checksMs)}, Skein ${formatDuration(skeinMs)}`,
    );
  }
  const sandbox = summary.sandbox === 'full' ? style.paint('dim', 'full') : summary.sandbox;
  lines.push(`${label('sandbox')}${sandbox}`);
  for (const note of summary.notes) {
    lines.push(
      ...wrap({ ...style }, clean(note), 8).map((line, i) =>
        i === 0 ? label('note') + line.trimStart() : line,
      ),
    );
  }
  if (summary.report !== null) lines.push(`${label('report')}${clean(summary.report)}`);
  const { code } = summary.exit;
  const why = exitText(summary.exit.why);
  // The cause of a failed baseline (`summary.detail`) was already printed beside the checks, so
  // remove it from the exit line.
  if (
    summary.reason === 'baseline-failed' &&
    summary.baseline?.unusable !== undefined &&
    summary.tasks.length > 0
  ) {
    lines.push(
      ...beside(
        style,
        `${label('exit')}${code}  `,
        11,
        clean(why.replace(`${summary.detail} `, '')),
        Infinity,
      ),
    );
  } else {
    lines.push(
      `${label('exit')}${code === 0 ? style.paint('dim', `0  ${why}`) : `${code}  ${why}`}`,
    );
  }
  return lines;
}

/** Lists a run's unfinished tasks with all their attempts, for a user who takes them over. */
export function openTasks(summary: RunSummary, style: Style): string[] {
  const open = wholeTaskDocuments(summary.tasks).filter(
    (task) => ![READY, 'blocked'].includes(task.state),
  );
  const reportLine =
    summary.report === null
      ? []
      : [`${style.paint('strong', 'report'.padEnd(8))}${clean(summary.report)}`];
  if (open.length === 0) return [`run ${summary.run} has no open tasks`, ...reportLine];
  const lines: string[] = [...reportLine, ...(reportLine.length > 0 ? [''] : [])];
  for (const task of open) {
    lines.push(
      `${style.paint('alarm', symbol(style, 'open'))} ${style.paint('strong', clean(task.id))}  ${clean(task.title)}`,
    );
    if (isUntried(task)) lines.push(...whyUntried(task, style));
    for (const attempt of byNumber(task.attempts)) {
      lines.push(
        style.paint(
          'dim',
          `  ${attemptName(attempt, task.attempts)} by ${clean(attempt.agent)}: ${outcomeText(attempt.outcome, attempt.role)}`,
        ),
        ...reasons(attempt, style),
      );
    }
    lines.push(...messageLines(task.lastMessage, style), ...nextLine(task, style));
    const last = task.attempts.findLast(
      (attempt) => attempt.change !== null && attempt.filesTotal > 0,
    );
    if (last?.change != null) {
      const change = last.change.slice(0, 12);
      lines.push(
        '  to inspect or apply its last change:',
        `      git show ${change}`,
        `      git cherry-pick -n ${change}`,
      );
    }
    lines.push('');
  }
  return lines.slice(0, -1);
}
