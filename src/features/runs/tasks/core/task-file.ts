/**
 * Parses a task list into TaskSpecs, or into problems that name the line and the fix. This file
 * detects the format and calls the readers beside it. They produce "drafts": tasks whose ids and
 * dependencies are not yet resolved. The code does no I/O and never throws, because a task list is
 * often generated and may be malicious. An example of a list:
 *
 *   - [ ] fix the parser (id: parser, needs: lexer, claims: src/parser/**, checks: npm test, agent:
 *     claude, estimate: 5m) the lines below a task, including bullets, are its text
 *   - [x] a finished task is left out, and dependencies on it are fulfilled
 */
import type { work } from '../../contracts/index.ts';
import { type TaskReading, READINGS } from '../../contracts/task-readings.ts';
import { standardHeader, mappingProblem } from './columns.ts';
import { readJson, readJsonLines, readYaml } from './documents.ts';
import {
  clip,
  Diagnostics,
  type Draft,
  EXAMPLE,
  type Fields,
  newDraft,
  type ReadOptions,
  type TaskProblem,
  withoutEscapes,
} from './draft.ts';
import { readMessage } from './entry.ts';
import { type Folder, readFolderFiles } from './folder.ts';
import { listDrafts, type TaskListing } from './listing.ts';
import { readMarkdown } from './markdown.ts';
import { orderInSequence } from './phases.ts';
import { finalizeDrafts } from './finalize-drafts.ts';
import { isHeader, readTable, type Row } from './table.ts';

export type { TaskProblem };

/**
 * `listing` is set with `isPerTask`. `tasks` is then empty, because a task with a problem must not
 * reach a run.
 */
export type ParsedTasks =
  | {
      readonly ok: true;
      readonly tasks: work.TaskSpec[];
      readonly notes: string[];
      readonly listing?: TaskListing;
    }
  | { readonly ok: false; readonly problems: TaskProblem[] };

/** Splits CSV text into rows. The caller supplies it, because the CSV library needs Node. */
export type CsvReader = (text: string, delimiter: string) => Row[] | TaskProblem;

type Format = 'markdown' | 'text' | 'yaml' | 'json' | 'jsonl' | 'csv';

/**
 * The maximum length in characters: 10,000 tasks of 400 each. Even malicious YAML of this length
 * parses within seconds.
 */
const FILE_MAX = 4 * 1024 * 1024;
/**
 * A higher limit for JSON and CSV. A tracker's export includes closed issues and unused fields, and
 * these parsers take linear time.
 */
const EXPORT_MAX = 32 * 1024 * 1024;
const ONLY_TABLES = '--column applies only to CSV and to Markdown tables';
const DELIMITERS = [',', ';', '\t', '|'];
const HEADER_LINES_MAX = 20;
const FORMS: readonly TaskReading[] = ['checkboxes', 'headings', 'bullets', 'lines'];
const ORDERS: readonly TaskReading[] = ['ordered', 'unordered'];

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
 * Parses a task file. The format follows from the extension of `fileName`, or else from the
 * content. `otherIds` are the ids of the run's existing tasks. The new tasks may depend on them,
 * but are not renamed to avoid them. Never throws.
 */
export function parseTasks(
  text: string,
  fileName: string,
  readCsv?: CsvReader,
  otherIds: readonly string[] = [],
  options: ReadOptions = {},
): ParsedTasks {
  const diagnostics = new Diagnostics(options.isPerTask);
  const tooLong = (max: number): ParsedTasks =>
    parseFailure(
      0,
      `the file has ${text.length} characters, more than ${max}`,
      'split it into several runs',
    );
  if (text.length > EXPORT_MAX) return tooLong(EXPORT_MAX);
  const clean = stripCodeFence(normalizeText(text));
  const format = detectFormat(clean, fileName, options);
  if (text.length > FILE_MAX && format !== 'json' && format !== 'jsonl' && format !== 'csv') {
    return tooLong(FILE_MAX);
  }
  if (clean.trim() === '') return parseFailure(1, 'the file is empty', EXAMPLE);
  const forms = FORMS.filter((form) => options.readAs?.includes(form));
  if (forms.length > 0 && format !== 'markdown' && format !== 'text') {
    return parseFailure(
      0,
      `--read-as ${forms[0]} applies only to Markdown and plain text`,
      'leave it out',
    );
  }
  if (
    Object.keys(options.columns ?? {}).length > 0 &&
    (format === 'yaml' || format === 'json' || format === 'jsonl')
  ) {
    return parseFailure(0, ONLY_TABLES, 'leave it out');
  }
  return draftsToTasks(
    () => readByFormat(clean, format, readCsv, options, diagnostics),
    otherIds,
    options,
    diagnostics,
  );
}

/** Parses a folder with one task per file, as the Backlog.md tool keeps it. */
export function parseFolder(
  { files, notes }: Folder,
  otherIds: readonly string[] = [],
  options: ReadOptions = {},
): ParsedTasks {
  const form = FORMS.find((one) => options.readAs?.includes(one));
  if (form !== undefined) {
    return parseFailure(
      0,
      `--read-as ${form} does not apply to a folder, whose files are one task each`,
      'name one file',
    );
  }
  if (Object.keys(options.columns ?? {}).length > 0) {
    return parseFailure(0, ONLY_TABLES, 'leave it out');
  }
  const diagnostics = new Diagnostics(options.isPerTask);
  for (const [names, reason] of notes) diagnostics.note(0, `${clip(names)}: ${reason}`);
  const normalized = files.map((file) => ({ ...file, text: normalizeText(file.text) }));
  return draftsToTasks(
    () => readFolderFiles(normalized, options, diagnostics),
    otherIds,
    options,
    diagnostics,
  );
}

/** Validates `--read-as`, reads the drafts and turns them into final tasks. */
function draftsToTasks(
  readDrafts: () => Draft[],
  otherIds: readonly string[],
  options: ReadOptions,
  diagnostics: Diagnostics,
): ParsedTasks {
  const { readAs = [], directory } = options;
  const unknown = readAs.find((one) => !READINGS.includes(one));
  if (unknown !== undefined) {
    return parseFailure(
      0,
      `\`${clip(unknown)}\` is not a reading`,
      `use one of ${READINGS.join(', ')}`,
    );
  }
  const conflicting = [FORMS, ORDERS]
    .map((kind) => kind.filter((one) => readAs.includes(one)))
    .find(({ length }) => length > 1);
  if (conflicting !== undefined) {
    return parseFailure(
      0,
      `--read-as names both ${conflicting[0]} and ${conflicting[1]}`,
      'keep one of them',
    );
  }
  const invalid = mappingProblem(options);
  if (invalid !== null) return { ok: false, problems: [invalid] };
  try {
    const drafts = readDrafts();
    if (readAs.includes('ordered')) orderInSequence(drafts);
    if (readAs.includes('unordered')) for (const draft of drafts) draft.after = [];
    const finalize = (): work.TaskSpec[] =>
      finalizeDrafts(drafts, otherIds, diagnostics, [], directory, options);
    if (!diagnostics.isPerTask) return toParsedTasks(finalize(), diagnostics, 'line');
    const listing = listDrafts(drafts, finalize, diagnostics);
    const parsed = toParsedTasks([], diagnostics, 'line');
    return parsed.ok ? { ...parsed, listing } : parsed;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return parseFailure(0, `the file is nested too deeply: ${clip(error.message)}`, 'flatten it');
  }
}

function parseFailure(line: number, what: string, todo: string): ParsedTasks {
  return { ok: false, problems: [{ line, what, todo }] };
}

function normalizeText(text: string): string {
  // `copy a+b` on Windows ends a file with Ctrl-Z.
  const content = text.endsWith('\u001A') ? text.slice(0, -1) : text;
  return withoutEscapes(content.replace(/^\uFEFF+/, '').replace(/\r{1,2}\n|\r/g, '\n'));
}

/**
 * Parses messages from the command line, such as `fix #12`, as one list. They may have attributes
 * in parentheses, and may depend on each other and on the tasks in `otherIds`. The `line` of a
 * problem is the position of its message.
 */
export function tasksFromMessages(
  texts: readonly string[],
  otherIds: readonly string[] = [],
  directory = '',
): ParsedTasks {
  const diagnostics = new Diagnostics();
  const drafts = texts.flatMap((text, i) => {
    const message = withoutEscapes(text).replace(/\r\n?/g, '\n').trim();
    if (message !== '') return [readMessage(message, i + 1, diagnostics)];
    diagnostics.problem(i + 1, 'the message is empty', "describe the task: -m 'fix #12'");
    return [];
  });
  return toParsedTasks(
    finalizeDrafts(drafts, otherIds, diagnostics, otherIds, directory),
    diagnostics,
    'message',
  );
}

/**
 * Builds one task from literal fields, so parentheses in its title are not parsed as attributes. It
 * may depend on the tasks in `otherIds`.
 */
export function taskFromFields(
  fields: Fields,
  otherIds: readonly string[],
  directory = '',
): ParsedTasks {
  const diagnostics = new Diagnostics();
  return toParsedTasks(
    finalizeDrafts([newDraft(0, fields)], otherIds, diagnostics, otherIds, directory),
    diagnostics,
    'message',
  );
}

function toParsedTasks(
  tasks: work.TaskSpec[],
  diagnostics: Diagnostics,
  unit: 'line' | 'message',
): ParsedTasks {
  const problems = diagnostics.problems.map((problem) => ({
    ...problem,
    ...diagnostics.locate(problem.line),
  }));
  return problems.length > 0
    ? { ok: false, problems }
    : { ok: true, tasks, notes: diagnostics.notes(unit) };
}

function readByFormat(
  text: string,
  format: Format,
  readCsv: CsvReader | undefined,
  options: ReadOptions,
  diagnostics: Diagnostics,
): Draft[] {
  if (format === 'yaml') return readYaml(text, options, diagnostics);
  if (format === 'json') return readJson(text, options, diagnostics);
  if (format === 'jsonl') return readJsonLines(text, options, diagnostics);
  if (format !== 'csv') return readMarkdown(text, format === 'markdown', options, diagnostics);
  const rows = readCsv?.(text, detectDelimiter(text, HEADER_LINES_MAX, options) ?? ',');
  if (Array.isArray(rows)) return readTable(rows, options, diagnostics);
  const { line, what, todo } = rows ?? {
    line: 0,
    what: 'no CSV reader was given',
    todo: 'pass one to parseTasks',
  };
  diagnostics.problem(line, what, todo);
  return [];
}

/**
 * Unwraps a text that is a single code block, as a list copied from a chat often is. Line numbers
 * are preserved.
 */
function stripCodeFence(text: string): string {
  const whole = text.trim();
  const start = whole.indexOf('\n');
  const end = whole.length - 4;
  if (!/^```\w*\n/.test(whole) || whole.indexOf('\n```', start) !== end) return text;
  return text.slice(0, text.indexOf('```')) + whole.slice(start, end);
}

function detectFormat(text: string, fileName: string, options: ReadOptions): Format {
  const known = EXTENSIONS.get(/\.([a-z0-9]{1,10})$/i.exec(fileName)?.[1]?.toLowerCase() ?? '');
  if (known !== undefined) return known;
  const start = text.trimStart();
  if (start.startsWith('{')) return 'json';
  if (start.startsWith('[') && /^(?:[{"[]|\]\s*$)/.test(start.slice(1).trimStart())) return 'json';
  if (
    !start.startsWith('|') &&
    (/^sep=.\n/.test(start) || detectDelimiter(start, 1, options) !== null)
  ) {
    return 'csv';
  }
  const isYaml =
    /^(?:tasks:|-\s+(?:id|title|text|needs|claims|checks|agent|estimate|allow|repairs|capabilities|directory|summary|name|description)\s*:)/m;
  return isYaml.test(text) && !/^\s{0,40}[-*+] \[[ xX]\] /m.test(text) ? 'yaml' : 'text';
}

/**
 * Returns the delimiter that splits one of the first lines into a header row of several columns, or
 * null.
 */
function detectDelimiter(text: string, linesMax: number, options: ReadOptions): string | null {
  for (const line of text.split('\n', linesMax)) {
    const splits = DELIMITERS.map((delimiter) => ({ delimiter, cells: line.split(delimiter) }));
    const isName = (cell: string): boolean =>
      /^[\s"]*[\w ]+[\s"]*$/.test(standardHeader(cell.slice(0, 200), options).slice(0, 80));
    const found = splits.find(
      ({ cells }) => cells.length > 1 && isHeader(cells.filter(isName), options),
    );
    if (found !== undefined) return found.delimiter;
  }
  return null;
}
