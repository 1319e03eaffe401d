/**
 * The account of one message at an agent with `maxCostUsd`, which the agents that it calls spend
 * from too. It is named `<agent>/@<message id>.<partition>`, and its balance is in the item's
 * record. It never renews, so what does not fit is refused.
 */
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import { type Amount, inDollars, toAmount } from './budgets.ts';
import type { OwnedAccounts } from './holds.ts';

/** Undefined if the item's agent has no `maxCostUsd`. */
export function ownMessageAccount(item: Item, work: Lifecycle): string | undefined {
  const { name, maxCostUsd } = work.queueFor(item).agent;
  return maxCostUsd === undefined
    ? undefined
    : `${name}/@${item.id}.${work.partition?.number ?? 0}`;
}

export function partitionOfAccount(account: string): number {
  return Number(account.slice(account.lastIndexOf('.') + 1));
}

/** Null once the message has ended. */
export function messageBalance(
  account: string,
  work: Lifecycle,
): ReturnType<OwnedAccounts['balance']> {
  const item = findItem(account, work);
  const maxCostUsd = item && work.queueFor(item).agent.maxCostUsd;
  if (maxCostUsd === undefined) return null;
  const left = toAmount({ tokens: Infinity, usd: maxCostUsd - (item?.record.spentUsd ?? 0) });
  return { left, renewsAt: Infinity, isFinal: true };
}

export function chargeMessage(account: string, amount: Amount, work: Lifecycle): void {
  const item = findItem(account, work);
  if (item === undefined) return;
  const { nanoUsd } = toAmount({ usd: item.record.spentUsd ?? 0 });
  item.record.spentUsd = inDollars({ tokens: 0, nanoUsd: nanoUsd + amount.nanoUsd }).usd;
  work.items.save(item);
}

function findItem(account: string, { items }: Lifecycle): Item | undefined {
  return items.get(account.slice(0, account.lastIndexOf('.')).replace('/@', '/'));
}
