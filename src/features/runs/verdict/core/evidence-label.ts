/** Decides a change's label from its evidence, and says what a stronger label would need. */
import type { work } from '../../contracts/index.ts';

/**
 * `verifiedBy` lists the tests that fail without the change and pass with it. `isHeldByScreening`
 * is true if screening found a reason to hold the change, even one that a person then approved.
 */
export function evidenceLabel(
  verifiedBy: readonly string[],
  measured: work.Measurements | undefined,
  isHeldByScreening = false,
): work.EvidenceLabel {
  if (verifiedBy.length === 0) return 'unverified';
  return !isHeldByScreening && reproductionGap(measured?.reproduction) === null
    ? 'confirmed'
    : 'verified';
}

/**
 * Returns one clause for each thing that keeps a change from the label `required`. The list is
 * empty if it has that label.
 */
export function missingEvidence(
  required: 'verified' | 'confirmed',
  verifiedBy: readonly string[],
  evidence: work.Evidence | undefined,
): string[] {
  const unverified =
    verifiedBy.length === 0 ? ['no test fails without the change and passes with it'] : [];
  if (required === 'verified' || evidence?.label === 'confirmed') return unverified;
  return [
    ...unverified,
    reproductionGap(evidence?.reproduction) ?? 'screening found a reason for review',
  ];
}

/** Formats a range as `billing.js:12-19`. */
export function formatLineRange({ path, from, to }: work.LineRange): string {
  return from === to ? `${path}:${from}` : `${path}:${from}-${to}`;
}

/** Why a passing reproduction does not show the requirements that it lists, or null. */
export function requirementGap({ requirements = [] }: work.ReproductionResult): string | null {
  const unrun = requirements.find(({ hasUnrunTest }) => hasUnrunTest);
  if (unrun !== undefined) {
    return `a test that the reproduction lists for "${unrun.text}" did not run`;
  }
  const isShown =
    requirements.length === 0 || requirements.some(({ status }) => status === 'shown');
  return isShown ? null : 'the reproduction shows none of the requirements that it lists';
}

function reproductionGap(reproduction: work.ReproductionResult | undefined): string | null {
  if (reproduction === undefined) return 'there is no independent reproduction';
  if (reproduction.status === 'missing') {
    return `there is no independent reproduction: ${reproduction.detail}`;
  }
  if (reproduction.status === 'fails') {
    return `the reproduction still fails: ${reproduction.failing.join(', ')}`;
  }
  return (reproduction.correction?.concerns.length ?? 0) > 0
    ? 'the reproduction was weakened after it failed'
    : requirementGap(reproduction);
}
