/** Reports an input that was ignored because its idempotency key belongs to the message `first`, which has other data. */
export function warnOfConflict(type: string, first: string): void {
  process.emitWarning(`a ${type} was ignored: message ${first} has its idempotency key, but different data`, 'SkeinWarning');
}
