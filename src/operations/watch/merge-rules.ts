/**
 * Decides whether a pull request may be merged, and names what it waits for. What is merged is
 * exactly what was checked: its head contains the newest commit of its base, and has passed both
 * the repository's checks and CI. Where the forge has a merge queue, that queue checks it against
 * the base instead.
 */
import type { CommitCheck } from '../../features/runs/forges/index.ts';
import type { BranchFacts } from '../coding/branch-facts.ts';
import type { CodingVerdict } from '../coding/contract.ts';
import { blockingChecks, namesRequiredChecks } from './ci-rules.ts';
import type { Observation, Remark } from './observation.ts';
import { type Action, type Rules, wait, type WaitAction } from './rules.ts';
import { lastReply, type LastSeenPull, type TicketState } from './ticket-state.ts';
import { code, listed, RETRY } from './ticket-text.ts';
import { lacksBases } from '../../migrations/operations/watch/earlier-state.ts';

/**
 * If some CI checks have passed on a commit, those that only the previous commit had are awaited
 * for this long.
 */
export const MISSING_CHECK_MS = 600_000;
const LAG_MS = 30_000;

/**
 * An observation with an open pull request. `withheld` has only the texts that nobody has replaced
 * or handled.
 */
export type Open = Observation & { readonly pull: NonNullable<Observation['pull']> };

/** Returns the next step towards the merge of a pull request whose agent has nothing to do. */
export function mergeAction(
  state: TicketState,
  observation: Open,
  verdict: CodingVerdict,
  rules: Rules,
  now: number,
): Action {
  const { pull, branch, ahead, usesForgeQueue } = observation;
  const seen = state.seen!;
  if (pull.head !== (verdict.branchHead ?? verdict.commit)) return lagging(now);
  const blocked = objection(observation);
  if (blocked !== null) return blocked;

  const approvals = latestDecisions(observation.remarks);
  const checks = blockingChecks(pull);
  const hasPassed = checks.some((check) => check.state === 'passed');
  const hasCi =
    hasPassed ||
    seen.expected.length > 0 ||
    (pull.missingChecks ?? []).length > 0 ||
    checks.some((check) => check.state === 'pending');
  // Passing CI is not enough if the agent only answered a comment, which may not settle it, or if
  // someone else has pushed.
  const needsReview =
    rules.merge === 'approved' || lastReply(state) !== null || verdict.hasPushes === true;
  const unapproved = (): WaitAction => {
    const review =
      approvals.length === 0 ? 'an approving review' : 'an approving review of the latest commit';
    const cause = checks.length === 0 ? `also fails on ${seen.base}` : 'was skipped';
    const because = pull.checks.length === 0 ? '' : `, because CI ${cause}`;
    return awaits(needsReview ? review : `a passing CI check or ${review}${because}`);
  };
  if (approvals.length === 0 && (needsReview || !hasCi)) return unapproved();
  const ci = runningCi(pull, seen, now);
  // Before it has joined the queue, a ticket loses nothing by waiting here, and git need not be
  // asked.
  if (ci !== null && state.queuedUntil == null) return ci;

  if (branch === undefined) return { is: 'inspect' };
  if (branch.baseHead === null) {
    return awaits(`its base ${seen.base}, which no longer exists`, 'Choose another base.');
  }
  if (branch.head !== pull.head) return lagging(now);
  const valid = approvals.filter(({ id }) => branch.stillApproved.includes(seen.approvals[id]!));
  if (valid.length === 0 && (needsReview || !hasCi)) return unapproved();
  const foreign = foreignCommits(branch, seen, valid);
  if (foreign !== null || ci !== null) return foreign ?? ci!;
  if (valid.length === 0 && !hasPassed) return unapproved();

  if (pull.mergeQueue === 'queued') return awaitsInQueue("the forge's merge queue");
  if (pull.mergeQueue === 'required' && state.enqueuedHead === pull.head) {
    return awaits(
      "a person, because it was removed from the forge's merge queue",
      `To add it again, ${RETRY}.`,
    );
  }
  const conflict = needsPersonsRebase(state, pull, branch);
  if (conflict !== null) return conflict;
  const isOutdated =
    // The forge's queue checks the result against the newest base itself.
    (usesForgeQueue === true ? branch.mergesCleanly === false : branch.isBehind) ||
    lacksBases(verdict) ||
    pull.head !== verdict.commit ||
    (verdict.isUnchecked ?? verdict.hasPushes) === true;
  const update = updateKey(state, pull, branch);
  const baseChecks = observation.settings?.checks;
  const hasNewChecks = baseChecks !== undefined && baseChecks !== state.handled.checks;
  if (isOutdated && !hasNewChecks && state.handled.update === update) {
    return awaits(
      `an update from ${seen.base}, which did not succeed`,
      `Update the branch, or ${RETRY}.`,
    );
  }
  if (usesForgeQueue !== true) {
    if (ahead === undefined) return { is: 'queue' };
    if (ahead !== null) return awaitsInQueue('its turn, because tickets merge one at a time');
  }
  if (isOutdated || hasNewChecks || needsRebase(state, pull, branch)) {
    const cause = `an update from ${seen.base} before the merge; the agent starts only for a conflict or a failing check`;
    return {
      is: 'round',
      cause,
      update: true,
      handles: { update, ...(hasNewChecks && { checks: baseChecks }) },
    };
  }
  if (pull.mergesByRebase === true && branch.hasEditedMerge === true) {
    return awaits(
      'a rebase, because the forge would drop the changes in its merge commits',
      `Skein may not rewrite this branch. Rebase or squash it onto ${seen.base}, with those changes.`,
    );
  }
  // A branch that contains its base cannot conflict, so the forge's own check is not awaited: a
  // poll can miss its end. If the forge is not ready, it refuses, and the merge is tried again.
  return { is: 'merge', head: pull.head };
}

/**
 * For a pull request that people merge: the update that lets the forge rebase it, as after a change
 * of the merge style, or null.
 */
export function rebaseAction(state: TicketState, { pull, branch }: Observation): Action | null {
  if (pull?.mergesByRebase !== true || pull.head !== state.verdict!.commit) return null;
  if (branch === undefined) return { is: 'inspect' };
  if (branch.carriedFrom.length > 0 || !needsRebase(state, pull, branch)) return null;
  const cause = `a rebase onto ${state.seen!.base}; the agent starts only for a conflict or a failing check`;
  return { is: 'round', cause, update: true, handles: { update: updateKey(state, pull, branch) } };
}

/** An update removes Skein's merge commits. It is tried once. */
function needsRebase(state: TicketState, pull: Open['pull'], branch: BranchFacts): boolean {
  const isTried = state.handled.update === updateKey(state, pull, branch);
  return (
    pull.mergesByRebase === true &&
    branch.hasMerges === true &&
    state.verdict!.hasPushes !== true &&
    !isTried
  );
}

/** Identifies the commits of an update from the base, so that it is tried only once. */
export function updateKey(
  { verdict }: TicketState,
  pull: Open['pull'],
  branch: BranchFacts,
): string {
  return `${pull.head} ${verdict!.commit} ${branch.baseHead}`;
}

/** The wait for a conflict that only a rewrite of people's commits could resolve, or null. */
export function needsPersonsRebase(
  { verdict, seen }: TicketState,
  pull: Open['pull'],
  branch: BranchFacts,
): WaitAction | null {
  if (
    pull.mergesByRebase !== true ||
    verdict!.hasPushes !== true ||
    branch.mergesCleanly !== false
  ) {
    return null;
  }
  return awaits(
    `a rebase, because the branch conflicts with ${seen!.base}`,
    `The repository merges by rebasing, and Skein does not rewrite what others have pushed. Rebase the branch onto ${seen!.base}.`,
  );
}

/** The wait for an obstacle that no approval overrides, or null. */
function objection({
  pull,
  branch,
  blockers,
  remarks,
  withheld,
  objectors,
}: Open): WaitAction | null {
  if (pull.isDraft === true) return awaits('the pull request to be marked as ready');
  if (pull.hasConflict === true && branch?.mergesCleanly !== true) {
    const carried = listed(branch?.carriedFrom ?? []);
    const remedy = `The branch has earlier commits of ${code(carried)}, so Skein does not update it. Rebase it onto its base.`;
    return awaits('a conflict to be resolved', carried === '' ? undefined : remedy);
  }
  if (blockers.length > 0) return awaits(`the tickets that block it: ${listed(blockers)}`);
  const requesters = latestDecisions(remarks).flatMap(({ by, review }) =>
    review === 'approved' ? [] : by,
  );
  if (requesters.length + objectors.length > 0) {
    return awaits(
      `the approval of everyone who requested changes: ${listed([...requesters, ...objectors])}`,
    );
  }
  // A comment was withheld, and no trusted remark has followed it.
  if (withheld.some(({ at }) => at !== null && remarks.every((remark) => remark.at <= at))) {
    return awaits('a new comment in place of the edited one');
  }
  const checks = blockingChecks(pull);
  const failed = checks.flatMap(({ name, state, onBase }) =>
    state === 'failed' && onBase !== 'failed' ? name : [],
  );
  if (failed.length > 0) return awaits(`CI to pass: ${listed(failed)} failed`);
  const shared = checkNames(checks, 'failed');
  if (shared.length > 0) {
    return awaits(`required CI that also fails on ${pull.base ?? 'the base'}: ${listed(shared)}`);
  }
  const cancelled = checkNames(checks, 'cancelled');
  return cancelled.length > 0
    ? awaits(`CI to run again, because it was cancelled: ${listed(cancelled)}`)
    : null;
}

/**
 * The wait for CI that is running or has yet to start, or null. No checks at all is no pass if the
 * previous commit had some.
 */
function runningCi(
  pull: Open['pull'],
  { expected, since }: LastSeenPull,
  now: number,
): WaitAction | null {
  const { checks, missingChecks = [] } = pull;
  const pending = checkNames(blockingChecks(pull), 'pending');
  if (pending.length > 0) return awaitsInQueue(`CI to pass: ${listed(pending)}`);
  const until = since + MISSING_CHECK_MS;
  if (namesRequiredChecks(pull)) {
    if (missingChecks.length === 0) return null;
    const required = `required CI to report on the latest commit: ${listed(missingChecks)}`;
    if (now < until) return { ...awaitsInQueue(required), until };
    // A job may appear only when those that it depends on have ended.
    const running = listed(checkNames(checks, 'pending'));
    if (running !== '') {
      return awaitsInQueue(
        `required CI to start: ${listed(missingChecks)}, which may depend on ${running}`,
      );
    }
    return awaits(
      required,
      `Start CI. If it no longer applies, remove it from the required checks, and ${RETRY}.`,
    );
  }
  const missing = expected.filter((name) => checks.every((check) => check.name !== name));
  if (missing.length === 0 || (now >= until && checks.length > 0)) return null;
  const obstacle = `CI to report on the latest commit: ${listed(missing)}`;
  return now < until
    ? { ...awaitsInQueue(obstacle), until }
    : awaits(obstacle, `Start CI. If it no longer applies, ${RETRY}.`);
}

/** The wait for a person if the merge would bring in commits that are not the ticket's, or null. */
function foreignCommits(
  { carriedFrom }: BranchFacts,
  seen: LastSeenPull,
  approvals: readonly Remark[],
): WaitAction | null {
  const { base, approvalsOfEarlierBase } = seen;
  if (carriedFrom.includes(base)) {
    return awaits(
      `a rebase, because the branch has commits that were removed from ${base} or that come from another branch`,
      `Rebase it onto ${base} without them. If they belong there, merge the pull request yourself.`,
    );
  }
  if (
    carriedFrom.length === 0 ||
    approvals.some(({ id }) => !approvalsOfEarlierBase.includes(id))
  ) {
    return null;
  }
  const obstacle = `a new approving review, because it would bring commits of ${listed(carriedFrom)} into ${base}`;
  return awaits(obstacle, `Approve that, or rebase the branch onto ${base}.`);
}

/** Each person's latest approval or request for changes. */
function latestDecisions(remarks: readonly Remark[]): Remark[] {
  const decisions = remarks.filter(
    ({ review }) => review === 'approved' || review === 'changes-requested',
  );
  return [...new Map(decisions.map((decision) => [decision.by, decision])).values()];
}

function checkNames(checks: readonly CommitCheck[], state: CommitCheck['state']): string[] {
  return checks.filter((check) => check.state === state).map(({ name }) => name);
}

/**
 * `remedy` is what a person has to do, if that is not obvious from the forge. They are notified of
 * it.
 */
function awaits(obstacle: string, remedy?: string): WaitAction {
  return wait({ state: 'in-review', obstacle, ...(remedy === undefined ? {} : { remedy }) });
}

/**
 * A poll may already have seen the commit that a later read still lacks, so this wait needs a
 * timer.
 */
function lagging(now: number): WaitAction {
  return { ...awaitsInQueue('the forge to show the latest commit'), until: now + LAG_MS };
}

function awaitsInQueue(obstacle: string): WaitAction {
  return { ...awaits(obstacle), keepsPlace: true };
}
