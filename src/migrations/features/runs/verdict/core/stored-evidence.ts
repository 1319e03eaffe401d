/**
 * Reads the evidence that releases up to 0.7.0 stored in a run's records, which its ledger covers.
 */
import type { work } from '../../../../../features/runs/contracts/index.ts';
import { evidenceLabel } from '../../../../../features/runs/verdict/core/evidence-label.ts';

/**
 * 0.4.0 stored no label with an assessment. It derived one when reading, and then also demanded
 * that the tests catch faults.
 */
export function unstoredLabel(
  verifiedBy: readonly string[],
  measured: work.Measurements,
): work.EvidenceLabel {
  const { hunks, mutants, notMeasured } = measured;
  const isStrong =
    hunks?.survived === 0 &&
    mutants !== undefined &&
    mutants.survived <= mutants.caught &&
    hunks.caught + mutants.caught > 0 &&
    notMeasured.every(({ what }) => what === 'lines');
  return evidenceLabel(verifiedBy, measured, !isStrong);
}

/**
 * Releases up to 0.7.0 stored no `applied`, and told the check that applies the migrations `names`
 * by its name.
 */
export function unobservedMigrationLines(
  { check, database }: NonNullable<work.Measurements['migrations']>,
  names: string,
  withApplied: boolean,
): string[] {
  if (check === undefined) return [`no check is known to apply ${names}`];
  return withApplied
    ? [`${names}: \`${check}\` passed${database === undefined ? '' : ` on an empty ${database}`}`]
    : [];
}

/** Releases up to 0.7.0 stored no `isOnlyComments`. */
export function saysOnlyComments({ kind, detail }: work.ReviewReason): boolean {
  return kind === 'incomplete' && detail.startsWith('only comments changed');
}
