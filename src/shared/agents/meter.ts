/**
 * Tracks the resource usage of a run's agents against their limits while they are running. Tokens come from the agents' streamed
 * reports and are added to the totals of earlier sessions. The run actor totals the cost when an attempt ends. The meter never
 * starts or stops a process.
 *
 * Limits on RAM, processes and files are enforced by the process supervisor. The meter gives it "accounts" for that: each names
 * an attempt, an agent or the run, with the limits (`allowance`) that its processes share.
 *
 * In `work.Limits`, `each` applies to one attempt, `agents` to all attempts of one agent, and `all` to the whole run. A
 * `work.Over` describes an exceeded limit.
 */
import type { work } from '../../core/contracts/index.ts';
import type { Account } from '../../runtime/embedded/exec.ts';
import type { Usage } from './usage.ts';

/** The meter's handle for one running attempt. */
export interface MeteredAttempt {
  readonly accounts: readonly Account[];
  /**
   * The agent's remaining wall time in this session, and the exceeded limit to report when that time is up. Null if the agent has
   * no time limit.
   */
  readonly time: { readonly leftMs: number; readonly over: work.Over } | null;
  /** Records the attempt's cumulative usage. Returns the limit that is now exceeded, or null. */
  at(usage: Pick<Usage, 'cost' | 'tokens'>): work.Over | null;
  end(): void;
}

export class Meter {
  readonly #run: string;
  readonly #limits: work.Limits;
  readonly #tokens: Map<string, number>;
  readonly #startedAt = performance.now();
  #totalTokens: number;
  #running = 0;
  #maxConcurrency = Infinity;

  constructor(run: string, limits: work.Limits, earlierUsage: Readonly<Record<string, work.Used>>) {
    this.#run = run;
    this.#limits = limits;
    this.#tokens = new Map(Object.entries(earlierUsage).map(([agent, { tokens }]) => [agent, tokens]));
    this.#totalTokens = [...this.#tokens.values()].reduce((all, tokens) => all + tokens, 0);
  }

  /** How many agents can run concurrently within the run's resource limits. */
  get maxConcurrency(): number {
    return this.#maxConcurrency;
  }

  /** Lowers the concurrency limit by one, after an attempt was stopped to free resources for the others. */
  reduceConcurrency(): void {
    this.#maxConcurrency = Math.max(1, Math.min(this.#maxConcurrency, this.#running) - 1);
  }

  /** The supervisor account that covers every process of the run. */
  get account(): Account {
    return { scope: 'run', who: this.#run, allowance: this.#limits.all ?? {} };
  }

  /** The limits of one attempt. */
  get eachAllowance(): work.Allowance {
    return this.#limits.each ?? {};
  }

  /**
   * Starts metering an attempt. `budget` is the money reserved for it, in millionths of the currency unit, or null for no cap.
   */
  begin(task: string, agent: string, budget: number | null = null): MeteredAttempt {
    const attemptLimits = this.eachAllowance;
    // True if the reserved amount, not the configured cost limit, is what caps this attempt.
    const isBudgetShare = budget !== null && budget < (attemptLimits.cost ?? Infinity);
    const { wallTime: max, ...agentLimits }: Partial<work.AgentAllowance> =
      this.#limits.agents?.find(({ name }) => name === agent) ?? {};
    const timeLeftMs = (max ?? 0) - (performance.now() - this.#startedAt);
    let attemptTokens = 0;
    this.#running += 1;
    return {
      accounts: [
        { scope: 'attempt', who: task, allowance: attemptLimits },
        { scope: 'agent', who: agent, allowance: agentLimits },
      ],
      time:
        max === undefined
          ? null
          : { leftMs: Math.max(1, timeLeftMs), over: { scope: 'agent', who: agent, what: 'wallTime', used: max, max } },
      at: ({ cost, tokens }) => {
        const newTokens = Math.max(0, (tokens ?? 0) - attemptTokens);
        attemptTokens += newTokens;
        this.#totalTokens += newTokens;
        const used = (this.#tokens.get(agent) ?? 0) + newTokens;
        this.#tokens.set(agent, used);
        return (
          withShare(exceededLimit('attempt', task, 'cost', cost ?? 0, budget ?? attemptLimits.cost), isBudgetShare) ??
          exceededLimit('attempt', task, 'tokens', attemptTokens, attemptLimits.tokens) ??
          exceededLimit('agent', agent, 'tokens', used, agentLimits.tokens) ??
          exceededLimit('run', this.#run, 'tokens', this.#totalTokens, this.#limits.all?.tokens)
        );
      },
      end: () => {
        this.#running -= 1;
      },
    };
  }
}

/**
 * If `share` is true, marks the exceeded limit as the amount that the attempt reserved from a budget, as opposed to the
 * configured cost limit per attempt.
 */
function withShare(found: work.Over | null, share: boolean): work.Over | null {
  return found === null || !share ? found : { ...found, share };
}

function exceededLimit(
  scope: work.Over['scope'],
  who: string,
  what: keyof work.Allowance,
  used: number,
  max: number | undefined,
): work.Over | null {
  return max !== undefined && used > max ? { scope, who, what, used, max } : null;
}
