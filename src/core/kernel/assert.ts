/**
 * Assertions for internal invariants. Expected outcomes are return values, and operational failures
 * are the classes in `errors.ts`. An `InvariantError` means a bug in Skein, so the host stops and
 * preserves its state for diagnosis.
 */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/** Marks the default case of an exhaustive `switch`. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable value ${JSON.stringify(value)}`);
}
