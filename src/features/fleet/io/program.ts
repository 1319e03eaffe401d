/**
 * Runs the process of an external agent (a `command` or `worker` handler) in its own process group,
 * without a shell. The whole group is killed when the process exits.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Socket } from 'node:net';
import { spawnWatched, unwatch } from './reaper.ts';

const TERM_GRACE_MS = 1000;
// How long to read output after the exit; a descendant that left the group may keep the pipes open
// forever.
const DRAIN_MS = 1000;
const STDERR_BYTES_MAX = 600; // kept for the error message

export interface ProgramSpec {
  readonly argv: readonly string[];
  readonly cwd?: string | URL | undefined;
  /** Added to the environment of this process; `undefined` removes a variable. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
}

export interface Exit {
  readonly code: number | null;
  /** A description of how it ended, with the tail of its standard error. */
  readonly text: string;
  /** It could not be started, and trying again will not change that. */
  readonly isMisconfigured: boolean;
}

export class Program {
  /** Resolves when its whole group is gone and its output has been read. Never rejects. */
  readonly exited: Promise<Exit>;
  readonly #child: ChildProcessWithoutNullStreams;
  #killTimer: NodeJS.Timeout | undefined;
  #hasExited = false;

  constructor({ argv, cwd, env }: ProgramSpec, onOutput: (chunk: Buffer) => void) {
    // `spawnWatched` registers the group with a helper process, which kills it if this process
    // dies.
    const child = spawnWatched(() =>
      spawn(argv[0]!, argv.slice(1), { cwd, env: { ...process.env, ...env }, detached: true }),
    );
    this.#child = child;
    let stderr = Buffer.alloc(0);
    let failure: NodeJS.ErrnoException | null = null;
    let drainTimer: NodeJS.Timeout | undefined;
    child.once('error', (error) => (failure = error));
    // The streams are missing if the process has run out of file descriptors.
    // The program need not read its input, so ignore EPIPE and rely on its exit status.
    child.stdin?.on('error', () => {});
    child.stdout?.on('data', onOutput);
    child.stderr?.on('data', (chunk: Buffer) => {
      process.stderr.write(chunk);
      stderr = Buffer.concat([stderr, chunk.subarray(-STDERR_BYTES_MAX)]).subarray(
        -STDERR_BYTES_MAX,
      );
    });
    child.once('exit', () => {
      this.kill();
      this.#hasExited = true;
      clearTimeout(this.#killTimer);
      // setImmediate lets output that is already in the pipes arrive first.
      drainTimer = setTimeout(
        () => setImmediate(() => [child.stdout, child.stderr].map((stream) => stream.destroy())),
        DRAIN_MS,
      );
    });
    this.exited = new Promise<readonly [number | null, string | null]>((resolve) => {
      child.once('close', (code, signal) => resolve([code, signal]));
    }).then(async ([code, signal]) => {
      clearTimeout(drainTimer);
      if (child.pid !== undefined) await unwatch(child.pid);
      if (failure !== null) return notStarted(failure, cwd);
      const stderrTail = stderr.toString().trim();
      const how = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
      return {
        code,
        text: stderrTail === '' ? how : `${how}: ${stderrTail}`,
        isMisconfigured: false,
      };
    });
  }

  get isRunning(): boolean {
    return this.#child.pid !== undefined && !this.#hasExited;
  }

  write(text: string): void {
    if (this.#child.stdin?.writable) this.#child.stdin.write(text);
  }

  endInput(): void {
    this.#child.stdin?.end();
  }

  /** Marks the program as idle or busy. An idle program does not keep this process alive. */
  setIdle(isIdle: boolean): void {
    const { stdin, stdout, stderr } = this.#child;
    for (const handle of [this.#child, ...([stdin, stdout, stderr] as (Socket | undefined)[])]) {
      if (isIdle) handle?.unref();
      else handle?.ref();
    }
  }

  /** Sends SIGTERM now, and SIGKILL after a second. */
  stop(): Promise<Exit> {
    this.setIdle(false);
    this.endInput();
    this.#signal('SIGTERM');
    if (this.isRunning) this.#killTimer ??= setTimeout(() => this.kill(), TERM_GRACE_MS);
    return this.exited;
  }

  kill(): void {
    this.#signal('SIGKILL');
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#child.pid === undefined || this.#hasExited) return;
    try {
      process.kill(-this.#child.pid, signal);
    } catch {
      // the group is already gone
    }
  }
}

function notStarted({ code, message }: NodeJS.ErrnoException, cwd: ProgramSpec['cwd']): Exit {
  const isCwdMissing = cwd !== undefined && !existsSync(cwd);
  const why = isCwdMissing
    ? `the directory ${String(cwd)} does not exist`
    : code === 'ENOENT'
      ? 'the program was not found'
      : message;
  return {
    code: null,
    text: `could not be started: ${why}`,
    isMisconfigured: code === 'ENOENT' || code === 'EACCES',
  };
}
