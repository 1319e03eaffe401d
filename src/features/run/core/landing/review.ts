/** Which reasons keep a change from landing unattended, after `allow:` and a person's approval are applied. */
import type { Json } from '../../../../core/kernel/index.ts';
import type { work } from '../../../../core/contracts/index.ts';
import { hashOfRecords } from '../record-hash.ts';
import { clip } from '../record-size.ts';
import { isDisproved } from './completion.ts';

const REASONS_MAX = 30; // listed from one source; a record holds those of several attempts
const DETAIL_MAX = 500;
const APPROVED_MAX = 100; // more than one check can ask about; an older reason that comes back is asked about again

/** Rivals compete unattended, so a candidate that would need review is refused and the next one gets its turn. */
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
};
/** A change has at most one reason of these kinds, and its wording may differ from one check to the next. */
const SINGLE_KINDS: ReadonlySet<work.ReviewKind> = new Set(['regeneration']);

/** `task` null: for every task of the run. */
export function isAllowed(run: work.RunRecord, task: work.TaskSpec | null, kind: work.ReviewKind): boolean {
  const allowed = [...(run.spec.allow ?? []), ...(task?.allow ?? [])];
  // A new dependency changes the lock file too.
  return allowed.includes(kind) || (kind === 'lock-file' && allowed.includes('dependency'));
}

/** Every reason for review of a change, allowed or not: those of its diff, its reviewer and its check. */
export function reasonsOf(attempt: work.AttemptRecord, found: work.LandingEntry['found']): readonly work.ReviewReason[] {
  const all = [...(attempt.review ?? []).filter((reason) => !isDisproved(reason, found)), ...(found?.review ?? [])];
  return all.filter((reason, at) => all.findIndex((other) => isSame(reason, other)) === at);
}

/** The reasons that nobody has accepted. A change that could not be tested is held whatever was allowed or approved. */
export function pendingReasons(
  run: work.RunRecord,
  task: work.TaskSpec,
  attempt: work.AttemptRecord,
  found: work.LandingEntry['found'],
): readonly work.ReviewReason[] {
  const approved = attempt.approval?.reasons ?? [];
  const pending = reasonsOf(attempt, found).filter(
    (reason) => !isAllowed(run, task, reason.kind) && !approved.some((other) => isSame(reason, other)),
  );
  return found?.untested === undefined ? pending : [{ kind: 'dependency', detail: `untested: ${found.untested}` }, ...pending];
}

/** The approval of a change once a person has accepted these reasons too. */
export function approvalOf(
  attempt: work.AttemptRecord,
  by: string,
  reasons: readonly work.ReviewReason[],
): NonNullable<work.AttemptRecord['approval']> {
  const earlier = (attempt.approval?.reasons ?? []).filter((reason) => !reasons.some((other) => isSame(reason, other)));
  return { by, reasons: [...earlier, ...reasons].slice(-APPROVED_MAX) };
}

/** Whether the dependencies that this change asks for may be fetched from the network. */
export function mayInstallOnline(run: work.RunRecord, task: work.TaskSpec | null, attempt?: work.AttemptRecord): boolean {
  return run.spec.setup !== null || isAllowed(run, task, 'dependency') || attempt?.approval !== undefined;
}

/** Shortens a list for a record. The rest is counted by kind, with a hash, so that an approval covers exactly what was found. */
export function boundedReasons(reasons: readonly work.ReviewReason[]): readonly work.ReviewReason[] {
  const rest = reasons.slice(REASONS_MAX);
  const counted = [...new Set(rest.map(({ kind }) => kind))].map((kind) => {
    const same = rest.filter((reason) => reason.kind === kind);
    return { kind, detail: `and ${same.length} more (${hashOfRecords(same).slice(0, 12)})` };
  });
  const listed = reasons.slice(0, REASONS_MAX).map(({ kind, detail }) => ({
    kind,
    detail: detail.length <= DETAIL_MAX ? detail : `${clip(detail, DETAIL_MAX - 3)}...`,
  }));
  return [...listed, ...counted];
}

export function asViolations(reasons: readonly work.ReviewReason[]): work.Violation[] {
  return reasons.map(({ kind, detail }) => ({ rule: RULE_OF_KIND[kind], detail }));
}

function isSame(a: work.ReviewReason, b: work.ReviewReason): boolean {
  return a.kind === b.kind && (a.detail === b.detail || SINGLE_KINDS.has(a.kind));
}

/** The reasons as they are written to the ledger. */
export function reasonsAsJson(reasons: readonly work.ReviewReason[]): Json {
  return reasons.map(({ kind, detail }) => ({ kind, detail }));
}
