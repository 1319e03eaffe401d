/**
 * The interface for running a program (`Exec`), with its options and result. `direct` implements it
 * with a plain child process. Runs use the process supervisor in `supervisor/` instead, which can
 * stop programs even if the host hangs.
 */
import { spawn } from 'node:child_process';
import type { Allowance, Over } from '../../core/ports/index.ts';
import { afterAwake } from './awake-clock.ts';

/**
 * What the program may access. The mode `full` restricts files and the network, `network only`
 * restricts only the network, and `none` is unrestricted. The first two need a sandbox backend (see
 * `supervisor/sandbox.ts`).
 */
export interface Sandbox {
  readonly mode: 'full' | 'network only' | 'none';
  /** Absolute directories that stay writable under `full`. */
  readonly writable: readonly string[];
  /**
   * Absolute paths that must stay visible although they are in /tmp, /run or a `hidden` path. Other
   * paths are visible anyway.
   */
  readonly readable?: readonly string[];
  /**
   * Absolute paths that appear as an empty file or directory under `full`. Those that do not exist
   * are ignored.
   */
  readonly hidden?: readonly string[];
  /**
   * The program's home directory. Under `full` it is writable if the kernel supports overlay file
   * systems, and the writes are discarded.
   */
  readonly home?: string;
  /**
   * Existing directories that the program can write to under `full`, with every write discarded
   * when it ends.
   */
  readonly layers?: readonly string[];
  /**
   * Files and directories inside `writable` that keep their content under `full`, whatever the
   * program does to them. If such a path did not exist before, it does not exist afterwards.
   */
  readonly preserved?: readonly string[];
  /**
   * A directory that keeps the program's conversation out of the directories that contain
   * `preserved` paths. For such a directory `/a/b`, its logs, databases and new subdirectories are
   * stored in `privateState/a/b`, and the subdirectories there replace the real ones. Writes to the
   * other real subdirectories are discarded. Only the Linux backends support this.
   */
  readonly privateState?: string;
  /**
   * Logins beside `preserved` paths that only one sandboxed program at a time may refresh when they
   * expire.
   */
  readonly gatedLogins?: readonly GatedLogin[];
  /**
   * An extra file that only the program sees. It is placed under one of the `preserved` paths, and
   * is omitted if the sandbox cannot make that path writable.
   */
  readonly privateFile?: { readonly path: string; readonly text: string };
  /**
   * Build caches that the program can write to without changing the originals. Its writes go to
   * disk instead of memory, which needs a machine that supports it (`layersOnDisk` in
   * `supervisor/sandbox.ts`).
   */
  readonly caches?: readonly CacheLayer[];
  /**
   * True if the program runs on the user's own commit, not on an agent's change. What it adds to
   * build caches is then trusted, and may be shared with later programs.
   */
  readonly seedsCaches?: boolean;
  /**
   * Whether the program can reach other machines. On Linux it has a loopback interface of its own
   * in either case.
   */
  readonly network: boolean;
  /** TCP ports of the machine that the program can reach. */
  readonly ports?: readonly number[];
  /**
   * Where the machine's loopback interface is shared, ports that the program cannot reach even if
   * their server starts later.
   */
  readonly closedPorts?: readonly number[];
  /**
   * Whether the program needs System V IPC, as PostgreSQL does. On Linux every sandbox has its own.
   */
  readonly usesSystemV?: boolean;
  /** Unix sockets of the machine that the program can connect to under `full`. */
  readonly sockets?: readonly string[];
}

/**
 * A build cache as an overlay file system: the program sees the directory `path` merged with
 * `seed`, and can write to it without changing either.
 */
export interface CacheLayer {
  readonly path: string;
  /**
   * Set for dependencies: the directory that is shown at `path`. Such an overlay never falls back
   * to a read-only mount.
   */
  readonly source?: string;
  /**
   * A directory of files that earlier programs added to the cache. They take precedence over those
   * of `path`.
   */
  readonly seed?: string;
  /**
   * A directory for one program at a time, outside `writable`. The program's writes end up in its
   * subdirectory `upper`.
   */
  readonly scratch: string;
}

/**
 * The party that a program's resource usage is charged to. Programs with the same `scope` and name
 * (`who`) share one set of limits.
 */
export interface Account {
  readonly scope: Over['scope'];
  readonly who: string;
  /** The limits. The process supervisor enforces those on memory, processes and open files. */
  readonly allowance: Allowance;
}

export interface ExecOptions {
  readonly cwd: string;
  /** The whole environment; nothing is inherited. */
  readonly env: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /**
   * Bytes of stdout and of stderr to keep. Longer output keeps its beginning and its end, half of
   * the limit each.
   */
  readonly keepBytes: number;
  /** Bytes of output after which it is killed as `output-limit`. */
  readonly outputBytesMax: number;
  readonly sandbox?: Sandbox;
  readonly signal?: AbortSignal;
  /**
   * The signal that the supervisor sends instead of SIGTERM. SIGKILL follows after the grace
   * period.
   */
  readonly stopSignal?: 'SIGINT';
  /**
   * Set if the program is expected to refresh a login token, which a kill at the wrong moment could
   * lose. A kill then waits briefly for the refresh to finish: until one of the credential `files`
   * changes, or the lock file is deleted. `turn` is the path of that lock file.
   */
  readonly refresh?: { readonly turn: string; readonly files: readonly string[] };
  readonly stdin?: string;
  /** The name that `skein status` shows for the program, usually its task or check. */
  readonly label?: string;
  readonly accounts?: readonly Account[];
  /**
   * Additional halt scopes, such as `agent/a17` or `venue/x`. A halt of any of them, or of the
   * whole host, kills the program.
   */
  readonly scopes?: readonly string[];
  /**
   * Marks one of Skein's own git commands. For other programs, the supervisor does extra work to
   * find leftover child processes and to let them open `/dev/stderr`. These commands need neither.
   */
  readonly plumbing?: boolean;
  /** Receives each chunk of stdout as it arrives. */
  readonly onStdout?: (chunk: Buffer) => void;
  /** The same for stderr. */
  readonly onStderr?: (chunk: Buffer) => void;
}

export interface ExecResult {
  readonly ended:
    | 'exit'
    | 'signal'
    | 'timed-out'
    | 'output-limit'
    | 'over-limit'
    | 'cancelled'
    | 'not-started';
  /**
   * The limit that was exceeded. Set for `over-limit`, and for `cancelled` if the program was
   * stopped because it shares an exceeded limit with other programs.
   */
  readonly over?: Over;
  readonly exitCode: number | null;
  readonly signalName: string | null;
  readonly stdout: Buffer;
  readonly stderr: Buffer;
  /** True when more was written than `keepBytes`. */
  readonly truncated: boolean;
  readonly durationMs: number;
  /** For `not-started`, the reason, such as `claude: not found on PATH`. */
  readonly error: string;
  /**
   * True if the program ended for an external reason (a halt, or the supervisor was killed), so it
   * may be run again.
   */
  readonly retryable?: boolean;
}

export type Exec = (argv: readonly string[], options: ExecOptions) => Promise<ExecResult>;

/** Buffers a stream up to a limit. Beyond it, only the beginning and the end are kept. */
export class HeadTailBuffer {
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
    const headSpace = Math.max(0, Math.ceil(this.#max / 2) - this.#headBytes);
    if (headSpace > 0) {
      this.#head.push(chunk.subarray(0, headSpace));
      this.#headBytes += Math.min(headSpace, chunk.length);
    }
    if (chunk.length <= headSpace) return;
    this.#tail.push(chunk.subarray(headSpace));
    this.#tailBytes += chunk.length - headSpace;
    if (this.#tailBytes > this.#max) this.#trim();
  }

  #trim(): void {
    const all = Buffer.concat(this.#tail);
    // Copied, so the rest can be freed.
    const kept = Buffer.from(all.subarray(Math.max(0, all.length - Math.floor(this.#max / 2))));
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

/**
 * Runs the program as a direct child in its own process group. Ignores `sandbox`, so use it only
 * for git plumbing and tests.
 */
export const direct: Exec = (argv, options) =>
  new Promise((resolve) => {
    const started = performance.now();
    const stdout = new HeadTailBuffer(options.keepBytes);
    const stderr = new HeadTailBuffer(options.keepBytes);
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
        // The process group has already exited.
      }
    };
    const cancelTimeout = afterAwake(options.timeoutMs, () => kill('timed-out'));
    const onAbort = (): void => kill('cancelled');
    options.signal?.addEventListener('abort', onAbort, { once: true });
    if (options.signal?.aborted === true) kill('cancelled');
    const collectInto =
      (buffer: HeadTailBuffer, sink?: (chunk: Buffer) => void) =>
      (chunk: Buffer): void => {
        buffer.add(chunk);
        sink?.(chunk);
        if (stdout.total + stderr.total > options.outputBytesMax) kill('output-limit');
      };
    child.stdout!.on('data', collectInto(stdout, options.onStdout));
    child.stderr!.on('data', collectInto(stderr, options.onStderr));
    // A program need not read its input, and its exit status tells how it ended.
    child.stdin?.on('error', () => {});
    if (options.stdin !== undefined) child.stdin?.end(options.stdin);
    const finish = (exitCode: number | null, signalName: string | null, error: string): void => {
      cancelTimeout();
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

/** A login whose refresh the program guards with a lock directory of its own. */
export interface GatedLogin {
  readonly file: string;
  /** The name of the program's lock, in the directory of `file`. */
  readonly programLock: string;
  /** The path of the lock that all sandboxes with this login share. */
  readonly sharedLock: string;
  /** Whether the caller has acquired `sharedLock` for this program. */
  readonly holdsSharedLock: boolean;
}
