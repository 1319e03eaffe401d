/**
 * Reads the tasks of a run from its task file or folder, from the `-m` messages of the command
 * line, and from the tasks passed through the API. The parsers report each error as a
 * `TaskProblem`, which has a line, a message (`what`) and a remedy (`todo`).
 */
import { createReadStream, existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { isAbsolute, join, relative, resolve } from 'node:path';
import {
  decodeText,
  EncodingError,
  NOT_UTF8,
  SAVE_AS_UTF8,
} from '../../../core/kernel/decode-text.ts';
import type { work } from '../contracts/index.ts';
import type { ReadOptions } from './core/draft.ts';
import type { Folder } from './core/folder.ts';
import type { ParsedTasks, TaskProblem } from './core/task-file.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { RunRequest } from '../types.ts';
import { readFolder } from './task-folder.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';

export interface Tasks {
  readonly list: readonly work.TaskSpec[];
  readonly notes: readonly string[];
}

// More than the parser accepts in any encoding, and less than a string can hold.
const BYTES_MAX = 128 * 1024 * 1024;

/**
 * Reads all tasks of a request. When tasks are added to a live run, `otherIds` are the ids of its
 * existing tasks, on which the new tasks may depend. `directory` is the run's working directory,
 * relative to the top of the repository.
 */
export async function readTasks(
  request: Pick<
    RunRequest,
    'cwd' | 'tasksFile' | 'messages' | 'readAs' | 'columns' | 'statuses' | 'tasks'
  > &
    Pick<ReadOptions, 'hasStableIds' | 'onOrigin'>,
  otherIds: readonly string[] = [],
  directory = '',
): Promise<Outcome<Tasks>> {
  const list: work.TaskSpec[] = [];
  const notes: string[] = [];

  if (request.tasksFile !== null) {
    const isPiped = request.tasksFile === '-';
    const path = resolve(request.cwd, request.tasksFile);
    let shown = request.tasksFile;
    if (isPiped) shown = 'standard input';
    else if (!isAbsolute(shown)) shown = relative(request.cwd, path) || '.';

    const { readAs, columns, statuses, hasStableIds, onOrigin } = request;
    const options = { readAs, columns, statuses, directory, hasStableIds, onOrigin };
    const read = await parseSource(isPiped ? null : path, shown, otherIds, options);
    if (!read.ok) return read;
    const parsed = read.value;
    if (!parsed.ok) return refuseFile(parsed.problems, shown, request.cwd, isPiped);
    list.push(...parsed.tasks);
    notes.push(...parsed.notes);
  }

  if (request.messages.length > 0) {
    const { tasksFromMessages } = await import('./core/task-file.ts');
    const ids = list.map((task) => task.id);
    const parsed = tasksFromMessages(request.messages, ids, directory);
    if (!parsed.ok) {
      const todo = [...new Set(parsed.problems.map((problem) => problem.todo))].join('; ');
      return refuse({
        kind: 'usage',
        what: parsed.problems.map(({ what }) => what).join('; '),
        next: todo,
      });
    }
    list.push(...parsed.tasks);
    notes.push(...parsed.notes);
  }

  for (const given of request.tasks ?? []) {
    const { id, title, text, needs, files: claims, capabilities, attributes = {} } = given;
    const { inherited, isFollowUp, hasReply, continues } = given;
    const { taskFromFields } = await import('./core/task-file.ts');
    const ids = list.map((task) => task.id);
    if (id !== undefined && ids.includes(id)) {
      return refuse({
        kind: 'usage',
        what: `two tasks have the id ${id}`,
        next: 'give each its own id',
      });
    }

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
    if (!parsed.ok) {
      return refuse({
        kind: 'usage',
        what: parsed.problems.map(({ what }) => what).join('; '),
        next: parsed.problems[0]!.todo,
      });
    }

    for (const task of parsed.tasks) {
      const spec = { ...task };
      if (inherited) spec.inherited = inherited;
      if (isFollowUp === true) spec.isFollowUp = isFollowUp;
      if (hasReply === true) spec.hasReply = hasReply;
      if (continues) spec.continues = { ...continues, task: task.id };
      list.push(spec);
    }
  }

  return { ok: true, value: { list, notes } };
}

function refuseFile(
  problems: readonly TaskProblem[],
  shown: string,
  cwd: string,
  isPiped: boolean,
): Outcome<never> {
  const details = problems.map((problem) => formatProblem(problem, shown));
  // A draft replaces no file, and `tasks.md` may be the refused file itself.
  const out = existsSync(join(cwd, 'tasks.md')) ? ' --out drafted-tasks.md' : '';
  const from = isPiped ? '-' : shellWord(shown);
  const draft = `skein plan --from ${from}${out} --agent <agent>`;

  if (problems.some(({ isProse }) => isProse)) {
    const next = `have an agent draft the tasks: ${draft}`;
    return refuse({
      kind: 'missing',
      what: `the tasks of ${shown} are not clear, so nothing was started`,
      details,
      next,
    });
  }

  let next = `correct ${shown}; nothing was started`;
  const isDocument = /\.(?:md|markdown|txt|rst|adoc)$/i.test(shown);
  if (isDocument) next += `. To draft tasks from a specification: ${draft}`;
  return refuse({ kind: 'missing', what: `${shown} cannot be used as a task file`, details, next });
}

/**
 * Reads and parses a task file or folder, or standard input if `path` is null. `shown` is its name
 * in messages.
 */
export async function parseSource(
  path: string | null,
  shown: string,
  otherIds: readonly string[],
  options: ReadOptions,
): Promise<Outcome<ParsedTasks>> {
  let source: Buffer | Folder | TaskProblem;
  try {
    if (path !== null && (await stat(path)).isDirectory()) source = readFolder(path);
    else source = await readBounded(path ?? process.stdin);
  } catch (error) {
    const failure = error as NodeJS.ErrnoException;
    let what = `the task file ${shown} cannot be read: ${failure.message}`;
    if (failure.code === 'ENOENT' && failure.path === path) what = `there is no task file ${path}`;
    return refuse({
      kind: 'missing',
      what,
      next: "correct the path, or give the task directly: skein run -m 'fix the parser' --agent <agent>",
    });
  }

  if (Buffer.isBuffer(source)) {
    return { ok: true, value: await parseTaskFile(source, shown, otherIds, options) };
  }
  if ('files' in source) {
    const { parseFolder } = await import('./core/task-file.ts');
    return { ok: true, value: parseFolder(source, otherIds, options) };
  }
  return { ok: true, value: { ok: false, problems: [source] } };
}

export function formatProblem({ file, line, what, todo }: TaskProblem, shown: string): string {
  const path = file === undefined ? shown : join(shown, file);
  const place = line > 0 ? `${path}:${line}` : path;
  return `${place}: ${what}; ${todo}`;
}

/** Reads up to `BYTES_MAX`, so that an endless pipe or device is rejected too. */
async function readBounded(
  source: string | AsyncIterable<Buffer | string>,
): Promise<Buffer | TaskProblem> {
  const tooLarge = {
    line: 0,
    what: `the file has more than ${BYTES_MAX} bytes`,
    todo: 'split it into several runs',
  };
  if (typeof source === 'string' && (await stat(source)).size > BYTES_MAX) return tooLarge;

  const chunks: Buffer[] = [];
  let size = 0;
  const stream: AsyncIterable<Buffer | string> =
    typeof source === 'string' ? createReadStream(source, { highWaterMark: 1 << 20 }) : source;
  for await (const chunk of stream) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    chunks.push(bytes);
    size += bytes.length;
    if (size > BYTES_MAX) return tooLarge;
  }
  return Buffer.concat(chunks);
}

/** Parses a task file in any supported format. */
export async function parseTaskFile(
  bytes: Buffer,
  fileName: string,
  otherIds: readonly string[] = [],
  options: ReadOptions = {},
): Promise<ParsedTasks> {
  const parseFailure = (line: number, what: string, todo: string): ParsedTasks => ({
    ok: false,
    problems: [{ line, what, todo }],
  });
  if (bytes.length > BYTES_MAX) {
    return parseFailure(
      0,
      `the file has ${bytes.length} bytes, more than ${BYTES_MAX}`,
      'split it into several runs',
    );
  }

  let text: string;
  try {
    text = decodeText(bytes, fileName);
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return parseFailure(
      error.line,
      NOT_UTF8,
      `${SAVE_AS_UTF8}. Export a spreadsheet as "CSV UTF-8"`,
    );
  }

  const [{ parseTasks }, { readCsv }] = await Promise.all([
    import('./core/task-file.ts'),
    import('./task-csv.ts'),
  ]);
  return parseTasks(text, fileName, readCsv, otherIds, options);
}
