/**
 * Reads the scopes of halt orders that releases up to 0.7.0 signed. Those orders must stay valid,
 * and can be lifted.
 */

/**
 * `mesh` named a standalone mesh. Releases up to 0.3.0 also accepted a kind with one more
 * character, such as `agents`.
 */
export function isFormerScope(scope: string, kinds: readonly string[]): boolean {
  return (
    scope === 'mesh' ||
    (kinds.includes(scope.slice(0, -1)) && /^[\x21-\x2e\x30-\x7e]+$/.test(scope))
  );
}
