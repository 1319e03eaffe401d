/**
 * Whose budgets an item spends from besides its own. A message that a handler calls or starts
 * inherits the handler's *payers*, and the handler's own accounts. A payer is the name of an agent
 * with a `budget`, `<agent>/<hash of the key>` for a `perKey` budget, or the account of a calling
 * message with `maxCostUsd` (see `message-accounts.ts`).
 */
import type { FlowAgent } from '../plan.ts';

/** The fields of an `ItemRecord` that name its accounts. */
interface Spender {
  readonly limitKey?: string | undefined;
  readonly payers?: readonly string[] | undefined;
}

const NONE: readonly string[] = [];

/**
 * The payers of what the item calls or starts. Each agent has one key and one message at most,
 * which bounds a chain that calls itself.
 */
export function inheritedPayers(
  { record }: { readonly record: Spender },
  agent: FlowAgent,
  messageAccount?: string,
): readonly string[] | undefined {
  const payers = new Set(record.payers);
  if (agent.budget !== undefined) payers.add(agent.name);
  const earlier = payingKeys(record).filter((payer) => agentOfAccount(payer) === agent.name);
  for (const own of [ownKeyAccount(record, agent), messageAccount]) {
    if (
      own !== undefined &&
      !earlier.some((payer) => isMessageAccount(payer) === isMessageAccount(own))
    ) {
      payers.add(own);
    }
  }
  return payers.size === 0 ? undefined : [...payers];
}

export function ownKeyAccount(
  { limitKey }: Spender,
  { name, perKey }: FlowAgent,
): string | undefined {
  return limitKey === undefined || perKey?.budget === undefined ? undefined : `${name}/${limitKey}`;
}

export function payingAgents({ payers }: Spender): readonly string[] {
  return payers?.filter((payer) => !payer.includes('/')) ?? NONE;
}

/** The accounts that one partition owns: those of keys and of messages. */
export function payingKeys({ payers }: Spender): readonly string[] {
  return payers?.filter((payer) => payer.includes('/')) ?? NONE;
}

export function isMessageAccount(account: string): boolean {
  return account.includes('/@');
}

export function agentOfAccount(account: string): string {
  return account.split('/', 1)[0]!;
}
