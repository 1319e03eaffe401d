/**
 * Reads task lists in Markdown and plain text into drafts (tasks whose ids and dependencies are not yet resolved). The first of
 * these forms that applies gives the tasks, unless `--read-as` (`readAs`) chooses one:
 *
 * 1. The document itself, if its front matter has a title.
 * 2. Labelled headings, such as `## Task 1: …`.
 * 3. Checklist items.
 * 4. The rows of a table.
 * 5. Other headings, list items or lines.
 *
 * A heading or line that is a task is first converted to a block of kind `item`, so that `ListReader` handles them all. An item
 * with a `level` above 0 was a heading, and one with level 0 is a list item or a line.
 *
 * The headings and prose above a task become its "context", which is added to its text. Anything that is not used is reported to
 * the user in a note.
 */
import type { TaskReading } from '../../../../core/protocol/runs/task-readings.ts';
import { mentionsAttribute, UNREAD_ATTRIBUTE } from './attributes.ts';
import { withoutContents } from './contents.ts';
import { type Diagnostics, type Draft, EXAMPLE, type ReadOptions, TASKS_MAX } from './draft.ts';
import { hasAttributes, type Line, readEntry } from './entry.ts';
import { addFileTask, isOneTask } from './front-matter.ts';
import { parseMarkers, sectionKind } from './markers.ts';
import { applyNumbering, isSubNumber, type Placed } from './numbering.ts';
import { type Block, outdent, type Outline, parseMarkdownOutline } from './outline.ts';
import { orderPhases, phasesByLine } from './phases.ts';
import { areLinesTasks, headingTasks, lineTasks } from './plain-forms.ts';
import { RecordReader } from './record-reader.ts';
import { stateNamed } from './status.ts';
import { applyDocumentStatus, applyStatus, sectionStatus } from './status-lines.ts';
import { markdownTable, readTable } from './table.ts';
import { isTaskHeading, taskSections, withoutCriteria } from './task-sections.ts';

/**
 * The most characters of context per task. Introductory prose is repeated in every task below it, so the total is limited too.
 */
const CONTEXT_MAX = 16_000;
const CONTEXT_TOTAL_MAX = 4_000_000;
const LEADING_BOX = /^\s*(?:[-*+]|\d{1,9}[.)])\s+\[ \]/;
const OPEN_BOX = /(?<!\w)[[［]\s\\?[\]］]|☐/;

/** A heading, and the prose that introduces all tasks below it. */
interface Section {
  readonly heading: Block | null;
  intro: readonly Block[];
}

/**
 * What stands above a task: the nearest `heading`, the titles of the enclosing headings and items (`path`), and the introductory
 * `prose`. `isDone` means that the task is listed under something finished, such as a "Done" heading.
 */
interface Surroundings {
  readonly heading: Block | null;
  readonly path: readonly string[];
  readonly prose: readonly Block[];
  readonly isDone: boolean;
}

export function readMarkdown(text: string, isMarkdownFile: boolean, options: ReadOptions, diagnostics: Diagnostics): Draft[] {
  const { readAs = [], columns = {} } = options;
  const outline = parseMarkdownOutline(text, diagnostics);
  if (diagnostics.problems.length > 0) return [];
  const form = readAs.find((reading) => reading !== 'ordered' && reading !== 'unordered');
  const hasColumns = Object.keys(columns).length > 0;
  if (form === undefined && !hasColumns && isOneTask(outline)) {
    const reader = new RecordReader(diagnostics, options);
    addFileTask(outline, 0, reader, diagnostics);
    const other = outline.blocks.some(containsCheckbox) ? 'checkboxes' : 'bullets or --read-as headings';
    diagnostics.note(0, `the front matter has a title, so the file is one task; to read a list from it, use --read-as ${other}`);
    return reader.finish();
  }
  if (outline.frontMatter !== '') diagnostics.note(1, 'front matter is not read', outline.frontMatter.split('\n').length + 1);
  const setsOrder = !readAs.includes('ordered') && !readAs.includes('unordered');
  let isChecklist = !hasColumns && form !== 'bullets' && form !== 'lines' && outline.blocks.some(containsCheckbox);
  let blocks = isChecklist && form !== 'checkboxes' ? taskSections(outline, form === 'headings', diagnostics) : null;
  if (blocks === null && form === 'headings') isChecklist = false;
  const table = isChecklist || (form ?? 'checkboxes') !== 'checkboxes' ? null : markdownTable(outline, options, diagnostics);
  if (table !== null) {
    const rows = readTable(table, options, diagnostics);
    const phases = phasesByLine(outline.blocks, outline.lines);
    if (setsOrder) orderPhases(rows, ({ line }) => phases.get(line), diagnostics);
    return rows;
  }
  if (hasColumns) {
    diagnostics.problem(0, '--column is given, but the file has no table with a title column', 'correct it or leave it out');
    return [];
  }
  if (isChecklist && form === undefined) blocks ??= withoutCriteria(outline, diagnostics);
  blocks ??= isChecklist ? [...outline.blocks] : plainTasks(outline, form, isMarkdownFile, diagnostics);
  const listed = new ListReader(outline, isChecklist, options, diagnostics).read(blocks);
  const placed = isChecklist ? withoutContents(listed, outline, diagnostics) : listed;
  if (form === undefined) applyDocumentStatus(outline, placed, options, diagnostics);
  if (placed.length === 0 && diagnostics.problems.length === 0) {
    diagnostics.problem(1, 'the file has no task outside comments, code blocks and notes', EXAMPLE);
  }
  return applyNumbering(placed, { isChecklist, phases: phasesByLine(blocks, outline.lines), setsOrder }, diagnostics);
}

/** Returns the blocks of a document without checkboxes, with each task converted to a list item. */
function plainTasks(outline: Outline, form: TaskReading | undefined, isMarkdownFile: boolean, diagnostics: Diagnostics): Block[] {
  const { blocks } = outline;
  const headings = form === 'bullets' || form === 'lines' ? null : headingTasks(outline, form === 'headings', diagnostics);
  if (headings !== null) return headings;
  const hasList = blocks.some((block) => block.kind === 'item');
  if (form === 'headings' || (form === 'bullets' && !hasList)) {
    diagnostics.problem(0, `the file has no ${form} that could be tasks`, `leave out --read-as ${form}`);
    return [];
  }
  const lines = form === 'lines' || !hasList ? 'yes' : form === undefined ? areLinesTasks(outline) : 'no';
  if (lines === 'yes') return lineTasks(outline, isMarkdownFile, diagnostics);
  if (form === undefined && blocks.some((block) => block.kind === 'heading' && block.level > 1)) {
    diagnostics.note(
      0,
      'list items are read as tasks and headings as their sections; for the reverse, use --read-as headings, and for a specification, skein plan --from',
    );
  } else if (lines === 'perhaps') {
    diagnostics.note(0, 'list items are read as tasks, and the other lines are not; for the reverse, use --read-as lines');
  }
  return [...blocks];
}

function containsCheckbox(block: Block): boolean {
  return (
    block.kind === 'item' && (/^[ xX]?$/.test(parseMarkers(block.title).box ?? '?') || block.children.some(containsCheckbox))
  );
}

/** Turns list items into drafts, and gives each the context of the headings and prose above it. */
class ListReader {
  readonly #outline: Outline;
  readonly #isChecklist: boolean;
  readonly #options: ReadOptions;
  readonly #diagnostics: Diagnostics;
  readonly #placed: Placed[] = [];
  /** The prose blocks that were considered as a task's context, with their text. */
  readonly #contextTexts = new Map<Block, string>();
  #contextMax = CONTEXT_MAX;
  #openTasks = 0;

  constructor(outline: Outline, isChecklist: boolean, options: ReadOptions, diagnostics: Diagnostics) {
    this.#options = options;
    this.#outline = outline;
    this.#isChecklist = isChecklist;
    this.#diagnostics = diagnostics;
  }

  /**
   * Walks the blocks in order. Prose before a section's first task introduces the whole section, and later prose only the list
   * that follows it. Returns the drafts with their places in the document.
   */
  read(blocks: readonly Block[]): Placed[] {
    this.#contextMax = Math.min(CONTEXT_MAX, CONTEXT_TOTAL_MAX / Math.max(1, blocks.length));
    const sections: Section[] = [{ heading: null, intro: [] }];
    const unread: Block[] = [];
    let pending: Block[] = []; // prose since the last heading or task
    let lead: readonly Block[] = []; // prose that introduces the current list only
    let label: Block | undefined; // the latest prose block in this section
    let hasTasks = false;

    for (const block of blocks) {
      const section = sections.at(-1)!;
      if (block.kind === 'heading') {
        if (!hasTasks) section.intro = pending;
        while ((sections.at(-1)!.heading?.level ?? 0) >= block.level) sections.pop();
        sections.push({ heading: block, intro: [] });
        if (mentionsAttribute(block.title)) this.#diagnostics.note(block.line, UNREAD_ATTRIBUTE);
        pending = [];
        lead = [];
        label = undefined;
        hasTasks = false;
        continue;
      }

      if (block.kind !== 'item') label = block;
      const labelKind = label !== undefined && this.#isLabel(label) ? sectionKind(this.#lineAt(label.end)) : null;
      // Without checkboxes, the list's label or heading tells whether its items are `tasks`, `done` tasks or just `prose`.
      const kind = this.#isChecklist ? null : (labelKind ?? sectionKind(section.heading?.title ?? ''));
      const isTask =
        block.kind === 'item' && (this.#isChecklist ? this.#containsBox(block) : kind !== 'prose' || block.level > 0);
      if (!isTask) {
        if (block.kind === 'item' && this.#isChecklist) this.#noteMissingCheckbox(block);
        else unread.push(block);
        if (block.kind !== 'item' || (pending.length > 0 && !hasTasks)) pending.push(block);
        continue;
      }

      if (!hasTasks) {
        lead = pending.length > 0 && this.#isLabel(pending.at(-1)!) ? pending.splice(-1) : [];
        section.intro = pending;
      } else if (pending.length > 0) {
        lead = pending;
      }
      pending = [];
      hasTasks = true;

      const path = sections.flatMap(({ heading }) =>
        heading === null || heading.title === '' ? [] : heading.title.slice(0, 500),
      );
      const prose = [...sections.flatMap(({ intro }) => intro.slice(0, 200)), ...lead.slice(-200)];
      this.#readItem(block, { heading: section.heading, path, prose, isDone: kind === 'done' }, null);
    }

    for (const block of unread) this.#noteUnread(block);
    return this.#placed;
  }

  /**
   * Reads one item and its sub-tasks. An item that only labels a nested list, such as `- Backend:`, adds to the context and is
   * not a task. `marks.box` is the text in the item's checkbox, or null if it has none.
   */
  #readItem(block: Block, above: Surroundings, parent: Draft | null): void {
    // Stop reading a list that is far too long and will be rejected. The factor of two allows for tasks that are left out later.
    if (this.#openTasks > 2 * TASKS_MAX) return;

    const marks = parseMarkers(block.title);
    const nested = block.children.filter((child) => child.kind === 'item');
    const isLabel = this.#isChecklist ? marks.box === null : block.level === 0 && nested.length > 0 && /:\**$/.test(marks.title);
    if (isLabel) {
      const prose = block.children.filter((child) => child.kind !== 'item');
      const isDone = above.isDone || (!this.#isChecklist && sectionKind(marks.title) === 'done');
      const inner = { ...above, path: [...above.path, marks.title.slice(0, 500)], prose: [...above.prose, ...prose], isDone };
      if (mentionsAttribute(marks.title)) this.#diagnostics.note(block.line, UNREAD_ATTRIBUTE);
      for (const child of nested) {
        if (!this.#isChecklist || this.#containsBox(child)) this.#readItem(child, inner, parent);
        else this.#noteMissingCheckbox(child);
      }
      for (const one of prose) this.#noteUnread(one);
      return;
    }

    const state = above.isDone && marks.box === null ? 'done' : marks.state;
    if (marks.title === '' && state === 'open') {
      if (marks.box === null || this.#diagnostics.isPerTask) return this.#noteUnread(block);
      return this.#diagnostics.problem(block.line, 'a task without a title', 'describe the task after the checkbox');
    }
    if (marks.state === 'done' && marks.box === null) this.#diagnostics.note(block.line, 'marked as done; left out');
    if (state === 'postponed') this.#diagnostics.note(block.line, `[${marks.box}] is neither open nor done; left out`);

    if (state === 'open' && block.children.some(isTaskHeading)) {
      this.#diagnostics.note(block.line, 'task headings are indented below this item, so they are its text; unindent them');
    }

    const candidates = nested.filter((child) => !this.#isChecklist || this.#containsBox(child));
    // If one nested item is a sub-task, all of them are. Otherwise they are steps in this task's text, except that unticked boxes
    // below a task that is not open become tasks.
    let subtasks: Block[] = [];
    if (candidates.some((child) => this.#isSubtask(child, marks.title))) subtasks = candidates;
    else if (state !== 'open' && this.#isChecklist) subtasks = candidates.filter(containsOpenBox);

    const head = { number: block.line, text: marks.title, isCode: false };
    const body = this.#bodyLines(block, subtasks);
    if (this.#isChecklist && block.level === 0) this.#noteStrayBoxes(head, body);
    const status = block.level > 0 ? sectionStatus(this.#outline, block) : null;
    const named = stateNamed(status?.name ?? '', this.#options.statuses);
    const form = block.level === 0 ? 'item' : this.#isChecklist ? 'section' : 'text';
    const draft = readEntry(head, body, named === 'done' ? named : state, this.#diagnostics, form);

    // A task in review is not done, even if all its steps are ticked.
    if (status !== null && (state === 'open' || named === 'postponed')) {
      applyStatus(draft, status, this.#options, this.#diagnostics);
    }
    if (marks.box === '') {
      this.#diagnostics.taskProblem(draft, '`[]` is not a checkbox', 'write `- [ ]` for an open task, `- [x]` for a done one');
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
      section: above.heading?.line ?? 0,
      isNumbered: block.number !== null,
      isHeading: block.level > 0,
    });

    const inner = { ...above, path: [...above.path, String(draft.fields.title).slice(0, 500)] };
    const isDone = above.isDone || (state !== 'open' && !this.#isChecklist);
    for (const child of subtasks) this.#readItem(child, { ...inner, isDone }, state === 'open' ? draft : null);
  }

  /**
   * Whether a nested item is a sub-task, because it or one of its descendants has its own attributes or task number. Otherwise it
   * is a step in its parent's text.
   */
  #isSubtask(block: Block, parentTitle: string): boolean {
    if (block.kind !== 'item') return false;
    const { box, title } = parseMarkers(block.title);
    const below = block.children[0]?.kind === 'text' ? this.#lineAt(block.children[0].line) : '';
    const hasOwnIdentity =
      (hasAttributes(title) && !title.startsWith('(')) || hasAttributes(below) || isSubNumber(title, parentTitle);
    return (
      (hasOwnIdentity && (box !== null || !this.#isChecklist)) || block.children.some((child) => this.#isSubtask(child, title))
    );
  }

  #containsBox(block: Block): boolean {
    return (
      block.kind === 'item' &&
      (parseMarkers(block.title).box !== null || block.children.some((child) => this.#containsBox(child)))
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
      const isUnderline = block.level > 0 && number === block.line + 1 && /^(?:=+|-+)\s*$/.test(text);
      if (!isUnderline) lines.push({ number, text, isCode: this.#outline.code.has(number) });
    }
    return lines;
  }

  /** Builds a task's context: its heading path, and as much of the prose as fits. */
  #buildContext({ path, prose }: Surroundings): string {
    let context = path.length === 0 ? '' : `Part of: ${path.join(' > ')}`;
    for (const block of prose) {
      if (block.end - block.line > this.#contextMax) continue;
      const text = this.#contextTexts.get(block) ?? outdent(this.#outline.lines.slice(block.line - 1, block.end));
      if (context.length + text.length > this.#contextMax) {
        if (!this.#contextTexts.has(block)) {
          this.#diagnostics.note(block.line, 'too long to repeat in every task; left out', block.end);
        }
        this.#contextTexts.set(block, text);
        continue;
      }
      this.#contextTexts.set(block, text);
      context += context === '' ? text : `${block.kind === 'item' ? '\n' : '\n\n'}${text}`;
    }
    return context;
  }

  #lineAt(number: number): string {
    return this.#outline.lines[number - 1] ?? '';
  }

  /** Whether the block is a one-line label for a list, such as `Backend:` or `**Backend**`. */
  #isLabel(block: Block): boolean {
    return block.kind === 'text' && block.line === block.end && /:[*_]*$|^\*\*[^*]+\*\*$/.test(this.#lineAt(block.end).trim());
  }

  /** Warns about a checkbox in the middle of a line, which is read as text of the enclosing task. */
  #noteStrayBoxes(head: Line, body: readonly Line[]): void {
    for (const { number, text, isCode } of [head, ...body]) {
      const rest = number === head.number ? text : text.replace(LEADING_BOX, '');
      if (!isCode && OPEN_BOX.test(rest.replace(/`[^`]*`/g, ''))) {
        this.#diagnostics.note(number, 'a checkbox that does not start a list item is not a task; start a new line with `- [ ]`');
      }
    }
  }

  #noteMissingCheckbox(block: Block): void {
    this.#diagnostics.note(block.line, 'list items without a checkbox are not tasks', block.end);
  }

  /**
   * Reports a block that is not a task as left out. If the block became the context of a task, this only warns that checkboxes
   * and attributes in it have no effect.
   */
  #noteUnread(block: Block): void {
    if (!this.#contextTexts.has(block)) {
      return this.#diagnostics.note(block.line, 'not part of any open task; left out', block.end);
    }
    for (let line = block.line; line <= block.end; line++) {
      const text = this.#lineAt(line);
      if (/\[ \]/.test(block.kind === 'code' ? text : text.replace(/`[^`]*`/g, ''))) {
        this.#diagnostics.note(line, 'a checkbox in a quote, table or code block is not a task');
      } else if (block.kind !== 'code' && mentionsAttribute(text)) {
        this.#diagnostics.note(line, UNREAD_ATTRIBUTE);
      }
    }
  }
}

function containsOpenBox(block: Block): boolean {
  return block.kind === 'item' && (parseMarkers(block.title).box === ' ' || block.children.some(containsOpenBox));
}
