/**
 * Records the few facts that the forge's current state cannot tell later: which comments were written while the agent's question
 * was open, which commit an approval was for, which CI checks the previous commit had, and which failures the base had too.
 */
import { isPlain, type Observation, type Remark } from './observation.ts';
import type { Rules } from './rules.ts';
import { isHandled, type Seen, type TicketState, withHandled } from './ticket-state.ts';

export function remember(state: TicketState, observation: Observation, rules: Rules, now: number): TicketState {
  const { pull, remarks, withheld } = observation;
  if (pull === null) return state;
  const seen = see(state, pull, remarks, rules, now);
  const isNew = (id: string): boolean => !isHandled(state, id) && state.accepted?.includes(id) !== true;
  const plain = remarks.filter((one) => one.text !== '' && isPlain(one) && isNew(one.id) && !(one.id in seen.approvals));
  // A review's summary belongs to its line comments.
  const hasLineComments = ({ review, by, at }: Remark): boolean =>
    review !== undefined && remarks.some((other) => other.path !== undefined && other.by === by && other.at === at);
  const takesAll =
    (observation.settings ?? rules).comments === 'all' || (state.isAsking ?? state.shown.startsWith('needs-input'));
  const accepted = plain.filter((one) => takesAll || hasLineComments(one));
  const chat = [
    ...plain.filter((one) => !accepted.includes(one)),
    ...withheld.filter((one) => one.isPlain === true && !takesAll),
  ];
  return {
    ...withHandled(state, { noted: chat.map(({ id }) => id).filter(isNew) }),
    accepted: [...(state.accepted ?? []).filter((id) => !isHandled(state, id)), ...accepted.map(({ id }) => id)],
    seen,
  };
}

function see(
  state: TicketState,
  pull: NonNullable<Observation['pull']>,
  remarks: readonly Remark[],
  rules: Rules,
  now: number,
): Seen {
  const { head, base = rules.base } = pull;
  const start = { head, base: rules.base, since: now, checks: [], expected: [], approvals: {}, approvalsOfEarlierBase: [] };
  const before: Seen = state.seen ?? start;
  const approvals = { ...before.approvals };
  for (const { id, review, commit } of remarks) {
    // If the forge does not name the commit, assume the older one. Earlier releases stored an outdated approval as handled.
    const assumed = state.seen === undefined && isHandled(state, id) ? '' : before.head;
    if (review === 'approved') approvals[id] ??= commit ?? assumed;
  }
  const checks = pull.checks.flatMap((check) =>
    check.state === 'skipped' || check.isTransient === true || check.onBase === 'failed' ? [] : check.name,
  );
  const expected = before.checks.length > 0 ? before.checks : before.expected;
  const { failedOnBase = [], awaitsBaseSince }: Partial<Seen> = head === before.head ? before : {};
  const shared = pull.checks.flatMap((check) => (check.state === 'failed' && check.onBase === 'failed' ? check.name : []));
  return {
    ...before,
    failedOnBase: [...new Set([...failedOnBase, ...shared])],
    awaitsBaseSince: awaitsBaseSince ?? (pull.checks.some(({ onBase }) => onBase === 'pending') ? now : null),
    ...(head === before.head ? {} : { head, since: now, expected }),
    ...(base === before.base ? {} : { base, approvalsOfEarlierBase: Object.keys(approvals) }),
    checks,
    approvals,
  };
}
