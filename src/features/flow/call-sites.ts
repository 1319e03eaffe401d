/** What V8's stack trace API tells about where a handler uses an operation (https://v8.dev/docs/stack-trace-api). */

const FRAMES_MAX = 64;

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
 * as `2.0`. Empty if there are none, or they cannot be seen.
 */
export function currentBranch(): string {
  const indexes: number[] = [];
  for (const site of callSites(currentBranch, FRAMES_MAX)) {
    if (!site.isAsync()) continue;
    if (site.getFunctionName() === skeinHandlerRoot.name) return indexes.join('.');
    const index = site.getPromiseIndex();
    if (index !== null) indexes.push(index);
  }
  return '';
}

/** Whether `Promise.race` or `Promise.any` has called the running function `callee`, directly or through `Promise.resolve`. */
export function isCalledByRace(callee: AnyFunction): boolean {
  const [first, second] = callSites(callee, 2).map((site) => (site.getFileName() == null ? site.getFunctionName() : null));
  const name = first === 'resolve' ? second : first;
  return name === 'race' || name === 'any';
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
