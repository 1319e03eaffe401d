/**
 * Decides which parts of a Markdown or text file are its tasks, and converts them to blocks of kind
 * `item`. An item's `level` is its heading level, or 0 if it was not a heading. Where the file
 * could be read in two ways, the result has a doubt.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import type { TaskReading } from '../../contracts/task-readings.ts';
import { hasOpenAttributes } from './attributes.ts';
import type { Diagnostics } from './draft.ts';
import { hasAttributes, WRAP_COLUMN_MIN } from './entry.ts';
import { parseMarkers, sectionKind } from './markers.ts';
import { type Block, indentWidth, type Outline } from './outline.ts';
import { phaseIn } from './phases.ts';
import {
  boxesIn,
  type BoxRole,
  boxRoles,
  findSections,
  isExplicitTask,
  isMarkedHeading,
  labelledSections,
  namedSections,
  type Section,
  sectionItems,
  taskLabel,
} from './task-sections.ts';

export interface Doubt {
  readonly line: number;
  readonly what: string;
}

export interface TaskForm {
  readonly blocks: readonly Block[];
  /** Whether only the items with a checkbox are tasks. */
  readonly isChecklist: boolean;
  /** What shows that these are the tasks. */
  readonly mark: 'label' | 'checkbox' | 'none';
  readonly doubt?: Doubt | undefined;
}

export function containsCheckbox(block: Block): boolean {
  return (
    block.kind === 'item' &&
    (/^[ xX]?$/.test(parseMarkers(block.title).box ?? '?') || block.children.some(containsCheckbox))
  );
}

/** `reading` is the form that the user has chosen with `--read-as`. */
export function findTasks(
  outline: Outline,
  reading: TaskReading | undefined,
  isMarkdown: boolean,
  out: Diagnostics,
): TaskForm {
  const { blocks } = outline;
  const hasBoxes = blocks.some(containsCheckbox);
  const hasList = blocks.some(({ kind }) => kind === 'item');
  const bullets = { blocks, isChecklist: false, mark: 'none' } as const;
  if (reading === 'checkboxes' && hasBoxes) return { blocks, isChecklist: true, mark: 'checkbox' };
  if (reading === 'lines') return lineTasks(outline, isMarkdown, out);
  if (reading === 'bullets') {
    if (!hasList) {
      out.problem(0, 'the file has no bullets that could be tasks', 'leave out --read-as bullets');
    }
    return bullets;
  }

  const labelled = labelledSections(blocks);
  const asLabelled =
    labelled.length > 0 ? labelledTasks(outline, labelled, reading === 'headings', out) : null;
  if (asLabelled !== null) return asLabelled;

  const sections = namedSections(blocks);
  const asHeadings = (isChecklist: boolean, doubt?: Doubt): TaskForm => {
    return {
      blocks: sectionItems(outline, sections, isChecklist, new Set(), out),
      isChecklist,
      mark: 'none',
      doubt,
    };
  };
  if (reading === 'headings') {
    if (sections.length > 0) return asHeadings(hasBoxes);
    out.problem(0, 'the file has no headings that could be tasks', 'leave out --read-as headings');
    return bullets;
  }

  if (hasBoxes) return checkboxTasks(outline, sections, out);
  if (sections.some(({ heading }) => isMarkedHeading(heading))) {
    return { ...asHeadings(false), mark: 'label' };
  }
  if (areHeadingsTasks(outline, sections, hasList)) {
    return asHeadings(false, headingsDoubt(outline, sections));
  }
  return hasList
    ? { ...bullets, doubt: bulletsDoubt(outline) }
    : lineTasks(outline, isMarkdown, out);
}

/**
 * The checkboxes are the tasks, except criteria. Sections that have criteria of their own are tasks
 * as a whole.
 */
function checkboxTasks(outline: Outline, sections: readonly Section[], out: Diagnostics): TaskForm {
  const roles = [...boxRoles(outline)];
  const withRole = (wanted: BoxRole): Set<Block> =>
    new Set(roles.flatMap(([block, role]) => (role === wanted ? block : [])));
  const criteria = withRole('criteria');
  const work = withRole('work');
  const hasOnlyCriteria = criteria.size === roles.length;
  const owners = sections.filter(
    ({ heading, blocks }) =>
      phaseIn(heading.title) === null && blocks.some((box) => criteria.has(box)),
  );
  if (owners.length > (hasOnlyCriteria ? 0 : 1) && !boxesIn([...work]).some(isExplicitTask)) {
    for (const block of owners.flatMap(({ blocks }) => blocks)) work.delete(block);
    return {
      blocks: sectionItems(outline, owners, true, work, out),
      isChecklist: true,
      mark: 'checkbox',
    };
  }

  if (hasOnlyCriteria) criteria.clear();
  for (const { line } of criteria) {
    out.note(line, 'criteria are not tasks; left out, unless you use --read-as checkboxes');
  }
  const blocks = outline.blocks.filter((block) => !criteria.has(block));
  return { blocks, isChecklist: true, mark: work.size > 0 ? 'checkbox' : 'none' };
}

/**
 * Returns null if the checkboxes are the tasks: one in a section is explicitly a task, or they list
 * the sections.
 */
function labelledTasks(
  outline: Outline,
  sections: readonly Section[],
  isForced: boolean,
  out: Diagnostics,
): TaskForm | null {
  const inSections = new Set(sections.flatMap(({ blocks }) => blocks));
  const steps = boxesIn([...inSections]);
  const labels = new Set(sections.map(({ heading }) => taskLabel(heading)));
  const isContents = (block: Block): boolean =>
    boxesIn([block]).every((box) => labels.has(taskLabel(box)));
  const work = [...boxRoles(outline)].flatMap(([block, role]) =>
    role === 'work' && !inSections.has(block) ? block : [],
  );
  const ownTasks = work.filter((block) => !isContents(block));

  const areBoxesTasks =
    steps.length > 0
      ? steps.some(isExplicitTask)
      : work.length > ownTasks.length || boxesIn(work).some(isExplicitTask);
  if (areBoxesTasks && !isForced) {
    out.note(
      sections[0]!.heading.line,
      'the checkboxes are read as tasks, not the headings; for the reverse, use --read-as headings',
    );
    return null;
  }

  const isChecklist = outline.blocks.some(containsCheckbox);
  const rival = steps.length === 0 ? ownTasks[0] : undefined;
  const blocks = sectionItems(
    outline,
    sections,
    isChecklist,
    new Set(rival === undefined ? ownTasks : []),
    out,
  );
  const doubt = rival && {
    line: rival.line,
    what: 'either these checkboxes or the numbered headings could be the tasks',
  };
  return { blocks, isChecklist, mark: 'label', doubt };
}

function areHeadingsTasks(
  { blocks, lines }: Outline,
  sections: readonly Section[],
  hasList: boolean,
): boolean {
  if (hasList) {
    const hasItemAttributes = blocks.some(
      ({ kind, title }) => kind === 'item' && hasAttributes(title),
    );
    const described = sections.filter((section) => isDescribed(section, lines));
    return sections.length > 1 && !hasItemAttributes && described.length * 2 > sections.length;
  }
  if (sections.length !== 1) return sections.length > 1;

  // A title alone is what remains of a list whose last task was removed. Below one, lines that are
  // not sentences are the tasks.
  const [{ heading, blocks: body }] = sections as [Section];
  const own = body.flatMap(({ line, end }) => lines.slice(line - 1, end));
  const isLineList =
    own.length > 1 &&
    body.every(({ kind }) => kind === 'text') &&
    own.every((line) => !/[.:]\s*$/.test(line));
  return !isLineList && (blocks.length > 1 || heading.level > 1);
}

function isDescribed({ blocks: [first] }: Section, lines: readonly string[]): boolean {
  return first?.kind !== 'item' && !/:\W*$/.test(lines[(first?.end ?? 0) - 1] ?? '');
}

/**
 * Unmarked headings are tasks only if each states one: in several words, with a description, and
 * without parts of its own.
 */
function headingsDoubt(
  { blocks, lines }: Outline,
  sections: readonly Section[],
): Doubt | undefined {
  const parts = sections.flatMap((section) =>
    section.blocks.filter(({ kind }) => kind === 'heading'),
  );
  const ownPart = [...groupBy(parts, ({ title }) => title.toLowerCase()).values()].find(
    ({ length }) => length === 1,
  )?.[0];
  const topic = sections.find(
    (section) =>
      /^\P{L}*\p{LC}+\P{L}*$/u.test(section.heading.title) || !isDescribed(section, lines),
  );
  const heading =
    documentHeading(blocks) ?? topic?.heading ?? (sections.length > 1 ? ownPart : undefined);
  return (
    heading && {
      line: heading.line,
      what: 'the headings could be tasks, or the sections of a document',
    }
  );
}

function bulletsDoubt({ blocks, lines }: Outline): Doubt | undefined {
  const isKnown = ({ title, level }: Block): boolean => level > 1 && sectionKind(title) !== null;
  const known = new Set(findSections(blocks, isKnown).flatMap((section) => section.blocks));
  const item = blocks.find((block) => block.kind === 'item' && !known.has(block));
  if (item !== undefined && documentHeading(blocks) !== undefined) {
    return { line: item.line, what: 'the list items could be tasks, or the points of a document' };
  }

  // CommonMark joins a line directly below a list to its last item.
  const plain = blocks.flatMap(({ kind, line, end }) =>
    kind === 'code' ? [] : lines.slice(line - 1, end),
  );
  const titles = plain.filter(
    (text) => /^\p{Lu}.*[\p{L}\d)]$/u.test(text.trimEnd()) && text.length < WRAP_COLUMN_MIN,
  );
  const isRivalled =
    item !== undefined &&
    titles.length > Math.max(2, blocks.filter(({ kind }) => kind === 'item').length);
  return isRivalled
    ? { line: item.line, what: 'either the list items or the other lines could be the tasks' }
    : undefined;
}

/** Returns a heading that a document has and a list of tasks does not, such as "Overview". */
function documentHeading(blocks: readonly Block[]): Block | undefined {
  return blocks.find(
    ({ kind, title }) =>
      kind === 'heading' && sectionKind(title) === 'prose' && !/note|background/i.test(title),
  );
}

/** Makes every line of text an item. Indented lines, lists and code belong to the line above. */
function lineTasks({ blocks, lines }: Outline, isMarkdown: boolean, out: Diagnostics): TaskForm {
  const result: Block[] = [];
  for (const block of blocks) {
    if (block.kind === 'code' || block.kind === 'heading') {
      const last = result.at(-1);
      if (block.kind === 'code' && last?.kind === 'item') last.end = block.end;
      else result.push(block);
      continue;
    }

    for (let line = block.line; line <= block.end; line++) {
      const text = lines[line - 1]!;
      const above = lines[line - 2] ?? '';
      const last = result.at(-1);
      if (text.trim() === '') continue;

      const isListed = block.kind === 'item' && (line === block.line || /^\s/.test(text));
      const isWrapped =
        above.length >= WRAP_COLUMN_MIN &&
        /^\p{Ll}/u.test(text) &&
        /^\p{Lu}/u.test(last?.title ?? '');
      const isIndented =
        last !== undefined && indentWidth(text) > indentWidth(lines[last.line - 1]!) + 1;
      const continues =
        last?.kind === 'item' &&
        (isWrapped || isIndented || /^\s*\(/.test(text) || hasOpenAttributes(above));
      if (continues || (isListed && (last?.kind === 'item' || last?.kind === 'text'))) {
        if (isWrapped) {
          out.note(
            line,
            'read as the continuation of the line above; start it with a capital if it is a task',
          );
        }
        result[result.length - 1] = { ...last, kind: 'item', end: line };
      } else {
        const kind = /:\s*$|^\s*(?:>|<\/?\w+>\s*$|\/\/)/.test(text) ? 'text' : 'item';
        result.push({
          ...block,
          kind,
          line,
          end: line,
          title: text.trim(),
          number: null,
          children: [],
        });
      }
    }
  }

  const paragraphs = blocks.filter(({ kind }) => kind === 'text');
  const items = result.filter(({ kind }) => kind === 'item');
  if (items.length > 1) out.note(0, 'each line is read as a task');
  const hasOnlySentences = paragraphs.every(({ end }) => /[.!?:]$/.test(lines[end - 1]!.trim()));
  const isListLike =
    items.length > paragraphs.length && items.every(({ line, end }) => end === line);
  const first = isMarkdown && hasOnlySentences && !isListLike ? items[0] : undefined;
  const doubt = first && { line: first.line, what: 'the file has paragraphs and no list' };
  return { blocks: result, isChecklist: false, mark: 'none', doubt };
}
