/** Calls a user's callback so that its failure cannot end the process or interrupt the host. */
import { errorMessage } from '../core/kernel/index.ts';

/**
 * Wraps `callback` so that an exception or a rejection becomes a process warning. A repeat of the
 * last error is not reported again.
 */
export function guarded<A extends readonly unknown[]>(
  name: string,
  callback: ((...args: A) => unknown) | undefined,
): (...args: A) => void {
  if (callback === undefined) return () => {};
  let last = '';
  const report = (error: unknown): void => {
    const text = `${name} threw: ${errorMessage(error)}`;
    if (text !== last) warn((last = text));
  };
  return (...args) => {
    try {
      const result = callback(...args);
      if (result instanceof Promise) result.catch(report);
    } catch (error) {
      report(error);
    }
  };
}

export function warn(message: string): void {
  process.emitWarning(message, 'SkeinWarning');
}
