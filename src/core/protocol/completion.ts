/** Describes how well a landed task's completion was verified. Commit messages, summaries and reports all use this wording. */

const NAMES_MAX = 3;

/**
 * Returns a phrase such as "confirmed (best of 3)", "verified by login.test.ts" or "no regression; completion not verified".
 *
 * `verifiedBy` lists the tests or checks that ran and failed without the change, and pass with it. `newTests` lists the tests
 * that pass with the change but were not shown to fail without it.
 */
export function completionText(
  verdicts: readonly { readonly status: string }[],
  verifiedBy: readonly string[],
  newTests: readonly string[] = [],
  evidence?: { readonly label: string; readonly candidates?: { readonly total: number } },
): string {
  const { total = 1 } = evidence?.candidates ?? {};
  const label = evidence?.label === 'confirmed' ? 'confirmed' : weakerLabel(verdicts, verifiedBy, newTests);
  return total > 1 ? `${label} (best of ${total})` : label;
}

/** The label that a phrase of `completionText` states, for a stored result that has only the phrase. */
export function completionLabel(text: string): 'confirmed' | 'verified' | 'unverified' {
  return text.startsWith('confirmed') ? 'confirmed' : text.startsWith('verified by ') ? 'verified' : 'unverified';
}

function weakerLabel(
  verdicts: readonly { readonly status: string }[],
  verifiedBy: readonly string[],
  newTests: readonly string[],
): string {
  const more = verifiedBy.length > NAMES_MAX ? ' and others' : '';
  if (verifiedBy.length > 0) return `verified by ${verifiedBy.slice(0, NAMES_MAX).join(', ')}${more}`;
  if (newTests.length > 0) return 'new tests pass; completion not verified';
  const ran = verdicts.some(({ status }) => status === 'green' || status === 'red');
  return `${ran ? 'no regression' : 'no check ran'}; completion not verified`;
}
