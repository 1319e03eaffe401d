/** The agents of a fleet as members of a gather. Each call is a durable message to that agent alone, so all its limits apply. */
import { randomUUID } from 'node:crypto';
import type { Json } from '../../../core/kernel/index.ts';
import type { Agent } from '../../flow/index.ts';
import type { FlowClient } from '../../flow/client.ts';
import { newId } from '../../flow/real-time.ts';
import type { GatherRequest, GatherTarget } from '../../mesh/gather/types.ts';
import type { Cleanups } from './gather-client.ts';

/** A flow, or the router of a cluster. */
export type AgentCalls = Pick<FlowClient, 'submit' | 'result' | 'cancel'>;

export function agentTarget(agent: Agent, flow: AgentCalls, { type, data }: GatherRequest, cleanups: Cleanups): GatherTarget {
  const { name } = agent.plan;
  return {
    name,
    idempotent: agent.isIdempotent,
    async call(signal) {
      // A key of its own, or the contract's idempotency field would make all calls one message.
      const sent = flow.submit({ type, value: data as Json, id: newId(), idempotencyKey: `gather/${randomUUID()}`, to: name });
      signal.addEventListener('abort', () => cleanups.add(sent.then(({ id }) => flow.cancel(id))));
      return flow.result((await sent).id, signal);
    },
  };
}
