/** Lets Skein's own features finish their work when a handler returns, and fail the handler if that work has failed. */

/**
 * By the `ctx.message` of a run. The function returns undefined if nothing is left to do. Otherwise the handler's return waits for
 * its promise, and a rejection counts as the handler's own error.
 */
export const beforeReturn: WeakMap<object, () => Promise<void> | undefined> = new WeakMap();
