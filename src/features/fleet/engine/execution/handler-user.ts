/**
 * Tells code that a handler calls without its context, such as `app.mesh.delegate`, whose message
 * the handler has.
 */
import { AsyncLocalStorage } from 'node:async_hooks';

const users = new AsyncLocalStorage<{ readonly user: string; readonly isRunning: () => boolean }>();

/** The `user` of the message whose handler is running in the caller's asynchronous context. */
export function handlerUser(): string | undefined {
  const current = users.getStore();
  // A connection or a timer that a handler has started keeps its context, and may later work for
  // anybody.
  return current?.isRunning() === true ? current.user : undefined;
}

export function withHandlerUser<T>(
  user: string | undefined,
  isRunning: () => boolean,
  handler: () => T,
): T {
  return user === undefined ? handler() : users.run({ user, isRunning }, handler);
}
