/**
 * Warns that a flow has ignored an input, because its idempotency key belongs to the earlier message `first`, which has different
 * data.
 */
export function warnOfConflict(type: string, first: string): void {
  process.emitWarning(`a ${type} was ignored: message ${first} has its idempotency key, but different data`, 'SkeinWarning');
}
