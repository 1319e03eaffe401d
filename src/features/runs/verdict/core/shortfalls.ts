/**
 * Says where the evidence for a change falls short, if the change passes the checks: it fails the
 * reproduction, or has a weaker label than the run requires. Either sends the change back to its
 * agent or holds it for review. Neither rejects it, because a reproduction can be wrong and weak
 * evidence is no sign of a fault.
 */
import type { work } from '../../contracts/index.ts';
import type { Completion } from './completion.ts';
import { missingEvidence } from './evidence-label.ts';
import { WHOLE_TASK } from './requirements.ts';

type Required = work.EvidenceSettings['require'];

export function shortfallReasons(
  required: Required,
  { verifiedBy, evidence }: Completion,
): work.ReviewReason[] {
  const reproduction = evidence?.reproduction;
  if (reproduction?.status === 'fails') {
    const more = reproduction.failed - reproduction.failing.length;
    const tests = `${reproduction.failing.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
    const unmet = failingRequirements(reproduction);
    const named = unmet === '' ? '' : `not met: ${unmet}; `;
    return [
      {
        kind: 'reproduction',
        detail: `either the change or the reproduction is wrong; ${named}still failing: ${tests}`,
      },
    ];
  }

  const concerns = reproduction?.correction?.concerns ?? [];
  if (concerns.length > 0) {
    return [
      {
        kind: 'reproduction',
        detail: `the change passes only the corrected reproduction: ${concerns.join('; ')}`,
      },
    ];
  }

  const missing = required === undefined ? [] : missingEvidence(required, verifiedBy, evidence);
  return missing.length === 0
    ? []
    : [{ kind: 'weak-evidence', detail: `not ${required}: ${missing.join('; ')}` }];
}

/**
 * Returns the message for the agent whose change fails the reproduction, or null if it does not
 * fail.
 */
export function reproductionFeedback({ evidence }: Completion): string | null {
  if (evidence?.reproduction?.status !== 'fails') return null;
  const unmet = failingRequirements(evidence.reproduction);
  return [
    'Your change passes the checks, but fails tests that were written independently from the task. You cannot change them.',
    'Fix the cause, also for similar cases. If the tests contradict the task, leave your change as it is and say why.',
    ...(unmet === '' ? [] : [`\nRequirements that are not met: ${unmet}`]),
    `\nFailing: ${evidence.reproduction.failing.join(', ')}\n\n${evidence.reproduction.detail}`,
  ].join('\n');
}

/**
 * Returns the failure to show the author of the reproduction, or null if the change does not fail
 * it.
 */
export function correctionRequest(measured: work.Measurements | undefined): string | null {
  if (measured?.reproduction?.status !== 'fails') return null;
  return `With the change, these tests fail: ${measured.reproduction.failing.join(', ')}\n\n${measured.reproduction.detail}`;
}

/**
 * Returns the message for the agent whose change is not verified although it must be, or else null.
 * No test of its own can confirm a change.
 */
export function evidenceFeedback(required: Required, { verifiedBy }: Completion): string | null {
  if (required !== 'verified' || verifiedBy.length > 0) return null;
  return [
    'Your change passes the checks, but it must also be verified. What is missing:',
    ...missingEvidence(required, verifiedBy, undefined).map((clause) => `- ${clause}`),
    'Add tests that fail without the change, and remove edits that the task does not need.',
  ].join('\n');
}

function failingRequirements({ requirements = [] }: work.ReproductionResult): string {
  return requirements
    .flatMap(({ text, status }) => (status === 'failing' && text !== WHOLE_TASK ? `"${text}"` : []))
    .join(', ');
}
