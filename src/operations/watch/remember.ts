/**
 * Records the few facts that the forge's current state cannot tell later: which comments were
 * written while the agent's question was open, which commit an approval was for, which CI checks
 * the previous commit had, and which failures the base had too.
 */
import { isGeneralComment, type Observation, type Remark } from './observation.ts';
import type { Rules } from './rules.ts';
import { isHandled, type LastSeenPull, type TicketState, withHandled } from './ticket-state.ts';
import { isOutdatedApproval } from '../../migrations/operations/watch/earlier-state.ts';

type Pull = NonNullable<Observation['pull']>;

export function remember(
  state: TicketState,
  observation: Observation,
  rules: Rules,
  now: number,
): TicketState {
  const { pull, remarks } = observation;
  if (pull === null) return state;
  const seen = updateLastSeen(state, pull, remarks, rules, now);
  const { forAgent, ignored } = triageGeneralComments(state, observation, rules, seen.approvals);
  const stillPending = (state.accepted ?? []).filter((id) => !isHandled(state, id));
  return {
    ...withHandled(state, { noted: ignored }),
    accepted: [...stillPending, ...forAgent],
    seen,
  };
}

/**
 * A general comment is addressed to nobody, so it may be talk between people. Each is judged once,
 * when it first appears, so that a later question from the agent does not turn earlier talk into
 * its answer. Returns the comments' ids.
 */
function triageGeneralComments(
  state: TicketState,
  { remarks, withheld, settings }: Observation,
  rules: Rules,
  approvals: LastSeenPull['approvals'],
): { readonly forAgent: string[]; readonly ignored: string[] } {
  const isNew = (id: string): boolean =>
    !isHandled(state, id) && state.accepted?.includes(id) !== true;
  const isQuestionOpen = state.isAsking ?? state.shown.startsWith('needs-input');
  const areAllForAgent = (settings ?? rules).comments === 'all' || isQuestionOpen;
  const forAgent: string[] = [];
  const ignored: string[] = [];
  for (const remark of remarks) {
    if (
      remark.text === '' ||
      !isGeneralComment(remark) ||
      !isNew(remark.id) ||
      remark.id in approvals
    ) {
      continue;
    }
    if (areAllForAgent || summarisesLineComments(remark, remarks)) forAgent.push(remark.id);
    else ignored.push(remark.id);
  }
  // A comment that someone else may have edited is withheld from the agent. That needs no report if
  // it was not for the agent.
  for (const { id, isPlain: isGeneral } of withheld) {
    if (isGeneral === true && !areAllForAgent && isNew(id)) ignored.push(id);
  }
  return { forAgent, ignored };
}

function summarisesLineComments({ review, by, at }: Remark, remarks: readonly Remark[]): boolean {
  return (
    review !== undefined &&
    remarks.some((other) => other.path !== undefined && other.by === by && other.at === at)
  );
}

function updateLastSeen(
  state: TicketState,
  pull: Pull,
  remarks: readonly Remark[],
  rules: Rules,
  now: number,
): LastSeenPull {
  const { head, base = rules.base } = pull;
  const initial = {
    head,
    base: rules.base,
    since: now,
    checks: [],
    expected: [],
    approvals: {},
    approvalsOfEarlierBase: [],
  };
  const before: LastSeenPull = state.seen ?? initial;
  const isNewHead = head !== before.head;
  const isNewBase = base !== before.base;
  const approvals = commitsByApproval(state, before, remarks);
  const expected = before.checks.length > 0 ? before.checks : before.expected;
  return {
    ...before,
    ...compareFailuresWithBase(pull, isNewHead ? null : before, now),
    ...(isNewHead && { head, since: now, expected }),
    ...(isNewBase && { base, approvalsOfEarlierBase: Object.keys(approvals) }),
    checks: pull.checks.filter(isExpectedOnNextCommit).map(({ name }) => name),
    approvals,
  };
}

function commitsByApproval(
  state: TicketState,
  before: LastSeenPull,
  remarks: readonly Remark[],
): LastSeenPull['approvals'] {
  const approvals = { ...before.approvals };
  for (const { id, review, commit } of remarks) {
    // If the forge does not name the commit, assume the older one.
    const assumedCommit = isOutdatedApproval(state, isHandled(state, id)) ? '' : before.head;
    if (review === 'approved') approvals[id] ??= commit ?? assumedCommit;
  }
  return approvals;
}

function compareFailuresWithBase(
  { checks }: Pull,
  seenOnSameHead: LastSeenPull | null,
  now: number,
): Pick<LastSeenPull, 'failedOnBase' | 'awaitsBaseSince'> {
  const failedEarlier = seenOnSameHead?.failedOnBase ?? [];
  const failingNow = checks
    .filter(({ state, onBase }) => state === 'failed' && onBase === 'failed')
    .map(({ name }) => name);
  const isBasePending = checks.some(({ onBase }) => onBase === 'pending');
  return {
    failedOnBase: [...new Set([...failedEarlier, ...failingNow])],
    awaitsBaseSince: seenOnSameHead?.awaitsBaseSince ?? (isBasePending ? now : null),
  };
}

function isExpectedOnNextCommit({ state, isTransient, onBase }: Pull['checks'][number]): boolean {
  return state !== 'skipped' && isTransient !== true && onBase !== 'failed';
}
