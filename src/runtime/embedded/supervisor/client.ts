/**
 * The host's client for the process supervisor, a separate process that starts all programs and
 * kills them if the host dies. The client starts the supervisor, exchanges frames with it (see
 * `wire.ts`), and restarts it if it is killed. One run of a program is called an execution.
 *
 * If the supervisor is killed, the executions in flight end as `cancelled` or `not-started`, with
 * `retryable` set. They end only after the new supervisor has killed their process groups, so a
 * retry never runs in a directory where the first attempt is still active.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, mkdirSync, statSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAwake } from '../awake-clock.ts';
import { compileCache } from '../compile-cache.ts';
import type { Exec, ExecOptions, ExecResult } from '../exec.ts';
import { socketHome } from '../places.ts';
import { cleanUp } from './record.ts';
import type { HaltWatchSettings } from '../halt/watch.ts';
import type { SupervisorSettings } from './main.ts';
import {
  type CleanupCounts,
  CREDIT_BYTES,
  FRAME,
  FRAME_BYTES_MAX,
  frameReader,
  jsonFrame,
  type ToHost,
  type ToSupervisor,
  type SupervisorStatus,
} from './wire.ts';

export interface SupervisorOptions {
  /** The run's number, passed to programs as `SKEIN_RUN`. */
  readonly run: string;
  /**
   * The "process record", a file that lists the started process groups:
   * `<workspaces of the run>/processes.jsonl`. Only one host at a time may use it.
   */
  readonly record: string;
  /** Directory of the control socket. Default: `socketHome()`. */
  readonly sockets?: string;
  /** Time between SIGTERM and SIGKILL. Default: 2,000 ms. */
  readonly graceMs?: number;
  /**
   * Called after a killed supervisor was replaced, with the leftover processes that its successor
   * killed.
   */
  readonly onRestart?: (cleaned: CleanupCounts) => void;
  /**
   * Called when the supervisor is halted, whether through the halt record (the shared file of halt
   * orders) or its control socket.
   */
  readonly onHalt?: (why: string) => void;
  /**
   * The halt record to watch. Without it, only the control socket and the host can halt the
   * supervisor.
   */
  readonly halt?: HaltWatchSettings;
}

export interface SupervisorClient {
  readonly exec: Exec;
  /** The pid of the current supervisor. */
  readonly pid: number;
  /**
   * Path of the control socket. It accepts the line `{"verb":"halt"}` or `{"verb":"status"}` and
   * replies with one line of JSON.
   */
  readonly socket: string;
  /**
   * The number of processes that an earlier host left running, and that the first supervisor found
   * and killed.
   */
  readonly cleaned: CleanupCounts;
  readonly halted: boolean;
  status(): Promise<SupervisorStatus>;
  /** Kills all programs and rejects new ones. Resolves with the number of executions killed. */
  halt(): Promise<number>;
  /**
   * Freezes all programs and their time limits, as a sleep of the machine would, or lets them
   * continue. Halts still kill them.
   */
  suspend(isSuspended: boolean): void;
  /** Kills the remaining programs and waits for the supervisor to exit. */
  close(): Promise<void>;
}

/** An execution that has not ended yet. */
interface Pending {
  readonly options: ExecOptions;
  readonly stdout: Buffer[];
  readonly stderr: Buffer[];
  readonly began: number;
  started: boolean;
  /**
   * Bytes of streamed output that were consumed but not yet acknowledged with a `credit` message.
   * The supervisor pauses a program's output while too much is unacknowledged.
   */
  owed: number;
  resolve(result: ExecResult): void;
}

interface SupervisorProcess {
  readonly child: ChildProcess;
  readonly channel: Socket;
  readonly cleaned: CleanupCounts;
}

const GRACE_MS = 2_000;
// The limit on macOS is 104 including the terminator, and on Linux 108.
const SOCKET_PATH_BYTES_MAX = 103;
// Attempts at the first launch, in case the supervisor is killed while it starts.
const STARTS_MAX = 3;
const RESTARTS_MAX = 5; // per `RESTARTS_WINDOW_MS`; prevents a crash loop
const RESTARTS_WINDOW_MS = 60_000;
// A supervisor that is silent this long after a program's timeout and grace period is stuck.
const UNRESPONSIVE_MS = 30_000;
const LAUNCH_MS_MAX = 15_000; // a start normally takes 0.1 s
const INHERITED_VARIABLES: ReadonlySet<string> = new Set(
  'PATH HOME TMPDIR XDG_RUNTIME_DIR XDG_CACHE_HOME SKEIN_CACHE SKEIN_SANDBOX_BACKEND'.split(' '),
); // deliberately excludes NODE_OPTIONS
const STDERR_BYTES_MAX = 4_096;
// These flags keep the supervisor's memory small. It forks for every program, at a cost
// proportional to its memory, and it computes too little to need an optimizing compiler.
const NODE_FLAGS: readonly string[] = [
  '--max-semi-space-size=1',
  '--no-opt',
  '--no-maglev',
  '--single-threaded-gc',
];

// The supervisor's entry point: `.ts` in the source tree and `.js` in the published package.
const entry: string = fileURLToPath(new URL(`./main${import.meta.url.slice(-3)}`, import.meta.url));

/**
 * Returns the path of the control socket, creating its private directory. The name depends only on
 * the path of the process record, so a new supervisor replaces the socket that a killed one left.
 */
export function privateSocketPath(directory: string, record: string): string {
  const path = join(
    directory,
    `w-${createHash('sha256').update(record).digest('hex').slice(0, 12)}.sock`,
  );
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) {
    throw new Error(
      `${directory}: too long for a control socket (${SOCKET_PATH_BYTES_MAX} bytes): set XDG_RUNTIME_DIR to a shorter directory`,
    );
  }
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const { uid, mode } = statSync(directory);
  if (uid !== (process.getuid?.() ?? uid)) {
    throw new Error(
      `${directory}: belongs to another user: set XDG_RUNTIME_DIR to a directory of your own`,
    );
  }
  if ((mode & 0o077) !== 0) chmodSync(directory, 0o700);
  return path;
}

/**
 * Starts the supervisor and waits until it has killed any processes left by an earlier host of this
 * run.
 */
export async function connectSupervisor(options: SupervisorOptions): Promise<SupervisorClient> {
  const socket = privateSocketPath(options.sockets ?? socketHome(), options.record);
  const pending = new Map<number, Pending>();
  const replyHandlers = new Map<number, (value: unknown) => void>();
  const restarts: number[] = [];
  let lastRequestId = 0;
  let halted = false;
  let closing = false;
  let fatalError = '';
  // The running supervisor, or null while there is none.
  let supervisor: SupervisorProcess | null = null;
  // Resolves once a restart in progress has finished.
  let ready: Promise<void>;

  const send = (message: ToSupervisor): void =>
    void (supervisor?.channel.writable === true && supervisor.channel.write(jsonFrame(message)));

  const failure = (
    ended: 'cancelled' | 'not-started',
    error: string,
    execution?: Pending,
  ): ExecResult => ({
    ended,
    exitCode: null,
    signalName: null,
    stdout: Buffer.alloc(0),
    stderr: Buffer.alloc(0),
    truncated: false,
    durationMs: execution === undefined ? 0 : Math.round(performance.now() - execution.began),
    error,
    retryable: true,
  });

  const onMessage = (message: ToHost): void => {
    switch (message.verb) {
      case 'started': {
        const execution = pending.get(message.id);
        if (execution !== undefined) execution.started = true;
        return;
      }
      case 'ended': {
        const execution = pending.get(message.id);
        pending.delete(message.id);
        execution?.resolve({
          ...message.ending,
          stdout: Buffer.concat(execution.stdout),
          stderr: Buffer.concat(execution.stderr),
        });
        return;
      }
      case 'halted':
        halted = true;
        options.onHalt?.(message.why);
        return;
      case 'answer':
        replyHandlers.get(message.request)?.(message.value);
        replyHandlers.delete(message.request);
        return;
      case 'ready':
        return; // handled in `launch`
    }
  };

  // Handles a frame of program output. `FRAME.live` and `FRAME.liveErrors` are streamed stdout and
  // stderr. The other kinds carry the collected output at the end.
  const onBytes = (kind: number, id: number, bytes: Buffer): void => {
    const execution = pending.get(id);
    if (kind === FRAME.live || kind === FRAME.liveErrors) {
      (kind === FRAME.live ? execution?.options.onStdout : execution?.options.onStderr)?.(bytes);
      // Acknowledge small chunks in batches, because a message for each would cost more than the
      // chunk itself.
      if (execution === undefined || (execution.owed += bytes.length) < CREDIT_BYTES / 4) return;
      send({ verb: 'credit', id, bytes: execution.owed });
      execution.owed = 0;
    } else if (kind === FRAME.stdout) {
      execution?.stdout.push(bytes);
    } else {
      execution?.stderr.push(bytes);
    }
  };

  const launch = (): Promise<SupervisorProcess> =>
    new Promise((resolve, reject) => {
      const settings: SupervisorSettings = {
        run: options.run,
        record: options.record,
        socket,
        graceMs: options.graceMs ?? GRACE_MS,
        halted,
        ...(options.halt === undefined ? {} : { halt: options.halt }),
      };
      const child = spawn(process.execPath, [...NODE_FLAGS, entry, JSON.stringify(settings)], {
        cwd: '/',
        detached: true, // Ctrl-C in the terminal must reach only the host
        stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
        env: {
          ...Object.fromEntries(
            Object.entries(process.env).filter(([name]) => INHERITED_VARIABLES.has(name)),
          ),
          ...compileCache(),
        },
      });
      const channel = child.stdio[3] as Socket;
      let stderrText = '';
      let started: SupervisorProcess | null = null;
      child.stderr!.on(
        'data',
        (chunk: Buffer) => (stderrText = (stderrText + chunk.toString()).slice(-STDERR_BYTES_MAX)),
      );
      const cancelKill = afterAwake(LAUNCH_MS_MAX, () => child.kill('SIGKILL'));
      channel.on('error', () => undefined); // the child's `close` event follows
      channel.on(
        'data',
        frameReader({
          json: (message) => {
            const incoming = message as ToHost;
            if (incoming.verb !== 'ready') return onMessage(incoming);
            cancelKill();
            started = { child, channel, cleaned: incoming.cleaned };
            resolve(started);
          },
          bytes: onBytes,
        }),
      );
      let hasExited = false;
      const onExit = (): void => {
        cancelKill();
        if (hasExited) return;
        hasExited = true;
        reject(
          new Error(
            `the process supervisor did not start: ${stderrText.trim() || (child.signalCode === null ? 'no reason given' : `it was killed by ${child.signalCode}`)}`,
          ),
        );
        // If the supervisor had already started, the rejection above has no effect.
        if (started !== null && supervisor === started) onSupervisorLost(stderrText);
      };
      child.once('error', (cause) => {
        stderrText ||= cause.message;
        onExit();
      });
      child.once('close', onExit); // fires after all of its output has been read
    });

  /** Handles the unexpected death of the supervisor. */
  const onSupervisorLost = (stderrText: string): void => {
    supervisor = null;
    for (const done of replyHandlers.values()) done(null);
    replyHandlers.clear();
    if (closing) return;
    const orphans = [...pending.values()];
    pending.clear();
    ready = relaunch(stderrText).finally(() => {
      for (const execution of orphans) {
        execution.resolve(
          failure(
            execution.started ? 'cancelled' : 'not-started',
            'the process supervisor was killed, which stopped its programs: run the command again',
            execution,
          ),
        );
      }
    });
  };

  // Starts a new supervisor. After too many restarts it gives up and sets `fatalError`, which fails
  // all later executions.
  const relaunch = async (stderrText: string): Promise<void> => {
    for (;;) {
      const now = performance.now();
      while (restarts.length > 0 && now - restarts[0]! > RESTARTS_WINDOW_MS) restarts.shift();
      if (restarts.length >= RESTARTS_MAX) break;
      restarts.push(now);
      try {
        supervisor = await launch();
        options.onRestart?.(supervisor.cleaned);
        return;
      } catch (cause) {
        stderrText = (cause as Error).message;
      }
    }
    fatalError = `the process supervisor died ${RESTARTS_MAX} times within a minute (${stderrText.trim() || 'killed'}): find out what kills it, then resume the run`;
    // No supervisor is left to kill the programs.
    await cleanUp(options.record).catch(() => undefined);
  };

  for (let start = 1; supervisor === null; start++) {
    try {
      supervisor = await launch();
    } catch (cause) {
      if (start >= STARTS_MAX) throw cause;
    }
  }
  ready = Promise.resolve();
  const { cleaned } = supervisor;

  const exec: Exec = async (argv, given) => {
    const began = performance.now();
    await ready;
    if (closing || fatalError !== '') {
      return failure('not-started', closing ? 'the process supervisor is closed' : fatalError);
    }
    if (given.signal?.aborted === true) return { ...failure('cancelled', ''), retryable: false };
    const { signal, onStdout, onStderr, label = argv[0] ?? '', ...rest } = given;
    lastRequestId += 1;
    const id = lastRequestId;
    const frame = jsonFrame({
      verb: 'start',
      id,
      argv,
      label,
      live: onStdout !== undefined,
      liveErrors: onStderr !== undefined,
      ...rest,
    });
    if (frame.length > FRAME_BYTES_MAX) {
      return {
        ...failure(
          'not-started',
          `${label}: arguments, environment and input exceed ${FRAME_BYTES_MAX} bytes`,
        ),
        retryable: false,
      };
    }
    const cancel = (): void => send({ verb: 'cancel', id });
    signal?.addEventListener('abort', cancel, { once: true });
    const deadlineMs = given.timeoutMs + (options.graceMs ?? GRACE_MS) + UNRESPONSIVE_MS;
    // Kills a stuck supervisor, whose successor then kills its programs.
    const cancelWatchdog = afterAwake(deadlineMs, () => supervisor?.child.kill('SIGKILL'));
    const result = await new Promise<ExecResult>((resolve) => {
      pending.set(id, {
        options: given,
        stdout: [],
        stderr: [],
        began,
        started: false,
        owed: 0,
        resolve,
      });
      supervisor?.channel.write(frame);
    });
    cancelWatchdog();
    signal?.removeEventListener('abort', cancel);
    return result;
  };

  const query = async <T>(verb: 'status' | 'halt', fallback: T): Promise<T> => {
    await ready;
    if (supervisor === null) return fallback;
    lastRequestId += 1;
    const request = lastRequestId;
    return new Promise<T>((resolve) => {
      replyHandlers.set(request, (value) => resolve((value as T | null) ?? fallback));
      send({ verb, request });
    });
  };

  return {
    exec,
    socket,
    cleaned,
    get pid() {
      return supervisor?.child.pid ?? 0;
    },
    get halted() {
      return halted;
    },
    status: () =>
      query<SupervisorStatus>('status', { pid: 0, run: options.run, halted, processes: [] }),
    halt: () => {
      halted = true;
      return query('halt', 0);
    },
    suspend: (isSuspended) => void ready.then(() => send({ verb: 'suspend', isSuspended })),
    async close() {
      await ready;
      closing = true;
      if (supervisor === null) return;
      const { child } = supervisor;
      const gone = new Promise<void>((resolve) => void child.once('exit', () => resolve()));
      if (child.exitCode === null && child.signalCode === null) {
        send({ verb: 'close' });
        await gone;
      }
      for (const execution of pending.values()) {
        execution.resolve(
          failure(
            execution.started ? 'cancelled' : 'not-started',
            'the process supervisor was closed',
            execution,
          ),
        );
      }
      pending.clear();
    },
  };
}
