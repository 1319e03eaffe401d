/**
 * Runs one program under the process supervisor, from its start until its whole process group has
 * ended.
 *
 * The command runs only after its pid is in the process record, the file that lists what to kill
 * after a crash. Until then the child is "held": it waits for one byte on fd 3, and exits if that
 * pipe breaks.
 *
 *   spawn ──▶ record pid and start time ──▶ byte on fd 3 ──▶ exec the command ──▶ group exits ──▶ record the end
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, existsSync, readFileSync, statSync } from 'node:fs';
import { join, resolve as resolvePath } from 'node:path';
import type { Duplex, Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAwake, awakeNow } from '../awake-clock.ts';
import { HeadTailBuffer } from '../exec.ts';
import type { AllowanceWatch, WatchedProgram } from './allowances.ts';
import {
  killMarked,
  lowerPriority,
  MARKER,
  markCommand,
  signalGroup,
  signalMembers,
  readStartTime,
} from './process-table.ts';
import { closeWriters, outputPipes } from './pipes.ts';
import type { ProcessRecord } from './record.ts';
import { sandboxed } from './sandbox.ts';
import { SETUP_ATTEMPTS_MAX } from './setup-retry.ts';
import type { HeldProcess } from './shell-pool.ts';
import { CREDIT_BYTES, type ExecutionOutcome, FRAME, type StartRequest } from './wire.ts';

/** What the supervisor provides to an execution (one run of a program). */
export interface ExecutionContext {
  readonly run: string;
  readonly execution: string;
  readonly record: ProcessRecord;
  /** A directory for named pipes, which are unlinked as soon as they are open. */
  readonly pipes: string;
  readonly graceMs: number;
  /** Enforces limits on memory, processes and open files. */
  readonly allowances: AllowanceWatch;
  /**
   * Tells the host that the program is about to run. Resolves once the message is written, so it
   * arrives even if this process dies. While the programs are suspended, it first waits until they
   * continue.
   */
  readonly started: () => Promise<void>;
  /**
   * Streams a chunk of output to the host. `kind` is its frame kind, which distinguishes stdout
   * from stderr.
   */
  readonly live: (kind: number, chunk: Buffer) => void;
  readonly ended: (ending: ExecutionOutcome, stdout: Buffer, stderr: Buffer) => void;
}

export interface Execution {
  readonly request: StartRequest;
  readonly execution: string;
  readonly pid: number;
  readonly start: string;
  readonly runningMs: number;
  /**
   * Acknowledges streamed output. Reading pauses while more than `CREDIT_BYTES` are unacknowledged.
   */
  credit(bytes: number): void;
  /** Sends SIGTERM or the request's `stopSignal`, and SIGKILL after the grace period. */
  stop(why: ExecutionOutcome['ended']): void;
  /**
   * Sends SIGKILL immediately. The last argument is true if the program is not at fault, so that
   * the caller may retry it.
   */
  kill(why: ExecutionOutcome['ended'], error?: string, retry?: boolean): void;
  /**
   * Kills the program because of a halt or a dead host. Resolves when the signal is sent.
   *
   * An agent CLI may be in the middle of refreshing the user's OAuth login. The old token works
   * only once, so losing the new one would log the user out. In that case the CLI first gets a
   * moment to save it.
   */
  interrupt(error: string): Promise<void>;
  /**
   * Runs the sandbox's cleanup immediately. The supervisor calls it for killed programs when it
   * exits without waiting for them.
   */
  abandon(): void;
}

// The shell script that holds a child. `read` waits for a newline from the supervisor, and fails if
// the pipe breaks first.
export const WAIT_FOR_RELEASE: string = 'IFS= read -r go <&3 || exit 125; exec 3<&-; exec "$@"';
// The sandbox closes fd 3 itself.
const WAIT_FOR_RELEASE_IN_SANDBOX = 'IFS= read -r go <&3 || exit 125; exec "$@"';
const COMMAND_CHARACTERS_MAX = 500; // the command is stored in the record for display only
// How long to read output after the group has ended. The pipes close sooner unless an escaped
// process keeps them open.
const DRAIN_MS_MAX = 1_000;
// The longest wait for a login refresh; a halt must take effect within 2.5 s.
const REFRESH_MS_MAX = 2_000;
const REFRESH_POLL_MS = 5;

let pool: Promise<typeof import('./shell-pool.ts')> | undefined;
const shellPool = (): NonNullable<typeof pool> => (pool ??= import('./shell-pool.ts'));

/** Call when no more programs will be started. */
export async function closeShellPool(): Promise<void> {
  await (await pool)?.closeShells();
}

const isSandboxed = (request: StartRequest): boolean =>
  request.sandbox !== undefined && request.sandbox.mode !== 'none';
/**
 * The macOS sandbox has no pid namespace, so there the supervisor must find and kill a program's
 * descendants itself.
 */
const inNamespace = (request: StartRequest): boolean =>
  isSandboxed(request) && process.platform === 'linux';

function isExecutable(path: string): boolean {
  try {
    // Most directories on the PATH lack the file, and an exception costs ten times as much.
    if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return false;
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

type Command =
  | { readonly ok: true; readonly path: string }
  | { readonly ok: false; readonly why: string };

/** Resolves `argv[0]` to an executable file, or returns why the program cannot start. */
function resolveExecutable(request: StartRequest): Command {
  const [command] = request.argv;
  if (command === undefined || command === '') return { ok: false, why: 'no command given' };
  try {
    if (!statSync(request.cwd).isDirectory()) {
      return { ok: false, why: `${request.cwd}: not a directory to start ${command} in` };
    }
  } catch {
    return { ok: false, why: `${request.cwd}: no such directory to start ${command} in` };
  }
  if (command.includes('/')) {
    const path = resolvePath(request.cwd, command);
    return isExecutable(path)
      ? { ok: true, path }
      : { ok: false, why: `${command}: not found, or not executable` };
  }
  const directories = (request.env.PATH ?? '/usr/local/bin:/usr/bin:/bin').split(':');
  const path = directories
    .map((directory) => join(resolvePath(request.cwd, directory), command))
    .find(isExecutable);
  return path === undefined
    ? { ok: false, why: `${command}: not found on PATH` }
    : { ok: true, path };
}

/**
 * Returns the content of the login files that the program is expected to refresh, as one string to
 * compare.
 */
function readLoginFiles({ refresh }: StartRequest): string {
  return JSON.stringify(
    refresh?.files.map((file) => {
      try {
        return readFileSync(file, 'utf8');
      } catch {
        return null;
      }
    }),
  );
}

/** Starts a program and returns its handle. The result is reported through the `ended` callback. */
export function startExecution(request: StartRequest, context: ExecutionContext): Execution {
  const began = awakeNow();
  let stdout = new HeadTailBuffer(request.keepBytes);
  let stderr = new HeadTailBuffer(request.keepBytes);
  let tries = 0;
  /** The pid of the process group's leader, or 0 while there is none. */
  let leader = 0;
  let exited = false;
  let output: readonly Readable[] = [];
  // The leader's start time, which distinguishes it from a later process with the same pid. Empty
  // until it is known.
  let start = '';
  // Why the supervisor stopped the program or could not start it. Null if neither happened. The
  // first reason wins.
  let stopReason: ExecutionOutcome['ended'] | null = null;
  let error = '';
  let retryable = false;
  // The resource limit that was exceeded, if any.
  let over: ExecutionOutcome['over'];
  let watched: WatchedProgram | null = null;
  let credit = CREDIT_BYTES;
  // True at once without a sandbox; a sandbox reports on fd 3 when it is ready.
  let isSandboxReady = !isSandboxed(request);
  let finished = false;
  /**
   * Cleans up what the sandbox keeps outside its namespaces, and returns a description of any
   * failure.
   */
  let releaseSandbox: (() => string) | undefined;
  // A warning to append to the program's stderr.
  let warning = '';
  const cancelTimers: (() => void)[] = [];
  const runAfter = (ms: number, run: () => void): void =>
    void cancelTimers.push(afterAwake(ms, run));

  const loginsAtStart = readLoginFiles(request);
  // A refresh is in progress while its lock file (`turn`) exists and the login files are still
  // unchanged.
  const isRefreshing = (): boolean =>
    request.refresh !== undefined &&
    leader !== 0 &&
    isSandboxReady &&
    !exited &&
    existsSync(request.refresh.turn) &&
    readLoginFiles(request) === loginsAtStart;

  const resume = (): void => output.forEach((stream) => stream.resume());

  // Cleans up and reports the result, unless the sandbox failed to start and its setup can be
  // retried.
  const finish = (exitCode: number | null, signalName: string | null): void => {
    if (finished) return;
    for (const cancel of cancelTimers.splice(0)) cancel();
    if (watched !== null) context.allowances.remove(watched);
    const problems = [warning, releaseSandbox?.() ?? ''].filter((text) => text !== '');
    releaseSandbox = undefined;
    if (isSandboxReady) for (const text of problems) stderr.add(Buffer.from(`skein: ${text}\n`));
    const out = stdout.take();
    const err = stderr.take();
    if (stopReason === null && !isSandboxReady) {
      if (tries < SETUP_ATTEMPTS_MAX) return retrySetup();
      stopReason = 'not-started';
      retryable = true;
      error = `${request.argv[0]}: its sandbox could not be set up: ${err.toString('utf8', 0, COMMAND_CHARACTERS_MAX).trim()}`;
    }
    finished = true;
    if (start !== '') context.record.end(context.execution);
    context.ended(
      {
        ended: stopReason ?? (signalName === null ? 'exit' : 'signal'),
        exitCode,
        signalName,
        truncated: stdout.truncated || stderr.truncated,
        durationMs: Math.round(awakeNow() - began),
        error,
        ...(retryable ? { retryable } : {}),
        ...(over === undefined ? {} : { over }),
      },
      out,
      err,
    );
  };
  const notStarted = (text: string): void => {
    stopReason = 'not-started';
    error = text;
    finish(null, null);
  };
  const signalProcessGroup = (signal: NodeJS.Signals): boolean =>
    leader !== 0 && signalGroup(leader, signal);

  const self: Execution = {
    request,
    execution: context.execution,
    get pid() {
      return leader;
    },
    get start() {
      return start;
    },
    get runningMs() {
      return Math.round(awakeNow() - began);
    },
    credit(bytes) {
      credit += bytes;
      if (credit > 0) resume();
    },
    stop(reason) {
      stopReason ??= reason;
      if (leader === 0) return;
      const signal = request.stopSignal ?? 'SIGTERM';
      if (!inNamespace(request)) signalProcessGroup(signal);
      else if (isSandboxReady) signalMembers(leader, signal);
      else signalProcessGroup('SIGKILL'); // the sandbox is still being set up
      runAfter(context.graceMs, () => signalProcessGroup('SIGKILL'));
    },
    kill(reason, text = '', retry = false) {
      if (stopReason === null) error = text;
      stopReason ??= reason;
      retryable ||= retry;
      signalProcessGroup('SIGKILL');
    },
    async interrupt(text) {
      if (stopReason === null) error = text;
      stopReason ??= 'cancelled';
      retryable = true;
      const deadline = performance.now() + REFRESH_MS_MAX;
      while (isRefreshing() && performance.now() < deadline) await sleep(REFRESH_POLL_MS);
      signalProcessGroup('SIGKILL');
    },
    abandon() {
      releaseSandbox?.();
      releaseSandbox = undefined;
    },
  };

  const collectOutput =
    (buffer: HeadTailBuffer, stream: Readable, live: number | null) =>
    (chunk: Buffer): void => {
      buffer.add(chunk);
      if (stdout.total + stderr.total > request.outputBytesMax && stopReason === null) {
        self.kill('output-limit');
      }
      if (live === null) return;
      context.live(live, chunk);
      credit -= chunk.length;
      if (credit <= 0 && !exited) stream.pause();
    };

  // Makes one attempt: wraps the command in its sandbox, starts it held, records its pid, and
  // releases it.
  const launch = async (): Promise<void> => {
    tries += 1;
    const command = resolveExecutable(request);
    if (!command.ok) return notStarted(command.why);
    // The fourth argument of `sandboxed` allows overlays. Some file systems cannot be part of an
    // overlay, so the final attempt uses none.
    const argv = [command.path, ...request.argv.slice(1)];
    const wrapped = await sandboxed(
      argv,
      request.cwd,
      request.sandbox,
      tries < SETUP_ATTEMPTS_MAX,
      request.env,
    );
    if (!wrapped.ok) return notStarted(wrapped.why);
    ({ release: releaseSandbox } = wrapped);
    if (stopReason !== null) return finish(null, null); // stopped before a process was started
    const env = { ...request.env, SKEIN_RUN: context.run, [MARKER]: context.execution };
    const { cwd, stdin } = request;
    // Skein's own git commands (`plumbing`) run in a reusable shell if they have no sandbox, which
    // is cheaper than a spawn.
    const pooled =
      request.plumbing === true && isSandboxReady
        ? await (
            await shellPool()
          ).holdInShell({ argv, cwd, env, stdin, execution: context.execution }, context.pipes)
        : null;
    const held = pooled ?? (await spawnHeld(wrapped.argv, env));
    const { pid } = held;
    leader = pid;
    exited = false;
    ({ output } = held);
    output[0]!.on('data', collectOutput(stdout, output[0]!, request.live ? FRAME.live : null));
    output[1]!.on(
      'data',
      collectOutput(stderr, output[1]!, request.liveErrors ? FRAME.liveErrors : null),
    );
    const drained = Promise.all(
      output.map(
        (stream) => new Promise<void>((resolve) => void stream.once('close', () => resolve())),
      ),
    );
    // The exit status reports any failure.
    for (const stream of output) stream.on('error', () => undefined);
    void held.ended.then(async ([exitCode, signalName]) => {
      exited = true;
      // A pooled shell can be reused only if its command ended by itself.
      const isClean = (): boolean => pooled !== null && stopReason === null && signalName === null;
      // The leader has exited, so kill whatever it left behind.
      if (!isClean()) signalProcessGroup('SIGKILL');
      await cleanUpAndDrain(drained);
      if (isClean() && output.every((stream) => stream.readableEnded)) pooled!.reuse();
      else if (pooled !== null) signalProcessGroup('SIGKILL');
      leader = 0;
      return finish(exitCode, signalName);
    });
    lowerPriority(pid);
    start = (await readStartTime(pid)) ?? '';
    if (start === '') {
      // The process has exited or `ps` failed. A program is never released without a record.
      self.kill('not-started', `${request.argv[0]}: ended before it was recorded`, true);
      return;
    }
    const commandLine = request.argv.join(' ').slice(0, COMMAND_CHARACTERS_MAX);
    context.record.add({
      execution: context.execution,
      pid,
      start,
      label: request.label,
      command: commandLine,
    });
    if (stopReason !== null) return void signalProcessGroup('SIGKILL'); // stopped while it was held
    // Tell the host first, so that a program it believes not started has certainly never run.
    await context.started();
    if (stopReason !== null) return void signalProcessGroup('SIGKILL');
    runAfter(request.timeoutMs, () => self.stop('timed-out'));
    const { accounts = [] } = request;
    if (accounts.length > 0) {
      watched = {
        pid,
        execution: context.execution,
        accounts,
        // `shared` means that other programs count towards the same limit, so this one is not at
        // fault and may be retried.
        over: (found, shared) => {
          if (stopReason !== null) return;
          over = found;
          const { scope, who, what, used, max } = found;
          const reason = `${scope} ${who} is over its limit: ${what} ${used} of ${max}`;
          self.kill(shared ? 'cancelled' : 'over-limit', reason, shared);
        },
      };
      context.allowances.add(watched);
    }
    held.release();
  };

  /**
   * Spawns the program in the held state, in which it waits until it is released. Rejects if no
   * process can be created.
   */
  const spawnHeld = async (
    argv: readonly string[],
    env: Readonly<{ [name: string]: string }>,
  ): Promise<Omit<HeldProcess, 'reuse'>> => {
    const pipes = request.plumbing === true ? null : await outputPipes(context.pipes);
    output = pipes?.map((pipe) => pipe.reader) ?? [];
    let child: ChildProcess;
    try {
      child = spawn(
        '/bin/sh',
        [
          '-c',
          markCommand(context.execution) +
            (isSandboxReady ? WAIT_FOR_RELEASE : WAIT_FOR_RELEASE_IN_SANDBOX),
          'skein-held',
          ...argv,
        ],
        {
          cwd: request.cwd,
          env,
          detached: true, // a new session, with no terminal and its own process group
          stdio: [
            request.stdin === undefined ? 'ignore' : 'pipe',
            pipes?.[0].writer ?? 'pipe',
            pipes?.[1].writer ?? 'pipe',
            'pipe',
          ],
        },
      );
    } finally {
      closeWriters(pipes);
    }
    if (child.pid === undefined) throw (await once(child, 'error'))[0];
    const gate = child.stdio[3] as Duplex;
    gate.on('data', () => (isSandboxReady = true));
    child.stdin?.on('error', () => undefined); // the exit status reports any failure
    return {
      pid: child.pid,
      output: [...(pipes === null ? [child.stdout!, child.stderr!] : output), gate],
      ended: new Promise((resolve) => void child.once('exit', (...ending) => resolve(ending))),
      release() {
        gate.end('\n');
        if (request.stdin !== undefined) child.stdin!.end(request.stdin);
      },
    };
  };

  /**
   * Reads the remaining output, and kills descendants that left the process group, unless a pid
   * namespace has already done so. They are found by a mark with the execution's id, which they
   * inherited (`markCommand`, `MARKER`).
   */
  const cleanUpAndDrain = async (drained: Promise<unknown>): Promise<void> => {
    resume();
    runAfter(DRAIN_MS_MAX, () => output.forEach((stream) => stream.destroy()));
    if (!inNamespace(request) && request.plumbing !== true) {
      await killMarked(new Set([context.execution]));
    }
    await drained;
  };

  const attempt = (): void =>
    void launch().catch((cause: unknown) => {
      signalProcessGroup('SIGKILL');
      for (const stream of output) stream.destroy();
      notStarted(`${request.argv[0]}: ${cause instanceof Error ? cause.message : String(cause)}`);
    });
  /**
   * Retries after the sandbox setup failed, usually because the machine's mounts changed. The
   * program has not run yet.
   */
  const retrySetup = (): void => {
    context.record.end(context.execution);
    start = '';
    if (tries === SETUP_ATTEMPTS_MAX - 1) {
      const cause = stderr.take().toString('utf8', 0, COMMAND_CHARACTERS_MAX).trim().split('\n')[0];
      warning = `the sandbox has no writable layers, so dependencies, caches and HOME were read-only: ${cause}`;
    }
    stdout = new HeadTailBuffer(request.keepBytes);
    stderr = new HeadTailBuffer(request.keepBytes);
    attempt();
  };
  attempt();
  return self;
}
