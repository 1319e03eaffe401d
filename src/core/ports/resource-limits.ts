/** The resource limits that the process supervisor enforces on the programs of a run. */

/** An omitted resource is not limited. */
export interface Allowance {
  /** In micro-units, as reported or declared. */
  readonly cost?: number;
  readonly tokens?: number;
  /** Peak resident memory, in bytes. */
  readonly memory?: number;
  /** Concurrent processes. */
  readonly processes?: number;
  /** Concurrently open files. */
  readonly files?: number;
}

/** A limit that was exceeded. */
export interface Over {
  /**
   * `attempt`: one agent on one task. `agent`: all attempts of one agent. `run`: everything that
   * the run started.
   */
  readonly scope: 'attempt' | 'agent' | 'run';
  /** The name of the task, agent or run. */
  readonly who: string;
  readonly what: keyof Allowance | 'wallTime';
  readonly used: number;
  readonly max: number;
  /**
   * Set if `max` is not a configured limit, but what the cost limits had left when the attempt
   * started.
   */
  readonly share?: true;
  /**
   * Set if the limit was not reached, but cannot be enforced, because the agent chose a model
   * without a price.
   */
  readonly isUnpriced?: true;
}
