/**
 * Finds in a fleet's ledger the memories that a user's messages have stored. The memory links a common memory to its user itself,
 * but 0.3.0 did not, so this is the only trace of the common and `agent` memories that it wrote.
 */
import { getField, type Json } from '../../../core/kernel/index.ts';
import { MEMORY_AGENT } from '../memory/context-methods.ts';
import type { UserData } from './user-data.ts';

export interface LedgerEntries {
  readonly entries: readonly Json[];
}

/** The entries of one partition in which the memory's agent has completed a `ctx.learn` of the user. */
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
