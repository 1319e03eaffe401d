/**
 * The `plain` text of the lines of `skein explain`: what happened, in the names that the user
 * chose. Each function returns undefined for a record that only shows how Skein works, such as a
 * scheduled activity or the success of a built-in agent.
 */
import type { ErrorInfo } from '../../core/kernel/index.ts';
import type { JournalInput } from '../../core/ports/index.ts';
import { contractName, failureName, operationName } from '../../core/structures/plain-names.ts';
import { modelParts } from '../../features/fleet/engine/streams/model-messages.ts';
import { displayName } from '../../platform/host-address.ts';
import { formatAttempt, formatEntry } from './entry-text.ts';
import { formatHandlerRequest, formatUsage, preview, stepResult, throwSite } from './flow-text.ts';
import { inputLine } from './input-text.ts';

type Body = Readonly<Record<string, unknown>>;

const EMITTED_MAX = 5;
/**
 * The fields that mark a run's decisions about an attempt, and about a whole task, which the task's
 * record does not tell.
 */
const ATTEMPT_DECISIONS = ['routed', 'question', 'sentBack', 'held', 'approved', 'reviewer'];
const TASK_DECISIONS = ['merge', 'merging', 'reply'];

/** The arrival of a message at `host`, or the result of an activity there. */
export function plainInput(journalInput: JournalInput, host: string): string | undefined {
  const { input, room: actor } = journalInput;
  if (input.kind === 'message') {
    const { type } = input.envelope;
    if (isBuiltInType(type)) return undefined;
    return `${contractName(type)} arrived at ${actor === 'flow' ? '' : `${actor} on `}${displayName(host)}`;
  }
  if (input.kind !== 'activity') return undefined;
  if (actor !== 'flow') return `${actor}: ${input.key} ended: ${inputLine(journalInput).what}`;
  const { outcome } = input;
  const agent = input.key.split('/')[0]!;
  if (isBuiltInAgent(agent)) return undefined;
  // Failures and requests for approval have ledger entries of their own.
  if (outcome.status === 'cancelled') return `${agent} was stopped: ${outcome.detail}`;
  if (outcome.status === 'refused') {
    return 'ask' in outcome ? undefined : `${agent} could not start: ${outcome.refusal.detail}`;
  }
  if (outcome.status !== 'done') return undefined;
  const { said, interrupted, result = null } = (outcome.value ?? {}) as Body;
  if (interrupted !== undefined) return `${agent} was interrupted`;
  if (!Array.isArray(said)) return undefined;
  const emitted = said.filter(({ type }: Body) => !isBuiltInType(String(type)));
  const parts = [
    ...emitted
      .slice(0, EMITTED_MAX)
      .map(({ type, data }: Body) => `emitted ${contractName(String(type))} ${preview(data)}`),
    ...(emitted.length > EMITTED_MAX ? [`emitted ${emitted.length - EMITTED_MAX} more`] : []),
    ...(result === null ? [] : [`returned ${preview(result)}`]),
  ];
  return parts.length === 0 ? undefined : `${agent} ${parts.join(', ')}`;
}

/** What a running handler reported, such as the result of a step. */
export function plainRequest(agent: string, request: Body): string | undefined {
  if (isBuiltInAgent(agent)) return plainBidding(request);
  const name = String(request['name']);
  const label = operationName(name);
  if (label !== name && request['do'] === 'call') return `${agent} asked for ${label}`;
  if (label !== name) {
    return request['do'] === 'store' && request['error'] === undefined
      ? `${agent} got ${label}`
      : undefined;
  }
  if (request['do'] === 'call') return `${agent} called ${contractName(name)}`;
  const text = formatHandlerRequest(request);
  return text === null ? undefined : `${agent}: ${text}`;
}

/**
 * The stored response of an SDK's model call, with what the call used. Returns undefined for any
 * other request.
 */
export function plainModelCall(
  agent: string,
  { do: action, name, value }: Body,
  usage: unknown,
): string | undefined {
  if (action !== 'store' || name !== 'model' || value === undefined) return undefined;
  const { content, output = content } = (stepResult(value) ?? {}) as Body;
  const isInline = typeof value === 'string';
  if (isInline && !Array.isArray(output)) return undefined;
  const parts = modelParts(output);
  const text = parts.map((part) => (part.type === 'text' ? part.text : '')).join('');
  const calls = parts.flatMap((part) =>
    part.type === 'tool-call' ? [`${part.name} ${preview(part.value)}`] : [],
  );
  const did = [
    ...(text === '' ? [] : [`answered ${preview(text)}`]),
    ...calls.slice(0, EMITTED_MAX).map((call) => `called ${call}`),
    ...(calls.length > EMITTED_MAX ? [`made ${calls.length - EMITTED_MAX} more calls`] : []),
  ];
  if (did.length === 0) {
    did.push(isInline ? 'answered without text' : 'gave an answer that is too large to show');
  }
  return `${agent}: the model ${[...did, ...formatUsage(usage)].join(', ')}`;
}

/**
 * A round of bidding among a fleet's shards, or its award. No other step of a built-in agent is
 * shown.
 */
function plainBidding({ do: action, name, value }: Body): string | undefined {
  if (action !== 'store') return undefined;
  const winner = /^award to (.+)$/.exec(String(name))?.[1];
  if (winner !== undefined) return `${winner} won`;
  const { bids, paused, declined } = ((name === 'bids' ? stepResult(value) : null) ?? {}) as Body;
  if (!Array.isArray(bids)) return undefined;
  const reasons = (byShard: unknown, verb: string): string[] =>
    Object.entries((byShard ?? {}) as Body).map(
      ([shard, reason]) => `${shard} ${verb}: ${String(reason)}`,
    );
  const offers = bids.map(
    ({ shard, usd }: Body) => `${String(shard)} bid $${Number(Number(usd).toPrecision(6))}`,
  );
  return [
    offers.join(', ') || 'no shard bid',
    ...reasons(paused, 'is paused'),
    ...reasons(declined, 'declined'),
  ].join('; ');
}

/** A ledger entry about a message. `body` is null if it was erased. */
export function plainEntry(kind: string, body: Body | null): string | undefined {
  if (kind.startsWith('activity.')) return undefined;
  if (body === null) return formatEntry(kind, body);
  const { agent, took, message, on, note } = body;
  const type = typeof took === 'string' ? contractName(took) : '';
  if (kind === 'decision' && typeof agent === 'string' && typeof message === 'string') {
    if (typeof body['failed'] === 'string') {
      return `${agent} failed attempt ${String(body['attempt'])}, ${failureText(body['failed'], body)}`;
    }
    if (typeof body['gave_up'] === 'string') {
      const fate =
        'handed_back' in body ? 'its caller gets the failure' : 'it became a dead letter';
      return `${agent} gave up on ${type}, ${failureText(body['gave_up'], body)}; ${fate}`;
    }
    if (typeof body['requested'] === 'string') {
      const subject = isBuiltInAgent(agent) ? 'that' : `${type} for ${agent}`;
      return `${subject} needs approval: ${body['requested']} (${String(body['approval_id'])})`;
    }
    if (!('approval_id' in body) && isBuiltInAgent(agent)) return undefined;
    if (typeof note === 'string') return `${agent}: ${note}`;
    if (Array.isArray(on)) {
      return `${agent} waits for ${on.map((one) => waitName(String(one))).join(', ')}`;
    }
    if (Array.isArray(body['said'])) {
      return [`${agent} completed ${type}`, ...completionFacts(body)].join(', ');
    }
  }
  if (
    kind === 'decision' &&
    typeof body['approval_id'] === 'string' &&
    typeof body['decision'] === 'string'
  ) {
    const { by, decision, comment } = body;
    const remark = typeof comment === 'string' && comment !== '' ? `: ${comment}` : '';
    return `${String(by)} ${decision === 'approve' ? 'approved' : 'rejected'} ${body['approval_id']}${remark}`;
  }
  return formatEntry(kind, type === '' ? body : { ...body, took: type });
}

/** A run's decision about a task, with the number of the attempt if it is about one. */
export function plainTaskEntry(
  kind: string,
  body: Body,
): { readonly plain?: string; readonly attempt?: number } {
  if (kind !== 'decision') return {};
  const { fence: attemptNumber, by } = body;
  if (TASK_DECISIONS.some((field) => field in body)) return { plain: formatEntry(kind, body) };
  if ('added' in body && typeof by === 'string') return { plain: `added to the run by ${by}` };
  if ('dismissed' in body) return { plain: formatEntry(kind, body) };
  if ('cancelled' in body) return { plain: `cancelled by ${String(by)}` };
  const isByPerson = 'refused' in body && typeof by === 'string';
  if (
    typeof attemptNumber !== 'number' ||
    !(isByPerson || ATTEMPT_DECISIONS.some((field) => field in body))
  ) {
    return {};
  }
  const plain = formatAttempt(kind, isByPerson ? { ...body, refused: [] } : body);
  return plain === null ? {} : { plain, attempt: attemptNumber };
}

function failureText(reason: string, body: Body): string {
  const detail = String(body['detail']);
  const error = body['error'] as ErrorInfo | undefined;
  const name = failureName({ reason, detail, type: String(body['took']), error });
  const site = error !== undefined && name.startsWith('threw') ? throwSite(error) : undefined;
  return `${name}: ${detail}${site === undefined ? '' : ` (${site})`}`;
}

function waitName(wait: string): string {
  const name = operationName(wait);
  return name === 'sleep'
    ? 'the end of its sleep'
    : name.replace(
        /^(signal|call) (\S+)$/,
        (_, kind: string, type: string) => `the ${kind} ${contractName(type)}`,
      );
}

function completionFacts({ tries, edition: version, instance, usage }: Body): string[] {
  return [
    ...(typeof tries === 'number' && tries > 1 ? [`in attempt ${tries}`] : []),
    ...(typeof version === 'string' ? [`version ${version}`] : []),
    ...(typeof instance === 'string' ? [`on the instance ${instance}`] : []),
    ...formatUsage(usage),
  ];
}

function isBuiltInAgent(name: string): boolean {
  return name.startsWith('skein-');
}

function isBuiltInType(type: string): boolean {
  return /^(?:skein|flow|system)\./.test(type);
}
