/**
 * Finds the checkboxes that only repeat a heading with tasks of its own, such as the list of phases at the top of a roadmap. As a
 * task, such a checkbox would run beside its own parts.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import type { Diagnostics } from './draft.ts';
import { hasAttributes } from './entry.ts';
import { parseMarkers } from './markers.ts';
import type { Placed } from './numbering.ts';
import type { Block, Outline } from './outline.ts';
import { phaseIn } from './phases.ts';

const TITLE_CHARS_MAX = 300;
/** Matches what stands between a name and its description. */
const SEPARATOR = /[:：(（–—]|\s-+\s|\.\s|\*\*|__/g;

interface Section {
  readonly line: number;
  /** The last line before the next heading of the same or a higher level. */
  end: number;
  readonly level: number;
  readonly name: string;
  /** For the heading of a phase, its label, such as `phase 2`. */
  readonly phase: string | null;
  /** The nearest enclosing phase, which may be this section. */
  enclosingPhase: Section | null;
  tasks: number;
}

interface Repeat {
  readonly task: Placed;
  readonly section: Section;
  /** False if the checkbox adds a description, or has only the label of a phase. */
  readonly isExact: boolean;
}

/** Returns the tasks without those that repeat a heading, and reports each of them. */
export function withoutContents(placed: Placed[], outline: Outline, diagnostics: Diagnostics): Placed[] {
  const sections = readSections(outline.blocks, placed);
  const byLine = new Map(sections.map((section) => [section.line, section]));
  const byName = groupBy(sections, ({ name }) => name);
  const byPhase = groupBy(sections, ({ phase }) => phase);
  const parents = new Set(placed.map(({ draft }) => draft.parent));
  const boxes = placed.filter(({ draft, isHeading }) => !isHeading && draft.parent === null && !parents.has(draft));

  const repeats = boxes.flatMap((task): Repeat | [] => {
    const title = String(task.draft.fields.title);
    const names = leadingNames(title);
    const phase = phaseIn(title, true) === null ? null : phaseLabel(title);
    const ownPhase = byLine.get(task.section)?.enclosingPhase ?? null;
    const fits = (section: Section): boolean =>
      contains(section, task.draft.line)
        ? section.phase !== null && section.name === names[0] && section.tasks > 1
        : ownPhase === null || contains(ownPhase, section.line);
    for (const candidates of [...names.map((name) => byName.get(name)), phase === null ? [] : byPhase.get(phase)]) {
      const section = candidates?.find(fits);
      if (section !== undefined) return { task, section, isExact: section.name === names[0] };
    }
    return [];
  });

  const lists = groupBy(boxes, ({ section }) => section);
  const repeatsByList = groupBy(repeats, ({ task }) => task.section);
  const repeatsBySection = groupBy(repeats, ({ section }) => section);
  // `Docs: fix the typo` beside a section "Docs" is a task of its own, unless its whole list names one section after another.
  const isContents = ({ task, section, isExact }: Repeat): boolean => {
    if (isExact) return true;
    if (repeatsBySection.get(section)!.length > 1) return false;
    const listed = repeatsByList.get(task.section)!.length;
    return section.phase !== null || (listed > 1 && listed === lists.get(task.section)!.length);
  };

  const left = new Set<Placed>();
  for (const repeat of repeats) {
    const { draft } = repeat.task;
    if (draft.state !== 'open' || repeat.section.tasks === 0 || !isContents(repeat)) continue;
    const what = `the checkbox repeats the heading in line ${repeat.section.line}, which has tasks of its own`;
    const text = outline.lines[draft.line - 1]!;
    if (!hasAttributes(text)) {
      diagnostics.note(draft.line, `${what}; left out`);
      left.add(repeat.task);
    } else if (draft.fields.needs === undefined) {
      diagnostics.taskProblem(draft, what, 'remove the checkbox, reword it, or make it wait for those tasks with `after:`');
    }
  }
  return placed.filter((task) => !left.has(task));
}

function readSections(blocks: readonly Block[], placed: readonly Placed[]): Section[] {
  const sections: Section[] = [];
  const open: Section[] = [];
  const taskLines = placed.map(({ draft }) => draft.line).toSorted((a, b) => b - a);
  for (const { kind, line, end, level, title: text } of blocks) {
    if (kind === 'heading') {
      while ((open.at(-1)?.level ?? 0) >= level) open.pop();
      const { title } = parseMarkers(text);
      const phase = phaseIn(title) === null ? null : phaseLabel(title);
      const section: Section = { line, end, level, name: toName(title), phase, enclosingPhase: null, tasks: 0 };
      section.enclosingPhase = phase === null ? (open.at(-1)?.enclosingPhase ?? null) : section;
      sections.push(section);
      open.push(section);
    }

    let tasks = 0;
    for (; (taskLines.at(-1) ?? Infinity) <= end; tasks++) taskLines.pop();
    for (const section of open) {
      section.end = end;
      section.tasks += tasks;
    }
  }
  return sections.filter(({ name }) => name !== '');
}

const contains = ({ line, end }: Section, at: number): boolean => at >= line && at <= end;

/** Returns the name of the whole title, and then those of its parts before each separator, longest first. */
function leadingNames(title: string): string[] {
  const ends = [...title.slice(0, TITLE_CHARS_MAX).matchAll(SEPARATOR)].map(({ index }) => index);
  return [title, ...ends.toReversed().map((end) => title.slice(0, end))].map(toName);
}

function phaseLabel(title: string): string {
  return `${/\p{L}+/u.exec(title)![0].toLowerCase()} ${phaseIn(title)!.join('.')}`;
}

/** Drops case, emphasis, punctuation and the targets of links. */
function toName(title: string): string {
  const text = title.slice(0, TITLE_CHARS_MAX).replace(/\]\([^)]*\)/g, ']');
  return (text.toLowerCase().match(/[\p{L}\p{M}\d]+[+#]*/gu) ?? []).join(' ');
}
