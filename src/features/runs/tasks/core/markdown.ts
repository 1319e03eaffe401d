/**
 * Reads task lists in Markdown and plain text into drafts (tasks whose ids and dependencies are not
 * yet resolved). The first of these forms that applies gives the tasks, unless `--read-as`
 * (`readAs`) chooses one:
 *
 * 1. The document itself, if its front matter has a title.
 * 2. Labelled headings, such as `## Task 1: …`.
 * 3. Checklist items.
 * 4. The rows of a table.
 * 5. Other headings, list items or lines.
 *
 * `task-forms.ts` converts a heading or line that is a task to a block of kind `item`, so that
 * `ListReader` handles them all. The headings and prose above a task become its "context", which is
 * added to its text. A file whose form is in doubt is refused.
 */
import type { TaskReading } from '../../contracts/task-readings.ts';
import { mentionsAttribute, UNREAD_ATTRIBUTE } from './attributes.ts';
import { withoutContents } from './contents.ts';
import {
  ATTRIBUTES,
  type Diagnostics,
  type Draft,
  EXAMPLE,
  type ReadOptions,
  TASKS_MAX,
} from './draft.ts';
import { hasAttributes, type Line, readEntry } from './entry.ts';
import { addFileTask, isOneTask } from './front-matter.ts';
import { parseMarkers, sectionKind } from './markers.ts';
import { applyNumbering, isStep, isSubNumber, type Placed } from './numbering.ts';
import { type Block, outdent, type Outline, parseMarkdownOutline } from './outline.ts';
import { orderPhases, phasesByLine } from './phases.ts';
import { RecordReader } from './record-reader.ts';
import { stateNamed } from './status.ts';
import { applyDocumentStatus, applyStatus, sectionStatus } from './status-lines.ts';
import { markdownTable, readTable } from './table.ts';
import { containsCheckbox, type Doubt, findTasks } from './task-forms.ts';
import { isStory, isTaskHeading } from './task-sections.ts';
import { givePlan, linesOutside, otherTextDoubt, type Span } from './whole-plan.ts';

/**
 * The most characters of context per task. Introductory prose is repeated in every task below it,
 * so the total is limited too.
 */
const CONTEXT_MAX = 16_000;
const CONTEXT_TOTAL_MAX = 4_000_000;
const IN_NO_TASK = 'in no task; agents get it only as background';
const LEADING_BOX = /^\s*(?:[-*+]|\d{1,9}[.)])\s+\[ \]/;
const OPEN_BOX = /(?<!\w)[[［]\s\\?[\]］]|☐/;

type ListKind = ReturnType<typeof sectionKind>;
type Markers = ReturnType<typeof parseMarkers>;

/** A heading, and the prose that introduces all tasks below it. */
interface Section {
  readonly heading: Block | null;
  intro: readonly Block[];
}

/**
 * What stands above a task: the enclosing `headings`, their titles and those of the enclosing items
 * (`path`), and the introductory `prose`. `isDone` means that the task is listed under something
 * finished, such as a "Done" heading.
 */
interface Surroundings {
  readonly headings: readonly Block[];
  readonly path: readonly string[];
  readonly prose: readonly Block[];
  readonly isDone: boolean;
}

interface Reading {
  readonly doubt: Doubt | undefined;
  readonly drafts: Draft[];
  readonly tasks: readonly Span[];
  /** Whether the file has a part that no task's text has, or is a sequence of steps. */
  readonly isPlan: boolean;
}

export function readMarkdown(
  text: string,
  isMarkdownFile: boolean,
  options: ReadOptions,
  diagnostics: Diagnostics,
): Draft[] {
  const { readAs = [], columns = {} } = options;
  const outline = parseMarkdownOutline(text, diagnostics);
  if (diagnostics.problems.length > 0) return [];

  const form = readAs.find((reading) => reading !== 'ordered' && reading !== 'unordered');
  const hasColumns = Object.keys(columns).length > 0;
  const hasBoxes = outline.blocks.some(containsCheckbox);
  if (form === undefined && !hasColumns && isOneTask(outline)) {
    const reader = new RecordReader(diagnostics, options);
    addFileTask(outline, 0, reader, diagnostics);
    const other = hasBoxes ? 'checkboxes' : 'bullets or --read-as headings';
    diagnostics.note(
      0,
      `the front matter has a title, so the file is one task; to read a list from it, use --read-as ${other}`,
    );
    return reader.finish();
  }
  if (outline.frontMatter !== '') {
    diagnostics.note(1, 'front matter is not read', outline.frontMatter.split('\n').length + 1);
  }

  const mayBeTable = (hasColumns || !hasBoxes) && (form ?? 'checkboxes') === 'checkboxes';
  const table = mayBeTable ? tableReading(outline, options, diagnostics) : null;
  if (hasColumns && table === null) {
    diagnostics.problem(
      0,
      '--column is given, but the file has no table with a title column',
      'correct it or leave it out',
    );
    return [];
  }
  const reading = table ?? listReading(outline, form, isMarkdownFile, options, diagnostics);
  const { drafts, tasks, doubt } = reading;
  if (reading.isPlan) givePlan(outline, tasks, drafts, diagnostics);

  const isChosen = form !== undefined || hasColumns;
  if (doubt !== undefined && !isChosen && drafts.some(({ state }) => state === 'open')) {
    const forms =
      table !== null || hasBoxes ? 'checkboxes or headings' : 'headings, bullets or lines';
    diagnostics.problems.unshift({
      ...doubt,
      todo: `to choose the tasks yourself, use --read-as ${forms}`,
      isProse: true,
    });
  }
  return drafts;
}

function tableReading(
  outline: Outline,
  options: ReadOptions,
  diagnostics: Diagnostics,
): Reading | null {
  const table = markdownTable(outline, options);
  if (table === null) return null;
  const drafts = readTable(table.rows, options, diagnostics);
  const phases = phasesByLine(outline.blocks, outline.lines);
  if (!hasChosenOrder(options)) orderPhases(drafts, ({ line }) => phases.get(line), diagnostics);

  const headings = outline.blocks.filter(({ kind }) => kind === 'heading');
  const other = linesOutside(outline, [...table.blocks, ...headings]);
  for (const line of other) diagnostics.note(line, IN_NO_TASK);
  return {
    drafts,
    tasks: table.blocks,
    doubt: otherTextDoubt(outline, table.blocks, 'checkbox'),
    isPlan: other.length > 0,
  };
}

function listReading(
  outline: Outline,
  form: TaskReading | undefined,
  isMarkdownFile: boolean,
  options: ReadOptions,
  diagnostics: Diagnostics,
): Reading {
  const { blocks, isChecklist, mark, doubt } = findTasks(
    outline,
    form,
    isMarkdownFile,
    diagnostics,
  );
  const reader = new ListReader(outline, isChecklist, options, diagnostics);
  const listed = reader.read(blocks);
  const phases = phasesByLine(blocks, outline.lines);
  const placed = isChecklist ? withoutContents(listed, outline, phases, diagnostics) : listed;
  const found = placed.map(({ draft }) => draft);
  if (form === undefined) applyDocumentStatus(outline, found, options, diagnostics);
  if (placed.length === 0 && diagnostics.problems.length === 0) {
    diagnostics.problem(1, 'the file has no task outside comments, code blocks and notes', EXAMPLE);
  }

  const tasks = listed.map(({ draft, end }) => ({ line: draft.line, end }));
  const headings = outline.blocks.filter(({ kind }) => kind === 'heading');
  const other = linesOutside(outline, [...tasks, ...headings, ...reader.used]);
  for (const line of other) diagnostics.note(line, IN_NO_TASK);

  const hasProse = linesOutside(outline, [...tasks, ...headings]).length > 0;
  const drafts = applyNumbering(
    placed,
    { isChecklist, phases, setsOrder: !hasChosenOrder(options), hasProse },
    diagnostics,
  );

  const isPlan =
    other.length > 0 ||
    drafts.some(({ after, fields }) => after.length > 0 || isStep(String(fields.title)));
  // Attributes, Spec Kit numbers and stories leave no doubt, however much else the file has.
  const isStated = drafts.some(
    ({ fields }) => ATTRIBUTES.some((key) => key in fields) || isStory(String(fields.title)),
  );
  return {
    drafts,
    tasks,
    isPlan,
    doubt: isStated ? undefined : (doubt ?? otherTextDoubt(outline, tasks, mark)),
  };
}

function hasChosenOrder({ readAs = [] }: ReadOptions): boolean {
  return readAs.includes('ordered') || readAs.includes('unordered');
}

/** Turns list items into drafts, and gives each the context of the headings and prose above it. */
class ListReader {
  /** The prose and the labels that are in the context of a task. */
  readonly used = new Set<Span>();
  readonly #outline: Outline;
  readonly #isChecklist: boolean;
  readonly #options: ReadOptions;
  readonly #diagnostics: Diagnostics;
  readonly #placed: Placed[] = [];
  readonly #contextTexts = new Map<Block, string>();
  #contextMax = CONTEXT_MAX;
  #openTasks = 0;

  constructor(
    outline: Outline,
    isChecklist: boolean,
    options: ReadOptions,
    diagnostics: Diagnostics,
  ) {
    this.#options = options;
    this.#outline = outline;
    this.#isChecklist = isChecklist;
    this.#diagnostics = diagnostics;
  }

  /**
   * Walks the blocks in order. Prose before a section's first task introduces the whole section,
   * and later prose only the list that follows it. Returns the drafts with their places in the
   * document.
   */
  read(blocks: readonly Block[]): Placed[] {
    this.#contextMax = Math.min(CONTEXT_MAX, CONTEXT_TOTAL_MAX / Math.max(1, blocks.length));
    let section: Section = { heading: null, intro: [] };
    const sections = [section]; // the current section, after those that enclose it
    let pending: Block[] = []; // prose since the last heading or task
    let lead: readonly Block[] = []; // prose that introduces the current list only
    let label: Block | undefined; // the latest prose block in this section
    let hasTasks = false;

    for (const block of blocks) {
      if (block.kind === 'heading') {
        if (!hasTasks) section.intro = pending;
        while ((sections.at(-1)?.heading?.level ?? 0) >= block.level) sections.pop();
        section = { heading: block, intro: [] };
        sections.push(section);
        if (mentionsAttribute(block.title)) this.#diagnostics.note(block.line, UNREAD_ATTRIBUTE);
        pending = [];
        lead = [];
        label = undefined;
        hasTasks = false;
        continue;
      }

      if (block.kind !== 'item') label = block;
      const kind = this.#listKind(label, section);
      if (!this.#holdsTasks(block, kind)) {
        this.#noteIgnoredSyntax(block);
        if (block.kind !== 'item' || (pending.length > 0 && !hasTasks)) pending.push(block);
        continue;
      }

      if (!hasTasks) {
        const last = pending.at(-1);
        lead = last !== undefined && this.#isLabel(last) ? pending.splice(-1) : [];
        section.intro = pending;
      } else if (pending.length > 0) {
        lead = pending;
      }
      pending = [];
      hasTasks = true;

      const headings = sections.flatMap(({ heading }) => heading ?? []);
      const path = headings.map(({ title }) => title.slice(0, 500)).filter((title) => title !== '');
      const prose = [...sections.flatMap(({ intro }) => intro.slice(0, 200)), ...lead.slice(-200)];
      this.#readItem(block, { headings, path, prose, isDone: kind === 'done' }, null);
    }
    return this.#placed;
  }

  /**
   * Without checkboxes, the list's label or heading tells whether its items are `tasks`, `done`
   * tasks or just `prose`.
   */
  #listKind(label: Block | undefined, { heading }: Section): ListKind {
    if (this.#isChecklist) return null;
    const hasLabel = label !== undefined && this.#isLabel(label);
    const labelKind = hasLabel ? sectionKind(this.#lineAt(label.end)) : null;
    return labelKind ?? sectionKind(heading?.title ?? '');
  }

  #holdsTasks(block: Block, kind: ListKind): boolean {
    if (block.kind !== 'item') return false;
    if (this.#isChecklist) return this.#containsBox(block);
    return kind !== 'prose' || block.level > 0;
  }

  /**
   * Reads one item and its sub-tasks. An item that only labels a nested list, such as `- Backend:`,
   * adds to the context and is not a task. `marks.box` is the text in the item's checkbox, or null
   * if it has none.
   */
  #readItem(block: Block, above: Surroundings, parent: Draft | null): void {
    // Stop reading a list that is far too long and will be rejected. The factor of two allows for
    // tasks that are left out later.
    if (this.#openTasks > 2 * TASKS_MAX) return;

    const marks = parseMarkers(block.title);
    if (this.#isLabelItem(block, marks)) {
      return this.#readLabelItem(block, marks.title, above, parent);
    }

    const state = above.isDone && marks.box === null ? 'done' : marks.state;
    if (marks.title === '' && state === 'open') {
      if (marks.box === null || this.#diagnostics.isPerTask) return;
      return this.#diagnostics.problem(
        block.line,
        'a task without a title',
        'describe the task after the checkbox',
      );
    }
    if (marks.state === 'done' && marks.box === null) {
      this.#diagnostics.note(block.line, 'marked as done; left out');
    }
    if (state === 'postponed') {
      this.#diagnostics.note(block.line, `[${marks.box}] is neither open nor done; left out`);
    }

    if (state === 'open' && block.children.some(isTaskHeading)) {
      this.#diagnostics.note(
        block.line,
        'task headings are indented below this item, so they are its text; unindent them',
      );
    }

    const candidates = this.#nestedItems(block);
    // If one nested item is a sub-task, all of them are. Otherwise they are steps in this task's
    // text, except that unticked boxes below a task that is not open become tasks.
    let subtasks: Block[] = [];
    if (candidates.some((child) => this.#isSubtask(child, marks.title))) subtasks = candidates;
    else if (state !== 'open' && this.#isChecklist) subtasks = candidates.filter(containsOpenBox);

    const head = { number: block.line, text: marks.title, isCode: false };
    const body = this.#bodyLines(block, subtasks);
    if (this.#isChecklist && block.level === 0) this.#noteStrayBoxes(head, body);

    const status = block.level > 0 ? sectionStatus(this.#outline, block) : null;
    const named = stateNamed(status?.name ?? '', this.#options.statuses);
    let form: 'item' | 'section' | 'text' = 'text';
    if (block.level === 0) form = 'item';
    else if (this.#isChecklist || isStep(marks.title)) form = 'section';
    const draft = readEntry(head, body, named === 'done' ? named : state, this.#diagnostics, form);

    // A task in review is not done, even if all its steps are ticked.
    if (status !== null && (state === 'open' || named === 'postponed')) {
      applyStatus(draft, status, this.#options, this.#diagnostics);
    }
    if (marks.box === '') {
      this.#diagnostics.taskProblem(
        draft,
        '`[]` is not a checkbox',
        'write `- [ ]` for an open task, `- [x]` for a done one',
      );
    }

    if (draft.state === 'open') this.#openTasks++;
    draft.parent = parent;
    draft.hasOwnWork ||= draft.fields.text !== '';
    if (state === 'open') draft.context = this.#buildContext(above);
    if (block.number !== null && parent === null) draft.aliases.push(block.number);
    // `given: false` marks an optional task, for which no other task waits.
    if (marks.isOptional) draft.fields.given = false;

    this.#placed.push({
      draft,
      end: block.end,
      headings: above.headings,
      isNumbered: block.number !== null,
      isHeading: block.level > 0,
    });

    const inner = { ...above, path: [...above.path, String(draft.fields.title).slice(0, 500)] };
    const isDone = above.isDone || (state !== 'open' && !this.#isChecklist);
    for (const child of subtasks) {
      this.#readItem(child, { ...inner, isDone }, state === 'open' ? draft : null);
    }
  }

  #isLabelItem(block: Block, { box, title }: Markers): boolean {
    if (this.#isChecklist) return box === null;
    const hasNestedList = block.children.some(({ kind }) => kind === 'item');
    return block.level === 0 && hasNestedList && /:\**$/.test(title);
  }

  /** Reads the items below a label, with the label and its prose in their context. */
  #readLabelItem(block: Block, title: string, above: Surroundings, parent: Draft | null): void {
    const prose = block.children.filter((child) => child.kind !== 'item');
    const inner = {
      ...above,
      path: [...above.path, title.slice(0, 500)],
      prose: [...above.prose, ...prose],
      isDone: above.isDone || (!this.#isChecklist && sectionKind(title) === 'done'),
    };

    if (mentionsAttribute(title)) this.#diagnostics.note(block.line, UNREAD_ATTRIBUTE);
    this.used.add({ line: block.line, end: block.line });
    for (const child of this.#nestedItems(block)) this.#readItem(child, inner, parent);
    for (const text of prose) this.#noteIgnoredSyntax(text);
  }

  /** Returns the items directly below `block`. In a checklist, they must contain a checkbox. */
  #nestedItems(block: Block): Block[] {
    return block.children.filter(
      (child) => child.kind === 'item' && (!this.#isChecklist || this.#containsBox(child)),
    );
  }

  /**
   * Whether a nested item is a sub-task, because it or one of its descendants has its own
   * attributes or task number. Otherwise it is a step in its parent's text.
   */
  #isSubtask(block: Block, parentTitle: string): boolean {
    if (block.kind !== 'item') return false;
    const { box, title } = parseMarkers(block.title);
    const [first] = block.children;
    const below = first?.kind === 'text' ? this.#lineAt(first.line) : '';
    const hasOwnIdentity =
      (hasAttributes(title) && !title.startsWith('(')) ||
      hasAttributes(below) ||
      isSubNumber(title, parentTitle);
    return (
      (hasOwnIdentity && (box !== null || !this.#isChecklist)) ||
      block.children.some((child) => this.#isSubtask(child, title))
    );
  }

  #containsBox(block: Block): boolean {
    return (
      block.kind === 'item' &&
      (parseMarkers(block.title).box !== null ||
        block.children.some((child) => this.#containsBox(child)))
    );
  }

  /** Returns the lines of `block` after its first, without those of `subtasks`. */
  #bodyLines(block: Block, subtasks: readonly Block[]): Line[] {
    const lines: Line[] = [];
    let next = 0;
    for (let number = block.line + 1; number <= block.end; number++) {
      while ((subtasks[next]?.end ?? Infinity) < number) next++;
      if ((subtasks[next]?.line ?? Infinity) <= number) continue;
      const text = this.#lineAt(number);
      const isUnderline =
        block.level > 0 && number === block.line + 1 && /^(?:=+|-+)\s*$/.test(text);
      if (!isUnderline) lines.push({ number, text, isCode: this.#outline.code.has(number) });
    }
    return lines;
  }

  /** Builds a task's context: its heading path, and as much of the prose as fits. */
  #buildContext({ path, prose }: Surroundings): string {
    let context = path.length === 0 ? '' : `Part of: ${path.join(' > ')}`;
    for (const block of prose) {
      if (block.end - block.line > this.#contextMax) continue;
      const text =
        this.#contextTexts.get(block) ??
        outdent(this.#outline.lines.slice(block.line - 1, block.end));
      this.#contextTexts.set(block, text);
      if (context.length + text.length > this.#contextMax) continue;

      this.used.add(block);
      if (context !== '') context += block.kind === 'item' ? '\n' : '\n\n';
      context += text;
    }
    return context;
  }

  #lineAt(number: number): string {
    return this.#outline.lines[number - 1] ?? '';
  }

  /** Whether the block is a one-line label for a list, such as `Backend:` or `**Backend**`. */
  #isLabel(block: Block): boolean {
    return (
      block.kind === 'text' &&
      block.line === block.end &&
      /:[*_]*$|^\*\*[^*]+\*\*$/.test(this.#lineAt(block.end).trim())
    );
  }

  /**
   * Warns about a checkbox in the middle of a line, which is read as text of the enclosing task.
   */
  #noteStrayBoxes(head: Line, body: readonly Line[]): void {
    for (const { number, text, isCode } of [head, ...body]) {
      const rest = number === head.number ? text : text.replace(LEADING_BOX, '');
      if (!isCode && OPEN_BOX.test(rest.replace(/`[^`]*`/g, ''))) {
        this.#diagnostics.note(
          number,
          'a checkbox that does not start a list item is not a task; start a new line with `- [ ]`',
        );
      }
    }
  }

  /** Warns about checkboxes and attributes in a block that is not a task. */
  #noteIgnoredSyntax(block: Block): void {
    for (let line = block.line; line <= block.end; line++) {
      const text = this.#lineAt(line);
      const searched = block.kind === 'code' ? text : text.replace(/`[^`]*`/g, '');
      if (searched.includes('[ ]')) {
        this.#diagnostics.note(line, 'a checkbox in a quote, table or code block is not a task');
      } else if (block.kind !== 'code' && mentionsAttribute(text)) {
        this.#diagnostics.note(line, UNREAD_ATTRIBUTE);
      }
    }
  }
}

function containsOpenBox(block: Block): boolean {
  return (
    block.kind === 'item' &&
    (parseMarkers(block.title).box === ' ' || block.children.some(containsOpenBox))
  );
}
