/**
 * Finds policy decisions among ledger entries. Unlike `skein policy explain`, this also finds the
 * decisions of a policy that a fleet defines in its own code.
 */
import { parseEntryBody, type ReadEntry } from './search.ts';

export interface LedgerDecision {
  readonly verdict: 'allowed' | 'denied' | 'held';
  /** The contract type or the activity name that the policy decided on. */
  readonly action: string;
  readonly agent: string | null;
  readonly reason: string;
  /** The ids of the rules, where the entry names them. */
  readonly rules: readonly string[];
  /** The decision's id, such as `effect/...`, to pass to `skein policy explain`. */
  readonly id: string | null;
}

/** Matches the reasons with which the policy gate refuses something. */
const DENIAL =
  /^(?:forbidden|no-permit|over-limit|bad-input|review-overdue|needs-approval|gate-failed|approval-invalid|policy-\w+)/;
/** The activity of an agent's handler is named `flow.<agent>`. */
const HANDLER = 'flow.';

/**
 * Returns the policy decision that an entry records, or null. Five shapes are recognized, in this
 * order:
 * 1. The outcome of an activity.
 * 2. An approval request, or its answer.
 * 3. A message that a flow gave up on because it was denied.
 * 4. A denied memory operation.
 * 5. The decision on an incoming message.
 *
 * In a flow's entries, `took` is the type of the handled message.
 */
export function parsePolicyDecision(entry: ReadEntry): LedgerDecision | null {
  const body =
    entry.kind === 'decision' || entry.kind === 'activity.outcome' ? parseEntryBody(entry) : null;
  if (body === null) return null;
  const text = (field: string): string | null =>
    typeof body[field] === 'string' ? body[field] : null;
  const reason = text('reason');
  const took = text('took');
  const base = { agent: text('agent'), rules: [], id: null };
  if (entry.kind === 'activity.outcome') {
    const action = text('name') ?? '';
    const isRefused = body['status'] === 'refused';
    const agent = action.startsWith(HANDLER) ? action.slice(HANDLER.length) : null;
    // Skip approvals and the denials of a flow's handlers, because both have their own entries.
    // Also skip refusals that did not come from the policy, such as those of a halt.
    if (
      reason === null ||
      reason === 'approved' ||
      (isRefused && (agent !== null || !DENIAL.test(reason)))
    ) {
      return null;
    }
    return {
      ...base,
      verdict: isRefused ? 'denied' : 'allowed',
      action,
      agent,
      reason,
      id: text('approval'),
    };
  }
  if (took !== null && text('approval_id') !== null) {
    const requested = text('requested');
    if (requested !== null) return { ...base, verdict: 'held', action: took, reason: requested };
    const isApproved = body['decision'] === 'approve';
    const why = `${isApproved ? 'approved' : 'rejected'} by ${text('by')}${text('comment') ? `: ${text('comment')}` : ''}`;
    const agent = Array.isArray(body['agents']) ? body['agents'].join(', ') : null;
    return {
      ...base,
      verdict: isApproved ? 'allowed' : 'denied',
      action: took,
      agent,
      reason: why,
    };
  }
  const detail = text('detail') ?? '';
  if (took !== null && body['gave_up'] === 'denied' && DENIAL.test(detail)) {
    // `detail` begins with "<reason> by <rules>: ", where " by <rules>" is optional.
    const [, why = detail, rules] = /^(.*?)(?: by (.*?))?: \S+ on /s.exec(detail) ?? [];
    return {
      ...base,
      verdict: 'denied',
      action: took,
      reason: why,
      rules: rules?.split(', ') ?? [],
    };
  }
  if (reason !== null && body['memory'] === 'denied') {
    const rules = Array.isArray(body['policies']) ? body['policies'].map(String) : [];
    return {
      ...base,
      verdict: 'denied',
      action: `${text('what')} on ${text('scope')}`,
      agent: text('by'),
      reason,
      rules,
    };
  }
  if (reason === null || text('verdict') === null || text('action') === null) return null;
  // `trim` means that the input was allowed after it was cut down to the policy's limits.
  const verdict = body['verdict'] === 'allow' || body['verdict'] === 'trim' ? 'allowed' : 'denied';
  // The message was admitted only to be held for approval. The approval request has an entry of its
  // own.
  if (verdict === 'allowed' && reason === 'needs-approval') return null;
  return { ...base, verdict, action: `message ${text('action')}`, reason, id: text('decision') };
}
