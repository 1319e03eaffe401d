/** What the flow actor and an erasure know of the agents that `entity()` defines. */
import type { Id, Millis } from '../../../../core/kernel/index.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import { FLOW_ACTOR } from './plan.ts';

/** The contract that this agent offers if, and only if, it keeps a kind of entity. */
export function entityRequestType(agent: string): string {
  return `entities.intent.${agent.slice('entity-'.length)}-lease.v1`;
}

/**
 * The message that makes an entity's agent emit `Changed` after an erasure has deleted the state
 * `owner`. It has no user.
 */
export function erasureNotice(
  owner: string,
  erasedVersion: number,
  address: string,
  id: Id,
  time: Millis,
): { readonly agent: string; readonly message: FlowMessage } {
  const agent = owner.slice(0, owner.indexOf('/'));
  const entity = JSON.parse(owner.slice(agent.length + 1)) as string;
  const data = { entity, holder: '', action: 'release', ttlMs: 1, erasedVersion };
  const source = `${address}/${FLOW_ACTOR}/${agent}`;
  return {
    agent,
    message: {
      id,
      type: entityRequestType(agent),
      data,
      source,
      time,
      correlation: id,
      causation: null,
      approvals: [],
    },
  };
}
