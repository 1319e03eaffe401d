/**
 * Reads tasks that are given as "records", here meaning sets of named fields: objects in YAML and
 * JSON, and the rows of a table. It understands the exports of issue trackers such as Jira, Beads
 * and Task Master. Each record becomes a draft: a task whose id and dependencies are not yet
 * resolved. In `Diagnostics`, a problem rejects the list and a note only informs the user.
 */
import { isRecord } from '../../../../core/kernel/copy.ts';
import { mentionsAttribute } from './attributes.ts';
import {
  ATTRIBUTES,
  clip,
  DEPTH_MAX,
  type Diagnostics,
  type Draft,
  type Fields,
  type Key,
  newDraft,
  type ReadOptions,
  type Reference,
  type State,
  type TaskProblem,
  TASKS_MAX,
} from './draft.ts';
import { readMessage } from './entry.ts';
import { type Meaning, fieldMeaning, normalizeFieldName } from './record-fields.ts';
import { referencesIn } from './references.ts';
import { resembles, suggestion } from './spelling.ts';
import { reportUnknownStatus, stateNamed } from './status.ts';

/** A field of a record. Names may repeat, because Jira writes one column for each link. */
export type Field = readonly [name: string, value: unknown];

/** Returns the fields of one record that have a meaning, in order of precedence. */
type FieldsWith = (meaning: Meaning) => Field[];

const KEYS: readonly string[] = [...ATTRIBUTES, 'title', 'text', 'given'];
/** A misspelling of one of these keys is an error. Any other unknown field only gets a note. */
const SPELL_CHECKED_KEYS: readonly string[] = [
  'title',
  'needs',
  'claims',
  'checks',
  'agent',
  'estimate',
  'allow',
  'repairs',
  'capabilities',
];
const UNUSED_SHOWN = 30;
const PARENT_TEXT_MAX = 16_000;

/**
 * Collects the records of one list. Parents are linked at the end, because they may come after
 * their sub-tasks.
 */
export class RecordReader {
  readonly #diagnostics: Diagnostics;
  readonly #statuses: ReadOptions['statuses'];
  readonly #drafts: Draft[] = [];
  readonly #unused = new Set<string>();
  /** Pairs of a sub-task and its parent. Either may still be an unresolved name. */
  readonly #links: (readonly [Draft | string, Draft | string])[] = [];
  readonly #epics = new Set<Draft>();

  /** Maps each array of sub-tasks to the lines of its entries. */
  readonly #entryLines: ReadonlyMap<unknown, readonly number[]>;
  #openCount = 0;

  constructor(
    diagnostics: Diagnostics,
    { statuses }: ReadOptions,
    entryLines: ReadonlyMap<unknown, readonly number[]> = new Map(),
  ) {
    this.#diagnostics = diagnostics;
    this.#statuses = statuses;
    this.#entryLines = entryLines;
  }

  /**
   * Whether the list has too many open tasks and will be rejected, so that reading further is
   * pointless.
   */
  get isFull(): boolean {
    return this.#openCount > TASKS_MAX;
  }

  /**
   * Runs `read`, which adds one entry of the list, or returns null. If problems are kept per task,
   * an entry that could not be read leaves a placeholder, which keeps its position in the order of
   * the list.
   */
  addEntry(line: number, read: () => Draft | null): Draft | null {
    const problems: TaskProblem[] = [];
    let draft = this.#diagnostics.collect(problems, read);
    if (draft === null && problems.length > 0) {
      draft = this.#add({ ...newDraft(line, { title: 'unreadable entry' }), isPlaceholder: true });
    }
    draft?.problems.push(...problems);
    return draft;
  }

  /** Reports an entry that cannot be read. */
  reject(line: number, what: string, todo: string): Draft | null {
    return this.addEntry(line, () => {
      this.#diagnostics.problem(line, what, todo);
      return null;
    });
  }

  /**
   * Adds a string or object as a task. Returns null if the value is not a task or the list is full.
   */
  addValue(value: unknown, line: number): Draft | null {
    if (this.isFull) return null;
    if (typeof value === 'string') {
      return this.#add(readMessage(value.trim(), line, this.#diagnostics));
    }
    if (isRecord(value)) return this.addFields(flattenFields(value), line);
    const shown = Array.isArray(value) ? 'a list' : String(value);
    return this.reject(line, `a task is ${shown}`, 'write text, or keys such as `title:`');
  }

  /**
   * Adds one record as a task. Trackers name their fields differently, so each name is first mapped
   * to a `Meaning`. For example, `Summary` and `name` both mean `title`. The meaning `own` stands
   * for Skein's attributes, such as `checks`. `parent` is set for a nested sub-task.
   */
  addFields(given: readonly Field[], line: number, parent: Draft | null = null, depth = 0): Draft {
    return this.#diagnostics.readTask(() => this.#readRecord(given, line, parent, depth));
  }

  #readRecord(given: readonly Field[], line: number, parent: Draft | null, depth: number): Draft {
    const all = this.#groupByMeaning(given, line);
    const fieldsWith: FieldsWith = (meaning) => all.get(meaning) ?? [];
    const draft = newDraft(line, this.#readFields(fieldsWith, line, parent));
    for (const [, id] of fieldsWith('id').slice(1)) draft.aliases.push(scalarText(id));
    this.#readRelations(fieldsWith, draft);

    // A nested sub-task of a parent that is not open gets the parent's state.
    const inheritsState = parent !== null && parent.state !== 'open';
    draft.state = inheritsState ? parent.state : this.#readState(fieldsWith, draft);
    this.#add(draft);
    if (parent !== null) this.#links.push([draft, parent]);

    this.#readProse(fieldsWith, draft);
    for (const [name, value] of fieldsWith('subtasks')) {
      this.#addSubtasks(draft, name, value, depth);
    }
    return draft;
  }

  /** Reads a record's attributes, text, title and id. */
  #readFields(fieldsWith: FieldsWith, line: number, parent: Draft | null): Fields {
    const fields: Fields = {};
    for (const [name, value] of fieldsWith('own')) {
      const key = normalizeFieldName(name) as Key;
      if (key in fields) {
        this.#diagnostics.problem(line, `\`${key}\` is given twice`, 'keep one of them');
      }
      fields[key] = value;
    }

    const url = fieldsWith('url')
      .map(([, value]) => value)
      .find((value) => typeof value === 'string');
    const texts = textFields(fieldsWith);
    fields.text = joinTextFields(texts, url);

    const [title] = fieldsWith('title');
    const [textName, text] = texts[0] ?? [];
    fields.title = title?.[1] ?? (textName === 'text' ? undefined : firstLine(text));
    if (title === undefined && fields.title !== undefined) {
      this.#diagnostics.note(line, 'no title; the first line of its description is used');
    }

    const [id] = fieldsWith('id');
    fields.id = id?.[1] ?? /\/(?:issues|pull)\/(\d+)$/.exec(url ?? '')?.[1];
    if (typeof fields.id === 'string') fields.id = fields.id.trim().replace(/^#(?=\d)/, '');
    // Task Master numbers sub-tasks from 1 within each task, so prefix the parent's id: sub-task 2
    // of task 5 becomes `5.2`.
    const parentId = parent?.fields.id;
    if (isScalar(parentId) && /^\d+$/.test(scalarText(fields.id))) {
      fields.id = `${parentId}.${scalarText(fields.id)}`;
    }
    return fields;
  }

  /** Reads a record's links to other tasks, and whether it is an epic. */
  #readRelations(fieldsWith: FieldsWith, draft: Draft): void {
    for (const [, value] of fieldsWith('dependsOn')) this.#addDependencies(draft, value);
    for (const [, value] of fieldsWith('blocks')) {
      for (const reference of toReferences(value)) draft.blocks.push(reference);
    }
    for (const [, value] of fieldsWith('parent').slice(0, 1)) {
      this.#links.push([draft, referenceName(value)]);
    }
    for (const [, value] of fieldsWith('subIssues')) {
      for (const { name } of toReferences(value)) this.#links.push([name, draft]);
    }
    if (fieldsWith('type').some(([, value]) => referenceName(value).toLowerCase() === 'epic')) {
      this.#epics.add(draft);
    }
  }

  /** Searches a draft's title and text for attributes and dependencies. */
  #readProse(fieldsWith: FieldsWith, draft: Draft): void {
    const { title, text } = draft.fields;
    const prose = [title, text].filter((value) => typeof value === 'string').join('\n');

    // Anyone can open an issue, so attributes in its text are not applied: they could add a command
    // or waive a review.
    const hasAttribute = (line: string): boolean => line.includes('(') && mentionsAttribute(line);
    if (draft.state === 'open' && prose.split('\n').some(hasAttribute)) {
      this.#diagnostics.note(
        draft.line,
        'attributes within a title or description are not applied; give them as fields or columns',
      );
    }

    // A tracker's export shows in field names other than Skein's `text` and `id`.
    const isFromTracker =
      textFields(fieldsWith).some(([name]) => name !== 'text') ||
      fieldsWith('id').some(([name]) => name !== 'id');
    if (isFromTracker) {
      for (const reference of referencesIn(prose)) draft.dependsOn.push(reference);
    }
  }

  /** Records the name of an unused field or column, for the final note. */
  skip(name: string): void {
    this.#unused.add(clip(name));
  }

  /** Links sub-tasks to their parents, reports unused fields and returns the drafts. */
  finish(): Draft[] {
    this.#resolveLinks();

    const parents = new Set(this.#drafts.map((draft) => draft.parent));
    for (const epic of this.#epics) {
      if (epic.state !== 'open' || parents.has(epic)) continue;
      this.#diagnostics.note(
        epic.line,
        'an epic without sub-tasks in this list is run as one task',
      );
    }

    const unused = [...this.#unused];
    const more = unused.length > UNUSED_SHOWN ? ` and ${unused.length - UNUSED_SHOWN} more` : '';
    if (unused.length > 0) {
      this.#diagnostics.note(
        0,
        `fields not used: ${unused.slice(0, UNUSED_SHOWN).join(', ')}${more}`,
      );
    }
    return this.#drafts;
  }

  #resolveLinks(): void {
    const byName = new Map<string, Draft>();
    for (const draft of this.#drafts) {
      for (const name of [scalarText(draft.fields.title), ...draft.aliases]) {
        byName.set(name.toLowerCase(), draft);
      }
    }
    for (const draft of this.#drafts) byName.set(scalarText(draft.fields.id).toLowerCase(), draft);
    byName.delete('');

    const find = (end: Draft | string): Draft | undefined =>
      typeof end === 'string' ? byName.get(end.toLowerCase()) : end;
    for (const [from, to] of this.#links) {
      const child = find(from);
      const parent = find(to);
      if (child === undefined || parent === undefined || child.parent !== null) continue;
      if (!canAdopt(parent, child)) {
        this.#diagnostics.taskProblem(
          child,
          'parents form a cycle or too long a chain',
          'remove one of them',
        );
      } else {
        this.#linkToParent(child, parent);
      }
    }
  }

  #add(draft: Draft): Draft {
    this.#drafts.push(draft);
    if (draft.state === 'open') this.#openCount++;
    return draft;
  }

  #linkToParent(child: Draft, parent: Draft): void {
    const text = scalarText(parent.fields.text).trim();
    const fits = text.length <= PARENT_TEXT_MAX;
    if (!fits) {
      this.#diagnostics.note(
        parent.line,
        'the description is too long to repeat in every sub-task; they get the title',
      );
    }
    child.context = `Part of: ${scalarText(parent.fields.title)}\n\n${fits ? text : ''}`.trim();
    if (parent.state === 'open') child.parent = parent;
  }

  /** Groups the non-empty fields by meaning, in order of precedence. */
  #groupByMeaning(given: readonly Field[], line: number): Map<Meaning, Field[]> {
    const all = new Map<Meaning, Field[]>();
    const rank = ([name]: Field): number => fieldMeaning(name)?.rank ?? 0;
    for (const field of given.toSorted((a, b) => rank(a) - rank(b))) {
      const [name, value] = field;
      const meaning = fieldMeaning(name)?.meaning;
      const isRejected =
        meaning === undefined &&
        (name === '__proto__' || resembles(normalizeFieldName(name), SPELL_CHECKED_KEYS));
      if (isRejected) {
        this.#diagnostics.problem(line, `unknown key \`${clip(name)}\``, suggestion(name, KEYS));
        continue;
      }

      const isEmpty =
        value === null || value === '' || (Array.isArray(value) && value.length === 0);
      if (isEmpty) continue;
      if (meaning === undefined) {
        this.skip(name);
        continue;
      }
      const group = all.get(meaning) ?? [];
      group.push(field);
      all.set(meaning, group);
    }
    return all;
  }

  /**
   * Adds dependencies. Beads lists every kind of relation under `dependencies`, each with a type.
   */
  #addDependencies(draft: Draft, value: unknown): void {
    for (const link of toList(value)) {
      const type = linkType(link) ?? 'blocks';
      if (type === 'parent-child') {
        this.#links.push([draft, referenceName(link)]);
      } else if (type === 'blocks' || type === 'waits-for') {
        draft.dependsOn.push(toReference(link));
      } else if (type === 'conditional-blocks') {
        // Such a task runs only if the other one fails. Depending on something postponed leaves it
        // out of the run.
        draft.dependsOn.push({ name: `a failure of ${referenceName(link)}`, state: 'postponed' });
      } else {
        this.#diagnostics.note(
          draft.line,
          `a \`${clip(scalarText(type))}\` link does not set an order`,
        );
      }
    }
  }

  #addSubtasks(parent: Draft, name: string, value: unknown, depth: number): void {
    if (depth >= DEPTH_MAX) {
      return this.#diagnostics.problem(
        parent.line,
        'sub-tasks are nested too deeply',
        'flatten them',
      );
    }
    // In a table, the sub-tasks column is plain text, and only repeats what the sub-tasks' own rows
    // state.
    if (!Array.isArray(value)) return this.skip(name);

    const siblings: Draft[] = [];
    for (const [i, entry] of (value as unknown[]).entries()) {
      if (this.isFull) return;
      const line = this.#entryLines.get(value)?.[i] ?? parent.line;
      if (isRecord(entry)) {
        siblings.push(this.addFields(flattenFields(entry), line, parent, depth + 1));
      } else {
        const step = readMessage(scalarText(entry).trim(), line, this.#diagnostics);
        step.state = parent.state;
        this.#links.push([this.#add(step), parent]);
      }
    }
    this.#renumber(parent, siblings);

    // A sub-task may name a sibling by its short number, so expand `2` to `5.2`.
    const ids = new Set(siblings.map((draft) => draft.fields.id));
    for (const { dependsOn } of siblings) {
      dependsOn.forEach((reference, i) => {
        const sibling = `${scalarText(parent.fields.id)}.${reference.name}`;
        if (ids.has(sibling)) dependsOn[i] = { ...reference, name: sibling };
      });
    }
  }

  /**
   * Numbers sub-tasks by position if they all have the same id, as some versions of Task Master
   * wrote them.
   */
  #renumber(parent: Draft, siblings: readonly Draft[]): void {
    const prefix = `${scalarText(parent.fields.id)}.`;
    const id = scalarText(siblings[0]?.fields.id);
    const shareOneId = siblings.length > 1 && siblings.every(({ fields }) => fields.id === id);
    if (!shareOneId || !id.startsWith(prefix)) return;

    for (const [i, { fields }] of siblings.entries()) fields.id = `${prefix}${i + 1}`;
    if (parent.state === 'open') {
      this.#diagnostics.note(
        parent.line,
        `all its sub-tasks have the id \`${clip(id)}\`, so they are numbered by position`,
      );
    }
  }

  /**
   * Derives a task's state from its status names, and from fields that mark it as done or
   * cancelled. A task that is `blocked` without naming a blocker is postponed, which leaves it out
   * of the run.
   */
  #readState(fieldsWith: FieldsWith, draft: Draft): State {
    const words = fieldsWith('status').map(([, value]) => referenceName(value));
    const named = words.map((word) => stateNamed(word, this.#statuses));
    const isSet = ([, value]: Field): boolean =>
      stateNamed(referenceName(value), this.#statuses) !== 'open' && referenceName(value) !== '0';

    if (named.includes('cancelled')) return 'cancelled';
    if (named.includes('done')) return 'done';
    if (fieldsWith('cancelledFlag').some(isSet)) return 'cancelled';
    // A reopened issue may keep the date on which it was closed.
    if (!named.includes('open') && fieldsWith('doneFlag').some(isSet)) return 'done';

    const hasBlockers = draft.dependsOn.length > 0 || draft.fields.needs !== undefined;
    const waiting = words.find(
      (_, i) => named[i] === 'postponed' || (named[i] === 'blocked' && !hasBlockers),
    );
    if (waiting !== undefined) {
      this.#diagnostics.note(draft.line, `status \`${clip(waiting)}\`; left out`);
      return 'postponed';
    }

    // Jira files a status such as "QA" under the category "In Progress", so a known category is not
    // enough.
    const unknown = words.find((_, i) => named[i] === null);
    if (unknown !== undefined) reportUnknownStatus(draft, unknown, this.#diagnostics);
    return 'open';
  }
}

/** Whether `child` can go below `parent` without forming a cycle or too long a chain. */
function canAdopt(parent: Draft, child: Draft): boolean {
  let depth = 0;
  for (let above: Draft | null = parent; above !== null; above = above.parent) {
    depth++;
    if (above === child || depth >= DEPTH_MAX) return false;
  }
  return true;
}

/** Returns the type that Beads gives a link, if it has one. */
function linkType(link: unknown): unknown {
  if (!isRecord(link)) return null;
  return link['dependency_type'] ?? ('depends_on_id' in link ? link['type'] : null);
}

/**
 * Flattens a record into fields. Jira's API nests everything but the key under `fields`. In the
 * task files of the Ralph agent loop, `passes` means done.
 */
function flattenFields(record: Record<string, unknown>): Field[] {
  return Object.entries(record).flatMap(([name, value]): Field[] => {
    if (name === 'fields' && isRecord(value)) return Object.entries(value);
    if (name === 'passes' && typeof value === 'boolean') return [['done', value]];
    return [[name, value]];
  });
}

/** Returns the fields of a task's text: all titles but the first, and the descriptions. */
function textFields(fieldsWith: FieldsWith): Field[] {
  return [...fieldsWith('title').slice(1), ...fieldsWith('text')];
}

/**
 * Joins the text fields. The first is used as it is, and the others follow with their names as
 * labels.
 */
function joinTextFields(texts: readonly Field[], url: string | undefined): unknown {
  const [firstName, firstValue] = texts[0] ?? [];
  if (url === undefined && texts.length === 1 && firstName === 'text') return firstValue;

  const sections = texts.map(([name, value], i) => {
    const text = formatValue(value).replace(/\r\n?/g, '\n').trim();
    const label = name
      .replace(/([a-z])([A-Z])/g, '$1 $2')
      .replaceAll('_', ' ')
      .toLowerCase();
    return i === 0 ? text : `${label.charAt(0).toUpperCase()}${label.slice(1)}:\n${text}`;
  });
  if (url !== undefined) sections.push(url);
  return sections.join('\n\n');
}

function formatValue(value: unknown): string {
  if (isScalar(value)) return String(value);
  if (Array.isArray(value) && value.every(isScalar)) {
    return value.map((item) => `- ${item}`).join('\n');
  }
  return JSON.stringify(value);
}

function firstLine(value: unknown): string | undefined {
  return typeof value === 'string' ? value.trim().split('\n', 1)[0] : undefined;
}

function isScalar(value: unknown): value is string | number | boolean {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
}

function scalarText(value: unknown): string {
  return isScalar(value) ? String(value) : '';
}

/**
 * Returns a scalar as text, or the identifying field of an object that a tracker gives in its
 * place.
 */
function referenceName(value: unknown): string {
  if (!isRecord(value)) {
    return scalarText(value)
      .trim()
      .replace(/^#(?=\d)/, '');
  }
  const found = ['depends_on_id', 'number', 'identifier', 'key', 'name', 'id', 'title'].find(
    (key) => isScalar(value[key]),
  );
  return found === undefined ? '' : scalarText(value[found]);
}

function toList(value: unknown): unknown[] {
  if (typeof value === 'string') {
    const names = value.split(/[,;\n]/).flatMap(splitIds);
    return names.filter((name) => !/^\s*(?:none|n\/a|[-–—])?\s*$/i.test(name));
  }
  const list = isRecord(value) && 'nodes' in value ? value['nodes'] : value;
  return Array.isArray(list) ? list : [list];
}

function toReference(value: unknown): Reference {
  const name = referenceName(value);
  if (!isRecord(value)) return { name };
  const state = stateNamed(referenceName(value['state'] ?? value['status']));
  if (state === null) return { name };
  return { name, state: state === 'blocked' ? 'open' : state };
}

function toReferences(value: unknown): Reference[] {
  return toList(value).map(toReference);
}

/**
 * Splits text at spaces only if it consists of ids: `ENG-1 ENG-2` is two ids, but `Set up CI` is
 * one title.
 */
function splitIds(text: string): string[] {
  const words = text.trim().split(/\s+/);
  return words.every((word) => /\d$/.test(word)) ? words : [text];
}
