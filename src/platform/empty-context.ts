/**
 * Leaves the asynchronous context of a caller, so that long-lived work does not run as the request
 * that happened to start it.
 */
import { AsyncResource } from 'node:async_hooks';

/** Where a resource keeps the stores of `AsyncLocalStorage`: since Node 24, and before. */
const STORE_SYMBOLS: ReadonlySet<string | undefined> = new Set(['context_frame', 'kResourceStore']);

/**
 * Calls `run` with no store in any `AsyncLocalStorage`. Node has no API for that. A snapshot from
 * the time of import would not do, because a request may be what imports this module.
 */
export function inEmptyContext<T>(run: () => T): T {
  const resource = new AsyncResource('SkeinHost', { requireManualDestroy: true });
  for (const symbol of Object.getOwnPropertySymbols(resource)) {
    if (STORE_SYMBOLS.has(symbol.description)) Reflect.set(resource, symbol, undefined);
  }
  try {
    return resource.runInAsyncScope(run);
  } finally {
    resource.emitDestroy();
  }
}
