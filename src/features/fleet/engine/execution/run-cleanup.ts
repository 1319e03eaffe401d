/**
 * Implements `ctx.onExit`: functions that release what one run (one call) of a handler has opened,
 * however the run ends.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { AgentRuntime } from '../definition/context.ts';
import type { RunEnvironment } from './run-environment.ts';
import { agentServices } from './context-services.ts';

/**
 * How long the run waits for each function, and how long the functions wait for steps that ignore
 * their abort signal.
 */
const WAIT_MS = 5_000;

export class RunCleanup {
  readonly #functions: (() => unknown)[] = [];
  readonly #runtime: AgentRuntime;
  readonly #environment: RunEnvironment;
  readonly #hasRunningSteps: () => boolean;
  #graceTimer: NodeJS.Timeout | undefined;
  /** Set while functions are pending, which closing the fleet runs and awaits. */
  #forget: (() => void) | undefined;
  /** Set once the functions have started. */
  #done: Promise<void> | null = null;

  constructor(runtime: AgentRuntime, environment: RunEnvironment, hasRunningSteps: () => boolean) {
    this.#runtime = runtime;
    this.#environment = environment;
    this.#hasRunningSteps = hasRunningSteps;
    // A handler that ignores its abort signal may never end.
    environment.io.signal.addEventListener('abort', this.#onAbort, { once: true });
  }

  /**
   * A function that is added after the end, by a handler that was still opening its resource, runs
   * at once.
   */
  add(cleanup: () => unknown, hasEnded: boolean): void {
    this.#functions.push(cleanup);
    this.#forget ??= agentServices({ runtime: this.#runtime }).closers.add(() => this.#run());
    if (hasEnded || this.#done !== null) void this.#run();
    else if (this.#environment.io.signal.aborted) this.#onAbort();
  }

  /**
   * Call when the run ends. The handler's time limit does not apply, so that slow clean-up cannot
   * fail finished work.
   */
  async finish(): Promise<void> {
    const restore = this.#environment.extend(Infinity);
    await this.#run();
    restore();
  }

  /** Calls the functions that have not run, the last one first. Never rejects. */
  #run(): Promise<void> {
    clearTimeout(this.#graceTimer);
    this.#environment.io.signal.removeEventListener('abort', this.#onAbort);
    return (this.#done = (this.#done ?? Promise.resolve()).then(async () => {
      while (this.#functions.length > 0) await this.#call(this.#functions.pop()!);
      this.#forget?.();
      this.#forget = undefined;
    }));
  }

  /**
   * A step that is still running may be using the resource, and its result is stored if it
   * succeeds.
   */
  readonly #onAbort = (): void => {
    if (this.#hasRunningSteps()) {
      this.#graceTimer ??= setTimeout(() => void this.#run(), WAIT_MS).unref();
    } else {
      void this.#run();
    }
  };

  async #call(cleanup: () => unknown): Promise<void> {
    const { promise: timedOut, reject } = Promise.withResolvers<never>();
    const expire = (): void =>
      reject(
        new Error(`it did not finish within ${WAIT_MS / 1000} s; it cannot await a step or a call`),
      );
    const timer = setTimeout(expire, WAIT_MS);
    try {
      await Promise.race([cleanup(), timedOut]);
    } catch (error) {
      process.emitWarning(
        `an onExit function of agent ${this.#runtime.name} failed: ${errorMessage(error)}`,
        'SkeinWarning',
      );
    } finally {
      clearTimeout(timer);
    }
  }
}
