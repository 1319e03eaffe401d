/** Describes how well a landed task's completion was verified. JSON and commit messages have a fixed phrase, and people read a label. */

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

interface Labelled {
  readonly verifiedByAuthor?: boolean;
  readonly reproduction?: { readonly status: string; readonly requirements?: readonly { readonly status: string }[] };
}

/**
 * Turns a phrase of `completionText` into what people read, which starts with the label: for example "unproven: no regression" or
 * "confirmed; 1 of 3 requirements left to the reviewer".
 */
export function labelText(completion: string, evidence?: Labelled): string {
  if (completion === '') return '';
  const label = completionLabel(completion);
  const { verifiedByAuthor } = evidence ?? {};
  const author = `the change's own author ${verifiedByAuthor === true ? 'wrote' : 'may have written'} the test`;
  return [
    label === 'unverified' ? `unproven: ${completion.replace('; completion not verified', '')}` : completion,
    label === 'verified' && verifiedByAuthor !== false ? author : '',
    requirementsLeftText(evidence),
  ]
    .filter((part) => part !== '')
    .join('; ');
}

/** Says how many of the task's requirements no test covers. Empty without a reproduction; one without a list covers the task. */
export function requirementsLeftText(evidence: Labelled | undefined): string {
  const { status = 'missing', requirements } = evidence?.reproduction ?? {};
  if (requirements === undefined && status === 'missing') return '';
  const total = requirements?.length ?? 1;
  const left = requirements?.filter((requirement) => requirement.status === 'left').length ?? 0;
  return `${left} of ${total} ${total === 1 ? 'requirement' : 'requirements'} left to the reviewer`;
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
