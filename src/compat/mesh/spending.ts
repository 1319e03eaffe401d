/**
 * Enforces the cost and concurrency limits of the external programs that a mesh runs for its jobs. The limits apply in total, per
 * job and per capability, for the lifetime of the mesh. This class tracks what is spent and reserved, and starts or stops no
 * process itself.
 *
 * It reuses the rules of `skein run`. In their terms, a job is an attempt, and `agent` is the name of a capability's program.
 */
import { setTimeout as after } from 'node:timers/promises';
import type { work } from '../../core/contracts/index.ts';
import { Meter } from '../../shared/agents/index.ts';
import {
  agentNamed,
  runningDraws,
  spendingCap,
  allot,
  type TaskUsage,
  type Spender,
  findExhaustedLimit,
  formatExceededLimit,
} from '../../core/budget/index.ts';
import { mergeAllowances, NO_ALLOWANCES, defaultAllowances } from '../../platform/default-limits.ts';
import type { Allowances } from '../../platform/types.ts';

/** Limits for a mesh's programs. An omitted limit has the same default as in a run. */
export interface ProgramLimits {
  /** The most programs that run at once. */
  readonly agentsMax?: number | null;
  /** The total budget of all programs, in millionths of the currency unit that they report. */
  readonly costMax?: number | null;
  /** Further limits, as for a run, but with the capabilities that the programs provide in place of agent names. */
  readonly allowances?: Allowances;
}

/** The default concurrency limit. It is low because a coding agent's process takes about 200 MB. */
const DEFAULT_CONCURRENCY = 8;
/** How often a waiting job checks for free budget or a free slot. */
const POLL_MS = 50;
/** For the message about an exceeded limit: what to call the whole, and the command with which to start again. */
const LIMIT_LABELS = { all: 'the mesh', again: 'skein mesh up' };

export class Spending {
  readonly meter: Meter;
  readonly #limits: work.Limits;
  readonly #agents: work.AgentSpec[];
  /** The jobs, in the form of a run's tasks. Finished ones are kept if they used anything. */
  readonly #running = new Map<string, TaskUsage>();
  readonly #finished: TaskUsage[] = [];
  #used: Readonly<Record<string, work.Used>> = {};

  constructor(agents: readonly work.AgentSpec[], { agentsMax, costMax = null, allowances = NO_ALLOWANCES }: ProgramLimits) {
    const merged = mergeAllowances(defaultAllowances(costMax), allowances, costMax);
    const concurrency = agentsMax ?? DEFAULT_CONCURRENCY;
    this.#limits = { agentsMax: concurrency, checksMax: 1, attemptsMax: 1, wallTime: 0, costMax, ...merged };
    // A program that never reports its cost (`usage: 'none'`) gets a price of 0. It then reserves no budget, and so does not
    // block those that do.
    this.#agents = agents.map((agent) => ({ ...agent, attemptPrice: agent.attemptPrice ?? (agent.usage === 'none' ? 0 : null) }));
    this.meter = new Meter('mesh', this.#limits, {}, () => ({
      run: this.#spender,
      draws: runningDraws(this.#spender, this.#running.values()),
    }));
  }

  /** The current concurrency limit. It is lowered after a program was stopped to free resources for the others. */
  get places(): number {
    return Math.min(this.#limits.agentsMax, this.meter.maxConcurrency);
  }

  /**
   * Reserves a budget and calls `program` with it. Waits while other programs have reserved the rest of the budget. If a limit
   * prevents the start, returns a message that names the limit. Rejects if `signal` aborts the wait.
   */
  async run(
    { task, fence, agent: { name: agent } }: Pick<work.AgentPayload, 'task' | 'fence' | 'agent'>,
    signal: AbortSignal,
    program: (budget: number | null) => Promise<work.AgentResult>,
  ): Promise<work.AgentResult | string> {
    let allotted = this.#allotBudget(agent);
    for (; allotted.kind === 'wait'; allotted = this.#allotBudget(agent)) {
      await after(POLL_MS, undefined, { signal });
    }
    if (allotted.kind === 'over') return this.describeLimit(allotted.over);

    const spec = agentNamed(this.#spender.spec, agent)!;
    const budget = spendingCap(this.#spender, runningDraws(this.#spender, this.#running.values()), spec);
    const attempt = { agent, fence, budget: allotted.budget, cost: null, endedAt: null, durationMs: null };
    this.#running.set(task.id, { spec: task, state: 'working', attempts: [attempt] });
    let result: work.AgentResult | null = null;
    try {
      return (result = await program(budget));
    } finally {
      const usage = result ?? this.#running.get(task.id)?.metered;
      this.#running.delete(task.id);
      this.#recordUsage(spec, usage, result !== null && result.over === undefined);
    }
  }

  /** Records what a running job has used so far. */
  onUsage(job: string, metered: work.AgentUsage): void {
    const running = this.#running.get(job);
    if (running !== undefined) this.#running.set(job, { ...running, metered });
  }

  /** Describes the limit that stopped a program. */
  describeLimit(over: work.Over): string {
    return formatExceededLimit(over, 'mesh', LIMIT_LABELS);
  }

  get #spender(): Spender {
    const spent = Object.values(this.#used).reduce((all, { cost }) => all + cost, 0);
    return { spec: { run: 'mesh', limits: this.#limits, agents: this.#agents }, used: this.#used, spent };
  }

  /** Decides whether a program may start now, must `wait`, or is `over` a limit. */
  #allotBudget(agent: string): ReturnType<typeof allot> {
    const over = findExhaustedLimit(this.#spender, agent);
    if (over !== null) return { kind: 'over', over };
    const running = [...this.#running.values()];
    const runningOfAgent = running.filter(({ attempts }) => attempts[0]!.agent === agent).length;
    if (runningOfAgent >= (this.#limits.agents?.find(({ name }) => name === agent)?.atOnce ?? Infinity)) return { kind: 'wait' };
    return allot(this.#spender, [...this.#finished, ...running], agent);
  }

  /** Adds an ended job's cost and tokens to the totals. */
  #recordUsage({ name: agent, attemptPrice }: work.AgentSpec, usage: TaskUsage['metered'], isComplete: boolean): void {
    const cost = usage?.cost ?? attemptPrice ?? 0;
    const tokens = usage?.tokens ?? 0;
    if (cost + tokens === 0) return;
    const attempt = { agent, cost, endedAt: performance.now(), durationMs: 0 };
    this.#finished.push({ state: 'landed', attempts: [isComplete ? attempt : { ...attempt, outcome: 'interrupted' }] });
    const before = this.#used[agent] ?? { cost: 0, tokens: 0 };
    this.#used = { ...this.#used, [agent]: { cost: before.cost + cost, tokens: before.tokens + tokens } };
  }
}
