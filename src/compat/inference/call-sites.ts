/**
 * Uses V8's stack trace API (https://v8.dev/docs/stack-trace-api) to find where in a handler a durable operation is started, such
 * as in which branch of a `Promise.all`. A replay needs that to match parallel operations with their stored results.
 */

const FRAMES_MAX = 64;
const SYNC_FRAMES_MAX = 128;
const PROMISE_HOOKS = 'node:internal/promise_hooks';

type AnyFunction = (...args: never[]) => unknown;

/** Calls a handler, so that the asynchronous stack of its operations ends in a known frame. */
export async function skeinHandlerRoot(
  handler: () => unknown,
  onValue: (value: unknown) => void,
  onError: (error: unknown) => void,
): Promise<void> {
  try {
    onValue(await handler());
  } catch (error) {
    onError(error);
  }
}

/**
 * The position of the running code in the enclosing `Promise.all`, `allSettled` and `any` calls: their element indexes from the
 * innermost outwards, such as `2.0`. Returns null if the asynchronous stack does not reach the handler's root.
 */
export function currentBranch(): string | null {
  const indexes: number[] = [];
  for (const site of callSites(currentBranch, FRAMES_MAX)) {
    if (!site.isAsync()) continue;
    if (site.getFunctionName() === skeinHandlerRoot.name) return indexes.join('.');
    const index = site.getPromiseIndex();
    if (index !== null) indexes.push(index);
  }
  return null;
}

/** The synchronous stack frames above the running function `callee`, innermost first. */
export function syncStack(callee: AnyFunction): readonly NodeJS.CallSite[] {
  // Node adds a frame of its own when several promise hooks are installed.
  return callSites(callee, SYNC_FRAMES_MAX).filter((site) => !site.isAsync() && site.getFileName() !== PROMISE_HOOKS);
}

export function isBuiltIn(site: NodeJS.CallSite): boolean {
  return site.getLineNumber() === null;
}

/** A string that identifies the frame's function by its place in the source. */
export function functionLocation(site: NodeJS.CallSite): string {
  return `${site.getEnclosingLineNumber()}:${site.getEnclosingColumnNumber()}:${site.getFileName()}`;
}

/** Calls back once the microtask queue is empty, before any timer or I/O. */
export function afterMicrotasks(callback: () => void): void {
  queueMicrotask(() => process.nextTick(callback));
}

function callSites(above: AnyFunction, count: number): readonly NodeJS.CallSite[] {
  // oxlint-disable-next-line typescript/unbound-method -- it is only put back
  const { prepareStackTrace, stackTraceLimit } = Error;
  const holder: { stack?: unknown } = {};
  // With `--frozen-intrinsics` the stack cannot be inspected.
  if (!Reflect.set(Error, 'prepareStackTrace', (_: unknown, sites: unknown) => sites)) return [];
  try {
    Error.stackTraceLimit = count;
    Error.captureStackTrace(holder, above);
    return Array.isArray(holder.stack) ? (holder.stack as NodeJS.CallSite[]) : [];
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    Error.stackTraceLimit = stackTraceLimit;
  }
}
