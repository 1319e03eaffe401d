/**
 * Builds the report of `skein check` in stages: empty, with the findings of screening, and with the
 * results of the checks.
 */
import type { work } from '../contracts/index.ts';
import { comparisonNotes, skipNotes } from '../contracts/completion.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { noPassReason } from '../checks/io/verdicts.ts';
import { completionEvidence } from '../verdict/core/completion.ts';
import { missingEvidence } from '../verdict/core/evidence-label.ts';
import { failureText } from '../verdict/core/failure-text.ts';
import { heldFlags } from '../verdict/core/holds.ts';
import {
  allowedKinds,
  allReviewReasons,
  boundedReasons,
  pendingReasons,
} from '../verdict/core/review.ts';
import { shortfallReasons } from '../verdict/core/shortfalls.ts';
import { unusableOutputLines } from '../verdict/core/tip-baseline.ts';
import type { CheckedChange, CheckSite } from './check-runs.ts';
import type { ChangeRange } from './resolve-change.ts';
import type { CheckReport } from './types.ts';

export interface Screening {
  readonly report: CheckReport;
  readonly findings: {
    readonly review: readonly work.ReviewReason[];
    readonly flagged: readonly work.ReviewReason[];
  };
}

const NOTHING_FOUND: Omit<CheckReport, keyof ChangeRange | 'notes'> = {
  verdict: 'empty',
  ranBase: false,
  files: [],
  filesTotal: 0,
  verdicts: [],
  violations: [],
  failure: '',
  reasons: [],
  isIncomplete: false,
  lacksRequiredLabel: false,
  unusable: [],
  allowed: [],
  flagged: [],
  verifiedBy: [],
  newTests: [],
  evidence: null,
  flaky: [],
};

export function emptyReport(range: ChangeRange, notes: readonly string[]): CheckReport {
  return { ...NOTHING_FOUND, ...range, notes };
}

export function reportScreening(
  { spec }: CheckSite,
  empty: CheckReport,
  taken: work.TakeResult,
): Screening {
  const { files, filesTotal, flagged = [], review = [] } = taken;
  const held = heldFlags({ spec }, flagged);
  const findings = { review: boundedReasons([...held, ...review]), flagged };
  const report = {
    ...empty,
    files,
    filesTotal,
    flagged: flagged.filter((flag) => !held.includes(flag)),
  };
  const violations = taken.violations.filter(({ rule }) => rule !== 'empty-change');
  if (violations.length === 0) return { findings, report };
  return {
    findings,
    report: { ...report, verdict: 'rejected', violations, failure: failureText({ violations }) },
  };
}

/** Returns null if no check judged the change. */
export function reportChecks(
  { spec, task }: CheckSite,
  { report: screened, findings }: Screening,
  { base, result }: CheckedChange,
): CheckReport | null {
  const { verdicts, flaky = [], failure, untested } = result;
  // A report has only these fields.
  const violations = result.violations.map(({ rule, detail }) => ({ rule, detail }));
  const checked = {
    ...screened,
    verdicts,
    flaky,
    unusable: stillUnusable(base, result),
    notes: [
      ...comparisonNotes(verdicts),
      ...skipNotes(verdicts),
      ...verdicts.flatMap(({ status, cause }) => (status === 'green' && cause !== '' ? cause : [])),
      ...screened.notes,
      ...base.notes,
    ],
  };
  if (violations.length > 0) return { ...checked, verdict: 'rejected', violations, failure };
  if (untested === undefined && !isJudged(base, result)) return null;

  const requiredLabel = spec.evidence?.require;
  const completion = completionEvidence(findings, result, allowedKinds({ spec }, task));
  const shortfalls = untested === undefined ? shortfallReasons(requiredLabel, completion) : [];
  // A report has only these fields.
  const found = (result.review ?? []).map(({ kind, detail }) => ({ kind, detail }));
  const withShortfalls = {
    ...result,
    review: [...found, ...shortfalls, ...noPassReasons(base, result)],
  };
  // A failing reproduction is never allowed, because it may be failing the repository's own checks.
  const allow = (spec.allow ?? []).filter((kind) => kind !== 'reproduction');
  const reasons = pendingReasons({ spec: { ...spec, allow } }, task, findings, withShortfalls);
  const allowed = allReviewReasons(findings, withShortfalls).filter(
    ({ kind, detail }) => !reasons.some((held) => held.kind === kind && held.detail === detail),
  );
  const { verifiedBy, newTests = [], evidence = null } = completion;
  const isBelowRequired =
    requiredLabel !== undefined &&
    missingEvidence(requiredLabel, verifiedBy, completion.evidence).length > 0;
  return {
    ...checked,
    verdict: reasons.length > 0 ? 'held' : 'passed',
    isIncomplete: untested !== undefined || reasons.some(({ kind }) => kind === 'unusable-check'),
    lacksRequiredLabel:
      isBelowRequired &&
      reasons.some(({ kind }) => kind === 'weak-evidence' || kind === 'reproduction'),
    reasons,
    allowed,
    verifiedBy,
    newTests,
    evidence,
  };
}

/**
 * Returns the checks that cannot judge the change, with their diagnosis on it or else on the base.
 */
function stillUnusable(
  base: work.BaselineResult,
  result: work.CheckResult,
): readonly work.UnusableCheck[] {
  return result.unusable ?? (result.violations.length > 0 ? (base.unusable ?? []) : []);
}

/**
 * Whether some check judged the change. Not even `allow: unusable-check` turns the opposite into a
 * pass.
 */
function isJudged(base: work.BaselineResult, result: work.CheckResult): boolean {
  return usableVerdicts(base, result).length > 0;
}

/**
 * Unlike a run, whose later tasks may make them pass, a single change is held even if all tests
 * failed on the base too.
 */
function noPassReasons(base: work.BaselineResult, result: work.CheckResult): work.ReviewReason[] {
  const known = new Set(result.review?.map(({ detail }) => detail));
  return usableVerdicts(base, result)
    .flatMap(noPassReason)
    .filter(({ detail }) => !known.has(detail));
}

function usableVerdicts(
  base: work.BaselineResult,
  result: work.CheckResult,
): work.VerdictSummary[] {
  const unusable = new Set(result.next?.unusable ?? base.unusable?.map(({ check }) => check));
  // `red` leaves out the optional checks whose failure is ignored.
  const isIgnored = (name: string): boolean =>
    base.verdicts.some(({ check, status }) => check === name && status !== 'green') &&
    base.red?.some(({ check }) => check === name) === false;
  return result.verdicts.filter(
    ({ check, status }) =>
      !unusable.has(check) && (status === 'green' || (status === 'red' && !isIgnored(check))),
  );
}

export function throwUnjudged({ base, result }: CheckedChange, notes: readonly string[]): never {
  const causes = stillUnusable(base, result).flatMap((problem) => [
    `${problem.check}: ${problem.cause}. ${problem.remedy}.`,
    ...unusableOutputLines(problem),
  ]);
  throw new ProblemError({
    kind: 'missing',
    what:
      result.verdicts.length === 0
        ? 'there is no check to judge the change with'
        : 'no check can judge the change',
    details: [...causes, ...notes, ...base.notes],
    next: "name a command that works: skein check --check 'COMMAND'",
  });
}
