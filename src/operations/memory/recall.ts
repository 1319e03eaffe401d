/** Searches several memory stores at once. */
import type { memory } from '../../core/contracts/index.ts';
import {
  type MemoryTarget,
  searchedScopes,
  unsearchedScopeGaps,
  withMemory,
} from '../../features/memory/index.ts';
import { findScope, memoryFailure } from './targets.ts';
import { userScopes } from './users.ts';

export type Recalled = Omit<memory.Recalled, 'found'> & {
  readonly found: readonly (memory.Recalled['found'][number] & { readonly host?: string })[];
};

const DEFAULTS = { limit: 10, hops: 1, archived: false };

/**
 * Searches each store, and interleaves the results by rank, because scores from different stores
 * cannot be compared. A store that cannot be searched is reported in `gaps`.
 */
export async function recallFrom(
  targets: readonly MemoryTarget[],
  asked: memory.RecallRequest,
  scope: string | null = null,
  user: string | null = null,
): Promise<Recalled> {
  const request = { ...DEFAULTS, ...asked };
  const results = await Promise.allSettled(
    targets.map((target) => recallOne(target, request, scope, user)),
  );
  const answers = results.flatMap((result) =>
    result.status === 'fulfilled' ? [result.value] : [],
  );
  if (answers.length === 0) throw memoryFailure((results[0] as PromiseRejectedResult).reason);
  if (targets.length === 1) return answers[0]!;
  const found = answers
    .flatMap((answer) => answer.found.map((each, rank) => ({ each, rank })))
    .toSorted((a, b) => a.rank - b.rank)
    .slice(0, request.limit)
    .map(({ each }) => each);
  const gaps = results.flatMap((result, i) =>
    (result.status === 'fulfilled'
      ? result.value.gaps
      : [`not searched: ${memoryFailure(result.reason).message}`]
    ).map((gap) => `${targets[i]!.options.host ?? 'default memory'}: ${gap}`),
  );
  return { ...answers[0]!, found, gaps };
}

function recallOne(
  target: MemoryTarget,
  request: memory.RecallRequest,
  named: string | null,
  user: string | null,
): Promise<Recalled> {
  const { host } = target.options;
  return withMemory(target, async (opened) => {
    const all = await opened.scopes();
    const scope = await findScope(opened, named, all);
    const scopes =
      user !== null ? userScopes(all, user) : scope === null ? searchedScopes(all) : [scope];
    if (user !== null && scopes.length === 0) {
      return { found: [], gaps: ['this user has no memories'] };
    }
    const recalled = await opened.recall({ ...request, scopes });
    const gaps = [
      ...recalled.gaps,
      ...(user === null && scope === null ? unsearchedScopeGaps(all) : []),
    ];
    return {
      ...recalled,
      gaps,
      found: recalled.found.map((each) => (host === undefined ? each : { ...each, host })),
    };
  });
}
