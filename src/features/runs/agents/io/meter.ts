/**
 * Tracks the resource usage of a run's agents against their limits while they are running. Tokens
 * come from the agents' streamed reports and are added to the totals of earlier sessions. Costs are
 * drawn from one pool. The meter never starts or stops a process.
 *
 * Limits on RAM, processes and files are enforced by the process supervisor. The meter gives it
 * "accounts" for that: each names an attempt, an agent or the run, with the limits (`allowance`)
 * that its processes share.
 *
 * In `work.Limits`, `each` applies to one attempt, `agents` to all attempts of one agent, and `all`
 * to the whole run. A `work.Over` describes an exceeded limit.
 */
import type { work } from '../../contracts/index.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import type { Account } from '../../../../runtime/embedded/exec.ts';
import { CostPool, type PooledPayload, type RecordedCosts } from './cost-pool.ts';
import { hasSpentBudget } from './limit-stop.ts';
import type { Usage } from './usage.ts';
import { AGENT_FORMATS } from '../../contracts/run-options.ts';

/** The meter's handle for one running attempt. */
export interface MeteredAttempt {
  readonly accounts: readonly Account[];
  /**
   * The agent's remaining wall time in this session, and the exceeded limit to report when that
   * time is up. Null if the agent has no time limit.
   */
  readonly time: { readonly leftMs: number; readonly over: work.Over } | null;
  /** Records the attempt's cumulative usage. Returns the limit that is now exceeded, or null. */
  at(usage: Pick<Usage, 'cost' | 'tokens' | 'saidDone'>): work.Over | null;
  end(): void;
}

export class Meter {
  readonly pool: CostPool;
  readonly #run: string;
  readonly #limits: work.Limits;
  readonly #tokens: Map<string, number>;
  readonly #startedAt = awakeNow();
  #totalTokens: number;
  #running = 0;
  #maxConcurrency = Infinity;

  constructor(
    run: string,
    limits: work.Limits,
    earlierUsage: Readonly<Record<string, work.Used>>,
    recorded?: RecordedCosts,
  ) {
    this.pool = new CostPool(recorded);
    this.#run = run;
    this.#limits = limits;
    this.#tokens = new Map(
      Object.entries(earlierUsage).map(([agent, { tokens }]) => [agent, tokens]),
    );
    this.#totalTokens = [...this.#tokens.values()].reduce((all, tokens) => all + tokens, 0);
  }

  /** How many agents can run concurrently within the run's resource limits. */
  get maxConcurrency(): number {
    return this.#maxConcurrency;
  }

  /**
   * Lowers the concurrency limit by one, after an attempt was stopped to free resources for the
   * others.
   */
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
   * Starts metering an attempt. `onStop` is called if it reaches a limit other than by its own
   * usage.
   */
  begin(
    payload: PooledPayload & Pick<work.AgentPayload, 'budget'>,
    onStop?: () => void,
  ): MeteredAttempt {
    const task = payload.task.id;
    const agent = payload.agent.name;
    const attemptLimits = this.eachAllowance;
    const pooled = this.pool.join(payload, onStop);
    const budget = payload.budget ?? Infinity;
    // Unless it is the limit for each attempt, the budget is what the pool had left when the
    // attempt started.
    const spentBudget = (used: number): work.Over | null =>
      budget < (attemptLimits.cost ?? Infinity) && hasSpentBudget(payload, used)
        ? { scope: 'attempt', who: task, what: 'cost', used, max: budget, share: true }
        : null;
    const { wallTime: max, ...agentLimits }: Partial<work.AgentAllowance> =
      this.#limits.agents?.find(({ name }) => name === agent) ?? {};
    const timeLeftMs = (max ?? 0) - (awakeNow() - this.#startedAt);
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
          : {
              leftMs: Math.max(1, timeLeftMs),
              over: { scope: 'agent', who: agent, what: 'wallTime', used: max, max },
            },
      at: ({ cost, tokens, saidDone }) => {
        const newTokens = Math.max(0, (tokens ?? 0) - attemptTokens);
        attemptTokens += newTokens;
        this.#totalTokens += newTokens;
        const used = (this.#tokens.get(agent) ?? 0) + newTokens;
        this.#tokens.set(agent, used);
        return (
          pooled.at(cost, saidDone) ??
          (cost === null && attemptTokens > 0
            ? this.#unenforceableLimit(payload.agent, agentLimits)
            : null) ??
          spentBudget(cost ?? 0) ??
          exceededLimit('attempt', task, 'cost', cost ?? 0, attemptLimits.cost) ??
          exceededLimit('attempt', task, 'tokens', attemptTokens, attemptLimits.tokens) ??
          exceededLimit('agent', agent, 'tokens', used, agentLimits.tokens) ??
          exceededLimit('run', this.#run, 'tokens', this.#totalTokens, this.#limits.all?.tokens)
        );
      },
      end: () => {
        pooled.end();
        this.#running -= 1;
      },
    };
  }

  /**
   * The limit under which a run would have refused the agent, had it known that its model has no
   * price.
   */
  #unenforceableLimit(
    { name, usage, attemptPrice }: work.AgentSpec,
    own: work.Allowance,
  ): work.Over | null {
    const { costMax, day } = this.#limits;
    const max =
      costMax ?? (day?.from === 'default' ? null : day?.max) ?? own.cost ?? this.eachAllowance.cost;
    const needsPrice = attemptPrice === null && AGENT_FORMATS[usage].costReport === 'never';
    return needsPrice && max !== undefined
      ? { scope: 'agent', who: name, what: 'cost', used: 0, max, isUnpriced: true }
      : null;
  }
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
