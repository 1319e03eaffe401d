/** YAML, JSON and JSON lines: finds the list of tasks in the document, and the line of each entry. */
import { isMap, isScalar, isSeq, LineCounter, parseDocument, type ParsedNode, visit, type YAMLMap } from 'yaml';
import { ATTRIBUTES, clip, type Diagnostics, type Draft, isRecord, TASKS_MAX } from './draft.ts';
import { meaningOf } from './record-fields.ts';
import { RecordReader } from './records.ts';
import { resembles } from './spelling.ts';

const ALIASES_MAX = 100; // in YAML; a billion laughs need more
/** Finished tasks count here, and a tracker's export is mostly those. */
const RECORDS_MAX = 10 * TASKS_MAX;
const LIST_KEYS = ['tasks', 'issues', 'items'];

export function readYaml(text: string, diagnostics: Diagnostics): Draft[] {
  const reader = new RecordReader(diagnostics);
  try {
    const counter = new LineCounter();
    const lineOf = (node: ParsedNode | null | undefined): number => (node?.range ? counter.linePos(node.range[0]).line : 1);
    const document = parseDocument(text, { lineCounter: counter, prettyErrors: false, logLevel: 'error', uniqueKeys: false });
    for (const error of document.errors)
      diagnostics.problem(
        counter.linePos(error.pos[0]).line,
        `not valid YAML: ${clip(error.message)}`,
        'fix the syntax on that line',
      );
    if (diagnostics.problems.length > 0) return [];
    // The parser's own search for repeated keys is quadratic.
    const keysOf = (map: YAMLMap<ParsedNode, ParsedNode | null>): string[] => {
      const seen = new Set<string>();
      for (const { key } of map.items) {
        const name = isScalar(key) ? String(key.value) : '?';
        if (seen.has(name)) diagnostics.problem(lineOf(key), `\`${clip(name)}\` is given twice`, 'keep one of them');
        seen.add(name);
      }
      return [...seen];
    };
    let list: unknown = document.contents;
    if (isMap<ParsedNode, ParsedNode>(list)) {
      const top = list;
      const key = listKey(keysOf(top), (name) => isSeq(top.get(name, true)), diagnostics);
      list = key === null ? null : top.get(key, true);
    }
    if (!isSeq<ParsedNode>(list)) return noList('write `- title: fix the parser`, one entry per task', diagnostics);
    visit(list, {
      Scalar(_key, { type, range }) {
        const comment = type === 'PLAIN' && range ? /^[ \t]+(#[^\s#].*)/.exec(text.slice(range[1], range[1] + 200)) : null;
        if (comment === null) return;
        const note = `YAML reads \`${clip(comment[1]!)}\` as a comment; put the value in quotes to keep it`;
        diagnostics.note(counter.linePos(range![1]).line, note);
      },
    });
    for (const node of bounded(list.items, diagnostics)) {
      if (isMap<ParsedNode, ParsedNode>(node)) keysOf(node);
      reader.addValue(node.toJS(document, { maxAliasCount: ALIASES_MAX }), lineOf(node));
    }
  } catch (error) {
    // The parser recurses: depth and alias bombs end here.
    const cause = clip(error instanceof Error ? error.message : String(error));
    diagnostics.problem(1, `not readable as YAML: ${cause}`, 'use plain lists and keys');
  }
  return reader.finish();
}

export function readJson(text: string, diagnostics: Diagnostics): Draft[] {
  if (isJsonLines(text)) return readJsonLines(text, diagnostics);
  const parsed = parseJson(text, 0, diagnostics);
  if (parsed === null) return [];
  let list = parsed.value;
  const path: string[] = [];
  if (isRecord(list) && !holdsList(list)) {
    if (Object.keys(list).some((key) => meaningOf(key)?.meaning === 'title')) list = [list]; // as `gh issue view --json` prints it
    else {
      const tag = taskMasterTag(list, diagnostics);
      if (tag !== null) [list, path[0]] = [list[tag], tag];
    }
  }
  if (isRecord(list)) {
    const top = list;
    const key = listKey(Object.keys(top), (name) => Array.isArray(top[name]), diagnostics);
    list = key === null ? null : top[key];
    path.push(key ?? '');
  }
  if (!Array.isArray(list)) return noList('write [{"title": "fix the parser"}]', diagnostics);
  const lines = elementLines(text, path);
  const reader = new RecordReader(diagnostics);
  bounded(list as unknown[], diagnostics).forEach((value, i) => reader.addValue(value, lines[i] ?? 1));
  return reader.finish();
}

export function readJsonLines(text: string, diagnostics: Diagnostics): Draft[] {
  if (text.trimStart().startsWith('[')) return readJson(text, diagnostics);
  const reader = new RecordReader(diagnostics);
  bounded(text.split('\n'), diagnostics).forEach((line, i) => {
    const parsed = line.trim() === '' ? null : parseJson(line, i + 1, diagnostics);
    if (parsed === null) return;
    const kind = isRecord(parsed.value) ? parsed.value['_type'] : undefined; // Beads also exports records that are not issues
    if (typeof kind === 'string' && kind !== 'issue') diagnostics.note(i + 1, `a \`${clip(kind)}\` record is not a task`);
    else reader.addValue(parsed.value, i + 1);
  });
  return reader.finish();
}

/** A whole object on the first line, and more after it. */
function isJsonLines(text: string): boolean {
  const [first = '', ...rest] = text.trim().split('\n', 2);
  return rest.length > 0 && first.startsWith('{') && first.trimEnd().endsWith('}') && !/^\{\s{0,20}"tasks"/.test(first);
}

function holdsList(value: unknown): boolean {
  return isRecord(value) && LIST_KEYS.some((key) => Array.isArray(value[key]));
}

/** Task Master keeps one list for each tag: `{"master": {"tasks": [...]}, "feature-x": ...}`. */
function taskMasterTag(top: Record<string, unknown>, diagnostics: Diagnostics): string | null {
  const tags = Object.keys(top).filter((key) => holdsList(top[key]));
  const filled = tags.filter((key) => ((top[key] as { tasks?: unknown[] }).tasks?.length ?? 0) > 0);
  const tag = filled.length === 1 ? filled[0] : tags.find((key) => key === 'master' || tags.length === 1);
  const others = clip(
    Object.keys(top)
      .filter((key) => key !== tag)
      .join(', '),
  );
  const todo = `pipe in the one you want: jq '.["TAG"]' tasks.json | skein run -`;
  if (tag === undefined && tags.length > 0) diagnostics.problem(1, `the file has several task lists: ${others}`, todo);
  else if (tag !== undefined && others !== '')
    diagnostics.note(0, `only the tag \`${clip(tag)}\` is read, not ${others}; ${todo}`);
  return tag ?? null;
}

/** The key that holds the list. An attribute beside it would apply to no task, so it is refused. */
function listKey(keys: readonly string[], isList: (key: string) => boolean, diagnostics: Diagnostics): string | null {
  if (diagnostics.problems.length > 0) return null;
  const found = LIST_KEYS.find((key) => keys.includes(key) && isList(key)) ?? null;
  const others = keys.filter((key) => key !== (found ?? 'tasks'));
  for (const key of others) {
    if (found === null || resembles(key.toLowerCase(), ATTRIBUTES))
      diagnostics.problem(1, `unknown key \`${clip(key)}\``, 'write a list of tasks, or a `tasks` key with such a list');
  }
  if (others.length > 0) diagnostics.note(0, `top-level keys not used: ${clip(others.join(', '))}`);
  return found;
}

function noList(todo: string, diagnostics: Diagnostics): Draft[] {
  if (diagnostics.problems.length === 0) diagnostics.problem(1, 'the file contains no list of tasks', todo);
  return [];
}

function bounded<T>(entries: readonly T[], diagnostics: Diagnostics): readonly T[] {
  if (entries.length <= RECORDS_MAX) return entries;
  diagnostics.problem(0, `the file has more than ${RECORDS_MAX} entries`, 'split it into several runs');
  return [];
}

/** Lines on which the elements begin of the array that the keys in `path` lead to. `text` is valid JSON. */
function elementLines(text: string, path: readonly string[]): number[] {
  const found: number[] = [];
  const keys: string[] = []; // of the open objects and arrays; the first is that of the document
  const isInList = (): boolean => keys.length === path.length + 1 && path.every((key, i) => keys[i + 1] === JSON.stringify(key));
  let line = 1;
  let lastString = '';
  let expecting = false;
  for (let i = 0; i < text.length; i++) {
    const char = text[i]!;
    if (char === '\n') line++;
    if (char <= ' ') continue;
    if (expecting && char !== ']') found.push(line);
    if (char === '"') {
      const start = i;
      while (++i < text.length && text[i] !== '"') if (text[i] === '\\') i++;
      lastString = text.slice(start, i + 1);
    } else if (char === '{' || char === '[') keys.push(lastString);
    else if (char === '}' || char === ']') keys.pop();
    expecting = (char === '[' || char === ',') && isInList();
  }
  return found;
}

function parseJson(text: string, line: number, diagnostics: Diagnostics): { value: unknown } | null {
  try {
    return { value: JSON.parse(text) as unknown };
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    const at = Number(/position (\d{1,9})/.exec(message)?.[1] ?? 0);
    diagnostics.problem(
      line > 0 ? line : text.slice(0, at).split('\n').length,
      `not valid JSON: ${clip(message)}`,
      'fix the syntax on that line; JSON allows no comments and no trailing comma',
    );
    return null;
  }
}
