/**
 * Compares the SARIF results (findings of a static analysis tool) of a change with those of the baseline. Line numbers are
 * ignored, because any edit shifts them.
 */
import type { work } from '../../../../core/contracts/index.ts';

type Result = work.ScannerResult;

/**
 * Keys by which results are matched, from strictest to loosest: the same source line, a line that moved to another file, and an
 * edited line. A null key matches nothing.
 */
const IDENTITIES: readonly ((result: Result) => string | null)[] = [
  ({ path, text, code }) => `${path}\0${text}\0${code}`,
  ({ text, code }) => (code === '' ? null : `${text}\0${code}`),
  ({ path, text }) => `${path}\0${text}`,
];

/** Returns the results that only `after` has. Each result of `before` accounts for at most one of `after`. */
export function newResults(before: readonly Result[], after: readonly Result[]): readonly Result[] {
  let [old, added] = [before, after];
  for (const identity of IDENTITIES) [old, added] = [without(old, added, identity), without(added, old, identity)];
  return added;
}

export function describeResult({ path, line, text }: Result): string {
  return path === '' ? text : `${path}${line > 0 ? `:${line}` : ''}: ${text}`;
}

/**
 * Returns a review reason for each newly suppressed result. A suppressed result passes the scanner, however it was suppressed.
 */
export function newSuppressions(before: work.CheckVerdict | null, after: work.CheckVerdict | null): work.ReviewReason[] {
  if (after?.sarif === undefined || before?.sarif === undefined) return [];
  return newResults(before.sarif.suppressed, after.sarif.suppressed).map((result) => ({
    kind: 'suppression',
    detail: `${after.check} reports as suppressed: ${describeResult({ ...result, line: 0 })}`,
  }));
}

function without(results: readonly Result[], others: readonly Result[], identity: (result: Result) => string | null): Result[] {
  const left = new Map<string | null, number>();
  for (const key of others.map(identity)) if (key !== null) left.set(key, (left.get(key) ?? 0) + 1);
  return results.filter((result) => {
    const key = identity(result);
    const count = left.get(key) ?? 0;
    left.set(key, count - 1);
    return count <= 0;
  });
}
