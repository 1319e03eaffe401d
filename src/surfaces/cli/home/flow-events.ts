/**
 * Converts the decisions in a flow's ledger into the events that `skein logs` prints. Does no I/O.
 *
 * In a stored decision, `took` is the type of the handled message, and `said` lists the types of
 * the emitted messages. `gave_up` means that the message failed for good. The message is then a
 * dead letter, unless `handed_back` says that the failure was returned to its caller.
 */
import { operationName } from '../../../core/structures/plain-names.ts';
import type { RecordedDecision } from '../../../platform/host-decisions.ts';

export interface FlowEvent {
  readonly fleet: string;
  /** The index of its entry in the ledger. */
  readonly entry: number;
  readonly at: number;
  readonly event:
    | 'completed'
    | 'failed'
    | 'dead-letter'
    | 'waiting'
    | 'signalled'
    | 'cancelled'
    | 'approval'
    | 'budget'
    | 'flag'
    | 'schedule'
    | 'other';
  readonly agent: string | null;
  readonly message: string | null;
  /** The contract of the message. */
  readonly type: string | null;
  readonly attempt: number | null;
  readonly detail: string;
  /** Present for a traced message. */
  readonly trace_id?: string;
  readonly span_id?: string;
}

type Body = RecordedDecision['body'];

/**
 * Converts a decision into an event. Returns null for the decisions that are not shown:
 * - those of kind `other` that concern no agent;
 * - those of Skein's built-in agents (named `skein-...`), except failures.
 */
export function toFlowEvent(
  fleet: string,
  { entry, at, body }: RecordedDecision,
): FlowEvent | null {
  const agent = stringOrNull(body['agent']);
  const message = stringOrNull(body['message']);
  const type = stringOrNull(body['took']);
  const [event, detail] = describe(body);
  if (event === 'other' && agent === null) return null;
  if (agent?.startsWith('skein-') === true && event !== 'failed' && event !== 'dead-letter') {
    return null;
  }
  const attempt = body['attempt'] ?? body['tries'];
  const { trace_id, span_id } = body;
  const ids =
    typeof trace_id === 'string' && typeof span_id === 'string' ? { trace_id, span_id } : {};
  return {
    fleet,
    entry,
    at,
    event,
    agent,
    message,
    type,
    attempt: typeof attempt === 'number' ? attempt : null,
    detail,
    ...ids,
  };
}

/**
 * Returns the kind of event and its detail text. A decision has no type field, so its kind follows
 * from the fields that it has.
 */
function describe(body: Body): readonly [FlowEvent['event'], string] {
  const {
    said,
    failed,
    gave_up: gaveUp,
    detail,
    wait,
    on,
    signal,
    cancelled,
    requested,
    approval_id: approval,
  } = body;
  if (typeof body['retired'] === 'boolean') {
    return [
      'other',
      `${body['retired'] ? 'retires' : 'returns to service'}: ${String(body['why'])}`,
    ];
  }
  if (typeof body['scale'] === 'string') {
    const role = typeof body['role'] === 'string' ? ` for ${body['role']}` : '';
    return [
      'other',
      `${body['scale']}s ${String(body['instance'])}${role}: ${String(body['why'])}`,
    ];
  }
  if (Array.isArray(said)) {
    return ['completed', said.length === 0 ? '' : `emitted ${[...new Set(said)].join(', ')}`];
  }
  if (gaveUp !== undefined) {
    return [
      'handed_back' in body ? 'failed' : 'dead-letter',
      stringOrNull(detail) ?? format(gaveUp),
    ];
  }
  if (failed !== undefined) return ['failed', stringOrNull(detail) ?? format(failed)];
  if (wait !== undefined) {
    return [
      'waiting',
      `${format(wait)}: ${[on]
        .flat()
        .map((one) => operationName(format(one)))
        .join(', ')}`,
    ];
  }
  if (signal !== undefined) return ['signalled', format(signal)];
  if (cancelled !== undefined) {
    return ['cancelled', typeof body['by'] === 'string' ? `by ${body['by']}` : ''];
  }
  if (requested !== undefined) {
    return ['approval', `${format(approval)} requested: ${format(requested)}`];
  }
  if (approval !== undefined) {
    return [
      'approval',
      `${format(approval)}: ${formatFields(body, ['decision', 'verdict', 'by', 'comment'])}`,
    ];
  }
  if (body['budget_exhausted'] !== undefined) {
    return ['budget', `the budget of ${format(body['budget_exhausted'])} is exhausted`];
  }
  // A feature flag was changed.
  if (typeof body['flag'] === 'string') {
    const to =
      body['value'] === null
        ? 'reset'
        : `set to ${JSON.stringify(body['value'])} for ${format(body['percent'])} %`;
    return ['flag', `${body['flag']} ${to}, ${formatFields(body, ['by', 'reason'])}`];
  }
  if (typeof body['schedule'] === 'string') {
    return ['schedule', `${body['schedule']} ${format(body['done'])} by ${format(body['by'])}`];
  }
  const rest = Object.keys(body).filter((key) => !['agent', 'message', 'took'].includes(key));
  return ['other', formatFields(body, rest)];
}

function formatFields(body: Body, keys: readonly string[]): string {
  return keys
    .flatMap((key) => ((body[key] ?? '') === '' ? [] : `${key} ${format(body[key])}`))
    .join(', ');
}

function format(value: unknown): string {
  return Array.isArray(value)
    ? value.map(format).join(', ')
    : (stringOrNull(value) ?? JSON.stringify(value) ?? '');
}

function stringOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null;
}
