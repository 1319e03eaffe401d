/**
 * Compares the SARIF results (findings of a static analysis tool) of a change with those of the
 * baseline. Line numbers are ignored, because any edit shifts them.
 */
import type { work } from '../../contracts/index.ts';

type Result = work.ScannerResult;

/**
 * Keys by which results are matched, from strictest to loosest: the same source line, a line that
 * moved to another file, and an edited line. A null key matches nothing. A result's `text` is its
 * rule and message, and `code` is a hash of its source line, or '' if unknown.
 */
const IDENTITIES: readonly ((result: Result) => string | null)[] = [
  ({ path, text, code }) => `${path}\0${text}\0${code}`,
  ({ text, code }) => (code === '' ? null : `${text}\0${code}`),
  ({ path, text }) => `${path}\0${text}`,
];

/**
 * Returns the results that only `after` has. Matching is one to one, so a second copy of an old
 * result counts as new.
 */
export function newResults(before: readonly Result[], after: readonly Result[]): readonly Result[] {
  let old = before;
  let added = after;
  for (const identity of IDENTITIES) {
    const unmatched = without(old, added, identity);
    added = without(added, old, identity);
    old = unmatched;
  }
  return added;
}

export function describeResult({ path, line, text }: Result): string {
  return path === '' ? text : `${path}${line > 0 ? `:${line}` : ''}: ${text}`;
}

/**
 * Returns a review reason for each result that the report newly lists as suppressed. Such a result
 * no longer fails the check, whatever was used to suppress it.
 */
export function newSuppressions(
  before: work.CheckVerdict | null,
  after: work.CheckVerdict | null,
): work.ReviewReason[] {
  if (after?.sarif === undefined || before?.sarif === undefined) return [];
  return newResults(before.sarif.suppressed, after.sarif.suppressed).map((result) => ({
    kind: 'suppression',
    detail: `${after.check} reports as suppressed: ${describeResult({ ...result, line: 0 })}`,
  }));
}

/** Returns `results` minus one result for each of `others` that has the same key. */
function without(
  results: readonly Result[],
  others: readonly Result[],
  identity: (result: Result) => string | null,
): Result[] {
  const left = new Map<string | null, number>();
  for (const key of others.map(identity)) if (key !== null) left.set(key, (left.get(key) ?? 0) + 1);
  return results.filter((result) => {
    const key = identity(result);
    const count = left.get(key) ?? 0;
    left.set(key, count - 1);
    return count <= 0;
  });
}
