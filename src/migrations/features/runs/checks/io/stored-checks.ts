/**
 * Reads the checks and baselines of runs that earlier releases began, which a run's ledger covers.
 */
import type { work } from '../../../../../features/runs/contracts/index.ts';
import { isDetected } from '../../../../../features/runs/checks/io/detection/redetect.ts';
import type { Verdict, VerdictWithSpec } from '../../../../../features/runs/checks/io/verdicts.ts';

/**
 * Gives each verdict its check's spec. An early baseline has none, so the run's check of the same
 * name stands in.
 */
export function withSpecs(
  verdicts: readonly Verdict[],
  checks: readonly work.CheckSpec[],
): VerdictWithSpec[] {
  return verdicts.flatMap((verdict) => {
    const spec = verdict.spec ?? checks.find(({ name }) => name === verdict.check);
    return spec === undefined ? [] : [{ ...verdict, spec }];
  });
}

/** Earlier releases did not store a detected `make lint` as optional. */
export function isOptionalCheck(spec: work.CheckSpec): boolean {
  return spec.optional ?? (/^(?:make|just) lint$/.test(spec.command) && isDetected(spec));
}
