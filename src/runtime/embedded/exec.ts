/**
 * Starting a program: what every caller in this runtime states, and what it gets back.
 * `direct` starts it as a child of this process; runs go through the warden instead, which outlives a hung host (warden/).
 */
import { spawn } from 'node:child_process';
import type { work } from '../../core/contracts/index.ts';

/** What the program may reach. `none` = as the user; the other two need a back end (warden/sandbox.ts). */
export interface Sandbox {
  readonly mode: 'full' | 'network only' | 'none';
  /** Absolute directories that stay writable under `full`. */
  readonly writable: readonly string[];
  /** Absolute paths that must be seen though they lie in /tmp, in /run or below a `hidden` path; all others are seen anyway. */
  readonly readable?: readonly string[];
  /** Absolute paths that appear as an empty file or directory under `full`. Those that do not exist are ignored. */
  readonly hidden?: readonly string[];
  /** The program's home: under `full` it may write there where the kernel has layers, and all of it is gone when the program ends. */
  readonly home?: string;
  /** Existing directories that the program can write to under `full`, with every write discarded when it ends. */
  readonly layers?: readonly string[];
  /**
   * Files and directories inside `writable` that keep their content under `full`, whatever the program does to them. One that does
   * not exist is not left behind either.
   */
  readonly preserved?: readonly string[];
  /** A file below a `preserved` path that only the program sees. It is left out where such a path cannot be written to. */
  readonly privateFile?: { readonly path: string; readonly text: string };
  /** Build caches whose writes go to disk instead of memory. Needs `layersOnDisk` (warden/sandbox.ts). */
  readonly caches?: readonly CacheLayer[];
  /** True when the program runs the user's own commit, so that what it adds to build caches may be shared with later programs. */
  readonly seedsCaches?: boolean;
  readonly network: boolean;
  /** Loopback TCP ports of the machine that the program can reach without `network`. */
  readonly ports?: readonly number[];
  /** Unix sockets of the machine that the program can connect to under `full`. */
  readonly sockets?: readonly string[];
}

/** A directory that the program sees merged with `seed` and can write to, without changing either. */
export interface CacheLayer {
  readonly path: string;
  /** Its files take precedence over those of `path`. */
  readonly seed?: string;
  /** An empty directory of this program alone, outside `writable`. The program's writes are left in its subdirectory `upper`. */
  readonly scratch: string;
}

/** Who answers for what a program uses while it runs. Everything that names the same one counts together. */
export interface Account {
  readonly scope: work.Over['scope'];
  readonly who: string;
  /** Of these the warden watches memory, processes and open files. */
  readonly allowance: work.Allowance;
}

export interface ExecOptions {
  readonly cwd: string;
  /** The whole environment; nothing is inherited. */
  readonly env: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** Bytes of stdout and of stderr kept in the result: the first half and the last half when there is more. */
  readonly keepBytes: number;
  /** Bytes of output after which it is killed as `output-limit`. */
  readonly outputBytesMax: number;
  readonly sandbox?: Sandbox;
  readonly signal?: AbortSignal;
  /** What the warden sends instead of SIGTERM to ask the program to end; SIGKILL follows after the grace period. */
  readonly stopSignal?: 'SIGINT';
  /** The program is expected to refresh a login. A kill waits briefly for that, until a file changes or `turn` is deleted. */
  readonly refresh?: { readonly turn: string; readonly files: readonly string[] };
  readonly stdin?: string;
  /** What `skein status` calls it: the task or check it serves. */
  readonly label?: string;
  readonly accounts?: readonly Account[];
  /** Of the halt record: a halt of one of them ends it, besides what halts everything of its host. `agent/a17`, `venue/x`. */
  readonly scopes?: readonly string[];
  /** Our own git: it leaves nobody behind and opens no `/dev/stderr`, so that neither is provided for. */
  readonly plumbing?: boolean;
  /** Sees every chunk as it comes, for streams that are read while they run. */
  readonly onStdout?: (chunk: Buffer) => void;
  /** The same for stderr. */
  readonly onStderr?: (chunk: Buffer) => void;
}

export interface ExecResult {
  readonly ended: 'exit' | 'signal' | 'timed-out' | 'output-limit' | 'over-limit' | 'cancelled' | 'not-started';
  /** For `over-limit`, and for `cancelled` when it gave way to those who share its account. */
  readonly over?: work.Over;
  readonly exitCode: number | null;
  readonly signalName: string | null;
  readonly stdout: Buffer;
  readonly stderr: Buffer;
  /** True when more was written than `keepBytes`. */
  readonly truncated: boolean;
  readonly durationMs: number;
  /** For `not-started`: why, in words (`claude: not found on PATH`). */
  readonly error: string;
  /** True when the program is not to blame for its end (the warden was killed, a halt): it may be run again. */
  readonly retryable?: boolean;
}

export type Exec = (argv: readonly string[], options: ExecOptions) => Promise<ExecResult>;

/** Keeps the first and the last half of a stream within a bound. */
export class Kept {
  readonly #max: number;
  readonly #head: Buffer[] = [];
  #headBytes = 0;
  #tail: Buffer[] = [];
  #tailBytes = 0;
  total = 0;

  constructor(max: number) {
    this.#max = max;
  }

  add(chunk: Buffer): void {
    this.total += chunk.length;
    const room = Math.max(0, Math.ceil(this.#max / 2) - this.#headBytes);
    if (room > 0) {
      this.#head.push(chunk.subarray(0, room));
      this.#headBytes += Math.min(room, chunk.length);
    }
    if (chunk.length <= room) return;
    this.#tail.push(chunk.subarray(room));
    this.#tailBytes += chunk.length - room;
    if (this.#tailBytes > this.#max) this.#trim();
  }

  #trim(): void {
    const all = Buffer.concat(this.#tail);
    const kept = Buffer.from(all.subarray(Math.max(0, all.length - Math.floor(this.#max / 2)))); // a copy: lets go of the rest
    this.#tail = [kept];
    this.#tailBytes = kept.length;
  }

  get truncated(): boolean {
    return this.total > this.#max;
  }

  take(): Buffer {
    if (this.truncated) this.#trim();
    return Buffer.concat([...this.#head, ...this.#tail]);
  }
}

/** Starts the program as a direct child in its own process group. Ignores `sandbox`: for git plumbing and tests. */
export const direct: Exec = (argv, options) =>
  new Promise((resolve) => {
    const started = performance.now();
    const stdout = new Kept(options.keepBytes);
    const stderr = new Kept(options.keepBytes);
    let ended: ExecResult['ended'] | null = null;
    const child = spawn(argv[0]!, argv.slice(1), {
      cwd: options.cwd,
      env: options.env,
      detached: true,
      stdio: [options.stdin === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    });
    const kill = (why: ExecResult['ended']): void => {
      ended ??= why;
      try {
        if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
      } catch {
        // the group is already gone
      }
    };
    const timer = setTimeout(() => kill('timed-out'), options.timeoutMs);
    const onAbort = (): void => kill('cancelled');
    options.signal?.addEventListener('abort', onAbort, { once: true });
    if (options.signal?.aborted === true) kill('cancelled');
    const take =
      (kept: Kept, sink?: (chunk: Buffer) => void) =>
      (chunk: Buffer): void => {
        kept.add(chunk);
        sink?.(chunk);
        if (stdout.total + stderr.total > options.outputBytesMax) kill('output-limit');
      };
    child.stdout!.on('data', take(stdout, options.onStdout));
    child.stderr!.on('data', take(stderr, options.onStderr));
    child.stdin?.on('error', () => kill('exit')); // it closed its input early: what it printed still counts
    if (options.stdin !== undefined) child.stdin?.end(options.stdin);
    const finish = (exitCode: number | null, signalName: string | null, error: string): void => {
      clearTimeout(timer);
      options.signal?.removeEventListener('abort', onAbort);
      resolve({
        ended: error !== '' ? 'not-started' : (ended ?? (signalName === null ? 'exit' : 'signal')),
        exitCode,
        signalName,
        stdout: stdout.take(),
        stderr: stderr.take(),
        truncated: stdout.truncated || stderr.truncated,
        durationMs: Math.round(performance.now() - started),
        error,
      });
    };
    child.once('error', (error: NodeJS.ErrnoException) =>
      finish(null, null, error.code === 'ENOENT' ? `${argv[0]}: not found on PATH` : error.message),
    );
    child.once('close', (code, signal) => finish(code, signal, ''));
  });
