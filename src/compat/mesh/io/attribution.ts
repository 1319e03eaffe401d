/**
 * Tracks which agent's code a mesh host thread is running, since many agents share one thread and one user module. Every promise,
 * timer and socket that an agent's call creates inherits the call, so an uncaught error or a blocked event loop can be traced to
 * one agent.
 */
import { createHook, executionAsyncResource } from 'node:async_hooks';

/** The call that a piece of asynchronous work descends from. */
export interface Origin {
  readonly agent: number;
  /** The hash of the message text that the agent was called with. */
  readonly textHash: number;
  /** Handles an error that nothing in the module caught. */
  onError(error: unknown): void;
}

export type RunAs = <T>(origin: Origin | null, run: () => T) => T;

const ORIGIN = Symbol('origin');
type Resource = { [ORIGIN]?: Origin };

/**
 * Installs the tracking in this thread, and returns a function that runs code on behalf of an origin. `publish` is called with
 * the new origin whenever the running code's origin changes, or with null for the host's own code.
 */
export function trackOrigins(publish: (origin: Origin | null) => void): RunAs {
  const stack: (Origin | null)[] = [];
  /** The last origin entered. It is kept after its callback ends, because Node reports some errors only then. */
  let latest: Origin | null = null;
  const enter = (origin: Origin | null): void => {
    stack.push(origin);
    publish((latest = origin));
  };
  const leave = (): void => {
    stack.pop();
    if (stack.length > 0) publish((latest = stack.at(-1)!));
  };
  const runAs: RunAs = (origin, run) => {
    enter(origin);
    try {
      return run();
    } finally {
      leave();
    }
  };
  createHook({
    init(_id, _type, _trigger, resource: Resource) {
      const origin = stack.at(-1);
      if (origin) resource[ORIGIN] = origin;
    },
    before: () => enter((executionAsyncResource() as Resource)[ORIGIN] ?? null),
    after: leave,
  }).enable();

  const handle = (event: string, origin: Origin | null, error: unknown): void => {
    if (process.listenerCount(event) > 1 || process.listenerCount('uncaughtException') > 1) {
      // The module has installed an error handler of its own, so leave the error to it. If it only listens for uncaught
      // exceptions, pass an unhandled rejection on as one, as Node would.
      if (process.listenerCount(event) === 1) process.emit('uncaughtException', error as Error);
      return;
    }
    if (origin !== null) return runAs(null, () => origin.onError(error));
    publish((latest = null));
    throw error; // ends the thread
  };
  process.on('uncaughtException', (error) => handle('uncaughtException', latest, error));
  process.on('unhandledRejection', (error, promise) =>
    handle('unhandledRejection', (promise as Resource)[ORIGIN] ?? null, error),
  );
  const exit = process.exit.bind(process);
  process.exit = (code) => {
    if (stack.at(-1)) throw new Error(`the module called process.exit(${code ?? ''})`);
    return exit(code);
  };
  return runAs;
}
