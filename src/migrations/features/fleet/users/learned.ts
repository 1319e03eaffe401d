/**
 * Finds in a fleet's ledger the memories that a user's messages have stored. Skein 0.3.0 did not
 * link a common or `agent` memory to its user, so the ledger is the only trace. An erasure or an
 * export passes these ids to the memory.
 */
import { getField, type Json } from '../../../../core/kernel/index.ts';
import { MEMORY_AGENT } from '../../../../features/fleet/memory/context-methods.ts';
import type { UserData } from '../../../../features/fleet/users/user-data.ts';

export interface LedgerEntries {
  readonly entries: readonly Json[];
}

/**
 * The entries of one partition in which the memory's agent has completed a `ctx.learn` of the user.
 */
export async function learnEntries(data: UserData): Promise<LedgerEntries> {
  const entries: Json[] = [];
  for await (const { body, relation } of data.entries()) {
    if (relation === 'own' && getField(body, 'agent') === MEMORY_AGENT) entries.push({ body });
  }
  return { entries };
}

export function learnedIds(partitions: readonly LedgerEntries[]): string[] {
  const ids = partitions
    .flatMap(({ entries }) => entries)
    .flatMap((entry) => {
      const body = getField(entry, 'body');
      const results = getField(body, 'results');
      return getField(body, 'agent') === MEMORY_AGENT && Array.isArray(results)
        ? results.map((one) => getField(one, 'value'))
        : [];
    });
  return [...new Set(ids.filter((id) => typeof id === 'string'))];
}
