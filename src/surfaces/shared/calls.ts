/**
 * Runs `skein` commands as child processes on behalf of a server (HTTP, MCP or A2A). A request then
 * behaves exactly like the command. `Calls.end` stops the commands that are still running.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { readProcessIdentity, type ProcessIdentity } from '../../platform/index.ts';
import { type Parsed, RUN } from './flags.ts';

export interface Call {
  /**
   * Resolves with the command's JSON output, or with its last error output and exit code if it
   * printed none.
   */
  readonly document: Promise<string>;
  /** Resolves with the run's number as soon as the command reports one. */
  readonly run: Promise<string>;
  /** Terminates the command. An interrupted run can be resumed. */
  readonly stop: () => void;
}

interface Event {
  readonly run?: string | null;
  readonly type?: string;
}

const BIN = fileURLToPath(
  new URL(`../cli/bin.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url),
);

/** The arguments with which Node runs this installation's `skein`. */
export function cliArguments(args: readonly string[]): string[] {
  return [...process.execArgv, BIN, ...args];
}

export class Calls {
  readonly #cwd: string;
  readonly #variables: NodeJS.ProcessEnv;
  readonly #open = new Set<ChildProcess>();

  /**
   * With `isForClient`, a program asks for the commands instead of a person, and runs have a daily
   * budget by default.
   */
  constructor(cwd: string, { isForClient = false }: { readonly isForClient?: boolean } = {}) {
    this.#cwd = cwd;
    this.#variables = { SKEIN_OUTPUT: undefined, SKEIN_FOR_CLIENT: isForClient ? '1' : undefined };
  }

  /**
   * Starts a command. `onLine` receives each line of its standard error, and also the parsed line
   * as `event` if it is JSON.
   *
   * `stdin` is the command's standard input. It may be a function that returns the input, which
   * lets the caller store the child's process identity before the child starts work. That identity
   * is null if the child has already exited. If this process dies before the function resolves, the
   * child reads empty input.
   */
  start(
    args: readonly string[],
    onLine: (line: string, event: Event | null) => void = () => {},
    stdin: string | ((identity: ProcessIdentity | null) => Promise<string>) = '',
    env: NodeJS.ProcessEnv = process.env,
  ): Call {
    const child = spawn(process.execPath, cliArguments(args), {
      cwd: this.#cwd,
      env: { ...env, ...this.#variables },
    });
    // A child that exits without reading its input reports the reason itself.
    child.stdin.on('error', () => {});
    if (typeof stdin === 'string') {
      child.stdin.end(stdin);
    } else {
      stdin(readProcessIdentity(child.pid ?? 0)).then(
        (text) => child.stdin.end(text),
        () => child.kill('SIGTERM'),
      );
    }
    this.#open.add(child);
    let out = '';
    let partialLine = '';
    let resolveRun: (run: string) => void = () => {};
    const run = new Promise<string>((resolve) => (resolveRun = resolve));
    child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      const lines = (partialLine + text).split('\n');
      partialLine = lines.pop()!;
      for (const line of lines) {
        const event = parseJson(line, null) as Event | null;
        if (typeof event?.run === 'string') resolveRun(event.run);
        onLine(line, event);
      }
    });
    const document = new Promise<string>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code) => {
        this.#open.delete(child);
        resolve(out === '' ? `${partialLine}\nskein exited with code ${code}` : out);
      });
    });
    return { document, run, stop: () => void child.kill('SIGTERM') };
  }

  async end(): Promise<void> {
    await Promise.all(
      [...this.#open].map(
        (child) => new Promise((resolve) => child.once('close', resolve).kill('SIGTERM')),
      ),
    );
  }
}

/**
 * Encodes a client's task texts as JSON for the standard input of `skein run -`, where they stay
 * plain text. They must not go on the command line. There, a task's text can name a check in
 * parentheses, and that check would be executed as a shell command.
 */
export function encodeTasks(texts: readonly string[], ids: readonly string[] = []): string {
  return JSON.stringify(
    texts.map((each, i) => {
      const [title, ...text] = each.trim().split('\n');
      return {
        ...(ids[i] === undefined ? {} : { id: ids[i] }),
        title,
        text: text.join('\n').trim(),
      };
    }),
  );
}

/** Converts the parsed flags of `skein run` (those in `RUN`) back into command-line arguments. */
export function runFlagArguments(flags: Parsed): readonly string[] {
  return Object.entries(RUN).flatMap(([name, { type, multiple }]) => {
    if (type === 'boolean') return flags.on(name) ? [`--${name}`] : [];
    const values = multiple === true ? flags.all(name) : [flags.text(name) ?? []].flat();
    return values.map((value) => `--${name}=${value}`);
  });
}
