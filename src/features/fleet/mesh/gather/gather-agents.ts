/**
 * Makes a fleet's own agents targets of a gather (a scatter-gather request). Each call is a durable
 * message to that one agent, so all of the agent's limits apply.
 */
import { randomUUID } from 'node:crypto';
import { type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { Agent } from '../../engine/index.ts';
import { type FlowClient, idempotencyKeyForName } from '../../engine/client/client.ts';
import type { Input } from '../../engine/client/input.ts';
import { newId } from '../../engine/client/real-time.ts';
import type { GatherRequest, GatherTarget } from '../../../../platform/gather-types.ts';
import type { Cleanups } from '../cleanups.ts';
import { activeTrace } from '../../../../platform/tracing/spans.ts';
import type { Charge } from '../../engine/core/limits/budgets.ts';
import { deriveMessageId } from '../../engine/client/send-options.ts';
import { Broadcast } from '../../engine/definition/member-rules.ts';
import type { HandlerOperation } from '../handler-methods.ts';
import { DEADLINE_ATTRIBUTE } from './person.ts';
import { deriveWorkId } from '../../engine/execution/work-ids.ts';
import { operationKey } from '../operation-key.ts';

/** How long a broadcast stays in a person's inbox. */
const NOTICE_MS = 7 * 86_400_000;

/**
 * Submits messages to the agents. It is the flow of an embedded fleet, or the router of a cluster.
 */
export interface AgentCalls extends Pick<FlowClient, 'submit' | 'result' | 'cancel' | 'status'> {
  charge(charge: Charge, key: string, partition?: number): Promise<unknown>;
}

/**
 * A gather that a handler started. Its messages have deterministic ids, by which a later run of the
 * handler finds them.
 */
export interface DurableGather extends HandlerOperation {
  /**
   * Whether the gather was interrupted and will run again, in which case its messages must not be
   * cancelled.
   */
  isInterrupted(): boolean;
}

/**
 * The deterministic message id for a call of a durable gather. `call` is 0 for the first call of an
 * agent, and 1 for the duplicate that a hedged gather sends if the first call is slow.
 */
export function callName(gather: string, agent: string, call: number): string {
  return `gather-${sha256Hex(gather).slice(0, 32)}-${agent}-${call}`;
}

export function agentTarget(
  agent: Agent,
  flow: AgentCalls,
  { type, data, choice, personTimeoutMs, waitsForShift, user: asker }: GatherRequest,
  nextShiftAt: number | null,
  cleanups: Cleanups,
  durable?: DurableGather,
): GatherTarget {
  const to = agent.plan.name;
  const isPerson = agent.plan.person !== undefined;
  // A broadcast does not wait for a person. The call ends once it is stored for their inbox.
  const isNotice = isPerson && choice !== undefined && type === Broadcast.type;
  // If this process is killed, nobody cancels the question, so it has to expire by itself.
  const lifetimeMs = isNotice ? NOTICE_MS : isPerson ? personTimeoutMs : undefined;
  const untilShiftMs = nextShiftAt === null || isNotice ? 0 : Math.max(0, nextShiftAt - Date.now());
  const delayMs = waitsForShift === true ? untilShiftMs : 0;
  const sendOptions = (): Pick<Input, 'options'> => {
    if (lifetimeMs === undefined && asker === undefined) return {};
    const expiry = lifetimeMs !== undefined && {
      attributes: { [DEADLINE_ATTRIBUTE]: Math.ceil(Date.now() + delayMs + lifetimeMs) },
    };
    return { options: { to, ...expiry, ...(asker !== undefined && { user: asker }) } };
  };
  let calls = 0;
  // Creates the id and the idempotency key of one call's message. Each call needs its own key.
  // Otherwise a contract that takes its idempotency key from a field of the data would merge all
  // calls into one message.
  const identity = (): Omit<Input, 'type' | 'value'> => {
    if (durable === undefined) {
      return { id: newId(), idempotencyKey: `gather/${randomUUID()}`, ...sendOptions() };
    }
    const { agent: from, user, correlation, payers } = durable;
    const call = calls++;
    const name = callName(durable.id, to, call);
    const key = operationKey(durable.id);
    return {
      id: deriveMessageId(name),
      idempotencyKey: idempotencyKeyForName(name)!,
      causation: correlation,
      ...(key !== durable.id && { workId: deriveWorkId(key, to, call) }),
      options: { name, from, to, ...(user && { user }), ...(payers && { payers }) },
    };
  };
  return {
    name: to,
    idempotent: agent.isIdempotent,
    isAgent: true,
    ...(isPerson && { isPerson }),
    ...(untilShiftMs > 0 && { untilShiftMs }),
    async call(signal) {
      const sent = flow.submit({ type, value: data as Json, to, ...identity(), ...activeTrace() });
      if (isNotice) return sent.then(() => null);
      signal.addEventListener('abort', () => {
        if (durable?.isInterrupted() !== true) cleanups.add(sent.then(({ id }) => flow.cancel(id)));
      });
      return flow.result((await sent).id, signal);
    },
  };
}
