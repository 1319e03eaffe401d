/** What V8's stack trace API tells about where a handler uses an operation (https://v8.dev/docs/stack-trace-api). */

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
 * The indexes in the `Promise.all`, `allSettled` and `any` calls that wait for the running part of a handler, from the innermost, such
 * as `2.0`. Null if the handler is not visibly waiting for that part.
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

/** The calls that have led to the running function `callee`, from the innermost. */
export function syncStack(callee: AnyFunction): readonly NodeJS.CallSite[] {
  // Node calls a promise hook through a function of its own if there are several.
  return callSites(callee, SYNC_FRAMES_MAX).filter((site) => !site.isAsync() && site.getFileName() !== PROMISE_HOOKS);
}

export function isBuiltIn(site: NodeJS.CallSite): boolean {
  return site.getLineNumber() === null;
}

/** Identifies the function's place in the source. */
export function functionOf(site: NodeJS.CallSite): string {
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
  // With frozen intrinsics, nothing can be seen.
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
