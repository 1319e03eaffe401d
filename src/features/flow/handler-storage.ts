/**
 * Asynchronous context that belongs to one message. The runtime starts a handler from whichever callback has woken it, which may
 * descend from a step of another message, so the handler would inherit that message's context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';

const storages: AsyncLocalStorage<unknown>[] = [];

/** An `AsyncLocalStorage` that is empty when a handler starts. Create it once, at the top of a module. */
export function handlerStorage<T>(): AsyncLocalStorage<T | undefined> {
  const storage = new AsyncLocalStorage<T | undefined>();
  storages.push(storage);
  return storage;
}

export function withEmptyStorages<T>(run: () => T): T {
  const inherited = storages.find((one) => one.getStore() !== undefined);
  return inherited === undefined ? run() : inherited.run(undefined, () => withEmptyStorages(run));
}
