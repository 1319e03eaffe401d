/**
 * Handles Markdown checklists whose tasks are headings: `### Task 1: ...` with its steps below it, or a feature with its
 * acceptance criteria. Each such section is converted to one checklist item, so that one reader handles every form.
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
const CRITERIA =
  /^[^\p{L}]{0,8}(?:(?:acceptance|success|exit|done|completion) criteria|acceptance|definition of done|done when)\b[^\p{L}]*$/iu;
/** Matches sections whose checkboxes are for a reviewer to tick, and are not tasks. */
const NON_TASK_SECTION =
  /criteria|acceptance|definition of done|done when|verif|validation|checklist|prerequisite|review|sign-?off|before (?:you|merg|start)|\b(?:deliverables|(?:success|quality|key) (?:metrics|gates?|indicators)|(?:performance|coverage|quality) targets|outcomes|out of scope|open questions)\b/i;
/** Matches the title of a list that says when work is finished, such as "Phase 2 success criteria". */
const CRITERIA_TITLE =
  /\b(?:(?:acceptance|success|exit|done|completion|verification|validation) criteria|definition of done|done when|success metrics)(?: \(.{0,40}\)| for .{0,40})?[^\p{L}]*$/iu;
const STORY = /^[^\p{L}\d]{0,6}(?:(?:user )?story[ -]?#?|US-?)\d/iu;
/** The character in the checkbox for each state. */
const BOXES: Readonly<Record<State, string>> = { open: ' ', done: 'x', cancelled: 'x', postponed: '-' };

interface Section {
  readonly heading: Block;
  /** Everything up to the next heading of the same or a higher level. */
  readonly blocks: Block[];
}

export function isTaskHeading({ kind, title }: Block): boolean {
  return kind === 'heading' && LABEL.test(parseMarkers(title).title);
}

export function isStoryHeading({ kind, title }: Block): boolean {
  return kind === 'heading' && STORY.test(parseMarkers(title).title);
}

/** Returns the checkbox items among these blocks, at any depth. */
export function boxesIn(blocks: readonly Block[]): Block[] {
  return blocks.flatMap((block) =>
    block.kind !== 'item' ? [] : [...(parseMarkers(block.title).box === null ? [] : [block]), ...boxesIn(block.children)],
  );
}

/** Whether a checkbox is a task wherever it appears, because it has attributes or a Spec Kit number such as `T001`. */
export function isExplicitTask({ title }: Block): boolean {
  return hasAttributes(title) || isSpecKit(parseMarkers(title).title);
}

/**
 * Returns the blocks with each task section as one item, or null if the checkboxes are the tasks. `isForced` is set by
 * `--read-as headings`.
 */
export function taskSections(outline: Outline, isForced: boolean, diagnostics: Diagnostics): Block[] | null {
  // If there are task headings, a heading such as "Step 1" is part of a task or groups several, and is not a task itself.
  const tasks = findSections(outline.blocks, (heading) => isTaskHeading(heading) && !/^\W{0,8}step/i.test(heading.title));
  // In a requirements document, the stories are the work. Other labels, such as "FR-1:" or "Feature 2", describe or group it.
  const stories = findSections(
    outline.blocks,
    (heading) => isStoryHeading(heading) || (/^\W{0,8}task\b/i.test(heading.title) && isTaskHeading(heading)),
  );
  const hasStories = stories.filter(({ heading }) => isStoryHeading(heading)).length > 1;
  const hasSteps = tasks.some(({ blocks }) => boxesIn(blocks).length > 0);
  const labelled = hasStories ? stories : hasSteps ? tasks : findSections(outline.blocks, isTaskHeading);
  // Without labelled headings, take the headings that have acceptance criteria.
  const sections = labelled.length > 0 ? labelled : sectionsWithCriteria(outline);

  const sectionBlocks = new Set(sections.flatMap(({ blocks }) => blocks));
  const steps = boxesIn([...sectionBlocks]);
  const nonTaskCheckboxes = findNonTaskCheckboxes(outline, sectionBlocks, sections);
  const outsideTasks = outline.blocks.filter(
    (block) => !sectionBlocks.has(block) && !nonTaskCheckboxes.has(block) && boxesIn([block]).length > 0,
  );

  // The checkboxes are the tasks if there is no task section. Unless headings are forced, they are also the tasks if one inside a
  // section is explicitly a task, or if all of them lie outside sections that are not stories.
  const areAllOutside = steps.length === 0 && outsideTasks.length > 0 && !hasStories;
  if (sections.length === 0 || (!isForced && (steps.some(isExplicitTask) || areAllOutside))) {
    const hint = 'the checkboxes are read as tasks, not the headings; for the reverse, use --read-as headings';
    for (const { heading } of sections) diagnostics.note(heading.line, hint);
    return null;
  }

  const items = new Map(sections.map((section) => [section.heading, sectionToItem(section)]));
  const first = outline.blocks.findIndex((block) => items.has(block) || block === outsideTasks[0]);
  const ancestors = enclosingHeadings(outline.blocks, first);

  const reading =
    'the heading is read as one task, and its checkboxes as steps; to run each checkbox as a task, use --read-as checkboxes';
  for (const { line } of items.keys()) diagnostics.note(line, reading);
  for (const { line, end } of nonTaskCheckboxes) {
    diagnostics.note(line, 'checkboxes outside the task headings that are not read as tasks', end);
  }
  for (const { line } of outsideTasks) diagnostics.note(line, 'a checkbox outside the task headings is a task of its own');

  return outline.blocks.flatMap((block, i): Block | Block[] => {
    if (sectionBlocks.has(block) || nonTaskCheckboxes.has(block)) return [];
    // Sections above the first task, such as "Architecture", introduce all tasks. Turn them into text, so that they are added to
    // each task. Headings that enclose the first task stay headings.
    if (i < first && !ancestors.has(block)) return { ...block, kind: 'text', level: 0 };
    return items.get(block) ?? block;
  });
}

/** Returns the outermost headings that `isChosen` accepts, with their content. */
function findSections(blocks: readonly Block[], isChosen: (heading: Block) => boolean): Section[] {
  const sections: Section[] = [];
  let open: Section | null = null;
  for (const block of blocks) {
    if (open !== null && (block.kind !== 'heading' || block.level > open.heading.level)) open.blocks.push(block);
    else if (block.kind !== 'heading' || !isChosen(block)) open = null;
    else sections.push((open = { heading: block, blocks: [] }));
  }
  return sections;
}

/** Maps each checklist of acceptance criteria to the heading that it belongs to. */
function findCriteria({ blocks, lines }: Outline): Map<Block, Block | undefined> {
  const found = new Map<Block, Block | undefined>();
  const above: Block[] = [];
  let isCriteria = false;
  for (const block of blocks) {
    if (block.kind === 'heading') {
      while ((above.at(-1)?.level ?? 0) >= block.level) above.pop();
      isCriteria = CRITERIA.test(block.title);
      if (!isCriteria) above.push(block);
    } else if (block.kind !== 'item') {
      isCriteria = CRITERIA.test(lines[block.end - 1]!.slice(0, 100));
    } else if ((isCriteria || CRITERIA.test(block.title.slice(0, 100))) && boxesIn([block]).length > 0) {
      found.set(block, above.at(-1));
    }
  }
  return found;
}

/**
 * Returns the sections that have acceptance criteria and therefore are tasks. Phases, generic sections such as "Plan", and
 * sections that contain other tasks are excluded.
 */
function sectionsWithCriteria(outline: Outline): Section[] {
  const criteria = findCriteria(outline);
  if (criteria.size === 0) return [];
  const owners = new Set(criteria.values());
  for (const heading of owners) {
    if (heading === undefined || phaseIn(heading.title) !== null || sectionKind(heading.title) !== null) owners.delete(heading);
  }
  for (const { heading, blocks } of findSections(outline.blocks, (one) => owners.has(one))) {
    if (blocks.some((block) => block.kind === 'heading' && (owners.has(block) || phaseIn(block.title) !== null))) {
      owners.delete(heading);
    }
  }
  const sections = findSections(outline.blocks, (heading) => owners.has(heading));
  const hasOnlyCriteria = outline.blocks.every((block) => criteria.has(block) || boxesIn([block]).length === 0);
  // A single such section counts only if the document has no other checkboxes.
  return sections.length > 1 || hasOnlyCriteria ? sections : [];
}

/**
 * Returns the blocks of a checklist without its criteria, which say when the tasks are finished. If it has nothing but criteria,
 * they are the tasks.
 */
export function withoutCriteria(outline: Outline, diagnostics: Diagnostics): Block[] {
  const lists = [...checklistTitles(outline)];
  const criteria = new Set(
    lists.flatMap(([block, titles]) =>
      titles.some((title) => CRITERIA_TITLE.test(title) || CRITERIA.test(title)) && !boxesIn([block]).some(isExplicitTask)
        ? block
        : [],
    ),
  );
  const areTasks = criteria.size === lists.length;
  const note = areTasks
    ? 'acceptance criteria are read as tasks; remove their checkboxes, or label the heading of their task: `## Task 1: ...`'
    : 'criteria are not tasks; left out, unless you use --read-as checkboxes';
  for (const block of criteria) if (parseMarkers(block.title).state === 'open') diagnostics.note(block.line, note);
  return outline.blocks.filter((block) => areTasks || !criteria.has(block));
}

/**
 * Maps each top-level item that contains checkboxes to the titles that describe it, outermost first: the enclosing headings below
 * the document's title and the nearest phase, and then the labels above its list.
 */
function checklistTitles({ blocks, lines }: Outline): Map<Block, string[]> {
  const found = new Map<Block, string[]>();
  const above: Block[] = [];
  let label = '';
  for (const block of blocks) {
    if (block.kind === 'heading') {
      while ((above.at(-1)?.level ?? 0) >= block.level) above.pop();
      above.push(block);
      label = '';
    } else if (block.kind === 'text') {
      label = lines[block.end - 1]!.slice(0, 100);
    } else if (boxesIn([block]).length > 0) {
      const isBoundary = ({ level, title }: Block): boolean =>
        level === 1 || (phaseIn(title) !== null && !CRITERIA_TITLE.test(title));
      const headings = above.slice(above.findLastIndex(isBoundary) + 1).map(({ title }) => title.slice(0, 200));
      const parent = parseMarkers(block.title).box === null ? block.title.slice(0, 100) : '';
      const labels = [label, parent].filter(
        (text) => CRITERIA.test(text) || /^\W{0,4}\w[^.!?]{0,50}(?::[*_]*|\*\*)\s*$/.test(text),
      );
      found.set(block, [...headings, ...labels]);
    }
  }
  return found;
}

/** Returns the checkboxes outside the task sections that are not work, such as a table of contents or a reviewer's checklist. */
function findNonTaskCheckboxes(outline: Outline, sectionBlocks: ReadonlySet<Block>, sections: readonly Section[]): Set<Block> {
  const taskLabel = (title: string): string | undefined => LABEL.exec(parseMarkers(title).title)?.[0].replace(/[^\p{L}\d]/gu, '');
  const labels = new Set(sections.map(({ heading }) => taskLabel(heading.title) ?? ''));
  const nonTaskCheckboxes = new Set<Block>();
  for (const [block, titles] of sections.length === 0 ? [] : checklistTitles(outline)) {
    const boxes = sectionBlocks.has(block) ? [] : boxesIn([block]);
    if (boxes.length === 0 || boxes.some(isExplicitTask)) continue;
    const isContents = boxes.every(({ title }) => labels.has(taskLabel(title) ?? '?'));
    if (isContents || titles.some((title) => NON_TASK_SECTION.test(title))) nonTaskCheckboxes.add(block);
  }
  return nonTaskCheckboxes;
}

/**
 * Converts a section to a checklist item. It is done if the heading's checkbox or suffix says so, or if all its steps are ticked.
 * `status-lines.ts` reads the status in its text.
 */
function sectionToItem({ heading, blocks }: Section): Block {
  const end = blocks.at(-1)?.end ?? heading.end;
  const marks = parseMarkers(heading.title);
  const named = stateNamed(/(?:[([]| [-–—] )(\w{4,12})[)\]]?\W{0,4}$/.exec(heading.title.slice(-40))?.[1] ?? '');
  const steps = boxesIn(blocks).map(({ title }) => parseMarkers(title).state);
  let state = marks.state;
  if (state === 'open' && named === 'done') {
    state = named;
  } else if (marks.box === null && steps.includes('done') && steps.every((one) => one === 'done' || one === 'cancelled')) {
    state = 'done';
  }
  return { ...heading, kind: 'item', title: `[${BOXES[state]}] ${marks.title}`, end, children: [] };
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
