/**
 * Reads signed policies that name built-in contracts of 0.1.0. A signed policy stays valid for a
 * built-in contract whose `minor` has risen. These versions changed without that, so they are named
 * by hash. The list is closed.
 */
export const CHANGED_WITHOUT_MINOR: ReadonlySet<string> = new Set([
  '4cc8de2a19b82f97ceac128f34856d4e5b00886f995b3a48ed877d69c553ec25', // memory.intent.sync.v1
]);
