/**
 * Accounts for the text of a Markdown file that is in none of its tasks. Every agent gets such a
 * file whole. If that text is much of the file, it may be the real work, so the file is refused.
 */
import { type Diagnostics, type Draft, TEXT_MAX } from './draft.ts';
import { sectionKind } from './markers.ts';
import type { Outline } from './outline.ts';
import { containsCheckbox, type Doubt, type TaskForm } from './task-forms.ts';
import { findSections } from './task-sections.ts';

/** The lines of one task, from 1. */
export type Span = Readonly<Record<'line' | 'end', number>>;

/**
 * Other text is refused if it exceeds both numbers. The less marks the tasks, the less is allowed.
 */
const OTHER_TEXT_MAX: Readonly<
  Record<TaskForm['mark'], { readonly share: number; readonly chars: number }>
> = {
  label: { share: 1 / 2, chars: 1_000 },
  checkbox: { share: 1 / 3, chars: 1_000 },
  none: { share: 1 / 5, chars: 300 },
};
/** The longest introduction that does not count as other text, if nothing marks the tasks. */
const UNMARKED_INTRO_MAX = 2_000;
/** The most characters of all tasks' copies of a plan together. */
const COPIES_MAX = 4_000_000;

/**
 * Returns a doubt if much of the file is neither a task, a checklist, the introduction nor a
 * section such as "Notes" or "Done".
 */
export function otherTextDoubt(
  outline: Outline,
  tasks: readonly Span[],
  mark: TaskForm['mark'],
): Doubt | undefined {
  const { blocks, lines } = outline;
  const countChars = (numbers: readonly number[]): number =>
    numbers.reduce((sum, at) => sum + lines[at - 1]!.trim().length, 0);
  const firstSection =
    blocks.find(({ kind, level }, i) => kind === 'heading' && (i > 0 || level > 1))?.line ??
    Infinity;
  const intro = { line: 1, end: Math.min(firstSection, tasks[0]?.line ?? 1) - 1 };
  const isIntroKnown = mark !== 'none' || countChars(lineNumbers(intro)) <= UNMARKED_INTRO_MAX;
  const background = findSections(
    blocks,
    ({ title, level }) => level > 1 && (sectionKind(title) ?? 'tasks') !== 'tasks',
  );

  const other = linesOutside(outline, [
    ...tasks,
    ...(isIntroKnown ? [intro] : []),
    ...background.flatMap((section) => section.blocks),
    ...blocks.filter((block) => block.kind === 'heading' || containsCheckbox(block)),
  ]);
  const chars = countChars(other);
  const share = chars / countChars(linesOutside(outline, []));
  if (chars <= OTHER_TEXT_MAX[mark].chars || share <= OTHER_TEXT_MAX[mark].share) return undefined;
  return { line: other[0]!, what: `${Math.round(100 * share)}% of the text would be in no task` };
}

/**
 * Gives the plan to the open tasks. If it is too long, they get it without the text of the tasks.
 */
export function givePlan(
  outline: Outline,
  tasks: readonly Span[],
  drafts: readonly Draft[],
  diagnostics: Diagnostics,
): void {
  const open = drafts.filter(({ state }) => state === 'open');
  const charsMax = Math.min(TEXT_MAX, COPIES_MAX / open.length);
  let plan = outline.lines.join('\n').trim();
  if (plan.length > charsMax) {
    const bodies = tasks.map(({ line, end }) => ({
      line: outline.lines[line - 1]!.startsWith('#') ? line + 1 : line,
      end,
    }));
    const omitted = new Set(bodies.flatMap(lineNumbers));
    plan = outline.lines.filter((_, i) => !omitted.has(i + 1)).join('\n');
    const fits = plan.length <= charsMax;
    diagnostics.note(
      0,
      `the file is too long to give to every agent, so each gets ${fits ? 'it without the other tasks' : 'only its task'}`,
    );
    if (!fits) return;
  }
  for (const draft of open) draft.plan = plan.trim();
}

/** Returns the numbers of the lines with text that are in none of the spans. */
export function linesOutside({ blocks, lines }: Outline, spans: readonly Span[]): number[] {
  const covered = new Set(spans.flatMap(lineNumbers));
  return blocks
    .flatMap(lineNumbers)
    .filter((at) => !covered.has(at) && lines[at - 1]!.trim() !== '');
}

function lineNumbers({ line, end }: Span): number[] {
  return Array.from({ length: end - line + 1 }, (_, i) => line + i);
}
