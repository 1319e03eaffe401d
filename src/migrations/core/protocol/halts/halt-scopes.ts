/** Reads the scopes of halt orders that releases up to 0.3.0 signed. */

/** They accepted a kind with one more character as a scope, such as `agents`. Those orders must stay valid, and can be lifted. */
export function isMistypedKind(scope: string, kinds: readonly string[]): boolean {
  return kinds.includes(scope.slice(0, -1)) && /^[\x21-\x2e\x30-\x7e]+$/.test(scope);
}
