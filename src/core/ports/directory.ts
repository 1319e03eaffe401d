/**
 * The port that maps each agent to its current host. Agents can move, so an agent's name does not
 * identify its host.
 */
import type { RegisterError } from './coordination-store.ts';

export interface Placement {
  readonly agent: string;
  readonly host: string;
  /**
   * Increases with every move of any agent. A host whose epoch for this agent is older no longer
   * owns the agent.
   */
  readonly epoch: number;
}

export type Placed =
  | { readonly ok: true; readonly epoch: number }
  /** The agent was moved concurrently, so nothing was changed. */
  | { readonly ok: false; readonly current: Placement | null };

export interface Directory {
  find(
    agent: string,
    done: (error: RegisterError | null, placement: Placement | null) => void,
  ): void;
  /**
   * Calls `onPlaced` once, as soon as the agent is on a host with an epoch later than `since`.
   * Returns a function that cancels the wait.
   */
  follow(
    agent: string,
    since: number,
    onPlaced: (placement: Placement & { readonly host: string }) => void,
  ): () => void;
  /**
   * Moves an agent to `host` if its epoch is still `epoch` (compare-and-swap). Epoch 0 means that
   * the agent has no host yet, and a null `host` removes it from its host.
   */
  place(
    agent: string,
    epoch: number,
    host: string | null,
    done: (error: RegisterError | null, placed: Placed | null) => void,
  ): void;
}
