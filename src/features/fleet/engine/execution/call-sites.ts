/**
 * Uses V8's stack trace API (https://v8.dev/docs/stack-trace-api) to find in which branch of a
 * `Promise.all` a handler starts an operation. That label is a stored format: it is part of
 * idempotency keys that outside services hold, such as `0-charge~2`.
 */

const FRAMES_MAX = 64;

type AnyFunction = (...args: never[]) => unknown;

/**
 * Set until a handler's first `await`. Its root is not on the asynchronous stack then, so reading
 * that would be wasted.
 */
let isHandlerStarting = false;

/** Calls a handler, so that the asynchronous stack of its operations ends in a known frame. */
export async function skeinHandlerRoot(
  handler: () => unknown,
  onValue: (value: unknown) => void,
  onError: (error: unknown) => void,
): Promise<void> {
  try {
    onValue(await startHandler(handler));
  } catch (error) {
    onError(error);
  }
}

function startHandler(handler: () => unknown): unknown {
  const wasStarting = isHandlerStarting;
  isHandlerStarting = true;
  try {
    return handler();
  } finally {
    isHandlerStarting = wasStarting;
  }
}

/** Calls an item of `ctx.map` or a model's tool, which is like a small handler of its own. */
export async function skeinPartRoot(run: () => unknown): Promise<unknown> {
  return await run();
}

/**
 * The position of the running code in the enclosing `Promise.all`, `allSettled` and `any` calls:
 * their element indexes from the innermost outwards, such as `2.0`. Returns null if the
 * asynchronous stack does not reach the handler's root.
 */
export function currentBranch(): string | null {
  if (isHandlerStarting) return null;

  const indexes: number[] = [];
  for (const site of callSites(currentBranch, FRAMES_MAX)) {
    if (!site.isAsync()) continue;
    if (site.getFunctionName() === skeinHandlerRoot.name) return indexes.join('.');
    const index = site.getPromiseIndex();
    if (index !== null) indexes.push(index);
  }
  return null;
}

/**
 * Whether the handler, or the enclosing item or tool, awaits the running code and nothing beside
 * it.
 */
export function isSequential(): boolean {
  for (const site of callSites(isSequential, FRAMES_MAX)) {
    const name = site.getFunctionName();
    if (name === skeinPartRoot.name || name === skeinHandlerRoot.name) return true;
    if (site.isAsync() && site.getPromiseIndex() !== null) return false;
  }
  return false;
}

/**
 * Where the asynchronous stack ends. It ends at a `Promise.all` that has failed, and `elsewhere` at
 * a race that is decided or a promise that has no single subscriber.
 */
export function stackEnd(): 'handler' | 'Promise.all' | 'elsewhere' {
  const sites = callSites(stackEnd, FRAMES_MAX).filter((site) => site.isAsync());
  if (sites.some((site) => site.getFunctionName() === skeinHandlerRoot.name)) return 'handler';
  const last = sites.at(-1);
  return last?.getPromiseIndex() == null || last.getFunctionName() === 'any'
    ? 'elsewhere'
    : 'Promise.all';
}

/** The name of the built-in function that has called `callee`, such as `race`. */
export function builtInCaller(callee: AnyFunction): string | null {
  const [site] = callSites(callee, 1);
  return site?.isAsync() === false && site.getLineNumber() === null ? site.getFunctionName() : null;
}

/** Calls back once the microtask queue is empty, before any timer or I/O. */
export function afterMicrotasks(callback: () => void): void {
  queueMicrotask(() => process.nextTick(callback));
}

export function endOfMicrotasks(): Promise<void> {
  return new Promise((resolve) => afterMicrotasks(resolve));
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
