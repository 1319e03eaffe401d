/**
 * Presents the list of tasks that need a person, as JSON and as text, each with the command that
 * deals with it.
 */
import { plural } from '../../core/kernel/plural.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { spellOut } from '../../core/structures/invisible-text.ts';
import type { TaskList, WaitingTask } from '../../operations/repo/index.ts';
import { KIND_NAMES, runNumber } from '../../operations/run-names.ts';
import { FINISHED_LISTED_MAX, labelCountsText } from './collapsed-tasks.ts';
import { type Cell, clean, type Style, symbol, table, wrap } from './terminal.ts';
import { titleBeside } from './titles.ts';

const SHOWN_PER_KIND = 20;
const SYMBOLS = {
  question: 'conflict',
  change: 'conflict',
  failed: 'open',
  ready: 'success',
} as const;

export interface WaitingDocument extends Pick<
  WaitingTask,
  'kind' | 'run' | 'task' | 'title' | 'agent' | 'label' | 'detail'
> {
  /** If `task` is a follow-up, the task that it continues. */
  readonly follows?: string;
  readonly since: string;
  readonly next: string;
}

/** A command names the run only if the task's id is not enough. */
export function waitingDocuments({ waiting, working }: TaskList): WaitingDocument[] {
  const sameId = Map.groupBy([...waiting, ...working], ({ original }) => original);
  return waiting.map((one) => {
    const { kind, run, task, title, agent, label, detail, original } = one;
    const needsRun = sameId.get(original)!.length > 1 || runNumber(original).ok;
    const next = nextCommand(one, `${needsRun ? `${run} ` : ''}${shellWord(original)}`);
    return {
      kind,
      run,
      task,
      ...(task !== original && { follows: original }),
      title,
      agent,
      label,
      detail,
      since: new Date(one.since).toISOString(),
      next,
    };
  });
}

function nextCommand({ kind, state, run, raise }: WaitingTask, name: string): string {
  if (kind === 'change') return `skein review ${name}`;
  if (kind === 'ready') return `skein land ${name}`;
  if (kind === 'question' || state === 'open') return `skein reply ${name} -m TEXT`;
  return raise === undefined ? `skein resume ${run}` : `skein resume ${run} ${raise} --yes`;
}

/**
 * A question, a reason for review and the cause of a failure are wrapped, and never cut. With
 * `listCommand`, which shows every task, many ready ones are counted by run instead.
 */
export function waitingLines(
  tasks: readonly WaitingDocument[],
  unreadable: readonly string[],
  style: Style,
  {
    listCommand,
    perKindMax = SHOWN_PER_KIND,
  }: { readonly listCommand?: string; readonly perKindMax?: number } = {},
): string[] {
  const warnings = unreadable
    .flatMap((line) => wrap(style, clean(line), 2))
    .map((line) => style.paint('alarm', line));
  if (tasks.length === 0) return warnings;
  const ready = tasks.filter(({ kind }) => kind === 'ready');
  const isCollapsed = listCommand !== undefined && ready.length > FINISHED_LISTED_MAX;
  const listed = isCollapsed ? tasks.filter(({ kind }) => kind !== 'ready') : tasks;
  const shown = [...Map.groupBy(listed, ({ kind }) => kind).values()].flatMap((own) =>
    own.slice(0, perKindMax),
  );
  const rows = table(
    style,
    shown.map(({ kind, run, task, follows = task, title, label }) => [
      {
        text: symbol(style, SYMBOLS[kind]),
        tone: kind === 'ready' ? 'dim' : kind === 'failed' ? 'alarm' : 'conflict',
      },
      { text: clean(follows) },
      { text: titleBeside(follows, title), tone: 'dim' },
      {
        text: [
          KIND_NAMES[kind],
          ...(label === null ? [] : [label === 'unverified' ? 'unproven' : label]),
        ].join(', '),
      },
      { text: `run ${run}`, tone: 'dim' },
    ]),
    [2, 1],
  );
  const hasResult = tasks.some(({ kind }) => kind === 'ready' || kind === 'failed');
  return [
    `${style.paint('strong', 'needs you')}  ${style.paint('dim', plural(tasks.length, 'task'))}`,
    ...shown.flatMap(({ detail, next }, at) => [
      rows[at]!,
      ...detail
        .split('\n')
        .flatMap((line) => (line.trim() === '' ? [] : wrap(style, clean(spellOut(line)), 6))),
      `      ${style.paint('dim', 'next:')} ${clean(next)}`,
    ]),
    ...(listed.length > shown.length
      ? [
          style.paint(
            'dim',
            `  and ${listed.length - shown.length} more: ${listCommand ?? '--json'}`,
          ),
        ]
      : []),
    ...(isCollapsed ? readyCountLines(ready, listCommand, style) : []),
    ...(hasResult
      ? [
          style.paint(
            'dim',
            '  skein review TASK shows a change, and skein task dismiss TASK sets it aside',
          ),
        ]
      : []),
    ...warnings,
  ];
}

function readyCountLines(
  ready: readonly WaitingDocument[],
  listCommand: string,
  style: Style,
): string[] {
  const rows = [...Map.groupBy(ready, ({ run }) => run)].map(([run, own]): Cell[] => [
    { text: symbol(style, SYMBOLS.ready), tone: 'dim' },
    { text: `${own.length} ready in run ${run}` },
    { text: labelCountsText(own.map(({ label }) => label)) },
    { text: `next: skein land ${run}` },
  ]);
  return [...table(style, rows, [2]), `      ${style.paint('dim', 'list them:')} ${listCommand}`];
}
