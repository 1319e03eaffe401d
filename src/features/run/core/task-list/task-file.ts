/**
 * Task lists become TaskSpecs, or problems that name the line and the fix. This module picks the format; the readers are in
 * `task-list/`. Pure, and never throws: a task list is often written by a program, sometimes by a hostile one.
 *
 *   - [ ] fix the parser (id: parser, needs: lexer, claims: src/parser/**, checks: npm test, agent: claude, estimate: 5m)
 *         what stands below a task, bullets too, is its text
 *   - [x] done already: left out and counted; needing it is fulfilled
 */
import type { work } from '../../../../contracts/index.ts';
import { readJson, readJsonLines, readYaml } from './documents.ts';
import { clip, Diagnostics, type Draft, EXAMPLE, type Fields, newDraft, type ReadOptions, type TaskProblem, withoutEscapes } from './draft.ts';
import { readMessage } from './entry.ts';
import { readMarkdown } from './markdown.ts';
import { settle } from './settle.ts';
import { isHeader, readTable, type Row } from './table.ts';

export type { TaskProblem };

export type ParsedTasks =
  | { readonly ok: true; readonly tasks: work.TaskSpec[]; readonly notes: string[] }
  | { readonly ok: false; readonly problems: TaskProblem[] };

/** Splits CSV text into rows. The caller supplies it, because the CSV library needs Node. */
export type CsvReader = (text: string, delimiter: string) => Row[] | TaskProblem;

type Format = 'markdown' | 'text' | 'yaml' | 'json' | 'jsonl' | 'csv';

/** Characters: 10,000 tasks of 400 each. Hostile YAML of that length still ends in seconds. */
const FILE_MAX = 4 * 1024 * 1024;
/** A tracker's export also holds closed issues and unused fields, and its parsers take linear time. */
const EXPORT_MAX = 32 * 1024 * 1024;
const DELIMITERS = [',', ';', '\t', '|'];
const HEADER_LINES_MAX = 20;

const EXTENSIONS: ReadonlyMap<string, Format> = new Map([
  ['md', 'markdown'],
  ['markdown', 'markdown'],
  ['yaml', 'yaml'],
  ['yml', 'yaml'],
  ['json', 'json'],
  ['jsonl', 'jsonl'],
  ['ndjson', 'jsonl'],
  ['csv', 'csv'],
  ['tsv', 'csv'],
]);

/**
 * The format follows the extension of `fileName`; without a known one, what the text looks like. Never throws. The tasks may need those
 * in `otherIds`, which do not change their own ids.
 */
export function parseTasks(text: string, fileName: string, readCsv?: CsvReader, otherIds: readonly string[] = [], options: ReadOptions = {}): ParsedTasks {
  const diagnostics = new Diagnostics();
  const clean = unfenced(withoutEscapes(text.replace(/^\uFEFF+/, '').replace(/\r{1,2}\n|\r/g, '\n')));
  const format = formatOf(clean, fileName);
  const max = format === 'json' || format === 'jsonl' || format === 'csv' ? EXPORT_MAX : FILE_MAX;
  if (text.length > max)
    diagnostics.problem(0, `the file has ${text.length} characters, more than ${max}`, 'split it into several runs');
  else if (clean.trim() === '') diagnostics.problem(1, 'the file is empty', EXAMPLE);
  if (diagnostics.problems.length > 0) return { ok: false, problems: diagnostics.problems };
  try {
    return resultOf(settle(read(clean, format, readCsv, diagnostics), otherIds, diagnostics, [], options.directory), diagnostics, 'line');
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return {
      ok: false,
      problems: [{ line: 0, what: `the file is nested too deeply: ${clip(error.message)}`, todo: 'flatten it' }],
    };
  }
}

/** One task from the command line: `fix #12`, with the same attributes in parentheses as in a checklist. */
export function taskFromMessage(text: string): ParsedTasks {
  return tasksFromMessages([text]);
}

/**
 * Several messages are one list: they may need each other, and the tasks in `otherIds`, by id. The line of a problem is the position
 * of the message.
 */
export function tasksFromMessages(texts: readonly string[], otherIds: readonly string[] = [], directory = ''): ParsedTasks {
  const diagnostics = new Diagnostics();
  const drafts = texts.flatMap((text, i) => {
    const message = withoutEscapes(text).replace(/\r\n?/g, '\n').trim();
    if (message !== '') return [readMessage(message, i + 1, diagnostics)];
    diagnostics.problem(i + 1, 'the message is empty', "describe the task: -m 'fix #12'");
    return [];
  });
  return resultOf(settle(drafts, otherIds, diagnostics, otherIds, directory), diagnostics, 'message');
}

/** One task whose fields are taken literally: parentheses in its title name no attributes. It may need the tasks in `otherIds`. */
export function taskFromFields(fields: Fields, otherIds: readonly string[], directory = ''): ParsedTasks {
  const diagnostics = new Diagnostics();
  return resultOf(settle([newDraft(0, fields)], otherIds, diagnostics, otherIds, directory), diagnostics, 'message');
}

function resultOf(tasks: work.TaskSpec[], diagnostics: Diagnostics, unit: 'line' | 'message'): ParsedTasks {
  const { problems } = diagnostics;
  return problems.length > 0 ? { ok: false, problems } : { ok: true, tasks, notes: diagnostics.notes(unit) };
}

function read(text: string, format: Format, readCsv: CsvReader | undefined, diagnostics: Diagnostics): Draft[] {
  if (format === 'yaml') return readYaml(text, diagnostics);
  if (format === 'json') return readJson(text, diagnostics);
  if (format === 'jsonl') return readJsonLines(text, diagnostics);
  if (format !== 'csv') return readMarkdown(text, format === 'markdown', diagnostics);
  const rows = readCsv?.(text, delimiterOf(text, HEADER_LINES_MAX) ?? ',');
  if (Array.isArray(rows)) return readTable(rows, diagnostics);
  const { line, what, todo } = rows ?? { line: 0, what: 'no CSV reader was given', todo: 'pass one to parseTasks' };
  diagnostics.problem(line, what, todo);
  return [];
}

/** A list copied from a chat is often one code block. Its fence lines become blank, so that line numbers stay. */
function unfenced(text: string): string {
  const whole = text.trim();
  const start = whole.indexOf('\n');
  const end = whole.length - 4;
  if (!/^```\w*\n/.test(whole) || whole.indexOf('\n```', start) !== end) return text;
  return text.slice(0, text.indexOf('```')) + whole.slice(start, end);
}

function formatOf(text: string, fileName: string): Format {
  const known = EXTENSIONS.get(/\.([a-z0-9]{1,10})$/i.exec(fileName)?.[1]?.toLowerCase() ?? '');
  if (known !== undefined) return known;
  const start = text.trimStart();
  if (start.startsWith('{')) return 'json';
  if (start.startsWith('[') && /^(?:[{"[]|\]\s*$)/.test(start.slice(1).trimStart())) return 'json';
  if (!start.startsWith('|') && (/^sep=.\n/.test(start) || delimiterOf(start, 1) !== null)) return 'csv';
  const isYaml =
    /^(?:tasks:|-\s+(?:id|title|text|needs|claims|checks|agent|estimate|allow|repairs|capabilities|directory|summary|name|description)\s*:)/m;
  return isYaml.test(text) && !/^\s{0,40}[-*+] \[[ xX]\] /m.test(text) ? 'yaml' : 'text';
}

/** The delimiter that makes one of the first lines a header row of several columns. */
function delimiterOf(text: string, linesMax: number): string | null {
  for (const line of text.split('\n', linesMax)) {
    const splits = DELIMITERS.map((delimiter) => ({ delimiter, cells: line.split(delimiter) }));
    const found = splits.find(
      ({ cells }) => cells.length > 1 && isHeader(cells.filter((cell) => /^[\s"]*[\w ]+[\s"]*$/.test(cell.slice(0, 80)))),
    );
    if (found !== undefined) return found.delimiter;
  }
  return null;
}
