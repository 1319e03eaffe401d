/**
 * Extra operations for the handler of a metered agent. Such an agent, like the coding agent, pays
 * for long-running work that outlives an attempt, so it commits its spending and its state while it
 * runs.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { FlowAgent, Reservation, Spend, SpendDetails } from '../core/index.ts';

export interface Meter {
  /** False in a simulation, and with generated inputs. */
  readonly isReal: boolean;
  /**
   * The amount that the running step has reserved from its budget, or null if no budget in dollars
   * covers the agent.
   */
  reservation(): Promise<Reservation | null>;
  /**
   * Commits the state of the ordering key, an amount spent and ledger entries, immediately and in
   * one transaction, even while the message is being cancelled. A later attempt starts with this
   * state, so only code inside steps may depend on it. Rejects if the commit fails.
   */
  checkpoint(
    state: unknown,
    spend: Spend,
    notes: readonly Readonly<Record<string, Json>>[],
    details?: SpendDetails,
  ): Promise<void>;
}

/**
 * What a metered agent needs in order to clean up what its work has left on a node of a cluster.
 */
export interface NodeUpkeep {
  /** The id of the cluster. */
  readonly cluster: string;
  /** Aborted when the node stops. */
  readonly signal: AbortSignal;
  /** The agent's committed state for an ordering key, on whichever node; null if it has none. */
  readState(key: string): Promise<unknown>;
  /** Whether an erasure covers what was done at the time `at` for the end user with this hash. */
  isErased(user: string, at: number): boolean;
  send(contract: Contract, data: unknown, idempotencyKey: string): Promise<unknown>;
}

/**
 * Marks an agent as metered. An exhausted budget then does not pause the whole agent. Only its
 * steps with the option `reserve` wait for the budget. If less is left than a step asks for, the
 * step gets the remainder.
 */
export function metered<A extends { readonly plan: FlowAgent }>(agent: A): A {
  Object.assign(agent.plan, { isMetered: true });
  return agent;
}
