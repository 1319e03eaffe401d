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
    return this.addEntry(line, () => (this.#diagnostics.problem(line, what, todo), null));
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
    const fieldsWith = (meaning: Meaning): Field[] => all.get(meaning) ?? [];
    const fields: Fields = {};
    for (const [name, value] of fieldsWith('own')) {
      const key = normalizeFieldName(name) as Key;
      if (key in fields) {
        this.#diagnostics.problem(line, `\`${key}\` is given twice`, 'keep one of them');
      }
      fields[key] = value;
    }
    const [title, ...subtitles] = fieldsWith('title');
    const url = fieldsWith('url').find(([, value]) => typeof value === 'string')?.[1] as
      | string
      | undefined;
    const texts = [...subtitles, ...fieldsWith('text')];
    fields.text = joinTextFields(texts, url);
    fields.title = title?.[1] ?? (texts[0]?.[0] === 'text' ? undefined : firstLine(texts[0]?.[1]));
    if (title === undefined && fields.title !== undefined) {
      this.#diagnostics.note(line, 'no title; the first line of its description is used');
    }
    const ids = fieldsWith('id').map(([, value]) => value);
    fields.id = ids[0] ?? /\/(?:issues|pull)\/(\d+)$/.exec(url ?? '')?.[1];
    if (typeof fields.id === 'string') fields.id = fields.id.trim().replace(/^#(?=\d)/, '');
    // Task Master numbers sub-tasks from 1 within each task, so prefix the parent's id: sub-task 2
    // of task 5 becomes `5.2`.
    const prefix = parent !== null && isScalar(parent.fields.id) ? `${parent.fields.id}.` : null;
    if (prefix !== null && /^\d+$/.test(scalarText(fields.id))) {
      fields.id = `${prefix}${scalarText(fields.id)}`;
    }

    const draft = newDraft(line, fields);
    for (const id of ids.slice(1)) draft.aliases.push(scalarText(id));
    for (const [, value] of fieldsWith('dependsOn')) this.#addDependencies(draft, value);
    for (const [, value] of fieldsWith('blocks')) {
      for (const one of toReferences(value)) draft.blocks.push(one);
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
    // A nested sub-task of a parent that is not open gets the parent's state.
    draft.state =
      parent === null || parent.state === 'open'
        ? this.#readState(fieldsWith, draft)
        : parent.state;
    this.#add(draft);
    if (parent !== null) this.#links.push([draft, parent]);

    const prose = [fields.title, fields.text]
      .filter((value) => typeof value === 'string')
      .join('\n');
    // Anyone can open an issue, so attributes in its text are not applied: they could add a command
    // or waive a review.
    if (
      draft.state === 'open' &&
      prose.split('\n').some((one) => one.includes('(') && mentionsAttribute(one))
    ) {
      this.#diagnostics.note(
        line,
        'attributes within a title or description are not applied; give them as fields or columns',
      );
    }
    // Search the prose for dependencies only if the record comes from a tracker, which shows in
    // field names other than Skein's `text` and `id`.
    if (
      texts.some(([name]) => name !== 'text') ||
      fieldsWith('id').some(([name]) => name !== 'id')
    ) {
      for (const reference of referencesIn(prose)) draft.dependsOn.push(reference);
    }
    for (const [name, value] of fieldsWith('subtasks')) {
      this.#addSubtasks(draft, name, value, depth);
    }
    return draft;
  }

  /** Records the name of an unused field or column, for the final note. */
  skip(name: string): void {
    this.#unused.add(clip(name));
  }

  /** Links sub-tasks to their parents, reports unused fields and returns the drafts. */
  finish(): Draft[] {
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
      let depth = 0;
      for (
        let above: Draft | null = parent;
        above !== null && depth < DEPTH_MAX;
        above = above.parent
      ) {
        depth = above === child ? DEPTH_MAX : depth + 1;
      }
      if (depth >= DEPTH_MAX) {
        this.#diagnostics.taskProblem(
          child,
          'parents form a cycle or too long a chain',
          'remove one of them',
        );
      } else {
        this.#linkToParent(child, parent);
      }
    }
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
    for (const field of given.toSorted(
      ([a], [b]) => (fieldMeaning(a)?.rank ?? 0) - (fieldMeaning(b)?.rank ?? 0),
    )) {
      const [name, value] = field;
      const meaning = fieldMeaning(name)?.meaning;
      if (
        meaning === undefined &&
        (name === '__proto__' || resembles(normalizeFieldName(name), SPELL_CHECKED_KEYS))
      ) {
        this.#diagnostics.problem(line, `unknown key \`${clip(name)}\``, suggestion(name, KEYS));
      } else if (value === null || value === '' || (Array.isArray(value) && value.length === 0)) {
        continue;
      } else if (meaning === undefined) {
        this.skip(name);
      } else if (all.has(meaning)) {
        all.get(meaning)!.push(field);
      } else {
        all.set(meaning, [field]);
      }
    }
    return all;
  }

  /**
   * Adds dependencies. Beads lists every kind of relation under `dependencies`, each with a type.
   */
  #addDependencies(draft: Draft, value: unknown): void {
    for (const one of toList(value)) {
      const type = isRecord(one)
        ? (one['dependency_type'] ?? ('depends_on_id' in one ? one['type'] : null))
        : null;
      if (type === 'parent-child') {
        this.#links.push([draft, referenceName(one)]);
      } else if (type === null || type === undefined || type === 'blocks' || type === 'waits-for') {
        draft.dependsOn.push(toReference(one));
      }
      // Such a task runs only if the other one fails. Depending on something postponed leaves it
      // out of the run.
      else if (type === 'conditional-blocks') {
        draft.dependsOn.push({ name: `a failure of ${referenceName(one)}`, state: 'postponed' });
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
    for (const [i, one] of (value as unknown[]).entries()) {
      if (this.isFull) return;
      const line = this.#entryLines.get(value)?.[i] ?? parent.line;
      if (isRecord(one)) {
        siblings.push(this.addFields(flattenFields(one), line, parent, depth + 1));
      } else {
        const step = readMessage(scalarText(one).trim(), line, this.#diagnostics);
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
    if (
      siblings.length < 2 ||
      !id.startsWith(prefix) ||
      siblings.some(({ fields }) => fields.id !== id)
    ) {
      return;
    }
    siblings.forEach(({ fields }, i) => (fields.id = `${prefix}${i + 1}`));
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
  #readState(fieldsWith: (meaning: Meaning) => Field[], draft: Draft): State {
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
    const waiting = named.findIndex(
      (state) => state === 'postponed' || (state === 'blocked' && !hasBlockers),
    );
    if (waiting >= 0) {
      this.#diagnostics.note(draft.line, `status \`${clip(words[waiting]!)}\`; left out`);
      return 'postponed';
    }
    // Jira files a status such as "QA" under the category "In Progress", so a known category is not
    // enough.
    if (named.includes(null)) {
      reportUnknownStatus(draft, words[named.indexOf(null)]!, this.#diagnostics);
    }
    return 'open';
  }
}

/**
 * Flattens a record into fields. Jira's API nests everything but the key under `fields`. In the
 * task files of the Ralph agent loop, `passes` means done.
 */
function flattenFields(record: Record<string, unknown>): Field[] {
  return Object.entries(record).flatMap(([name, value]): Field[] =>
    name === 'fields' && isRecord(value)
      ? Object.entries(value)
      : [[name === 'passes' && typeof value === 'boolean' ? 'done' : name, value]],
  );
}

/**
 * Joins the text fields. The first is used as it is, and the others follow with their names as
 * labels.
 */
function joinTextFields(texts: readonly Field[], url: string | undefined): unknown {
  if (url === undefined && texts.length === 1 && texts[0]![0] === 'text') return texts[0]![1];
  const sections = texts.map(([name, value], i) => {
    const items =
      Array.isArray(value) && value.every(isScalar)
        ? value.map((one) => `- ${one}`).join('\n')
        : null;
    const text = (isScalar(value) ? String(value) : (items ?? JSON.stringify(value)))
      .replace(/\r\n?/g, '\n')
      .trim();
    const label = name
      .replace(/([a-z])([A-Z])/g, '$1 $2')
      .replaceAll('_', ' ')
      .toLowerCase();
    return i === 0 ? text : `${label.charAt(0).toUpperCase()}${label.slice(1)}:\n${text}`;
  });
  return [...sections, ...(url === undefined ? [] : [url])].join('\n\n');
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
    const names = value.split(/[,;\n]/).flatMap((one) => splitIds(one));
    return names.filter((one) => !/^\s*(?:none|n\/a|[-–—])?\s*$/i.test(one));
  }
  const list = isRecord(value) && 'nodes' in value ? value['nodes'] : value;
  return Array.isArray(list) ? list : [list];
}

function toReference(value: unknown): Reference {
  const state = isRecord(value)
    ? stateNamed(referenceName(value['state'] ?? value['status']))
    : null;
  return {
    name: referenceName(value),
    ...(state === null ? {} : { state: state === 'blocked' ? 'open' : state }),
  };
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
