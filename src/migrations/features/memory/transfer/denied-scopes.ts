/** Reads the refusals with which a running memory of 0.7.0 answers an import. */

export function saysScopeIsDenied(refused: string): boolean {
  return refused.includes('may not write');
}
