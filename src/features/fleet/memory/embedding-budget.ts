/**
 * Reserves for the embedding requests of a fleet's memory, and charges them to the fleet. A request
 * reserves even without a budget, so that its estimate is charged if its usage cannot be stored.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { type Charge, RESERVED_BY_OTHERS } from '../engine/core/limits/budgets.ts';
import { acceptSpend, modelSpend, spendDetails } from '../engine/definition/usage.ts';
import { CallEstimator } from '../engine/spending/call-estimates.ts';
import { unobserved } from '../engine/spending/observed-calls.ts';
import type { MemoryOptions } from '../../memory/index.ts';
import type { FleetDefinition } from '../types.ts';

const POLL_MS = 20;
const POLL_MS_MAX = 500;

type Reserve = NonNullable<MemoryOptions['embeddingLimits']>['reserve'];

/** `charge` sends a charge to the flow, and resolves with the reason for a refusal or null. */
export function embeddingBudget(
  fleet: FleetDefinition,
  charge: (charge: Omit<Charge, 'key'>) => Promise<unknown>,
): Reserve {
  let pendingCharges: Promise<unknown> = Promise.resolve();
  const record = (sent: Omit<Charge, 'key'>): void => {
    // The reservation then expires, and is charged instead.
    const written = charge(sent).catch(() => {});
    pendingCharges = pendingCharges.then(() => written);
  };

  const tryReserve = async (
    id: string,
    estimator: CallEstimator,
    signal: AbortSignal,
    polls = 0,
  ): Promise<boolean> => {
    await pendingCharges;
    const refusal = await charge({ reservation: id, estimate: estimator.estimate() });
    if (refusal !== RESERVED_BY_OTHERS) return refusal === null;
    await sleep(backoffMs(polls, POLL_MS, POLL_MS_MAX), undefined, { signal });
    return await tryReserve(id, estimator, signal, polls + 1);
  };

  return async ({ source, usdPerMillionTokens: usd, texts }, signal) => {
    const pricing = {
      ...source,
      price: usd === undefined ? undefined : { inputPerMillion: usd, outputPerMillion: 0 },
    };
    const estimator = new CallEstimator(fleet, { ...pricing, prompt: texts, maxOutputTokens: 0 });
    const id = randomUUID();
    if (!(await tryReserve(id, estimator, signal))) {
      return `the budget of the fleet ${fleet.name} is exhausted`;
    }

    const settle = (inputTokens: number, isEstimate: boolean): void => {
      if (inputTokens === 0) return record({ reservation: id });
      const report = modelSpend({ inputTokens }, pricing, isEstimate);
      const details = spendDetails(null, report, acceptSpend(report));
      const spend = { ...acceptSpend(report), ...(report.usd > 0 && estimateFlag([details])) };
      estimator.learn({ inputTokens });
      record({
        spend,
        details,
        entry: { embedded_with: source.model, usage: spend },
        reservation: id,
      });
    };
    return { run: unobserved, settle };
  };
}
