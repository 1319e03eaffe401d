/**
 * The run's side of the connection to remote workers. Each worker machine runs `skein worker` in
 * its own clone of the repository. There an agent gets a private clone, its task and its limits,
 * just as it would locally. Its change comes back as a git pack and is applied to the attempt's
 * local clone, from where it is collected, checked and committed as usual.
 *
 *   work.workspace (local) ─▶ work.agent ─ remote slot free? ─▶ send base ─▶ clone, run agent ─▶ return change
 *                                        └ no: run locally                   (on the worker)     └▶ apply to the local clone
 *
 * The `do` field names a message (see worker.ts). This side sends `keep` with the base commit, and
 * then `try`. The worker prepares the clone and answers `ready`. After `go` it starts the agent,
 * and it ends with `done` or `failed`. Before `go`, an attempt on a slow worker can be moved to an
 * idle machine ("stolen").
 *
 * A lost connection is followed by a new one to the same worker, if that still runs. Its attempts
 * wait for that only after a sleep of this machine. Otherwise the fault is the worker's or the
 * network's, and they restart elsewhere at once.
 */
import type { work } from '../../contracts/index.ts';
import {
  ActivityError,
  type ActivityIo,
  afterAwake,
  type CommandStream,
  commandStream,
  type ControlAnswer,
  type ControlRequest,
  InterruptedError,
} from '../../../../runtime/embedded/index.ts';
import { createPack } from '../../workspace/io/index.ts';
import { MachineConnection } from '../io/index.ts';
import { machineCommand } from '../../plan/prepare.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import type { FromWorker, ToWorker } from './worker.ts';

const CONNECT_MS = 60_000; // allows for `npx` and a login over a slow link
const CLOSE_MS = 15_000;
/** The delay before reconnecting, and how long a faulty machine gets no attempts. */
const RETRY_MS = 10_000;
/**
 * After a sleep, attempts wait for the network to return for as long as the sleep took, within
 * these limits.
 */
const WAKE_MS_MIN = 30_000;
const WAKE_MS_MAX = 300_000;
// How often a remote attempt is checked for a halt, and for whether it should be stolen.
const WATCH_MS = 100;

type Ended = FromWorker & { readonly do: 'done' | 'failed' };

interface Supervision {
  /** Returns the halt that stops the attempt, or '' if there is none. */
  readonly halted: () => string;
  /** Whether another machine should take over the attempt. It is polled until the agent starts. */
  readonly isStolen: () => boolean;
  /** Returns the cost limit at which the agent must stop, if any. */
  readonly onUsage: (usage: work.AgentUsage) => work.Over | null;
  readonly askMemory: (request: ControlRequest) => Promise<ControlAnswer>;
}

interface PendingAttempt extends Pick<Supervision, 'onUsage' | 'askMemory'> {
  readonly resolve: (ended: Ended, body: Buffer) => void;
  readonly reject: (error: Error) => void;
  readonly onReady: () => void;
}

/** One `skein worker` process, which may outlive a connection. */
interface Session {
  readonly id: string;
  readonly line: MachineConnection<ToWorker, FromWorker>;
  /** Null while disconnected. */
  stream: CommandStream | null;
  /** How many agents the worker can run at once. */
  readonly places: number;
  /** The commits that the worker is known to have. */
  readonly tips: Set<string>;
}

export class Machine {
  readonly name: string;
  readonly #version: string;
  readonly #sandbox: work.RunSpec['sandbox'];
  readonly #attempts = new Map<number, PendingAttempt>();
  #session: Session | null = null;
  /**
   * The connection that was lost. Closing it could end the worker, so it stays until the next one
   * is made.
   */
  #lostStream: CommandStream | null = null;
  #cancelWait: (() => void) | null = null;
  #nextAttemptId = 1;
  #reconnectTimer: NodeJS.Timeout | undefined;
  #isClosed = false;
  /** The machine gets no attempts until this time, because it was slow or failed. */
  #pausedUntil = 0;

  constructor(name: string, version: string, sandbox: work.RunSpec['sandbox']) {
    this.name = name;
    this.#version = version;
    this.#sandbox = sandbox;
  }

  /** The number of agent slots, or 0 while disconnected. */
  get places(): number {
    return this.#session?.stream == null ? 0 : this.#session.places;
  }

  /** The number of slots that can take an attempt now. */
  get free(): number {
    return performance.now() < this.#pausedUntil ? 0 : this.places - this.#attempts.size;
  }

  /**
   * Connects to the worker. Rejects with an `ActivityError` that explains why it cannot be used.
   */
  async connect(): Promise<void> {
    const stream = commandStream(machineCommand(this.name));
    const hello = Promise.withResolvers<FromWorker & { do: 'hello' }>();
    const reattached = Promise.withResolvers<boolean>();
    const fail = (why: string): void => {
      for (const { reject } of [hello, reattached]) reject(new Error(why));
    };
    reattached.promise.catch(() => {});
    const line = new MachineConnection<ToWorker, FromWorker>(stream.stream, {
      onMessage: (message, body) => {
        if (message.do === 'hello') hello.resolve(message);
        else if (message.do === 'reattach') reattached.resolve(message.isFound);
        else this.#handle(message, body, line);
      },
      onLost: (why, sleptMs) => {
        if (this.#session?.line === line) this.#onConnectionLost(this.#session, why, sleptMs);
        else fail(why);
      },
    });

    const cancelTimeout = afterAwake(CONNECT_MS, () =>
      fail(`no response within ${CONNECT_MS / 1000} s`),
    );
    try {
      const { version, places, sandbox, tips, session: id } = await hello.promise;
      if (version !== this.#version) {
        throw new Error(
          `it has skein ${version} and this machine has ${this.#version}; install the same version on both`,
        );
      }
      if (this.#sandbox === 'full' && sandbox !== 'full') {
        throw new Error(
          `its sandbox is ${sandbox}, but this run uses a full sandbox; skein doctor on that machine prints the remedy`,
        );
      }

      const earlier = this.#session;
      if (earlier !== null) line.send({ do: 'reattach', session: earlier.id });
      if (earlier !== null && (await reattached.promise)) {
        line.close();
        earlier.stream = stream;
        earlier.line.reattach(stream.stream, 'calls');
      } else {
        this.#interrupt(`the connection to ${this.name} was lost, and its worker has ended`);
        this.#session = { id, line, stream, places, tips: new Set(tips) };
      }
      this.#stopWaiting();
      if (this.#isClosed) await this.close(); // closed while connecting
    } catch (cause) {
      line.close();
      const errorOutput = await stream.close();
      const why = `${(cause as Error).message}${errorOutput === '' ? '' : `: ${errorOutput}`}`;
      throw new ActivityError(`${this.name} cannot be used: ${why}`, { retryable: true, cause });
    } finally {
      cancelTimeout();
    }
  }

  #handle(message: Extract<FromWorker, { id: number }>, body: Buffer, line: Session['line']): void {
    const pending = this.#attempts.get(message.id);
    if (message.do === 'ready') return pending?.onReady();
    if (message.do === 'usage') {
      const over = pending?.onUsage(message.usage) ?? null;
      if (over !== null) line.send({ do: 'stop', id: message.id, over });
      return;
    }
    if (message.do === 'memory') {
      return void pending
        ?.askMemory(message.request)
        .then((answer) => line.send({ do: 'answer', call: message.call, answer }));
    }
    this.#attempts.delete(message.id);
    pending?.resolve(message, body);
  }

  #onConnectionLost(session: Session, why: string, sleptMs: number): void {
    this.#lostStream = session.stream;
    session.stream = null;
    const giveUp = (): void => {
      this.#stopWaiting();
      this.#interrupt(`the connection to ${this.name} was lost: ${why}`);
    };

    const shouldWait = sleptMs > 0 && session.id !== undefined;
    if (shouldWait) {
      this.#cancelWait = afterAwake(Math.min(Math.max(sleptMs, WAKE_MS_MIN), WAKE_MS_MAX), giveUp);
    } else {
      giveUp();
    }
    this.#reconnect(shouldWait ? 0 : RETRY_MS);
  }

  #stopWaiting(): void {
    this.#cancelWait?.();
    this.#cancelWait = null;
    void this.#lostStream?.close();
    this.#lostStream = null;
  }

  /**
   * Ends attempts, which the run retries on any machine. The worker stops them if it is reached
   * again.
   */
  #interrupt(why: string, ids: readonly number[] = [...this.#attempts.keys()]): void {
    for (const id of ids) {
      this.#session?.line.send({ do: 'stop', id });
      this.#attempts.get(id)?.reject(new InterruptedError(why));
      this.#attempts.delete(id);
    }
  }

  #reconnect(delayMs: number): void {
    if (this.#isClosed) return;
    this.#reconnectTimer = setTimeout(
      () => void this.connect().catch(() => this.#reconnect(RETRY_MS)),
      delayMs,
    ).unref();
  }

  /**
   * Runs an attempt on the worker and returns its result, with the change as a git pack at the end
   * of `body`. Returns null if the attempt was stolen before its agent started.
   */
  async runAttempt(
    { workspace, agent, limits }: Pick<ToWorker & { do: 'try' }, 'workspace' | 'agent' | 'limits'>,
    io: ActivityIo,
    { halted, isStolen, onUsage, askMemory }: Supervision,
  ): Promise<{ readonly done: FromWorker & { do: 'done' }; readonly body: Buffer } | null> {
    const { line: channel, tips } = this.#session!;
    const id = this.#nextAttemptId++;
    const ended = Promise.withResolvers<readonly [Ended, Buffer] | null>();
    ended.promise.catch(() => {});

    let stage: 'packing' | 'preparing' | 'started' | 'stolen' = 'packing';
    let haltReason = '';
    const stop = (): void => channel.send({ do: 'stop', id });
    const onReady = (): void => {
      if (stage !== 'preparing') return;
      stage = 'started';
      channel.send({ do: 'go', id });
    };

    // The attempt keeps its slot until the worker answers, even if it is stolen, so that a hung
    // machine gets no more work.
    this.#attempts.set(id, {
      resolve: (message, body) => ended.resolve([message, body]),
      reject: ended.reject,
      onReady,
      onUsage,
      askMemory,
    });

    // Stop the attempt if a halt covers it, or give it up if another machine steals it.
    const watching = setInterval(() => {
      const isStopped = haltReason !== '' || io.signal.aborted;
      if (isStopped && this.places === 0) {
        return this.#interrupt(haltReason || 'the attempt was stopped', [id]);
      }
      if (haltReason !== '') return;
      if ((haltReason = halted()) !== '') return stop();
      if (stage !== 'preparing' || io.signal.aborted || !isStolen()) return;
      stage = 'stolen';
      this.#pausedUntil = performance.now() + RETRY_MS;
      stop();
      ended.resolve(null);
    }, WATCH_MS);

    try {
      const neededCommits = [workspace.base, ...(workspace.from === null ? [] : [workspace.from])];
      const missing = neededCommits.filter((commit) => !tips.has(commit));
      const packs = await Promise.all(
        missing.map((commit) => createPack(io, workspace.repository, commit, [...tips])),
      ).catch((error: unknown) => {
        this.#attempts.delete(id);
        throw error;
      });
      for (const [i, pack] of packs.entries()) {
        channel.send({ do: 'keep' }, pack);
        tips.add(missing[i]!);
      }

      channel.send({ do: 'try', id, workspace, agent, limits });
      stage = 'preparing';
      io.signal.addEventListener('abort', stop, { once: true });
      if (io.signal.aborted || haltReason !== '') stop();

      const [message, body] = (await ended.promise) ?? [];
      if (message?.do === 'done') return { done: message, body: body! };

      // The attempt did not succeed, perhaps because the worker could not store these commits, so
      // send them again next time.
      for (const commit of missing) tips.delete(commit);
      // There is no message if the attempt was stolen.
      if (message === undefined) return null;
      // An interruption that this side did not request suggests a faulty machine.
      if (message.interrupted && haltReason === '' && !io.signal.aborted) {
        this.#pausedUntil = performance.now() + RETRY_MS;
      }
      if (message.interrupted) {
        throw new InterruptedError(haltReason === '' ? message.detail : haltReason);
      }
      throw new ActivityError(`on ${this.name}: ${message.detail}`, message);
    } finally {
      clearInterval(watching);
      io.signal.removeEventListener('abort', stop);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#reconnectTimer);
    this.#stopWaiting();
    const stream = this.#session?.stream ?? null;
    this.#session?.line.close();
    this.#session = null;
    if (stream === null) return;
    stream.stream.writable.end(); // the worker then removes its clones and exits
    const timeout = setTimeout(() => void stream.close(), CLOSE_MS);
    await stream.closed;
    clearTimeout(timeout);
  }
}

export class Machines {
  readonly #machines: readonly Machine[];

  private constructor(machines: readonly Machine[]) {
    this.#machines = machines;
  }

  /**
   * Connects to all machines or to none, because a named machine that is unavailable is an error
   * that the user should see.
   */
  static async open(
    names: readonly string[],
    { version, sandbox }: { readonly version: string; readonly sandbox: work.RunSpec['sandbox'] },
  ): Promise<Outcome<Machines>> {
    const all = new Machines(names.map((name) => new Machine(name, version, sandbox)));
    const tried = await Promise.allSettled(all.#machines.map((machine) => machine.connect()));
    const problems = tried.flatMap((one) =>
      one.status === 'rejected' ? [(one.reason as Error).message] : [],
    );
    if (problems.length === 0) return { ok: true, value: all };
    await all.close();
    const next = 'run skein doctor on that machine, in its clone of this repository';
    return refuse({ kind: 'missing', what: problems[0]!, details: problems.slice(1), next });
  }

  /** The total number of remote agent slots. */
  get places(): number {
    return this.#machines.reduce((sum, { places }) => sum + places, 0);
  }

  /**
   * Returns the machine with the most free slots, apart from `except`, or null if none has a free
   * slot.
   */
  free(except: ReadonlySet<Machine>): Machine | null {
    const [emptiest] = this.#machines
      .filter((machine) => !except.has(machine))
      .toSorted((a, b) => b.free - a.free);
    return emptiest !== undefined && emptiest.free > 0 ? emptiest : null;
  }

  async close(): Promise<void> {
    await Promise.all(this.#machines.map((machine) => machine.close()));
  }
}
