/** What the handler of a metered agent can do beyond its context. Such an agent pays for work that outlives an attempt. */
import type { Json } from '../../core/kernel/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { FlowAgent, Reservation, Spend } from './core/index.ts';

export interface Meter {
  /** False in a simulation, and with generated inputs. */
  readonly isReal: boolean;
  /** What the running step has reserved; null if no budget in dollars covers the agent. */
  reservation(): Promise<Reservation | null>;
  /**
   * Commits the state of the ordering key, a spending and ledger entries at once and together, also while the message is being
   * cancelled. A later attempt starts with this state, so only steps may depend on it. Rejects if it could not be stored.
   */
  checkpoint(state: unknown, spend: Spend, notes: readonly Readonly<Record<string, Json>>[]): Promise<void>;
}

/** What a metered agent needs in order to remove what its work has left on a node of a cluster. */
export interface NodeUpkeep {
  /** The id of the cluster. */
  readonly cluster: string;
  /** Aborted when the node stops. */
  readonly signal: AbortSignal;
  /** The agent's committed state for an ordering key, on whichever node; null if it has none. */
  readState(key: string): Promise<unknown>;
  send(contract: Contract, data: unknown, idempotencyKey: string): Promise<unknown>;
}

/** By context. */
export const meters: WeakMap<object, Meter> = new WeakMap();

/** Only the steps of this agent that `reserve` wait for a budget, and they get less than they ask for if less is left. */
export function metered<A extends { readonly plan: FlowAgent }>(agent: A): A {
  Object.assign(agent.plan, { isMetered: true });
  return agent;
}
