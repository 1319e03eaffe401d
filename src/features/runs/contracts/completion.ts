/**
 * Describes how well a ready task's completion was verified. JSON and commit messages have a fixed
 * phrase, and people read a label.
 */

const NAMES_MAX = 3;

interface CheckOutcome {
  readonly check?: string;
  readonly status: string;
  readonly notCompared?: string;
  readonly skipNote?: string;
}

/** The `notCompared` of a check that exits with 0 although no test passed. */
export const NO_TEST_RAN = 'everything, because no test ran';

/**
 * Returns a phrase such as "confirmed (best of 3)", "verified by login.test.ts" or "no regression;
 * completion not verified".
 *
 * `verifiedBy` lists the tests or checks that ran and failed without the change, and pass with it.
 * `newTests` lists the tests that pass with the change but were not shown to fail without it.
 */
export function completionText(
  verdicts: readonly CheckOutcome[],
  verifiedBy: readonly string[],
  newTests: readonly string[] = [],
  evidence?: { readonly label: string; readonly candidates?: { readonly total: number } },
): string {
  const { total = 1 } = evidence?.candidates ?? {};
  const label =
    evidence?.label === 'confirmed' ? 'confirmed' : weakerLabel(verdicts, verifiedBy, newTests);
  return total > 1 ? `${label} (best of ${total})` : label;
}

/** One line for each check that could hide a new failure. */
export function comparisonNotes(verdicts: readonly CheckOutcome[]): string[] {
  return verdicts.flatMap(({ check, notCompared }) =>
    notCompared === undefined ? [] : `not compared in ${check}: ${notCompared}`,
  );
}

/** One line for each check that skipped tests. */
export function skipNotes(verdicts: readonly CheckOutcome[]): string[] {
  return verdicts.flatMap(({ check, skipNote }) =>
    skipNote === undefined ? [] : `${check}: ${skipNote}`,
  );
}

interface Labelled {
  readonly verifiedByAuthor?: boolean;
  readonly reproduction?: {
    readonly status: string;
    readonly requirements?: readonly { readonly status: string }[];
  };
}

/**
 * Turns a phrase of `completionText` into what people read, which starts with the label: for
 * example "unproven: no regression" or "confirmed; 2 of 3 requirements tested".
 */
export function labelText(completion: string, evidence?: Labelled): string {
  if (completion === '') return '';
  const label = completionLabel(completion);
  const { verifiedByAuthor } = evidence ?? {};
  const author = `the change's own author ${verifiedByAuthor === true ? 'wrote' : 'may have written'} the test`;
  return [
    label === 'unverified'
      ? `unproven: ${completion.replace('; completion not verified', '')}`
      : withChecksOnce(completion),
    label === 'verified' && verifiedByAuthor !== false ? author : '',
    requirementsTestedText(evidence),
  ]
    .filter((part) => part !== '')
    .join('; ');
}

/** Shortens "verified by npm test: a, npm test: b" to "verified by npm test: a, b". */
function withChecksOnce(completion: string): string {
  const shorter = completion.replace(/(^verified by |, )(.+?: )(.*?), \2/, '$1$2$3, ');
  return shorter === completion ? completion : withChecksOnce(shorter);
}

/** Says how many of the task's requirements have tests. Empty without a reproduction. */
export function requirementsTestedText(evidence: Labelled | undefined): string {
  const statuses = requirementStatuses(evidence);
  if (statuses.length === 0) return '';
  const tested = statuses.filter((status) => status !== 'left').length;
  const failing = statuses.filter((status) => status === 'failing').length;
  return `${requirementShare(tested, statuses.length)} tested${failing === 0 ? '' : `, ${failing} failing`}`;
}

/**
 * The fixed phrase of the trailer `Skein-Requirements`, which counts the requirements that no test
 * covers.
 */
export function requirementsLeftText(evidence: Labelled | undefined): string {
  const statuses = requirementStatuses(evidence);
  const left = statuses.filter((status) => status === 'left').length;
  return statuses.length === 0
    ? ''
    : `${requirementShare(left, statuses.length)} left to the reviewer`;
}

/** A reproduction without a list covers the task as one requirement. */
function requirementStatuses(evidence: Labelled | undefined): string[] {
  const { status = 'missing', requirements } = evidence?.reproduction ?? {};
  if (requirements !== undefined) return requirements.map((requirement) => requirement.status);
  return status === 'missing' ? [] : [status === 'fails' ? 'failing' : 'shown'];
}

function requirementShare(count: number, total: number): string {
  return `${count} of ${total} ${total === 1 ? 'requirement' : 'requirements'}`;
}

/**
 * The label that a phrase of `completionText` states, for a stored result that has only the phrase.
 */
export function completionLabel(text: string): 'confirmed' | 'verified' | 'unverified' {
  return text.startsWith('confirmed')
    ? 'confirmed'
    : text.startsWith('verified by ')
      ? 'verified'
      : 'unverified';
}

function weakerLabel(
  verdicts: readonly CheckOutcome[],
  verifiedBy: readonly string[],
  newTests: readonly string[],
): string {
  const more = verifiedBy.length > NAMES_MAX ? ' and others' : '';
  if (verifiedBy.length > 0) {
    return `verified by ${verifiedBy.slice(0, NAMES_MAX).join(', ')}${more}`;
  }
  if (newTests.length > 0) return 'new tests pass; completion not verified';
  const ran = verdicts.some(({ status }) => status === 'green' || status === 'red');
  const [gap = 'no regression', ...otherGaps] = comparisonNotes(verdicts);
  const comparison = otherGaps.length === 0 ? gap : `${gap}; and in other checks`;
  return `${ran ? comparison : 'no check ran'}; completion not verified`;
}

const OUTSIDE_TESTS = 'error outside a test';

/**
 * The finding for an error such as an unhandled rejection. `where` is a file or directory, relative
 * to the repository.
 */
export function errorOutsideTests(where: string, message: string): string {
  return `${OUTSIDE_TESTS}${where === '.' ? '' : ` in ${where}`}: ${message}`;
}

export function isErrorOutsideTests(finding: string): boolean {
  return finding.startsWith(OUTSIDE_TESTS);
}
