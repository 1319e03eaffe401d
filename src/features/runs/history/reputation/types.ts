/** Agents and their reputations, as `Runs.agents` returns them. */

/** An agent's record in this repository. A figure marked "decayed" halves every 30 days. */
export interface AgentReputation {
  /** The weighted sum of `parts`, from 0 to 1. An agent without history has 0.5. */
  readonly score: number;
  /**
   * Accuracy of first attempts, Shapley contribution, cost efficiency and EigenTrust, each from 0
   * to 1.
   */
  readonly parts: {
    readonly accuracy: number;
    readonly contribution: number;
    readonly efficiency: number;
    readonly trust: number;
  };
  /** First attempts that were accepted and were neither reverted nor repaired. Decayed. */
  readonly successes: number;
  /** First attempts that failed, and reverted or repaired changes. Decayed. */
  readonly failures: number;
  /** The same two figures for the tasks that required a capability, the most frequent first. */
  readonly capabilities: readonly {
    readonly name: string;
    readonly successes: number;
    readonly failures: number;
  }[];
  /** Tasks that it attempted. Decayed. */
  readonly tasks: number;
  /** The sum of its Shapley shares of finished tasks. Decayed. */
  readonly shares: number;
  /** Mean cost of an attempt in millionths of a USD; null if no cost is known. */
  readonly meanCost: number | null;
  /**
   * Cost of all its attempts per accepted change in millionths of a USD; null if it is not known.
   */
  readonly costPerLanded: number | null;
  /** Attempts that count, retries included. */
  readonly attempts: number;
  /** Changes that were accepted and were not reverted. */
  readonly landed: number;
  /** Changes that were accepted and were reverted. */
  readonly reverted: number;
  /** Accepted changes that broke a later task, which had to repair them. */
  readonly repaired: number;
  /** How often another agent finished a task that depends on one of its changes. */
  readonly builtOn: number;
  /** How often another agent finished a task that it had failed at. */
  readonly takenOver: number;
}

/** An agent's card (its declared description and capabilities) and its reputation. */
export interface AgentProfile {
  /** The name by which runs refer to it. */
  readonly name: string;
  /** The description on its card, or an empty string. */
  readonly description: string;
  /** The capabilities on its card. */
  readonly capabilities: readonly string[];
  /** Declared price of one attempt in millionths of a USD; null if there is none. */
  readonly attemptPrice: number | null;
  /** The reputation from its attempts. */
  readonly reputation: AgentReputation;
  /** Its changes that are reverted, newest first: the run, the task and the reverting commit. */
  readonly reverts: readonly {
    readonly run: string;
    readonly task: string;
    readonly commit: string;
  }[];
  /** Attempts that were made under this name with another command or model, and do not count. */
  readonly otherAttempts: number;
  /** When its reputation was last reset, in milliseconds since the epoch; null if never. */
  readonly resetAt: number | null;
}

/** The result of `Runs.agents`. */
export interface AgentList {
  /** The highest score first. */
  readonly agents: readonly AgentProfile[];
  /**
   * Runs, files or git history that could not be read, each with its cause. The scores leave them
   * out.
   */
  readonly unreadable: readonly string[];
}
