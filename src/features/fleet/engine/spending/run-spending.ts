/**
 * Implements `ctx.spend` for one run of a handler, so that a call which Skein observes and the
 * handler also reports counts once.
 *
 * The user's price takes precedence over a list price, but is only known when the step reports the
 * call. The charge for an observed call is therefore *deferred* until its step ends or has to wait.
 * Meanwhile its cost stays reserved.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { estimateFlag } from '../../../../core/kernel/cost-estimate.ts';
import type { AgentPayload, Spend } from '../core/index.ts';
import type { SpendReport } from '../definition/context.ts';
import {
  acceptSpend,
  asObserved,
  describeReport,
  priceReportedTokens,
  spendDetails,
  type StepSpending,
  withoutOverlap,
} from '../definition/usage.ts';
import type { Execution } from '../execution/execution.ts';
import type { RunEnvironment } from '../execution/run-environment.ts';
import type { StepBudget } from '../operations/step-budget.ts';
import { OutsideSteps } from './outside-steps.ts';

/** The spending of one attempt of a step. */
export interface SpendingStep extends StepSpending {
  readonly output: { readonly at: number };
  /** Set if a budget covers the step. */
  readonly budget: StepBudget | undefined;
  /** Set once the step's own code has used a model SDK. */
  calls?: { end(): void };
  /** The observed calls that are not charged yet. */
  deferred?: SpendReport[];
  chargeDeferred?: () => void;
  /** Whether the step's last `ctx.spend` had a price. */
  hasOwnPrice?: boolean;
  hasEnded?: true;
}

export class RunSpending {
  readonly environment: () => RunEnvironment;
  readonly outsideSteps: OutsideSteps;
  readonly #execution: Execution;
  readonly #payload: () => AgentPayload;
  /** The observed calls of ended steps, which the handler may still report. */
  readonly #ended: StepSpending;
  /** The number of reports outside steps. */
  #count = 0;

  constructor(
    execution: Execution,
    environment: () => RunEnvironment,
    payload: () => AgentPayload,
  ) {
    this.#execution = execution;
    this.environment = environment;
    this.outsideSteps = new OutsideSteps(execution, this);
    this.#payload = payload;
    this.#ended = { ...payload().unreported };
  }

  /** What a later run of the same attempt must know. */
  get progress(): { readonly spends: number } & Pick<AgentPayload, 'unreported'> {
    const { observed, unpriced } = this.#ended;
    return {
      spends: this.#count,
      ...(observed && { unreported: { observed, ...(unpriced && { unpriced }) } }),
    };
  }

  report(scope: SpendingStep | null, report: SpendReport): void {
    const spend = acceptSpend(report);
    const { source, isPriced, isUserPrice } = describeReport(report);
    // A call that is observed outside steps is really made again in each run.
    if (scope === null && source === 'observed') {
      return this.#send(null, report, withoutOverlap(this.#ended, report));
    }
    if (scope === null) {
      // A replay repeats the reports of earlier runs.
      const { spends = 0, compensating } = this.#payload();
      if ((this.#count += 1) <= spends || compensating === true) return;
      return this.#send(
        null,
        report,
        spend.tokens === 0 ? spend : withoutOverlap(this.#ended, report),
      );
    }
    if (source === 'observed' && isPriced && !isUserPrice) return this.defer(scope, report);

    if (source === 'reported') {
      scope.hasOwnPrice = isPriced;
      if (!isPriced) this.#chargeDeferred(scope);
    }
    this.#send(scope, report, withoutOverlap(scope, report));
    if (source === 'reported' && scope.deferred !== undefined) {
      this.#updateDeferred(scope, scope.deferred);
    }
  }

  /** Counts an observed call, unless its step reports it with a price of its own. */
  defer(scope: SpendingStep, report: SpendReport): void {
    // The charge belongs to the step's tracing span.
    scope.chargeDeferred ??= AsyncLocalStorage.bind(() => this.#chargeDeferred(scope));
    this.#updateDeferred(scope, [...(scope.deferred ?? []), report]);
    if (scope.hasEnded === true) this.#chargeDeferred(scope);
  }

  /** Call when the step's function has ended, or has been given up. */
  endStep(scope: SpendingStep, hasSucceeded: boolean): void {
    scope.hasEnded = true;
    scope.calls?.end();
    scope.chargeDeferred?.();
    const { calls, observed, unpriced } = scope;
    if (!hasSucceeded || calls === undefined || observed === undefined || observed.tokens === 0) {
      return;
    }
    this.#ended.observed = sum([observed, this.#ended.observed ?? {}]);
    if (unpriced !== undefined) {
      this.#ended.unpriced = {
        ...unpriced,
        tokens: unpriced.tokens + (this.#ended.unpriced?.tokens ?? 0),
      };
    }
  }

  /**
   * Drops the calls whose tokens the step has priced itself, and keeps the cost of the others
   * reserved.
   */
  #updateDeferred(scope: SpendingStep, reports: readonly SpendReport[]): void {
    const isExact = ({ tokens }: SpendReport): number => Number(tokens === scope.reported?.tokens);
    scope.deferred = reports
      .toSorted((a, b) => isExact(b) - isExact(a))
      .filter((report) => !takeReported(scope, report));
    const amount = sum(scope.deferred);
    const details = spendDetails(null, scope.deferred[0] ?? {}, amount);
    scope.budget?.holdIncurred(amount, details, () => scope.chargeDeferred?.());
  }

  #chargeDeferred(scope: SpendingStep): void {
    for (const report of scope.deferred?.splice(0) ?? []) {
      this.#send(scope, report, withoutOverlap(scope, report));
    }
    scope.budget?.releaseIncurred();
  }

  /** `rest` is the part of the report that has not been charged yet. */
  #send(scope: SpendingStep | null, report: SpendReport, rest: Required<Spend>): void {
    const estimate =
      this.environment().flow?.hasDollarBudget === true
        ? priceReportedTokens(report, rest.tokens)
        : null;
    const spend = estimate === null ? rest : acceptSpend(estimate);
    const isCounted = spend.tokens === 0 && acceptSpend(report).tokens > 0;
    const traced = isCounted
      ? { ...report, inputTokens: undefined, outputTokens: undefined }
      : report;
    const { outputTokens } = traced;
    const details = spendDetails(scope ?? this.#ended, estimate ?? report, spend);
    if (scope?.budget !== undefined) scope.budget.hasSpent = true;
    void this.#execution.send({
      do: 'spend',
      spend: { ...spend, ...(spend.usd > 0 && estimateFlag([details])) },
      details,
      ...(scope && { at: scope.output.at }),
      ...(scope?.budget && { attemptId: scope.budget.id }),
      ...(outputTokens !== undefined && { outputTokens }),
    });
    this.environment().flow?.trace?.spend({ ...traced, ...spend });
  }
}

/**
 * Whether the step's own priced reports include the tokens of this call. If so, that part of them
 * matches no other call.
 */
function takeReported(scope: SpendingStep, { tokens = 0 }: SpendReport): boolean {
  const { reported, hasOwnPrice } = scope;
  if (hasOwnPrice !== true || reported === undefined || reported.tokens < Math.max(1, tokens)) {
    return false;
  }
  withoutOverlap(scope, asObserved({ tokens, usd: reported.usd * (tokens / reported.tokens) }));
  return true;
}

function sum(amounts: readonly SpendReport[]): Required<Spend> {
  const total = (unit: keyof Spend): number =>
    amounts.reduce((before, amount) => before + (amount[unit] ?? 0), 0);
  return { tokens: total('tokens'), usd: total('usd') };
}
