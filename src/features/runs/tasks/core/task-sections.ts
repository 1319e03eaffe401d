/**
 * Finds the headings of a Markdown file that are tasks, such as `### Task 1: ...` with its steps
 * below it. Each such section is converted to one list item, so that one reader handles every form.
 */
import type { Diagnostics, State } from './draft.ts';
import { hasAttributes } from './entry.ts';
import { parseMarkers, sectionKind } from './markers.ts';
import { isSpecKit } from './numbering.ts';
import type { Block, Outline } from './outline.ts';
import { phaseIn } from './phases.ts';
import { stateNamed } from './status.ts';

/** Matches the label of a task heading, such as `Task 1`, `Step A:`, `T001` or `ENG-12:`. */
const LABEL =
  /^[^\p{L}\d]{0,6}(?:(?:[Tt]ask|TASK|[Ss]tep|STEP) [A-Z](?=\d|[:.)])|(?:[Tt]ask|TASK|[Ss]tep|STEP|[Ii]ssue|[Tt]icket|(?:[Uu]ser )?[Ss]tory|[Ff]eature|[Bb]ug|任务)[ -]?#?(?=\d)|T-?(?=\d+\b)|[A-Z][A-Z\d]{1,9}-(?=\d+\]?(?::| [-–—] )))([\d.]*)/u;
const STORY = /^[^\p{L}\d]{0,6}(?:(?:user )?story[ -]?#?|US-?)\d/iu;
/**
 * Matches the title of a list that says when work is finished, such as "Phase 2 success criteria".
 */
const CRITERIA =
  /(?:\b(?:(?:acceptance|success|exit|done|completion|verification|validation) criteria|definition of done|done when|success metrics)(?: \(.{0,40}\)| for .{0,40})?|^\P{L}{0,8}acceptance)\P{L}*$/iu;
/** Matches sections whose checkboxes are for a reviewer to tick. */
const REVIEW_SECTION =
  /criteria|acceptance|definition of done|done when|verif|validation|checklist|prerequisite|review|sign-?off|before (?:you|merg|start)|\b(?:deliverables|(?:success|quality|key) (?:metrics|gates?|indicators)|(?:performance|coverage|quality) targets|outcomes|out of scope|open questions)\b/i;
/** The character in the checkbox for each state. */
const BOXES: Readonly<Record<State, string>> = {
  open: ' ',
  done: 'x',
  cancelled: 'x',
  postponed: '-',
};

export interface Section {
  readonly heading: Block;
  /** Everything up to the next heading of the same or a higher level. */
  readonly blocks: Block[];
}

/**
 * What the headings and labels above a checkbox say about it. `review` is a list such as
 * "Prerequisites" or "Verification".
 */
export type BoxRole = 'work' | 'criteria' | 'review';

export function isTaskHeading({ kind, title }: Block): boolean {
  return kind === 'heading' && LABEL.test(parseMarkers(title).title);
}

export function isStory(title: string): boolean {
  return STORY.test(parseMarkers(title).title);
}

/** Returns the checkbox items among these blocks, at any depth. */
export function boxesIn(blocks: readonly Block[]): Block[] {
  return blocks.flatMap((block) => {
    if (block.kind !== 'item') return [];
    const nested = boxesIn(block.children);
    return parseMarkers(block.title).box === null ? nested : [block, ...nested];
  });
}

/**
 * Whether an item is a task wherever it appears, because it has attributes or a Spec Kit number
 * such as `T001`.
 */
export function isExplicitTask({ title }: Block): boolean {
  return hasAttributes(title) || isSpecKit(parseMarkers(title).title);
}

/** Returns the label of a title without its punctuation, such as `Task1`, or null. */
export function taskLabel({ title }: Block): string | null {
  return LABEL.exec(parseMarkers(title).title)?.[0].replace(/[^\p{L}\d]/gu, '') ?? null;
}

/**
 * Returns the sections with a label. Beside tasks or stories, another label such as "Step 1" or
 * "FR-1:" only describes or groups.
 */
export function labelledSections(blocks: readonly Block[]): Section[] {
  const isTask = (heading: Block): boolean => /^task/i.test(taskLabel(heading) ?? '');
  const stories = findSections(blocks, (heading) => isStory(heading.title) || isTask(heading));
  if (stories.filter(({ heading }) => isStory(heading.title)).length > 1) return stories;

  const isStep = (heading: Block): boolean => /^step/i.test(taskLabel(heading) ?? '');
  const tasks = findSections(blocks, (heading) => isTaskHeading(heading) && !isStep(heading));
  const hasSteps = tasks.some((section) => boxesIn(section.blocks).length > 0);
  return hasSteps ? tasks : findSections(blocks, isTaskHeading);
}

/**
 * Returns the sections that would be the tasks if the headings are: those at the level of a heading
 * with attributes or a checkbox, or else at the outermost level that has several headings and does
 * not only group others.
 */
export function namedSections(blocks: readonly Block[]): Section[] {
  const isName = (title: string): boolean =>
    title !== '' && sectionKind(title) === null && !CRITERIA.test(title);
  const named = blocks.filter(({ kind, title }) => kind === 'heading' && isName(title));

  const next = new Map(blocks.map((block, i) => [block, blocks[i + 1]]));
  const at = (level: number): Block[] => named.filter((heading) => heading.level === level);
  const hasTasks = (level: number): boolean => {
    const below = at(level + 1).map(({ title }) => title.toLowerCase());
    // Repeated subheadings, such as "Description" in every task.
    const isTemplate = new Set(below).size < below.length;
    const onlyGroups = at(level).every((heading) => (next.get(heading)?.level ?? 0) > level);
    return at(level).length > 1 && (isTemplate || !onlyGroups);
  };

  const levels = [1, 2, 3, 4, 5, 6];
  const level =
    levels.find((candidate) => at(candidate).some(isMarkedHeading)) ??
    levels.find(hasTasks) ??
    named.at(-1)?.level ??
    0;
  const chosen = new Set(at(level));
  return findSections(blocks, (heading) => chosen.has(heading));
}

export function isMarkedHeading({ title }: Block): boolean {
  return hasAttributes(title) || parseMarkers(title).box !== null;
}

/** Returns the outermost headings that `isChosen` accepts, with their content. */
export function findSections(
  blocks: readonly Block[],
  isChosen: (heading: Block) => boolean,
): Section[] {
  const sections: Section[] = [];
  let open: Section | null = null;
  for (const block of blocks) {
    if (open !== null && (block.kind !== 'heading' || block.level > open.heading.level)) {
      open.blocks.push(block);
    } else if (block.kind !== 'heading' || !isChosen(block)) {
      open = null;
    } else {
      open = { heading: block, blocks: [] };
      sections.push(open);
    }
  }
  return sections;
}

/**
 * Returns the role of each top-level item that contains checkboxes. It follows from the label above
 * the list, and from the headings below the document's title and the nearest phase.
 */
export function boxRoles({ blocks, lines }: Outline): Map<Block, BoxRole> {
  const roles = new Map<Block, BoxRole>();
  const above: Block[] = [];
  const isBoundary = ({ level, title }: Block): boolean =>
    level === 1 || (phaseIn(title) !== null && !CRITERIA.test(title));
  let label = '';

  for (const block of blocks) {
    if (block.kind === 'heading') {
      while ((above.at(-1)?.level ?? 0) >= block.level) above.pop();
      above.push(block);
      label = '';
    } else if (block.kind === 'text') {
      label = lines[block.end - 1]!.slice(0, 100);
    } else if (boxesIn([block]).length > 0) {
      const headings = above
        .slice(above.findLastIndex(isBoundary) + 1)
        .map(({ title }) => title.slice(0, 200));
      roles.set(block, boxRole(block, headings, label));
    }
  }
  return roles;
}

/** `label` is the last line of text above the item. */
function boxRole(item: Block, headings: readonly string[], label: string): BoxRole {
  if (boxesIn([item]).some(isExplicitTask)) return 'work';

  const isLabel = (text: string): boolean => /^\W{0,4}\w[^.!?]{0,50}(?::[*_]*|\*\*)\s*$/.test(text);
  const parent = parseMarkers(item.title).box === null ? item.title.slice(0, 100) : '';
  const labels = [label, parent].filter((text) => isLabel(text) || CRITERIA.test(text));
  const titles = [...headings, ...labels];
  if (titles.some((title) => CRITERIA.test(title))) return 'criteria';
  return titles.some((title) => REVIEW_SECTION.test(title)) ? 'review' : 'work';
}

/**
 * Returns the blocks with each section as one item. Of the lists outside the sections, only those
 * in `ownTasks` stay tasks.
 */
export function sectionItems(
  { blocks }: Outline,
  sections: readonly Section[],
  isChecklist: boolean,
  ownTasks: ReadonlySet<Block>,
  diagnostics: Diagnostics,
): Block[] {
  const items = new Map(
    sections.map((section) => [section.heading, sectionToItem(section, isChecklist)]),
  );
  const inSections = new Set(sections.flatMap((section) => section.blocks));
  const first = blocks.findIndex((block) => items.has(block) || ownTasks.has(block));
  const ancestors = enclosingHeadings(blocks, first);

  for (const { heading } of sections.filter((section) => boxesIn(section.blocks).length > 0)) {
    diagnostics.note(
      heading.line,
      'the heading is read as one task, and its checkboxes as steps; to run each checkbox as a task, use --read-as checkboxes',
    );
  }

  return blocks.flatMap((block, i): Block | Block[] => {
    if (inSections.has(block)) return [];
    if (!isChecklist) {
      return items.get(block) ?? (block.kind === 'item' ? { ...block, kind: 'text' } : block);
    }

    if (ownTasks.has(block)) {
      diagnostics.note(block.line, 'a checkbox outside the task headings is a task of its own');
    } else if (boxesIn([block]).length > 0) {
      diagnostics.note(
        block.line,
        'checkboxes outside the task headings that are not read as tasks',
        block.end,
      );
      return [];
    }

    // Sections above the first task, such as "Architecture", become the context of every task.
    if (i < first && !ancestors.has(block)) return { ...block, kind: 'text', level: 0 };
    return items.get(block) ?? block;
  });
}

/**
 * Converts a section to an item. It is done if the heading's checkbox or suffix says so, or if all
 * its steps are ticked. `status-lines.ts` reads the status in its text.
 */
function sectionToItem({ heading, blocks }: Section, isChecklist: boolean): Block {
  const marks = parseMarkers(heading.title);
  const suffix = /(?:[([]| [-–—] )(\w{4,12})[)\]]?\W{0,4}$/.exec(heading.title.slice(-40))?.[1];
  const named = stateNamed(suffix ?? '');
  const steps = boxesIn(blocks).map(({ title }) => parseMarkers(title).state);
  const isTicked =
    marks.box === null &&
    steps.includes('done') &&
    steps.every((step) => step === 'done' || step === 'cancelled');
  const isDone = isTicked || (marks.state === 'open' && named === 'done');

  const box = BOXES[isDone ? 'done' : marks.state];
  const title = isChecklist || isDone ? `[${box}] ${marks.title}` : heading.title;
  return { ...heading, kind: 'item', title, end: blocks.at(-1)?.end ?? heading.end, children: [] };
}

/** Returns the headings whose sections contain the block at `index`. */
function enclosingHeadings(blocks: readonly Block[], index: number): Set<Block> {
  const found = new Set<Block>();
  let level = blocks[index]!.level || Infinity;
  for (const block of blocks.slice(0, index).toReversed()) {
    if (block.kind !== 'heading' || block.level >= level) continue;
    found.add(block);
    level = block.level;
  }
  return found;
}
