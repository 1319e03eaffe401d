/**
 * The part of the run's actor that charges agents for their usage. It stops the run when the budget
 * is spent, and pauses an agent or stops the run when a model provider rejects further requests.
 * Costs are in millionths of a USD.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import { estimateFlag } from '../../../../core/kernel/cost-estimate.ts';
import type { work } from '../../contracts/index.ts';
import { agentNamed, sum } from '../../budget/allowance.ts';
import { costLimit, isCostLimitExplicit } from '../../budget/cost-limit.ts';
import { formatExceededLimit } from '../../budget/limit-text.ts';
import { describeRefusal, nextUsageLimit } from '../../agents/core/rate-limits.ts';
import { progressOf, withProgress } from '../lanes.ts';
import { flatEstimate, type Spending, usageDetails } from '../outcomes.ts';
import { isReviewing, lastAttempt } from '../records.ts';
import { hashOfRecords } from '../../history/core/record-hash.ts';
import type { RunState } from './run-state.ts';
import type { Stopping } from './stopping.ts';

export class Metering {
  readonly #state: RunState;
  readonly #stopping: Stopping;

  constructor(state: RunState, stopping: Stopping) {
    this.#state = state;
    this.#stopping = stopping;
  }

  /**
   * Stores the usage that a running agent or reviewer has reported so far, so that an interrupted
   * one can still be charged.
   */
  onUsage({
    task: id,
    fence: attemptNumber,
    reviewer,
    cost,
    tokens,
    session,
    ...usage
  }: work.Usage): void {
    const task = this.#state.tasks.get(id);
    const progress = task && progressOf(task, attemptNumber);
    if (task === undefined || progress === undefined) return;

    const isRunning = reviewer ? isReviewing(progress) : progress.state === 'working';
    if (isRunning) {
      this.#state.putTask(
        withProgress(task, attemptNumber, {
          metered: { cost, tokens, session, ...usageDetails(usage) },
        }),
      );
    }
  }

  /**
   * Charges the cost of the task's last attempt and returns it. If `reviewer` is given, it charges
   * the review of that attempt instead.
   *
   * If the agent reported no cost, its declared price is charged. Without a price the cost is
   * unknown (null), never zero. `over` is the limit that ended the agent, if any.
   */
  charge(
    task: work.TaskRecord,
    {
      cost: reported,
      tokens,
      cachedTokens = 0,
      durationMs,
      over,
      machine,
      decisionRecord,
      ...spending
    }: Spending,
    reviewer?: work.AgentSpec,
  ): number | null {
    const { fence: attemptNumber, agent: author } = lastAttempt(task);
    const agent = reviewer?.name ?? author;
    const run = this.#state.active;
    const declared = (reviewer ?? agentNamed(run.spec, agent))?.attemptPrice ?? null;
    const cost = reported ?? declared;

    const before = run.used?.[agent] ?? { cost: 0, tokens: 0 };
    const estimateField = estimateFlag([spending, flatEstimate(reported, cost)]);
    const used = {
      ...run.used,
      [agent]: sum(before, {
        cost: cost ?? 0,
        tokens: tokens ?? 0,
        cachedTokens,
        ...estimateField,
      }),
    };
    this.#state.putRun({
      ...run,
      spent: run.spent + (cost ?? 0),
      unknownCosts: run.unknownCosts + (cost === null ? 1 : 0),
      used,
      ...(spending.priceNote !== undefined && {
        priceNotes: { ...run.priceNotes, [agent]: spending.priceNote },
      }),
    });

    const body: Record<string, Json> = {
      run: run.spec.run,
      [reviewer === undefined ? 'task' : 'reviewed']: task.spec.id,
      agent,
      fence: attemptNumber,
      cost: reported,
      declared,
      tokens,
      durationMs,
    };
    if (estimateField.isEstimate === true) body['isEstimate'] = true;
    if (machine !== undefined) body['machine'] = machine;
    if (decisionRecord !== undefined) body['decisionsHash'] = hashOfRecords([decisionRecord]);
    if (over !== undefined) body['over'] = { ...over };
    this.#state.effects.audit({ kind: 'cost', body });

    const { limits } = run.spec;
    if (isCostLimitExplicit(limits) && cost === null) {
      this.#stopping.stop(
        'budget',
        `agent ${agent} reported no cost and no price is declared for it, but the run has a budget`,
        false,
      );
    } else if (run.spent + (cost ?? 0) > (costLimit(limits) ?? Infinity)) {
      this.#stopping.stop('budget', 'the budget was exceeded', false);
    }
    return cost;
  }

  /**
   * Handles the limit that ended an agent, and returns the status text for its task. Returns null
   * unless attempts share that limit, which makes the end an interruption instead of a failure.
   */
  limitReached(over: work.Over | undefined): string | null {
    // Other attempts have since released money, so the scheduler decides whether this one can
    // continue.
    if (over?.share === true) return 'its agent spent what the cost limit had left';
    if (over === undefined || over.scope === 'attempt') return null;

    if (over.scope === 'run' && over.what === 'cost') {
      this.#stopping.stop('budget', 'the unfinished work is kept', false);
      return 'the cost limit stopped its agent';
    }
    const detail = formatExceededLimit(over, this.#state.active.spec);
    this.#stopping.stop('limit', detail, false);
    return detail;
  }

  /**
   * Handles a refusal by the model provider. A rate limit, a usage limit or a shared pause is
   * waited out, and anything else stops the run. Returns the status text for the task.
   */
  providerRefused(agent: string, refusal: work.ProviderRefusal): string {
    const { kind, message, retryAfterMs, pausedUntil } = refusal;
    if (pausedUntil !== undefined && this.#pause(agent, refusal)) {
      return `agent ${agent} waits for its provider: ${message}`;
    }

    const until =
      kind === 'rate-limit'
        ? this.#state.rateLimits.recordRateLimit(agent, retryAfterMs, this.#state.now)
        : null;
    if (until !== null) {
      this.#state.effects.timer(`rate-limit/${agent}`, until);
      return `rate limit, retrying in ${Math.ceil((until - this.#state.now) / 1000)} s: ${message}`;
    }

    const detail = describeRefusal(agent, refusal);
    const waitsForReset = kind === 'usage-limit' && this.#pause(agent, refusal);
    if (kind === 'login') this.#stopping.stop('login', detail, false);
    else if (!waitsForReset) this.#stopping.stopForQuota(agent, detail);
    return detail;
  }

  /**
   * Stops the run until the user has stopped their server. Returns the status text for the task.
   */
  serverExposed(detail: string): string {
    this.#stopping.stop('exposed-server', detail, false);
    return detail;
  }

  /**
   * Records that the provider served the agent. That ends its backoff, unless a wait is still in
   * progress.
   */
  providerServed(agent: string): void {
    const { active: run, now } = this.#state;
    this.#state.rateLimits.recordSuccess(agent, now);
    const usageLimits = run.usageLimits?.filter(
      (limit) => limit.agent !== agent || now < limit.until,
    );
    if (usageLimits !== undefined && usageLimits.length !== run.usageLimits?.length) {
      this.#state.putRun({ ...run, usageLimits });
    }
  }

  /** Pauses the agent. Returns false if the run does not wait. */
  #pause(agent: string, refusal: work.ProviderRefusal): boolean {
    const { active: run, now } = this.#state;
    if (refusal.kind === 'usage-limit' && run.spec.waitForUsageLimit === false) return false;

    const limit = nextUsageLimit(run, agent, refusal, now);
    const others = (run.usageLimits ?? []).filter((other) => other.agent !== agent);
    this.#state.putRun({ ...run, usageLimits: limit === null ? others : [...others, limit] });
    if (limit === null) return false;

    const { until, message } = limit;
    this.#state.effects.timer(`usage-limit/${agent}`, until);
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: run.spec.run, agent, pausedUntil: until, detail: message },
    });
    return true;
  }
}
