/**
 * Runs the functions of the user's `work` module on behalf of mesh agents. It counts the running calls so that a halt can wait
 * for them, enforces their time limits, and attributes their errors to the right agent.
 *
 * The counts are in `columns`, per-agent arrays in shared memory, where `held` marks halted agents. A call is "abandoned" once
 * its result is no longer awaited, although it may still be running.
 *
 * Each call runs under an `Origin`, which identifies its agent. The call's promises and timers inherit that origin, so their
 * uncaught errors can be traced to the agent.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import type { AgentColumns } from './agent-columns.ts';
import { excerpt } from './answers.ts';
import type { Origin, RunAs } from './attribution.ts';
import { nextContext } from './context.ts';

/** One timer checks the limits of all calls at this interval. */
const SWEEP_MS = 50;

/** What an agent is working on. */
export interface WorkInProgress {
  readonly agent: number;
  readonly operation: string;
  readonly text: string;
  /** What the module passed to `waitingOn`, or what the agent is known to wait for. */
  readonly waitingOn: string;
  readonly sinceMs: number;
}

/** An uncaught error in code that outlived its call, such as a timer that an agent's call had started. */
export interface AgentFault {
  readonly agent: number;
  readonly why: string;
  /** The hash of the message text of that call. */
  readonly textHash: number;
}

export interface CallRequest {
  readonly agent: number;
  readonly operation: string;
  readonly text: string;
  readonly controller: AbortController;
  /** When the signal is aborted, in host time. It may move while the call runs. */
  readonly deadline: () => number;
  /** How long the result is still awaited after the signal was aborted. Default: 0. */
  readonly graceMs?: number;
  /** Whether the call only releases resources, and so runs even if the agent is halted. */
  readonly isCleanup?: boolean;
}

export interface CallsOptions {
  readonly columns: AgentColumns;
  readonly now: () => number;
  readonly later: (turn: () => void, ms: number) => void;
  readonly runAs: RunAs;
  readonly onFault: (fault: AgentFault) => void;
}

/** The reason of an aborted signal, and the error of a call that is no longer awaited. */
export class Cancelled extends Error {
  override readonly name = 'AbortError';
}

interface Running {
  readonly request: CallRequest;
  readonly since: number;
  readonly abandon: (error: unknown) => void;
  waitingOn: string;
  /** When a cancelled call's grace period ends. Infinity until the call is cancelled. */
  abandonAt: number;
}

export class ModuleCalls {
  readonly #options: CallsOptions;
  readonly #running = new Map<Origin, Running>();
  /** A cache of the last text and its hash, since consecutive calls usually share a text. */
  #hashed = { text: '', hash: nextContext(0, '') };
  #isSweeping = false;

  constructor(options: CallsOptions) {
    this.#options = options;
  }

  /**
   * Calls `program` now, and resolves with its result passed through `convert`. `program` gets a function with which the module
   * can say what it is waiting for. `convert` runs as part of the call, because it may run user code too, such as getters.
   */
  run<T>(
    request: CallRequest,
    program: (waitingOn: (what: string) => void) => unknown,
    convert: (value: unknown) => T,
  ): Promise<T> {
    const { columns, now, runAs } = this.#options;
    const { agent } = request;
    // Count the call before checking for a halt, so that a concurrent halt either sees the call or prevents it.
    Atomics.add(columns.calls, agent, 1);
    if (Atomics.load(columns.held, agent) !== 0 && request.isCleanup !== true) {
      Atomics.sub(columns.calls, agent, 1);
      return Promise.reject(new Cancelled(`agent/${agent} was halted`));
    }
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const origin = this.#createOrigin(request);
    const abandon = (error: unknown): void => {
      if (this.#running.delete(origin)) columns.abandoned[agent]! += 1;
      reject(error);
    };
    const running: Running = { request, since: now(), abandon, waitingOn: 'its own work', abandonAt: Infinity };
    this.#running.set(origin, running);
    const ended = (): void => {
      if (!this.#running.delete(origin)) columns.abandoned[agent]! -= 1;
      Atomics.sub(columns.calls, agent, 1);
    };
    const waitingOn = (what: unknown): void => void (running.waitingOn = String(what).slice(0, 200));
    runAs(origin, async () => {
      try {
        return convert(await program(waitingOn));
      } catch (error) {
        // Reading the message may run user code, so do it while the call is still attributed to the agent.
        throw new Error(errorMessage(error), { cause: error });
      }
    }).then(
      (value) => (ended(), resolve(value)),
      (error: unknown) => (ended(), reject(error)),
    );
    this.#sweepSoon();
    return promise;
  }

  /** Aborts the signals of the matching calls. They are abandoned after their grace period. */
  cancel(matches: (request: CallRequest) => boolean, why: string): void {
    const reason = new Cancelled(why);
    for (const running of this.#running.values()) if (matches(running.request)) this.#cancel(running, reason);
  }

  /** Aborts a call's signal. Its listeners are the agent's code, so they are attributed to the agent. */
  abort(request: CallRequest, reason: Cancelled): void {
    this.#options.runAs(this.#createOrigin(request), () => request.controller.abort(reason));
  }

  /** Returns the running calls, longest-running first. */
  inHand(max: number): readonly WorkInProgress[] {
    const now = this.#options.now();
    return [...this.#running.values()].slice(0, max).map(({ request: { agent, operation, text }, waitingOn, since }) => ({
      agent,
      operation,
      text,
      waitingOn,
      sinceMs: now - since,
    }));
  }

  hashText(text: string): number {
    if (text !== this.#hashed.text) this.#hashed = { text, hash: nextContext(0, text) };
    return this.#hashed.hash;
  }

  #createOrigin({ agent, text }: CallRequest): Origin {
    let isReported = false;
    const origin: Origin = {
      agent,
      textHash: this.hashText(text),
      onError: (error) => {
        if (isCancellation(error)) return; // not a fault: an unawaited promise was rejected by the aborted signal
        const why = excerpt(`uncaught error in the module: ${errorMessage(error)}`);
        // If the call is still running, the error fails that call. Otherwise it is a fault of the agent.
        const running = this.#running.get(origin);
        if (running !== undefined) {
          running.abandon(new Error(why));
          this.abort(running.request, new Cancelled(why));
        } else if (!isReported) {
          isReported = true; // report only once, since an interval may keep throwing
          this.#options.onFault({ agent, why, textHash: origin.textHash });
        }
      },
    };
    return origin;
  }

  #cancel(running: Running, reason: Cancelled): void {
    const { graceMs = 0 } = running.request;
    if (graceMs === 0) running.abandon(reason);
    running.abandonAt = Math.min(running.abandonAt, this.#options.now() + graceMs);
    this.abort(running.request, reason);
  }

  #sweepSoon(): void {
    if (this.#isSweeping || this.#running.size === 0) return;
    this.#isSweeping = true;
    this.#options.later(() => {
      this.#isSweeping = false;
      const now = this.#options.now();
      let reason: Cancelled | undefined;
      for (const running of this.#running.values()) {
        const isCancelled = running.abandonAt < Infinity;
        if (now < (isCancelled ? running.abandonAt : running.request.deadline())) continue;
        reason ??= new Cancelled('the call did not return within its time limit');
        if (isCancelled) running.abandon(reason);
        else this.#cancel(running, reason);
      }
      this.#sweepSoon();
    }, SWEEP_MS);
  }
}

function isCancellation(error: unknown): boolean {
  try {
    return error instanceof Cancelled || (error as Error).cause instanceof Cancelled;
  } catch {
    return false;
  }
}
