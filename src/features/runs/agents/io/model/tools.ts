/**
 * The tools of Skein's built-in model agent: list, read, search, edit, write and remove files in
 * one directory, read the attempt's attachments, and run commands. Results are size-limited text.
 * Errors are returned as results so that the model can correct its call.
 */
import { mkdirSync, realpathSync, rmSync, statSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import { type Static, type TObject, Type } from 'typebox';
import { callMemoryTool, MEMORY_TOOLS } from '../memory/tools.ts';
import { LINES_MAX, Search, showLines } from './file-views.ts';
import {
  FILE_BYTES_MAX,
  formatToolError,
  readTextFile,
  resolveInside,
  tryReadTextFile,
  walk,
  writeTextFile,
} from './files.ts';
import { replaceText, splitLines, withLineEndings } from './text-edit.ts';
import { parseArguments } from './tool-arguments.ts';

export interface ToolOutput {
  readonly ok: boolean;
  readonly text: string;
}

/**
 * A tool that the model can call. `says` is the description shown to the model, and `input` is the
 * schema of its arguments.
 */
export interface Tool {
  readonly says: string;
  readonly input: TObject;
  run(input: unknown): ToolOutput | Promise<ToolOutput>;
}

export interface Command {
  readonly command: string;
  /** Relative to the root. */
  readonly directory: string;
  /** Default: until the attempt ends. */
  readonly timeoutMs?: number;
}

export interface ToolContext {
  /** The root of the attempt's clone. */
  readonly root: string;
  readonly checks: readonly Command[];
  /** How many more checks the repository has. */
  readonly checksOmitted?: number | undefined;
  /** Runs a command in the checks' sandbox. Without it, there is neither `check` nor `shell`. */
  readonly runCommand?: RunCommand | undefined;
  readonly hasShell?: boolean | undefined;
  /** The model's context window in tokens. A result has at most half as many characters. */
  readonly window?: number | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
}

type RunCommand = (command: Command) => Promise<ToolOutput>;
type Tools = Readonly<Record<string, Tool>>;

const RESULT_CHARS_MAX = 24_000; // about 6,000 tokens
const ENTRIES_MAX = 500;
const SEARCHED_MAX = 20_000; // files per search
const REMOVED_FILES_NAMED = 5;
const SHELL_SECONDS = 120;

const closed = { additionalProperties: false } as const;
const Path = Type.String({
  minLength: 1,
  maxLength: 1024,
  description: 'relative to the repository root',
});
const Position = Type.Optional(Type.Integer());
const Query = Type.Optional(Type.String({ minLength: 1 }));

export function createModelTools(context: ToolContext): Tools {
  const root = realpathSync(context.root);
  const charsMax = Math.min(RESULT_CHARS_MAX, Math.floor((context.window ?? Infinity) / 2));
  const tools = {
    ...readingTools(root, context.env['SKEIN_ATTACHMENTS'], charsMax),
    ...writingTools(root, charsMax),
    ...commandTools({ ...context, root }, charsMax),
  };

  const socket = context.env['SKEIN_MEMORY_SOCKET'];
  if (socket === undefined) return tools;
  for (const { name, description, input } of MEMORY_TOOLS) {
    tools[name] = defineTool(description, input as TObject, async (args) =>
      limit(await callMemoryTool(socket, name, args), charsMax),
    );
  }
  return tools;
}

function readingTools(root: string, attachments: string | undefined, charsMax: number): Tools {
  const isAttached = (path: string): boolean =>
    attachments !== undefined && `${resolve(root, path)}/`.startsWith(`${attachments}/`);
  const resolveReadable = (path: string): string =>
    isAttached(path)
      ? resolveInside(realpathSync(attachments!), resolve(root, path))
      : resolveInside(root, path);
  // An attached log may be larger than a source file.
  const sizeLimit = (path: string): number => (isAttached(path) ? Infinity : FILE_BYTES_MAX);

  return {
    list: defineTool(
      'The files below a directory, without node_modules and .git.',
      Type.Object({ path: Type.Optional(Path) }, closed),
      ({ path = '.' }) => {
        const found: string[] = [];
        const isTruncated = walk(
          resolveInside(root, path),
          (file) => found.push(relative(root, file)) < ENTRIES_MAX,
        );
        if (isTruncated) found.push(`[the first ${ENTRIES_MAX}: name a directory]`);
        return limit(success(found.join('\n') || 'nothing is there'), charsMax);
      },
    ),
    read: defineTool(
      `A text file with line numbers, at most ${LINES_MAX} lines at once.`,
      Type.Object({ path: Path, from: Position, to: Position, column: Position }, closed),
      ({ path, ...range }) => {
        const { text, encoding } = readTextFile(resolveReadable(path), sizeLimit(path));
        return success(
          showLines(text, range, charsMax) +
            (encoding === 'utf8' ? '' : '\n[not UTF-8, shown as Latin-1]'),
        );
      },
    ),
    search: defineTool(
      'Lines that contain a text or match a pattern (a JavaScript regular expression), with lines of context.',
      Type.Object(
        {
          text: Query,
          pattern: Query,
          path: Type.Optional(Path),
          context: Type.Optional(Type.Integer({ minimum: 0, maximum: 50 })),
        },
        closed,
      ),
      ({ text, pattern, path = '.', context }) => {
        const wanted = pattern === undefined ? text : new RegExp(pattern);
        if (wanted === undefined) return failure('invalid arguments: give text or pattern');
        const search = new Search(wanted);
        const name = (file: string): string => (isAttached(path) ? file : relative(root, file));
        const start = resolveReadable(path);

        let files = 0;
        const isTruncated = statSync(start).isDirectory()
          ? walk(
              start,
              (file) =>
                search.add(name(file), tryReadTextFile(file, sizeLimit(path))?.text ?? '') &&
                ++files < SEARCHED_MAX,
            )
          : !search.add(name(start), readTextFile(start, sizeLimit(path)).text);
        return limit(
          success(
            search.format(context) +
              (isTruncated ? '\n[there may be more: narrow the search]' : ''),
          ),
          charsMax,
        );
      },
    ),
  };
}

function writingTools(root: string, charsMax: number): Tools {
  return {
    edit: defineTool(
      'Replaces a text in a file by another. The old text has to occur exactly once; with all: true, everywhere.',
      Type.Object(
        {
          path: Path,
          old: Type.String({ minLength: 1 }),
          new: Type.String(),
          all: Type.Optional(Type.Boolean()),
        },
        closed,
      ),
      ({ path, old, new: replacement, all = false }) => {
        const file = resolveInside(root, path);
        const { text, encoding } = readTextFile(file);
        const edit = replaceText(text, old, replacement, all);
        if (edit.kind === 'ambiguous') {
          return failure(
            `the old text occurs ${edit.count} times in ${path}: give more lines around it`,
          );
        }
        if (edit.kind === 'absent') {
          const range = {
            from: Math.max(1, edit.nearest - 2),
            to: edit.nearest + splitLines(old).length + 1,
          };
          return failure(
            `the old text is not in ${path}. The nearest lines:\n${showLines(text, range, charsMax)}`,
          );
        }
        if (edit.text === text) {
          return failure('the new text equals the old one, so nothing changed');
        }

        writeTextFile(file, { text: edit.text, encoding });
        return success(
          `replaced ${edit.count} in ${path}${edit.isExact ? '' : ', where the whitespace differed'}`,
        );
      },
    ),
    write: defineTool(
      'Creates or overwrites a file.',
      Type.Object({ path: Path, text: Type.String() }, closed),
      ({ path, text }) => {
        const file = resolveInside(root, path);
        const { text: before = '', encoding = 'utf8' } = tryReadTextFile(file) ?? {};
        const byteOrderMark =
          before.startsWith('\uFEFF') && !text.startsWith('\uFEFF') ? '\uFEFF' : '';
        mkdirSync(dirname(file), { recursive: true });
        writeTextFile(file, { text: withLineEndings(byteOrderMark + text, before), encoding });
        return success(`wrote ${path}`);
      },
    ),
    remove: defineTool('Removes a file.', Type.Object({ path: Path }, closed), ({ path }) => {
      rmSync(resolveInside(root, path));
      return success(`removed ${path}`);
    }),
  };
}

/** `check` is offered even without checks, so that all tasks of a run have the same prefix. */
function commandTools(
  { root, checks, checksOmitted = 0, runCommand, hasShell }: ToolContext,
  charsMax: number,
): Tools {
  if (runCommand === undefined) return {};
  const check = defineTool(
    'Runs the checks that the task lists. Takes no arguments.',
    Type.Object({}, closed),
    async () => {
      if (checks.length === 0) return failure('this task lists no commands, so nothing was run');

      // A check that already fails on the base must not hide the others.
      const failures: ToolOutput[] = [];
      const filesBefore = listFiles(root);
      for (const command of checks) {
        const { ok, text } = await runCommand(command);
        if (!ok) failures.push(failure(`${command.command} failed:\n${text}`));
      }
      const removed = formatRemoved(await removeCheckOutput(root, filesBefore, runCommand));

      const passed =
        checksOmitted === 0
          ? 'all of them pass'
          : `the listed checks pass; ${checksOmitted} more were not run`;
      if (failures.length === 0) return success(passed + removed);
      const reports = failures.map((output) => limit(output, charsMax / failures.length).text);
      if (failures.length < checks.length) reports.push('The other listed checks pass.');
      return failure(reports.join('\n\n') + removed);
    },
  );
  const shell = defineTool(
    `Runs a command with sh in the repository root, without network. It is stopped after ${SHELL_SECONDS} seconds by default.`,
    Type.Object(
      {
        command: Type.String({ minLength: 1 }),
        seconds: Type.Optional(Type.Integer({ minimum: 1, maximum: 3600 })),
      },
      closed,
    ),
    async ({ command, seconds = SHELL_SECONDS }) =>
      limit(await runCommand({ command, directory: '', timeoutMs: seconds * 1000 }), charsMax),
  );
  return hasShell === true ? { check, shell } : { check };
}

function listFiles(root: string): Set<string> {
  const files = new Set<string>();
  walk(root, (file) => files.add(relative(root, file)).size > 0);
  return files;
}

/**
 * Reports and logs would otherwise join the change. Ignored files stay, because they make the next
 * build faster.
 */
async function removeCheckOutput(
  root: string,
  filesBefore: ReadonlySet<string>,
  runCommand: RunCommand,
): Promise<string[]> {
  const created = [...listFiles(root)].filter((file) => !filesBefore.has(file));
  if (created.length === 0) return [];

  const { text } = await runCommand({
    command: 'git ls-files -z --others --exclude-standard',
    directory: '',
  });
  const untracked = new Set(text.split('\0'));
  const removed = created.filter((file) => untracked.has(file));
  for (const file of removed) rmSync(resolveInside(root, file));
  return removed;
}

/** The model may have wanted one of the files, such as a new snapshot. */
function formatRemoved(files: readonly string[]): string {
  if (files.length === 0) return '';
  const more =
    files.length > REMOVED_FILES_NAMED ? ` and ${files.length - REMOVED_FILES_NAMED} more` : '';
  return `\n[deleted what the checks created: ${files.slice(0, REMOVED_FILES_NAMED).join(', ')}${more}]`;
}

/** Creates a tool that validates its arguments, and returns errors as results. */
function defineTool<T extends TObject>(
  says: string,
  input: T,
  run: (input: Static<T>) => ToolOutput | Promise<ToolOutput>,
): Tool {
  return {
    says,
    input,
    run: async (value) => {
      try {
        return await run(parseArguments(input, value));
      } catch (error) {
        return failure(formatToolError(error as NodeJS.ErrnoException));
      }
    },
  };
}

const success = (text: string): ToolOutput => ({ ok: true, text });
const failure = (text: string): ToolOutput => ({ ok: false, text });

function limit({ ok, text }: ToolOutput, charsMax: number): ToolOutput {
  const half = Math.ceil(charsMax / 2);
  const omitted = text.length - 2 * half;
  return {
    ok,
    text:
      omitted <= 0
        ? text
        : `${text.slice(0, half)}\n[${omitted} characters left out]\n${text.slice(-half)}`,
  };
}
