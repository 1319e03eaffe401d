/**
 * Selects the memories of one end user for an operator's command, and revises a memory in whichever
 * store has it.
 */
import { userHash, userKey } from '../../core/protocol/index.ts';
import {
  type Amended,
  isScopeOfUser,
  type MemoryAccess,
  type MemoryTarget,
  personAgent,
  scopeOfUserHash,
  withMemory,
} from '../../features/memory/index.ts';
import { ProblemError } from '../../platform/problem.ts';
import { learnRequest, type Statement } from './learn.ts';
import { isFleetMemory, memoryFailure } from './targets.ts';

/** The scope that all agents share for the user. */
export function sharedUserScope(user: string): string {
  return scopeOfUserHash(userHash(userKey(user)));
}

/** The scopes among `all` that belong to the user. */
export function userScopes(all: readonly string[], user: string): string[] {
  const hash = userHash(userKey(user));
  return all.filter((scope) => isScopeOfUser(scope, hash));
}

/**
 * Narrows the stores to those that have a scope of the user. A new user belongs to a fleet if there
 * is one, even beside the default memory, which a run may have created.
 */
export async function storesOfUser(
  targets: readonly MemoryTarget[],
  user: string,
): Promise<readonly MemoryTarget[]> {
  if (targets.length < 2) return targets;
  const hasUser = async (opened: MemoryAccess): Promise<boolean> =>
    userScopes(await opened.scopes(), user).length > 0;
  const found = await Promise.all(
    targets.map(async (one) => one.stored !== null && withMemory(one, hasUser)),
  );
  return (
    [targets.filter((_, i) => found[i]), targets.filter(isFleetMemory)].find(
      ({ length }) => length > 0,
    ) ?? targets
  );
}

/**
 * Corrects a memory and its duplicates in every store that has it, as the console does. With
 * `user`, only their memories are found.
 */
export async function reviseIn(
  targets: readonly MemoryTarget[],
  id: string,
  statement: Statement,
  user: string | null,
): Promise<Amended & { readonly hosts: readonly (string | null)[] }> {
  const revision = learnRequest(statement, 'revise');
  const person = personAgent().split('/').at(-1)!;
  const amendment = {
    id,
    revision,
    person,
    ...(user !== null && { user: userHash(userKey(user)) }),
  };
  const results = await Promise.allSettled(
    targets.map((target) => withMemory(target, (opened) => opened.amend(amendment))),
  );
  const revised = results.flatMap((result, i) =>
    result.status === 'fulfilled' && result.value !== null
      ? [{ ...result.value, host: targets[i]!.options.host ?? null }]
      : [],
  );
  for (const result of results) {
    if (result.status === 'fulfilled') continue;
    const { kind, what, next } = memoryFailure(result.reason).problem;
    throw new ProblemError({
      kind,
      what,
      next,
      details:
        revised.length === 0 ? [] : [`${id} was revised in another memory of this directory`],
    });
  }
  const merged = (list: keyof Amended): string[] => [
    ...new Set(revised.flatMap((one) => one[list])),
  ];
  if (revised.length > 0) {
    return {
      hosts: revised.map(({ host }) => host),
      changed: merged('changed'),
      remaining: merged('remaining'),
    };
  }
  throw new ProblemError({
    kind: 'usage',
    what: `there is no memory ${id}${user === null ? '' : ' of this user'} here`,
    next: 'skein memory list',
  });
}
