/**
 * Reads task lists in YAML, JSON and JSON Lines. It finds the list of tasks in the document and the
 * line of each entry, and passes the entries to `RecordReader`. That turns them into drafts: tasks
 * whose ids and dependencies are not yet resolved.
 *
 * The formats of three outside tools are supported too: Ralph (a loop that runs a coding agent on
 * user stories), Task Master and Beads (task trackers). In `Diagnostics`, a problem rejects the
 * list and a note only informs the user.
 */
import {
  type Document,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  parseDocument,
  type ParsedNode,
  visit,
  type YAMLMap,
} from 'yaml';
import { isRecord } from '../../../../core/kernel/copy.ts';
import {
  ATTRIBUTES,
  clip,
  type Diagnostics,
  type Draft,
  type ReadOptions,
  RECORDS_MAX,
  type TaskProblem,
} from './draft.ts';
import { entryLines, jsonError, jsonSizeProblem, lineAt } from './json-text.ts';
import { readPhases } from './phase-records.ts';
import { orderInSequence } from './phases.ts';
import { fieldMeaning } from './record-fields.ts';
import { RecordReader } from './record-reader.ts';
import { resembles } from './spelling.ts';
import { yamlError, yamlSizeProblem } from './yaml-text.ts';

const ALIASES_MAX = 100; // limits YAML alias expansion, against "billion laughs" documents
/** The key of the task list in Ralph's `prd.json`. */
const RALPH_KEY = 'userStories';
const TASK_KEYS = ['tasks', 'issues', 'items', RALPH_KEY, 'user_stories', 'stories'];
const PHASES_KEY = 'phases';
const LIST_KEYS = [...TASK_KEYS, PHASES_KEY];
/**
 * Keys that show that an object with a title is a whole plan, in a layout that is not read, and not
 * a single issue.
 */
const PLAN_KEYS = ['epics', 'features', 'milestones', 'sprints', 'requirements', 'todos'];

interface Yaml {
  readonly document: Document.Parsed;
  readonly lineOf: (node: ParsedNode | null | undefined) => number;
}

export function readYaml(text: string, options: ReadOptions, diagnostics: Diagnostics): Draft[] {
  const lines = new Map<unknown, number[]>();
  const reader = new RecordReader(diagnostics, options, lines);
  const yaml = parseYaml(text, 0, diagnostics);
  if (yaml === null) return [];
  const { document, lineOf: getLine } = yaml;

  let list: unknown = document.contents;
  let key: string | null = null;
  if (isMap<ParsedNode, ParsedNode>(list)) {
    const top = list;
    const keys = keyLines(top, yaml, diagnostics);
    key = listKey(
      [...keys.keys()],
      (name) => isSeq(top.get(name, true)),
      (name) => keys.get(name)!,
      diagnostics,
    );
    list = key === null ? null : top.get(key, true);
  }
  if (!isSeq<ParsedNode>(list)) {
    return reportNoList('write `- title: fix the parser`, one entry per task', diagnostics);
  }

  // Records the line of each sub-task, at any depth, for the reader's messages.
  const recordSubtaskLines = (node: unknown, value: unknown): void => {
    if (!isMap(node) || !isRecord(value)) return;
    for (const [name, entries] of Object.entries(value)) {
      const hasTasks = fieldMeaning(name)?.meaning === 'subtasks' || TASK_KEYS.includes(name);
      const inner = Array.isArray(entries) && hasTasks ? node.get(name, true) : null;
      if (!isSeq<ParsedNode>(inner)) continue;
      lines.set(entries, inner.items.map(getLine));
      inner.items.forEach((item, i) => recordSubtaskLines(item, (entries as unknown[])[i]));
    }
  };

  const readNode = (node: ParsedNode): { value: unknown } | null => {
    const entry = nodeToValue(node, yaml, diagnostics);
    recordSubtaskLines(node, entry?.value);
    return entry;
  };

  const nodes = withinRecordLimit(list.items, diagnostics);
  if (key === PHASES_KEY) {
    const phases = nodes.map((node) => readNode(node)?.value);
    lines.set(phases, nodes.map(getLine));
    return readPhases(phases, TASK_KEYS, lines, options, diagnostics);
  }

  for (const node of nodes) {
    let isReadable = true;
    reader.addEntry(getLine(node), () => {
      const entry = readNode(node);
      isReadable = entry !== null;
      return entry === null ? null : reader.addValue(entry.value, getLine(node));
    });
    if (reader.isFull || (!isReadable && !diagnostics.isPerTask)) break;
  }
  return reader.finish();
}

/**
 * Parses front matter into a record, or returns null. `offset` is the number of lines before the
 * text.
 */
export function readYamlRecord(
  text: string,
  offset: number,
  diagnostics: Diagnostics,
): Record<string, unknown> | null {
  const yaml = parseYaml(text, offset, diagnostics);
  const value = yaml?.document.contents
    ? nodeToValue(yaml.document.contents, yaml, diagnostics)?.value
    : null;
  return isRecord(value) ? value : null;
}

function parseYaml(text: string, offset: number, diagnostics: Diagnostics): Yaml | null {
  const reject = ({ line, what, todo }: TaskProblem): null => {
    diagnostics.problem(offset + line, what, todo);
    return null;
  };
  const excess = yamlSizeProblem(text);
  if (excess !== null) return reject(excess);
  const counter = new LineCounter();
  const document = parseDocument(text, {
    lineCounter: counter,
    prettyErrors: false,
    logLevel: 'error',
    uniqueKeys: false,
  });
  const [error] = document.errors;
  if (error !== undefined) {
    return reject(yamlError(text, error, counter.linePos(error.pos[0]).line));
  }
  // Warn about an unquoted value such as `fix #12`, of which YAML reads `#12` as a comment.
  visit(document, {
    Scalar(_key, { type, range }) {
      const comment =
        type === 'PLAIN' && range
          ? /^[ \t]+(#[^\s#].*)/.exec(text.slice(range[1], range[1] + 200))
          : null;
      if (comment === null) return;
      const note = `YAML reads \`${clip(comment[1]!)}\` as a comment; put the value in quotes to keep it`;
      diagnostics.note(offset + counter.linePos(range![1]).line, note);
    },
  });
  return {
    document,
    lineOf: (node) => offset + (node?.range ? counter.linePos(node.range[0]).line : 1),
  };
}

function nodeToValue(
  node: ParsedNode,
  yaml: Yaml,
  diagnostics: Diagnostics,
): { value: unknown } | null {
  if (isMap<ParsedNode, ParsedNode>(node)) keyLines(node, yaml, diagnostics);
  try {
    return { value: node.toJS(yaml.document, { maxAliasCount: ALIASES_MAX }) as unknown };
  } catch (error) {
    // An unknown alias, or too many aliases, throws.
    const cause = clip(error instanceof Error ? error.message : String(error));
    diagnostics.problem(
      yaml.lineOf(node),
      `not readable as YAML: ${cause}`,
      'use plain lists and keys, and quote a value that starts with *',
    );
    return null;
  }
}

/**
 * Returns the line of each key, and reports duplicates. The parser's own duplicate detection takes
 * quadratic time.
 */
function keyLines(
  map: YAMLMap<ParsedNode, ParsedNode | null>,
  { lineOf: getLine }: Yaml,
  diagnostics: Diagnostics,
): Map<string, number> {
  const seen = new Map<string, number>();
  for (const { key } of map.items) {
    const name = isScalar(key) ? String(key.value) : '?';
    if (seen.has(name)) {
      diagnostics.problem(getLine(key), `\`${clip(name)}\` is given twice`, 'keep one of them');
    }
    seen.set(name, getLine(key));
  }
  return seen;
}

export function readJson(text: string, options: ReadOptions, diagnostics: Diagnostics): Draft[] {
  if (isJsonLines(text)) return readJsonLines(text, options, diagnostics);
  const parsed = parseJson(text, 0, diagnostics);
  if (parsed === null) return [];

  let list = parsed.value;
  // For a Ralph file, the project's name and description, which are added to every task. Null for
  // any other format.
  let story: string | null = null;
  let key: string | null = null;

  if (isRecord(list) && !containsTaskList(list)) {
    const plan = Object.entries(list).find(
      ([name, value]) => PLAN_KEYS.includes(name) && Array.isArray(value) && value.some(isRecord),
    );
    if (plan !== undefined) {
      return reportNoList(
        `if the entries of \`${plan[0]}\` are the tasks, rename that key to \`tasks\`; if each has a list of tasks, to \`phases\``,
        diagnostics,
      );
    }
    // A single issue, as `gh issue view --json` prints it.
    if (Object.keys(list).some((name) => fieldMeaning(name)?.meaning === 'title')) {
      list = [list];
    } else {
      const tag = taskMasterTag(list, diagnostics);
      if (tag !== null) list = list[tag];
    }
  }

  if (isRecord(list)) {
    const top = list;
    const isRalph = Array.isArray(top[RALPH_KEY]);
    const keys = Object.keys(top).filter(
      (name) => !isRalph || (name !== 'project' && name !== 'description'),
    );
    const getLine = (name: string): number => lineAt(text, text.lastIndexOf(JSON.stringify(name)));
    key = listKey(keys, (name) => Array.isArray(top[name]), getLine, diagnostics);
    list = key === null ? null : top[key];
    if (key === RALPH_KEY) {
      story = [top['project'], top['description']]
        .filter((part) => typeof part === 'string')
        .join(': ');
    }
  }
  if (!Array.isArray(list)) return reportNoList('write [{"title": "fix the parser"}]', diagnostics);

  const entries = withinRecordLimit(list as unknown[], diagnostics);
  const lines =
    entries.length === 0 ? new Map<unknown, number[]>() : entryLines(text, parsed.value);
  if (key === PHASES_KEY) return readPhases(entries, TASK_KEYS, lines, options, diagnostics);
  const reader = new RecordReader(diagnostics, options, lines);
  const lineNumberAt = (i: number): number => lines.get(entries)?.[i] ?? 1;
  if (story !== null) return readStories(entries, story, reader, lineNumberAt, diagnostics);
  entries.forEach((value, i) => reader.addValue(value, lineNumberAt(i)));
  return reader.finish();
}

/**
 * Reads Ralph's user stories. Ralph works on one story at a time, lowest `priority` first, so they
 * run in that order unless the file uses `needs`. `feature` is the project's name and description.
 */
function readStories(
  stories: readonly unknown[],
  feature: string,
  reader: RecordReader,
  getLine: (index: number) => number,
  diagnostics: Diagnostics,
): Draft[] {
  const ranked = stories.map((story, i) => {
    if (!isRecord(story)) return { story, line: getLine(i), rank: Number.MAX_VALUE };
    const { priority, ...rest } = story;
    const rank = Number(
      /^P?(-?\d+(?:\.\d+)?)$/i.exec(JSON.stringify(priority ?? '').replaceAll('"', ''))?.[1] ??
        Number.MAX_VALUE,
    );
    return { story: rank === Number.MAX_VALUE ? story : rest, line: getLine(i), rank };
  });
  for (const { story, line } of ranked.toSorted((a, b) => a.rank - b.rank)) {
    const draft = reader.addValue(story, line);
    if (draft !== null && feature !== '') draft.context = `Part of: ${feature}`;
  }
  const drafts = reader.finish();
  if (drafts.some(({ fields }) => fields.needs !== undefined)) return drafts;
  orderInSequence(drafts);
  diagnostics.note(
    0,
    'read as a Ralph prd.json: stories run one after another, by priority, unless --read-as sets another order',
  );
  return drafts;
}

export function readJsonLines(
  text: string,
  options: ReadOptions,
  diagnostics: Diagnostics,
): Draft[] {
  if (text.trimStart().startsWith('[')) return readJson(text, options, diagnostics);
  const reader = new RecordReader(diagnostics, options);
  const readLine = (source: string, line: number): Draft | null => {
    const parsed = parseJson(source, line, diagnostics);
    if (parsed === null) return null;
    // The Beads tracker also exports records that are not issues.
    const kind = isRecord(parsed.value) ? parsed.value['_type'] : undefined;
    if (typeof kind !== 'string' || kind === 'issue') return reader.addValue(parsed.value, line);
    diagnostics.note(line, `a \`${clip(kind)}\` record is not a task`);
    return null;
  };
  withinRecordLimit(text.split('\n'), diagnostics).forEach((source, i) => {
    if (source.trim() !== '' && !reader.isFull) {
      reader.addEntry(i + 1, () => readLine(source, i + 1));
    }
  });
  return reader.finish();
}

/** Detects JSON Lines: a complete object on the first line, followed by more lines. */
function isJsonLines(text: string): boolean {
  const [first = '', ...rest] = text.trim().split('\n', 2);
  return (
    rest.length > 0 &&
    first.startsWith('{') &&
    first.trimEnd().endsWith('}') &&
    !/^\{\s{0,20}"tasks"/.test(first)
  );
}

function containsTaskList(value: unknown): boolean {
  return isRecord(value) && LIST_KEYS.some((key) => Array.isArray(value[key]));
}

/**
 * Chooses the list to read from a Task Master file, which has several named lists ("tags"):
 * `{"master": {"tasks": [...]}, "feature-x": ...}`. Prefers the only non-empty list, then `master`
 * or the only tag. Returns the tag, or null.
 */
function taskMasterTag(top: Record<string, unknown>, diagnostics: Diagnostics): string | null {
  const tags = Object.keys(top).filter((key) => containsTaskList(top[key]));
  const filled = tags.filter((key) => ((top[key] as { tasks?: unknown[] }).tasks?.length ?? 0) > 0);
  const tag =
    filled.length === 1 ? filled[0] : tags.find((key) => key === 'master' || tags.length === 1);
  const others = clip(
    Object.keys(top)
      .filter((key) => key !== tag)
      .join(', '),
  );
  const todo = `pipe in the one you want: jq '.["TAG"]' tasks.json | skein run -`;
  if (tag === undefined && tags.length > 0) {
    diagnostics.problem(1, `the file has several task lists: ${others}`, todo);
  } else if (tag !== undefined && others !== '') {
    diagnostics.note(0, `only the tag \`${clip(tag)}\` is read, not ${others}; ${todo}`);
  }
  return tag ?? null;
}

/**
 * Returns the top-level key that holds the task list. A task attribute such as `checks` at the top
 * level would apply to no task, so it is reported as a problem.
 */
function listKey(
  keys: readonly string[],
  isList: (key: string) => boolean,
  getLine: (key: string) => number,
  diagnostics: Diagnostics,
): string | null {
  if (diagnostics.problems.length > 0) return null;
  const found = LIST_KEYS.find((key) => keys.includes(key) && isList(key)) ?? null;
  const others = keys.filter((key) => key !== (found ?? 'tasks'));
  const unknown = others.filter(
    (key) => found === null || resembles(key.toLowerCase(), ATTRIBUTES),
  );
  for (const key of unknown.slice(0, 20)) {
    diagnostics.problem(
      getLine(key),
      `unknown key \`${clip(key)}\``,
      'write a list of tasks, or a `tasks` key with such a list',
    );
  }
  if (others.length > 0) diagnostics.note(0, `top-level keys not used: ${clip(others.join(', '))}`);
  return found;
}

function reportNoList(todo: string, diagnostics: Diagnostics): Draft[] {
  if (diagnostics.problems.length === 0) {
    diagnostics.problem(1, 'the file contains no list of tasks', todo);
  }
  return [];
}

function withinRecordLimit<T>(entries: readonly T[], diagnostics: Diagnostics): readonly T[] {
  if (entries.length <= RECORDS_MAX) return entries;
  diagnostics.problem(
    0,
    `the file has more than ${RECORDS_MAX} entries`,
    'split it into several runs',
  );
  return [];
}

/**
 * Parses JSON, or reports the error and returns null. `line` is the line number if the text is one
 * line of its file, and otherwise 0.
 */
function parseJson(
  text: string,
  line: number,
  diagnostics: Diagnostics,
): { value: unknown } | null {
  let problem = jsonSizeProblem(text);
  try {
    if (problem === null) return { value: JSON.parse(text) as unknown };
  } catch {
    problem = jsonError(text);
  }
  diagnostics.problem(line || problem.line, problem.what, problem.todo);
  return null;
}
