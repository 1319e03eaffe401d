/**
 * Tracks the cost and tokens of an agent that works outside a run: it drafts a task file, or
 * reviews a change for `skein check`. The same limits apply as to a run. The spending also counts
 * towards the daily budget, which all runs of the repository share.
 */
import { costLimit, isCostLimitExplicit } from '../budget/cost-limit.ts';
import type { work } from '../contracts/index.ts';
import { RUNNABLE } from '../contracts/stored-names.ts';
import { allot, type TaskUsage, findExhaustedLimit } from '../budget/allowance.ts';
import { formatExceededLimit } from '../budget/limit-text.ts';
import { spendingCap } from '../budget/draws.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { ActivityError, InterruptedError, type Places } from '../../../runtime/embedded/index.ts';
import { configuredModel } from '../projection.ts';
import {
  agentSpending,
  flatEstimate,
  interruptedSpending,
  type Spending,
} from '../core/outcomes.ts';
import { recordStandaloneSpending } from './daily-budget.ts';

export class StandaloneSpending {
  /** In millionths of a USD. */
  spent = 0;
  tokens = 0;
  /** Attempts without a known cost. */
  unknown = 0;
  /** Whether a part of `spent` was estimated. */
  isEstimate = false;
  /** A warning that the agent's price is unknown or far too low. */
  priceNote: string | undefined;
  #model: string | undefined;
  /** What the running attempt has reported. */
  #usage: work.AgentUsage | null = null;
  readonly #subject: string;
  readonly #again: string;
  readonly #attempts: TaskUsage['attempts'][number][] = [];
  readonly #spec: {
    readonly run: string;
    readonly agents: work.AgentSpec[];
    readonly limits: work.Limits;
  };
  readonly #agent: work.AgentSpec;
  readonly #places: Places;
  readonly #startedAt = Date.now();
  #saving = Promise.resolve();
  /**
   * Whether the daily budget's store may already have an entry for this job. Such an entry must be
   * updated even if nothing was spent.
   */
  #hasEntry: boolean;

  /**
   * `subject` names the job in messages, such as `the draft`. `again` is the command to which a
   * higher limit is added.
   */
  constructor(
    run: string,
    subject: string,
    agent: work.AgentSpec,
    limits: work.Limits,
    places: Places,
    again = 'the same command and',
  ) {
    this.#subject = subject;
    this.#again = again;
    this.#spec = { run, agents: [agent], limits };
    this.#agent = agent;
    this.#places = places;
    // With a cost limit, a share of the daily budget may already be reserved.
    this.#hasEntry = reservedLimit(limits) > 0;
  }

  /**
   * Returns the budget of the next attempt (null if unlimited), or a refusal that names the limit
   * which was reached.
   */
  allot(): Outcome<number | null> {
    const { name } = this.#agent;
    if (isCostLimitExplicit(this.#spec.limits) && this.unknown > 0) {
      return refuse({
        kind: 'policy',
        what: `agent ${name} reported no cost, so the cost limit cannot be enforced`,

        next: 'declare its price in skein.yaml',
      });
    }
    // Reuse the imported `allot`, with which a run budgets its attempts, by describing this job as
    // a run with one task and one concurrent agent. Its result is of kind `go` with a budget, or
    // `over` with the limit that was exceeded.
    const spender = {
      spec: this.#spec,
      spent: this.spent,
      used: { [name]: { cost: this.spent, tokens: this.tokens } },
    };
    const allotted = allot(spender, [{ state: RUNNABLE, attempts: this.#attempts }], name);
    const exceeded = allotted.kind === 'over' ? allotted.over : findExhaustedLimit(spender, name);
    if (exceeded !== null) {
      return refuse({ kind: 'policy', what: this.describeLimit(exceeded), next: '' });
    }
    return { ok: true, value: spendingCap(spender, [], this.#agent) };
  }

  /**
   * Describes a limit that was reached. `share` is set if the limit was one attempt's share of the
   * budget. The job runs one agent at a time, so that share is reported as the limit of the whole
   * run.
   */
  describeLimit({ share, ...over }: work.Over): string {
    const wording = { all: this.#subject, again: this.#again };
    return formatExceededLimit(
      share === true ? { ...over, scope: 'run' } : over,
      this.#spec,
      wording,
    );
  }

  /** Runs one attempt and adds its cost, even if the attempt is interrupted. */
  async chargeFor<Result extends work.AgentResult>(
    attempt: () => Promise<Result>,
  ): Promise<Result> {
    this.#usage = null;
    await this.#record(null);
    try {
      const result = await attempt();
      this.#charge(agentSpending(result));
      return result;
    } catch (error) {
      const neverStarted = error instanceof ActivityError && !(error instanceof InterruptedError);
      if (!neverStarted) this.#charge(interruptedSpending(this.#agent, this.#usage, null));
      throw error;
    }
  }

  readonly onUsage = (_payload: unknown, usage: work.AgentUsage): Promise<void> => {
    this.#usage = usage;
    return this.#record(usage.cost).catch(() => {}); // the total is recorded again at the end
  };

  /**
   * Adds the usage of a finished attempt. If the agent reported no cost, its declared price per
   * attempt is charged.
   */
  #charge({ cost: reported, tokens, durationMs, isEstimate, model, priceNote }: Spending): void {
    this.priceNote = priceNote ?? this.priceNote;
    this.#model = model ?? this.#model;
    const cost = reported ?? this.#agent.attemptPrice;
    this.isEstimate ||= (isEstimate ?? flatEstimate(reported, cost).isEstimate) === true;
    this.spent += cost ?? 0;
    this.tokens += tokens ?? 0;
    this.unknown += cost === null ? 1 : 0;
    this.#attempts.push({ agent: this.#agent.name, cost, durationMs, endedAt: Date.now() });
  }

  /**
   * Writes the spending to the daily budget, so that it counts even if this process is killed.
   * `running` is the cost so far of an attempt in progress.
   */
  async #record(running: number | null): Promise<void> {
    const spent = this.spent + (running ?? this.#agent.attemptPrice ?? 0);
    await this.#write(spent, Math.max(0, reservedLimit(this.#spec.limits) - spent));
  }

  /** Records the total, and releases the rest of the reservation. */
  async close(): Promise<void> {
    await this.#write(this.spent, 0);
  }

  /** `reserved` is the amount that stays set aside in the daily budget for further attempts. */
  async #write(spent: number, reserved: number): Promise<void> {
    if (spent > 0 || this.#hasEntry) {
      this.#hasEntry = true;
      await recordStandaloneSpending(this.#places.money, this.#spec.run, spent, reserved);
    }
    if (spent + this.tokens + this.unknown === 0) return;
    const at = this.#startedAt;
    const agent = this.#agent.name;
    const model = this.#model ?? configuredModel(this.#agent);
    const amounts = {
      cost: spent,
      tokens: this.tokens,
      isEstimate: this.isEstimate,
      unknownAttempts: this.unknown,
    };
    const save = async (): Promise<void> =>
      (await import('../history/spending.ts')).saveCharges(this.#places, String(process.pid), [
        { id: `${at}/${this.#spec.run}`, at, agent, model, ...amounts },
      ]);
    await (this.#saving = this.#saving.then(save, save));
  }
}

/** What a job sets aside in the daily budget. The default limit of a run sets nothing aside. */
function reservedLimit(limits: work.Limits): number {
  return limits.costMax === null && limits.day === undefined ? 0 : (costLimit(limits) ?? 0);
}
