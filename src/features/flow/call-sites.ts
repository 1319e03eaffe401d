/** What V8's stack trace API tells about where a handler uses an operation (https://v8.dev/docs/stack-trace-api). */

const FRAMES_MAX = 64;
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

/** `race` includes `any`, and `all` includes `allSettled`. User code is `new` until its first `await`, and `resumed` after it. */
export type Caller = Combinator | `then in ${Combinator}` | 'built-in' | 'new' | 'resumed';
type Combinator = 'race' | 'all';

const COMBINATORS: ReadonlyMap<string | null, Combinator> = new Map([
  ['race', 'race'],
  ['any', 'race'],
  ['all', 'all'],
  ['allSettled', 'all'],
]);

/** What has called the running function `callee`. */
export function findCaller(callee: AnyFunction): Caller {
  // Node calls a promise hook through a function of its own if there are several.
  const [first, second] = callSites(callee, 3).filter((site) => !site.isAsync() && site.getFileName() !== PROMISE_HOOKS);
  if (first === undefined) return 'resumed';
  if (first.getFileName() != null)
    return second === undefined || second.getFileName()?.startsWith('node:') === true ? 'resumed' : 'new';
  const outer = second?.getFileName() == null ? COMBINATORS.get(second?.getFunctionName() ?? null) : undefined;
  if (outer !== undefined) return first.getFunctionName() === 'then' ? `then in ${outer}` : outer;
  return COMBINATORS.get(first.getFunctionName()) ?? 'built-in';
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
