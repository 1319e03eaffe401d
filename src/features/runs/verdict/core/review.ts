/**
 * Determines which review reasons hold a change. A reason does not hold it if a person has approved
 * that reason, or if the user's `allow:` setting lists its kind. Throughout, `found` is what the
 * checks reported about the change while it was queued for landing.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { REVIEW_KINDS } from '../../contracts/run-options.ts';
import { hashOfRecords } from '../../history/core/record-hash.ts';
import { isDisproved } from './completion.ts';

// The most reasons that are listed for one diff or one check. It is small because a task's record
// stores the reasons of several attempts.
const REASONS_MAX = 30;
const DETAIL_MAX = 500;
// The most reasons that an approval stores, which is more than one check can report. The oldest are
// dropped, and need approval again if they recur.
const APPROVED_MAX = 100;

/**
 * The violation that each kind of review reason becomes when several agents compete on a task. Such
 * tasks run unattended, so a change that would need review is rejected, and the next candidate is
 * tried.
 */
const RULE_OF_KIND: Readonly<Record<work.ReviewKind, work.Violation['rule']>> = {
  'lock-file': 'lock-file',
  dependency: 'lock-file',
  ci: 'ci-file',
  'check-config': 'outside-claim',
  'repository-config': 'outside-claim',
  suppression: 'suppression-added',
  'skipped-test': 'skip-added',
  'removed-test': 'test-disappeared',
  'edited-test': 'test-failed',
  'flaky-test': 'test-failed',
  unreadable: 'too-large',
  'unusable-check': 'check-could-not-run',
  reviewer: 'refused-by-judge',
  quarantine: 'forbidden',
  'new-dependency': 'forbidden',
  'network-call': 'forbidden',
  regeneration: 'regeneration-failed',
  'test-specific': 'forbidden',
  'loosened-test': 'test-failed',
  stub: 'forbidden',
  'stray-file': 'forbidden',
  'special-case': 'forbidden',
  incomplete: 'not-mended',
  reproduction: 'test-failed',
  'weak-evidence': 'not-mended',
  'outside-claim': 'outside-claim',
  'edited-migration': 'upgrade-failed',
};
/**
 * A change has at most one reason of each of these kinds. Its wording may differ each time that the
 * change is checked, so only the kind is compared.
 */
const SINGLE_KINDS: ReadonlySet<work.ReviewKind> = new Set([
  'regeneration',
  'reproduction',
  'weak-evidence',
]);

type RunSettings = { readonly spec: Pick<work.RunSpec, 'allow' | 'setup'> };
type Reviewed = Pick<work.AttemptRecord, 'review' | 'approval'>;

/**
 * Whether `allow:` lets this kind of change land without review. If `task` is null, only the run's
 * setting is considered.
 */
export function isAllowed(
  run: RunSettings,
  task: work.TaskSpec | null,
  kind: work.ReviewKind,
): boolean {
  const allowed = [...(run.spec.allow ?? []), ...(task?.allow ?? [])];
  // Allowing dependencies implies allowing the lock file, because a new dependency changes it.
  return allowed.includes(kind) || (kind === 'lock-file' && allowed.includes('dependency'));
}

export function allowedKinds(run: RunSettings, task: work.TaskSpec): work.ReviewKind[] {
  return REVIEW_KINDS.filter((kind) => isAllowed(run, task, kind));
}

/**
 * Returns every review reason of a change, allowed or not, without duplicates. They come from
 * screening and the reviewer agent (`attempt.review`), and from the checks (`found`). Reasons that
 * the check results refute are left out.
 */
export function allReviewReasons(
  attempt: Reviewed,
  found: work.LandingEntry['found'],
): readonly work.ReviewReason[] {
  const standing = (attempt.review ?? []).filter((reason) => !isDisproved(reason, found));
  // The reasons are reported from here on, and a report has only these fields.
  const all = [...standing.map(({ kind, detail }) => ({ kind, detail })), ...(found?.review ?? [])];
  return all.filter((reason, at) => all.findIndex((other) => isSame(reason, other)) === at);
}

/**
 * Returns the reasons that are neither allowed nor approved. A change is always held if it could
 * not be tested because its dependencies could not be installed (`found.untested`).
 */
export function pendingReasons(
  run: RunSettings,
  task: work.TaskSpec,
  attempt: Reviewed,
  found: work.LandingEntry['found'],
): readonly work.ReviewReason[] {
  const approved = attempt.approval?.reasons ?? [];
  const pending = allReviewReasons(attempt, found).filter(
    (reason) =>
      !isAllowed(run, task, reason.kind) && !approved.some((other) => isSame(reason, other)),
  );
  return found?.untested === undefined
    ? pending
    : [{ kind: 'dependency', detail: `untested: ${found.untested}` }, ...pending];
}

/**
 * Returns the attempt's approval, extended by the `reasons` that the person `by` has just accepted.
 */
export function extendApproval(
  attempt: work.AttemptRecord,
  by: string,
  reasons: readonly work.ReviewReason[],
): NonNullable<work.AttemptRecord['approval']> {
  const earlier = (attempt.approval?.reasons ?? []).filter(
    (reason) => !reasons.some((other) => isSame(reason, other)),
  );
  return { by, reasons: [...earlier, ...reasons].slice(-APPROVED_MAX) };
}

/**
 * Whether the dependencies that this change adds may be fetched from the network. They may if the
 * run has a `setup` command, if dependency changes are allowed, or if a person has approved the
 * attempt.
 */
export function mayInstallOnline(
  run: RunSettings,
  task: work.TaskSpec | null,
  attempt?: work.AttemptRecord,
): boolean {
  const isApproved = attempt?.approval !== undefined && attempt.approval.isOffline !== true;
  return run.spec.setup !== null || isAllowed(run, task, 'dependency') || isApproved;
}

/**
 * Shortens a list of reasons to fit in a record. The omitted reasons of each kind are replaced by
 * one summary reason with their count and hash. The hash ensures that approving the summary covers
 * exactly those reasons.
 */
export function boundedReasons(
  reasons: readonly work.ReviewReason[],
): readonly work.ReviewReason[] {
  const rest = reasons.slice(REASONS_MAX);
  const summaries = [...new Set(rest.map(({ kind }) => kind))].map((kind) => {
    const same = rest.filter((reason) => reason.kind === kind);
    return { kind, detail: `and ${same.length} more (${hashOfRecords(same).slice(0, 12)})` };
  });
  const listed = reasons.slice(0, REASONS_MAX).map(({ kind, detail, isOnlyComments }) => {
    const reason = { kind, detail: truncate(detail, DETAIL_MAX, '...') };
    return isOnlyComments === undefined ? reason : { ...reason, isOnlyComments };
  });
  return [...listed, ...summaries];
}

export function asViolations(reasons: readonly work.ReviewReason[]): work.Violation[] {
  return reasons.map(({ kind, detail }) => ({ rule: RULE_OF_KIND[kind], detail }));
}

function isSame(a: work.ReviewReason, b: work.ReviewReason): boolean {
  return a.kind === b.kind && (a.detail === b.detail || SINGLE_KINDS.has(a.kind));
}

/** Converts reasons to the form in which the ledger stores them. */
export function reasonsAsJson(reasons: readonly work.ReviewReason[]): Json {
  return reasons.map(({ kind, detail }) => ({ kind, detail }));
}
