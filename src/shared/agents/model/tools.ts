/**
 * The tools of Skein's built-in model agent: list, read, search, edit, write and remove files in one directory, and run the
 * task's checks. Paths cannot leave the directory or enter `.git`, even through symbolic links, except to read the attempt's
 * attachments. The model cannot run commands of its own. Results are size-limited text. Errors are returned as results so that the model can correct its call.
 */
import { execFile } from 'node:child_process';
import { lstatSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { type Static, type TObject, Type } from 'typebox';
import { Check, Errors } from 'typebox/value';
import { callMemoryTool, MEMORY_TOOLS } from '../memory/tools.ts';

export interface ToolOutput {
  readonly ok: boolean;
  readonly text: string;
}

/** A tool that the model can call. `says` is the description shown to the model, and `input` is the schema of its arguments. */
export interface Tool {
  readonly says: string;
  readonly input: TObject;
  run(input: unknown): ToolOutput | Promise<ToolOutput>;
}

export interface ToolContext {
  /** The root of the attempt's clone. */
  readonly root: string;
  /** The task's check commands. The caller passes none unless a sandbox stops them from writing outside the clone. */
  readonly checks: readonly string[];
  /** Offers the `check` tool even if `checks` is empty, so that all tasks of a run have the same tools. */
  readonly offersCheck?: boolean;
  readonly env: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
}

const RESULT_CHARS_MAX = 24_000; // about 6,000 tokens, so several results fit in any model's context
export const LINES_MAX = 400;
const LINE_CHARS_MAX = 500;
const ENTRIES_MAX = 500;
const MATCHES_MAX = 100;
const SEARCHED_MAX = 20_000; // files per search
const FILE_BYTES_MAX = 1024 * 1024; // larger files are assumed to be data rather than source
const CHECK_MS_MAX = 10 * 60_000;
const SKIPPED_NAMES = new Set(['.git', 'node_modules']);

const noExtraProperties = { additionalProperties: false } as const;
const Path = Type.String({ minLength: 1, maxLength: 1024, description: 'relative to the repository root' });
const Line = Type.Integer({ minimum: 1, maximum: 10_000_000 });
const Text = Type.String({ maxLength: FILE_BYTES_MAX });

export function createModelTools(context: ToolContext): Readonly<Record<string, Tool>> {
  const root = realpathSync(context.root);
  const resolvePath = (path: string): string => resolveInside(root, path);
  const attachments = context.env['SKEIN_ATTACHMENTS'];
  const isAttached = (path: string): boolean =>
    attachments !== undefined && `${resolve(root, path)}/`.startsWith(`${attachments}/`);
  const resolveReadable = (path: string): string =>
    isAttached(path) ? resolveInside(realpathSync(attachments!), resolve(root, path)) : resolvePath(path);
  // An attached log may be larger than a source file.
  const sizeLimit = (path: string): number => (isAttached(path) ? Infinity : FILE_BYTES_MAX);
  const tools: Record<string, Tool> = {
    list: defineTool(
      'The files below a directory, without node_modules and .git.',
      Type.Object({ path: Type.Optional(Path) }, noExtraProperties),
      ({ path = '.' }) => {
        const found: string[] = [];
        const isTruncated = walk(resolvePath(path), (file) => found.push(relative(root, file)) < ENTRIES_MAX);
        return success(
          `${found.join('\n')}${isTruncated ? `\n[the first ${ENTRIES_MAX}: name a directory]` : ''}` || 'nothing is there',
        );
      },
    ),
    read: defineTool(
      `A text file with line numbers, at most ${LINES_MAX} lines at once.`,
      Type.Object({ path: Path, from: Type.Optional(Line), to: Type.Optional(Line) }, noExtraProperties),
      ({ path, from = 1, to = from + LINES_MAX - 1 }) => {
        const lines = readTextFile(resolveReadable(path), sizeLimit(path)).split('\n');
        const last = Math.min(lines.length, to, from + LINES_MAX - 1);
        if (from > lines.length) return failure(`${path} has ${lines.length} lines`);
        const shown = lines.slice(from - 1, last).map((line, i) => `${from + i}\t${line.slice(0, LINE_CHARS_MAX)}`);
        return success(`${shown.join('\n')}\n[lines ${from} to ${last} of ${lines.length}]`);
      },
    ),
    search: defineTool(
      'Lines that contain this text exactly, as path:line: text.',
      Type.Object({ text: Type.String({ minLength: 1, maxLength: 500 }), path: Type.Optional(Path) }, noExtraProperties),
      ({ text, path = '.' }) => {
        const found: string[] = [];
        let files = 0;
        const searchFile = (file: string): boolean => {
          const content = (files += 1) > SEARCHED_MAX ? null : tryReadTextFile(file, sizeLimit(path));
          for (const [i, line] of (content ?? '').split('\n').entries())
            if (line.includes(text) && found.length < MATCHES_MAX)
              found.push(`${isAttached(path) ? file : relative(root, file)}:${i + 1}: ${line.trim().slice(0, LINE_CHARS_MAX)}`);
          return found.length < MATCHES_MAX && files <= SEARCHED_MAX;
        };
        const start = resolveReadable(path);
        const isTruncated = statSync(start).isDirectory() ? walk(start, searchFile) : void searchFile(start);
        return success(
          `${found.join('\n')}${isTruncated === true ? '\n[there may be more: name a directory]' : ''}` || 'no line contains it',
        );
      },
    ),
    edit: defineTool(
      'Replaces a text in a file by another. The old text has to occur exactly once, with its white space; with all: true, everywhere.',
      Type.Object(
        {
          path: Path,
          old: Type.String({ minLength: 1, maxLength: FILE_BYTES_MAX }),
          new: Text,
          all: Type.Optional(Type.Boolean()),
        },
        noExtraProperties,
      ),
      ({ path, old, new: replacement, all = false }) => {
        const file = resolvePath(path);
        const parts = readTextFile(file).split(old);
        if (parts.length === 1) return failure(`the old text is not in ${path}: read it again and copy it exactly`);
        if (parts.length > 2 && !all)
          return failure(`the old text occurs ${parts.length - 1} times in ${path}: give more lines around it`);
        writeFileSync(file, parts.join(replacement));
        return success(`replaced ${parts.length - 1} in ${path}`);
      },
    ),
    write: defineTool(
      'Creates or overwrites a file.',
      Type.Object({ path: Path, text: Text }, noExtraProperties),
      ({ path, text }) => {
        const file = resolvePath(path);
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, text);
        return success(`wrote ${path}`);
      },
    ),
    remove: defineTool('Removes a file.', Type.Object({ path: Path }, noExtraProperties), ({ path }) => {
      rmSync(resolvePath(path));
      return success(`removed ${path}`);
    }),
  };
  if (context.checks.length > 0 || context.offersCheck === true)
    tools.check = defineTool(
      'Runs the commands that must pass for this task, if the task lists any. Takes no arguments.',
      Type.Object({}, noExtraProperties),
      async () => {
        if (context.checks.length === 0) return failure('this task lists no commands, so nothing was run');
        for (const line of context.checks) {
          // oxlint-disable-next-line no-await-in-loop -- one after another, and not after one that failed
          const answer = await runCheckCommand(line, root, context);
          if (!answer.ok) return answer;
        }
        return success('all of them pass');
      },
    );
  // If the agent has access to Skein's shared memory, add the tools that use it.
  const socket = context.env['SKEIN_MEMORY_SOCKET'];
  if (socket !== undefined)
    for (const { name, description, input } of MEMORY_TOOLS)
      tools[name] = defineTool(description, input as TObject, (args) => callMemoryTool(socket, name, args));
  return tools;
}

/** Creates a tool that validates its arguments, limits the size of its result, and returns errors as results. */
function defineTool<T extends TObject>(
  description: string,
  input: T,
  run: (input: Static<T>) => ToolOutput | Promise<ToolOutput>,
): Tool {
  return {
    says: description,
    input,
    run: async (value) => {
      if (!Check(input, value)) {
        const [first] = Errors(input, value);
        return failure(`invalid arguments: ${first?.instancePath ?? ''} ${first?.message ?? ''}`.replaceAll(/\s+/g, ' '));
      }
      try {
        const { ok, text } = await run(value);
        return { ok, text: truncateMiddle(text) };
      } catch (error) {
        return failure(formatToolError(error as NodeJS.ErrnoException));
      }
    },
  };
}

const success = (text: string): ToolOutput => ({ ok: true, text });
const failure = (text: string): ToolOutput => ({ ok: false, text: truncateMiddle(text) });

function truncateMiddle(text: string): string {
  if (text.length <= RESULT_CHARS_MAX) return text;
  const half = RESULT_CHARS_MAX / 2;
  return `${text.slice(0, half)}\n[${text.length - RESULT_CHARS_MAX} characters left out]\n${text.slice(-half)}`;
}

class ToolError extends Error {}

function formatToolError(error: NodeJS.ErrnoException): string {
  if (error.code === 'ENOENT') return 'there is no such file';
  if (error.code === 'EISDIR' || error.code === 'ERR_FS_EISDIR') return 'that is a directory, not a file';
  return error instanceof ToolError ? error.message : `it failed: ${error.code ?? error.message}`;
}

/** Resolves `path`, which need not exist yet, through symbolic links. Throws if the result is outside `root` or inside `.git`. */
function resolveInside(root: string, path: string): string {
  const wanted = resolve(root, path);
  let existing = wanted;
  const rest: string[] = [];
  let real: string | null = null;
  while (real === null) {
    try {
      real = realpathSync(existing);
    } catch {
      // A write through a dangling link would create its target, which could be anywhere.
      if (lstatSync(existing, { throwIfNoEntry: false })?.isSymbolicLink() === true)
        throw new ToolError(`${path} is a broken symbolic link`);
      rest.unshift(basename(existing));
      existing = dirname(existing);
    }
  }
  const resolved = join(real, ...rest);
  const segments = relative(root, resolved).split(sep);
  if (segments[0] === '..' || (resolved !== root && !resolved.startsWith(root + sep)))
    throw new ToolError(`${path} is outside the repository`);
  if (segments.includes('.git')) throw new ToolError(`${path} belongs to git`);
  return resolved;
}

/** Calls `visit` for each file in name order until it returns false. Returns true if it stopped early. Does not follow links. */
function walk(directory: string, visit: (file: string) => boolean): boolean {
  for (const entry of readdirSync(directory, { withFileTypes: true }).toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    if (SKIPPED_NAMES.has(entry.name)) continue;
    const path = join(directory, entry.name);
    if (entry.isDirectory() ? walk(path, visit) : entry.isFile() && !visit(path)) return true;
  }
  return false;
}

function readTextFile(file: string, bytesMax: number = FILE_BYTES_MAX): string {
  const found = statSync(file);
  if (!found.isFile()) throw new ToolError('it is not a regular file');
  const { size } = found;
  if (size > bytesMax) throw new ToolError(`it has ${size} bytes, over ${bytesMax}`);
  const bytes = readFileSync(file);
  if (bytes.includes(0)) throw new ToolError('it is not a text file');
  return bytes.toString('utf8');
}

function tryReadTextFile(file: string, bytesMax: number): string | null {
  try {
    return readTextFile(file, bytesMax);
  } catch {
    return null;
  }
}

function runCheckCommand(line: string, cwd: string, { env, signal }: ToolContext): Promise<ToolOutput> {
  return new Promise((settle) => {
    const options = {
      cwd,
      env: { ...env },
      signal,
      timeout: CHECK_MS_MAX,
      maxBuffer: 64 * 1024 * 1024,
      killSignal: 'SIGKILL' as const,
    };
    execFile('sh', ['-c', line], options, (error, stdout, stderr) => {
      const output = `${stdout}\n${stderr}`.trim();
      settle(
        error === null ? success(output) : failure(`${line} failed (${error.code ?? error.signal ?? error.message}):\n${output}`),
      );
    });
  });
}
