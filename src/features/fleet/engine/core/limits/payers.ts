/**
 * Whose budgets an item spends from besides its own. A message that a handler calls or starts inherits the handler's *payers*,
 * and the handler's own accounts. A payer is the name of an agent with a `budget`, or `<agent>/<hash of the key>` for a `perKey`
 * budget.
 */
import type { Item, ItemRecord } from '../items.ts';
import type { FlowAgent } from '../plan.ts';

const NONE: readonly string[] = [];

/** The payers of what the item calls or starts. Each agent has one key at most, which bounds a chain that calls itself. */
export function inheritedPayers({ record }: Item, agent: FlowAgent): readonly string[] | undefined {
  const payers = new Set(record.payers);
  if (agent.budget !== undefined) payers.add(agent.name);
  const own = ownKeyAccount(record, agent);
  if (own !== undefined && !payingKeys(record).some((payer) => agentOfAccount(payer) === agent.name)) payers.add(own);
  return payers.size === 0 ? undefined : [...payers];
}

export function ownKeyAccount({ limitKey }: ItemRecord, { name, perKey }: FlowAgent): string | undefined {
  return limitKey === undefined || perKey?.budget === undefined ? undefined : `${name}/${limitKey}`;
}

export function payingAgents({ payers }: Pick<ItemRecord, 'payers'>): readonly string[] {
  return payers?.filter((payer) => !payer.includes('/')) ?? NONE;
}

export function payingKeys({ payers }: Pick<ItemRecord, 'payers'>): readonly string[] {
  return payers?.filter((payer) => payer.includes('/')) ?? NONE;
}

export function agentOfAccount(account: string): string {
  return account.split('/', 1)[0]!;
}
