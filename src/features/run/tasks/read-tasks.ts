/**
 * Reads the tasks of a run from its task file or folder, from the `-m` messages of the command line, and from the tasks passed
 * through the API. The parsers report each error as a `TaskProblem`, which has a line, a message (`what`) and a remedy (`todo`).
 */
import { isUtf8 } from 'node:buffer';
import { createReadStream, readdirSync, readFileSync, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, isAbsolute, join, relative, resolve } from 'node:path';
import type { work } from '../../../core/contracts/index.ts';
import { type ReadOptions, TASKS_MAX } from './core/draft.ts';
import type { FolderFile, ParsedTasks, TaskProblem } from './core/task-file.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { RunRequest } from '../types.ts';

export interface Tasks {
  readonly list: readonly work.TaskSpec[];
  readonly notes: readonly string[];
}

const BYTES_MAX = 128 * 1024 * 1024; // more than the parser accepts in any encoding, and less than a string can hold
const FILES_MAX = 2 * TASKS_MAX;
const FOLDER_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Reads all tasks of a request. When tasks are added to a live run, `otherIds` are the ids of its existing tasks, on which the
 * new tasks may depend. `directory` is the run's working directory, relative to the top of the repository.
 */
export async function readTasks(
  request: Pick<RunRequest, 'cwd' | 'tasksFile' | 'messages' | 'readAs' | 'tasks'> &
    Pick<ReadOptions, 'hasStableIds' | 'onOrigin'>,
  otherIds: readonly string[] = [],
  directory = '',
): Promise<Outcome<Tasks>> {
  const list: work.TaskSpec[] = [];
  const notes: string[] = [];
  if (request.tasksFile !== null) {
    const isPiped = request.tasksFile === '-';
    const path = resolve(request.cwd, request.tasksFile);
    const shown = isPiped
      ? 'standard input'
      : isAbsolute(request.tasksFile)
        ? request.tasksFile
        : relative(request.cwd, path) || '.';
    const options = { readAs: request.readAs, directory, hasStableIds: request.hasStableIds, onOrigin: request.onOrigin };
    let source: Buffer | FolderFile[] | TaskProblem;
    try {
      if (!isPiped && (await stat(path)).isDirectory()) source = readFolder(path);
      else source = await readBounded(isPiped ? process.stdin : path);
    } catch (error) {
      return refuse(
        'missing',
        (error as NodeJS.ErrnoException).code === 'ENOENT' && (error as NodeJS.ErrnoException).path === path
          ? `there is no task file ${path}`
          : `the task file ${shown} cannot be read: ${(error as Error).message}`,
        [],
        "correct the path, or give the task directly: skein run -m 'fix the parser' --agent <agent>",
      );
    }
    let parsed: ParsedTasks;
    if (Buffer.isBuffer(source)) parsed = await parseTaskFile(source, shown, otherIds, options);
    else if (Array.isArray(source)) parsed = (await import('./core/task-file.ts')).parseFolder(source, otherIds, options);
    else parsed = { ok: false, problems: [source] };
    if (!parsed.ok) {
      const details = parsed.problems.map(
        ({ file, line, what, todo }) =>
          `${file === undefined ? shown : join(shown, file)}${line > 0 ? `:${line}` : ''}: ${what}; ${todo}`,
      );
      return refuse('missing', `${shown} cannot be used as a task file`, details, `correct ${shown}; nothing was started`);
    }
    list.push(...parsed.tasks);
    notes.push(...parsed.notes);
  }
  if (request.messages.length > 0) {
    const { tasksFromMessages } = await import('./core/task-file.ts');
    const parsed = tasksFromMessages(
      request.messages,
      list.map((task) => task.id),
      directory,
    );
    if (!parsed.ok) {
      const todo = [...new Set(parsed.problems.map((problem) => problem.todo))].join('; ');
      return refuse('usage', parsed.problems.map(({ what }) => what).join('; '), [], todo);
    }
    list.push(...parsed.tasks);
    notes.push(...parsed.notes);
  }
  for (const { id, title, text, needs, files: claims, capabilities, attributes = {} } of request.tasks ?? []) {
    const { taskFromFields } = await import('./core/task-file.ts');
    const ids = list.map((task) => task.id);
    if (id !== undefined && ids.includes(id)) return refuse('usage', `two tasks have the id ${id}`, [], 'give each its own id');
    // The API's attribute `mends` is called `repairs` in a task file.
    const { mends: repairs, ...others } = attributes;
    const fields = {
      id,
      title: title.toWellFormed(),
      text: text?.toWellFormed(),
      needs,
      claims,
      capabilities,
      repairs,
      ...others,
    };
    const parsed = taskFromFields(fields, ids, directory);
    if (!parsed.ok) return refuse('usage', parsed.problems.map(({ what }) => what).join('; '), [], parsed.problems[0]!.todo);
    list.push(...parsed.tasks);
  }
  return { ok: true, value: { list, notes } };
}

/** Reads up to `BYTES_MAX`, so that an endless pipe or device is rejected too. */
async function readBounded(source: string | AsyncIterable<Buffer | string>): Promise<Buffer | TaskProblem> {
  const tooLarge = { line: 0, what: `the file has more than ${BYTES_MAX} bytes`, todo: 'split it into several runs' };
  if (typeof source === 'string' && (await stat(source)).size > BYTES_MAX) return tooLarge;
  const chunks: Buffer[] = [];
  let size = 0;
  const stream: AsyncIterable<Buffer | string> =
    typeof source === 'string' ? createReadStream(source, { highWaterMark: 1 << 20 }) : source;
  for await (const chunk of stream) {
    chunks.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
    if ((size += chunks.at(-1)!.length) > BYTES_MAX) return tooLarge;
  }
  return Buffer.concat(chunks);
}

/**
 * Reads the Markdown files of a folder. It also supports the layout of the Backlog.md tool, which keeps open tasks in `tasks/`
 * and finished tasks in `completed/`. Finished tasks are read because open tasks may name them as dependencies.
 */
function readFolder(path: string): FolderFile[] | TaskProblem {
  const isFolder = (name: string): boolean => statSync(join(path, name), { throwIfNoEntry: false })?.isDirectory() === true;
  const tasks = isFolder('tasks') ? 'tasks' : '.';
  const completed = tasks === 'tasks' ? 'completed' : basename(path) === 'tasks' ? '../completed' : null;
  const namesIn = (folder: string): string[] =>
    readdirSync(join(path, folder))
      .filter((name) => /^[^.].*\.(?:md|markdown)$/i.test(name))
      .toSorted(new Intl.Collator('en', { numeric: true }).compare)
      .map((name) => join(folder, name));
  const open = namesIn(tasks);
  const names = [...open, ...(completed !== null && isFolder(completed) ? namesIn(completed) : [])];
  const tooLarge = (what: string): TaskProblem => ({
    line: 0,
    what: `the folder has more than ${what}`,
    todo: 'split it into several runs',
  });
  if (names.length > FILES_MAX) return tooLarge(`${FILES_MAX} Markdown files`);
  const files: FolderFile[] = [];
  let size = 0;
  for (const [i, name] of names.entries()) {
    const entry = statSync(join(path, name));
    if (!entry.isFile()) continue;
    if ((size += entry.size) > FOLDER_BYTES_MAX) return tooLarge(`${FOLDER_BYTES_MAX} bytes of Markdown`);
    const text = decodeText(readFileSync(join(path, name)))?.text;
    if (text === undefined)
      return { file: name, line: 0, what: 'the file is not text in UTF-8 or UTF-16', todo: 'save it as UTF-8 text' };
    files.push({ name, text, isCompleted: i >= open.length });
  }
  return files;
}

/** Parses a task file in any supported format and encoding. */
export async function parseTaskFile(
  bytes: Buffer,
  fileName: string,
  otherIds: readonly string[] = [],
  options: ReadOptions = {},
): Promise<ParsedTasks> {
  const parseFailure = (what: string, todo: string): ParsedTasks => ({ ok: false, problems: [{ line: 0, what, todo }] });
  if (bytes.length > BYTES_MAX)
    return parseFailure(`the file has ${bytes.length} bytes, more than ${BYTES_MAX}`, 'split it into several runs');
  const decoded = decodeText(bytes);
  if (decoded === null)
    return parseFailure('the file is not text in UTF-8 or UTF-16', 'save it as UTF-8 text, or export it as CSV');
  const [{ parseTasks }, { readCsv }] = await Promise.all([import('./core/task-file.ts'), import('./task-csv.ts')]);
  const { text, encoding } = decoded;
  const parsed = parseTasks(text, fileName, readCsv, otherIds, options);
  if (!parsed.ok || encoding !== 'windows-1252') return parsed;
  return { ...parsed, notes: [`${fileName} is not valid UTF-8 and is read as Windows-1252`, ...parsed.notes] };
}

/** Decodes a text file in its detected encoding, or returns null for a binary file. */
export function decodeText(bytes: Buffer): { readonly text: string; readonly encoding: string } | null {
  const encoding = detectEncoding(bytes);
  if (encoding === null) return null;
  // DOS editors end a file with Ctrl-Z.
  const hasEndMark = bytes.at(-1) === 0x1a && !encoding.startsWith('utf-16');
  return { text: new TextDecoder(encoding).decode(hasEndMark ? bytes.subarray(0, -1) : bytes), encoding };
}

/**
 * Detects the encoding, or returns null for a binary file. PowerShell's `>` writes UTF-16, and Excel's CSV uses the Windows code
 * page.
 */
function detectEncoding(bytes: Buffer): 'utf-8' | 'utf-16le' | 'utf-16be' | 'windows-1252' | null {
  // Recognise UTF-16 by a byte order mark, or by zeros in alternating positions among the first four bytes.
  const [a, b, c, d] = bytes;
  if ((a === 0 && b === 0) || (c === 0 && d === 0)) return null; // UTF-32 or binary data
  if ((a === 0xff && b === 0xfe) || (b === 0 && d === 0)) return 'utf-16le';
  if ((a === 0xfe && b === 0xff) || (a === 0 && c === 0)) return 'utf-16be';
  if (isUtf8(bytes)) return 'utf-8';
  return bytes.includes(0) ? null : 'windows-1252';
}
