/**
 * Sums up many finished tasks in a few lines of text: how well they are tested, and each warning
 * with the tasks that it concerns.
 */
import { completionLabel, labelText } from '../../features/runs/contracts/completion.ts';
import { ruleName } from '../../core/structures/plain-names.ts';
import { evidenceWarnings } from '../../features/runs/verdict/evidence-display.ts';
import { isRejected } from './attempt-text.ts';
import { changeNotes } from './change-notes.ts';
import type { Task } from './summary-text.ts';
import { clean, type Style, wrap } from './terminal.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

/** More ready tasks than this are collapsed, and so are more landed ones. */
export const FINISHED_LISTED_MAX = 10;

type Label = ReturnType<typeof completionLabel>;
const LABEL_NAMES: Readonly<Record<Label, string>> = {
  confirmed: 'confirmed',
  verified: 'verified',
  unverified: 'unproven',
};

export interface TaskGroups extends Readonly<
  Record<'landed' | 'ready' | 'dismissed', readonly Task[]>
> {
  /** The ids of the landed and ready tasks that are not listed one by one. */
  readonly collapsed: ReadonlySet<string>;
}

/**
 * `delivered` has the tasks that are on the user's branch. Such a task has landed, even if it was
 * dismissed before.
 */
export function groupTasks(
  tasks: readonly Task[],
  delivered: ReadonlySet<string>,
  listsAll: boolean,
): TaskGroups {
  const {
    landed = [],
    ready = [],
    dismissed = [],
  } = Object.groupBy(tasks, (task) => {
    if (delivered.has(task.id)) return 'landed';
    if (task.dismissed) return 'dismissed';
    return task.state === READY ? 'ready' : 'unfinished';
  });
  const collapsed = listsAll
    ? []
    : [landed, ready].filter(({ length }) => length > FINISHED_LISTED_MAX).flat();
  return { landed, ready, dismissed, collapsed: new Set(collapsed.map(({ id }) => id)) };
}

/** `name` says what the tasks are, such as `ready`. `listCommand` shows each of them. */
export function collapsedLines(
  tasks: readonly Task[],
  name: string,
  listCommand: string,
  style: Style,
): string[] {
  const labels = labelCountsText(tasks.map(({ completion = '' }) => completionLabel(completion)));
  const warnings = tasks.flatMap((task) =>
    [...new Set(taskWarnings(task))].map((text) => ({ text, id: task.id })),
  );
  const warningLines = [...Map.groupBy(warnings, ({ text }) => text)].flatMap(([text, own]) => {
    const ids = own.length === tasks.length ? 'all of them' : own.map(({ id }) => id).join(', ');
    return wrap(style, clean(`${ids}: ${text}`), 6);
  });
  return [
    `  ${tasks.length} ${name}: ${labels}`,
    ...warningLines,
    `      ${style.paint('dim', 'list them:')} ${listCommand}`,
  ];
}

/** For example `3 confirmed, 57 unproven`. */
export function labelCountsText(labels: readonly (Label | null)[]): string {
  const counts = Object.entries(LABEL_NAMES).flatMap(([label, name]) => {
    const count = labels.filter((other) => other === label).length;
    return count === 0 ? [] : `${count} ${name}`;
  });
  return counts.join(', ');
}

function taskWarnings(task: Task): string[] {
  const { completion = '', evidence, accepted = [], approvedBy, attempts } = task;
  const acceptance = approvedBy === undefined ? 'allowed in advance' : `approved by ${approvedBy}`;
  const brokenRules = attempts
    .filter(isRejected)
    .flatMap(({ violations }) => violations.map(({ rule }) => ruleName(rule)));
  return [
    ...(completion !== '' && completionLabel(completion) === 'unverified'
      ? [labelText(completion)]
      : []),
    ...accepted.map(({ kind }) => `${acceptance} (${kind})`),
    ...(evidence === undefined ? [] : evidenceWarnings(evidence)),
    ...changeNotes(task),
    ...brokenRules.map((rule) => `another attempt was rejected (${rule})`),
  ];
}
