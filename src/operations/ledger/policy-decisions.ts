/** Finds policy decisions among ledger entries. Unlike `skein policy explain`, they include those of a fleet's own policy. */
import { parseEntryBody, type ReadEntry } from './search.ts';

export interface LedgerDecision {
  readonly verdict: 'allowed' | 'denied' | 'held';
  /** The contract or the activity. */
  readonly action: string;
  readonly agent: string | null;
  readonly reason: string;
  /** The ids of the rules, where the entry names them. */
  readonly rules: readonly string[];
  /** Such as `effect/...`, for `skein policy explain`. */
  readonly id: string | null;
}

const DENIAL =
  /^(?:forbidden|no-permit|over-limit|bad-input|review-overdue|needs-approval|gate-failed|approval-invalid|policy-\w+)/;
const HANDLER = 'flow.';

/** The policy decision that an entry records, or null. In a flow's entries, `took` is the type of the handled message. */
export function parsePolicyDecision(entry: ReadEntry): LedgerDecision | null {
  const body = entry.kind === 'decision' || entry.kind === 'activity.outcome' ? parseEntryBody(entry) : null;
  if (body === null) return null;
  const text = (field: string): string | null => (typeof body[field] === 'string' ? body[field] : null);
  const [reason, took] = [text('reason'), text('took')];
  const base = { agent: text('agent'), rules: [], id: null };
  if (entry.kind === 'activity.outcome') {
    const [action, isRefused] = [text('name') ?? '', body['status'] === 'refused'];
    const agent = action.startsWith(HANDLER) ? action.slice(HANDLER.length) : null;
    // Skip a flow's denials and approvals, which have their own entries, and refusals by a halt, which are not policy decisions.
    if (reason === null || reason === 'approved' || (isRefused && (agent !== null || !DENIAL.test(reason)))) return null;
    return { ...base, verdict: isRefused ? 'denied' : 'allowed', action, agent, reason, id: text('approval') };
  }
  if (took !== null && text('approval_id') !== null) {
    const requested = text('requested');
    if (requested !== null) return { ...base, verdict: 'held', action: took, reason: requested };
    const isApproved = body['decision'] === 'approve';
    const why = `${isApproved ? 'approved' : 'rejected'} by ${text('by')}${text('comment') ? `: ${text('comment')}` : ''}`;
    const agent = Array.isArray(body['agents']) ? body['agents'].join(', ') : null;
    return { ...base, verdict: isApproved ? 'allowed' : 'denied', action: took, agent, reason: why };
  }
  const detail = text('detail') ?? '';
  if (took !== null && body['gave_up'] === 'denied' && DENIAL.test(detail)) {
    const [, why = detail, rules] = /^(.*?)(?: by (.*?))?: \S+ on /s.exec(detail) ?? [];
    return { ...base, verdict: 'denied', action: took, reason: why, rules: rules?.split(', ') ?? [] };
  }
  if (reason !== null && body['memory'] === 'denied') {
    const rules = Array.isArray(body['policies']) ? body['policies'].map(String) : [];
    return { ...base, verdict: 'denied', action: `${text('what')} on ${text('scope')}`, agent: text('by'), reason, rules };
  }
  if (reason === null || text('verdict') === null || text('action') === null) return null;
  const verdict = body['verdict'] === 'allow' || body['verdict'] === 'trim' ? 'allowed' : 'denied';
  if (verdict === 'allowed' && reason === 'needs-approval') return null; // admitted, and then held with an entry of its own
  return { ...base, verdict, action: `message ${text('action')}`, reason, id: text('decision') };
}
