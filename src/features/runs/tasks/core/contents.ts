/**
 * Finds the checkboxes that only repeat a heading with tasks of its own, such as the list of phases
 * at the top of a roadmap. As a task, such a checkbox would run beside its own parts.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import type { Diagnostics } from './draft.ts';
import { hasAttributes } from './entry.ts';
import { parseMarkers } from './markers.ts';
import type { Placed } from './numbering.ts';
import type { Outline } from './outline.ts';
import { type Phase, phaseIn } from './phases.ts';

const TITLE_CHARS_MAX = 300;
/** Matches what stands between a name and its description. */
const SEPARATOR = /[:：(（–—]|\s-+\s|\.\s|\*\*|__/g;

/** Returns the tasks without those that repeat a heading, and reports each of them. */
export function withoutContents(
  placed: Placed[],
  { lines }: Outline,
  phases: ReadonlyMap<number, Phase>,
  diagnostics: Diagnostics,
): Placed[] {
  const enclosing = placed.flatMap(({ headings }) => headings);
  const tasksBelow = groupBy(enclosing, (heading) => heading);
  const byName = groupBy(tasksBelow.keys(), ({ title }) => toName(parseMarkers(title).title));
  const byPhase = groupBy(tasksBelow.keys(), ({ title }) => phaseLabel(parseMarkers(title).title));
  const parents = new Set(placed.map(({ draft }) => draft.parent));
  const boxes = placed.filter(
    ({ draft, isHeading }) => !isHeading && draft.parent === null && !parents.has(draft),
  );

  const repeats = boxes.flatMap((task) => {
    const title = String(task.draft.fields.title);
    const names = leadingNames(title);
    const ownPhase = task.headings.findLast((heading) => phaseIn(heading.title) !== null);
    const samePhase = phaseIn(title, true) === null ? [] : byPhase.get(phaseLabel(title));
    const exact = byName.get(names[0]!) ?? [];
    const heading = [...names.map((name) => byName.get(name)), samePhase].flat().find((other) => {
      if (other === undefined) return false;
      if (task.headings.includes(other)) {
        return other === ownPhase && exact.includes(other) && tasksBelow.get(other)!.length > 1;
      }
      // "Tests" in one phase is not the section "Tests" of another.
      return (
        ownPhase === undefined ||
        String(phases.get(other.line)) === String(phases.get(ownPhase.line))
      );
    });
    return heading === undefined || names[0] === ''
      ? []
      : { task, heading, isExact: exact.includes(heading) };
  });

  const lists = groupBy(boxes, ({ headings }) => headings.at(-1));
  const repeatsByList = groupBy(repeats, ({ task }) => task.headings.at(-1));
  const repeatsByHeading = groupBy(repeats, ({ heading }) => heading);
  const left = new Set<Placed>();
  for (const { task, heading, isExact } of repeats) {
    // `Docs: fix the typo` beside a section "Docs" is a task of its own, unless its whole list
    // names one section after another.
    const listed = repeatsByList.get(task.headings.at(-1))!.length;
    const mayDescribe =
      phaseIn(heading.title) !== null ||
      (listed > 1 && listed === lists.get(task.headings.at(-1))!.length);
    const isContents = isExact || (mayDescribe && repeatsByHeading.get(heading)!.length === 1);
    if (task.draft.state !== 'open' || !isContents) continue;

    const what = `the checkbox repeats the heading in line ${heading.line}, which has tasks of its own`;
    if (!hasAttributes(lines[task.draft.line - 1]!)) {
      diagnostics.note(task.draft.line, `${what}; left out`);
      left.add(task);
    } else if (task.draft.fields.needs === undefined) {
      diagnostics.taskProblem(
        task.draft,
        what,
        'remove the checkbox, reword it, or make it wait for those tasks with `after:`',
      );
    }
  }
  return placed.filter((task) => !left.has(task));
}

/**
 * Returns the name of the whole title, and then those of its parts before each separator, longest
 * first.
 */
function leadingNames(title: string): string[] {
  const ends = [...title.slice(0, TITLE_CHARS_MAX).matchAll(SEPARATOR)].map(({ index }) => index);
  return [title, ...ends.toReversed().map((end) => title.slice(0, end))].map(toName);
}

function phaseLabel(title: string): string {
  return `${/\p{L}+/u.exec(title)?.[0].toLowerCase()} ${phaseIn(title)?.join('.')}`;
}

/** Drops case, emphasis, punctuation and the targets of links. */
function toName(title: string): string {
  const text = title.slice(0, TITLE_CHARS_MAX).replace(/\]\([^)]*\)/g, ']');
  return (text.toLowerCase().match(/[\p{L}\p{M}\d]+[+#]*/gu) ?? []).join(' ');
}
