/**
 * The arithmetic of an agent's `perKey` budget, which limits the spending for each key, such as a
 * customer. The partition that owns a key keeps its account, and gives each run of a handler an
 * allowance together with its permit to start (see `key-limits.ts`). A step starts only within that
 * allowance. The agents that a run calls spend from the same account, so each paid operation also
 * reserves there (see `claims.ts`).
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import { type Amount, toAmount, addAmounts, ZERO } from './budgets.ts';
import type { Budget } from '../plan.ts';

/** Has a `KeyAccount` under `<agent>/<hash of the key>`. */
export const KEY_BUDGET_TABLE: TableOf<'key-budget', KeyAccount> = 'key-budget';

/** Stands for no limit, because records hold only finite numbers. */
const UNLIMITED = Number.MAX_SAFE_INTEGER;
const SMALLEST_AMOUNT: Amount = { tokens: 1, nanoUsd: 1 };

export interface KeyAccount {
  readonly used: Amount;
  /** The time of the last spending. */
  readonly at: Millis;
}

/** When the account starts again at zero. */
export function renewsAt({ at }: KeyAccount, { perMs }: Budget): Millis {
  return perMs === undefined ? Infinity : at - (at % perMs) + perMs;
}

/**
 * Computes the allowance for one run. It takes the budget, subtracts what is spent (`used`) and the
 * allowances of other runs (`held`), and divides the rest by the number of runs that could still
 * start (`slots`). The result is at least `wanted`, or null if less than that is left.
 */
export function computeAllowance(
  budget: Budget,
  used: Amount,
  held: readonly Amount[],
  slots: number,
  wanted: Amount = ZERO,
): Amount | null {
  const limit = toAmount(budget);
  const committed = held.reduce(addAmounts, used);
  const share = (field: keyof Amount, isLimited: boolean): number => {
    const left = limit[field] - committed[field];
    const needed = Math.max(1, wanted[field]);
    return isLimited ? (left < needed ? 0 : Math.max(needed, Math.floor(left / slots))) : UNLIMITED;
  };
  const allowance = {
    tokens: share('tokens', budget.tokens !== undefined),
    nanoUsd: share('nanoUsd', budget.usd !== undefined),
  };
  return covers(allowance, SMALLEST_AMOUNT) ? allowance : null;
}

/** What the budget has left after `used`. */
export function remainder({ tokens, usd }: Budget, used: Amount): Amount {
  const limit = {
    tokens: tokens ?? UNLIMITED,
    nanoUsd: usd === undefined ? UNLIMITED : toAmount({ usd }).nanoUsd,
  };
  return subtractAmount(limit, used);
}

/** Whether an allowance is above zero, and at least `wanted`. */
export function covers(allowance: Amount, wanted: Amount): boolean {
  return (
    allowance.tokens >= Math.max(1, wanted.tokens) &&
    allowance.nanoUsd >= Math.max(1, wanted.nanoUsd)
  );
}

export function subtractAmount(amount: Amount, spent: Amount): Amount {
  return {
    tokens: Math.max(0, amount.tokens - spent.tokens),
    nanoUsd: Math.max(0, amount.nanoUsd - spent.nanoUsd),
  };
}
