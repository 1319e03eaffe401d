/**
 * Lets an operator's tool list the memories of a state directory and use one, whether or not a
 * program has it open.
 */
import { reachMemory } from './connection.ts';
import { hasMemory } from './location.ts';
import type { MemoryOptions } from './options.ts';
import type { MemoryAccess } from './remote.ts';
import { hostNames, listMemories, type StoredMemory } from './list-memories.ts';

export interface MemoryTarget {
  readonly options: MemoryOptions;
  /** Null if the memory has no readable store yet. */
  readonly stored: StoredMemory | null;
}

/** Lists the memories, with the default (unnamed) one first. */
export function memoryTargets(home: string): readonly MemoryTarget[] {
  const all = listMemories(home);
  return [...(hasMemory(home) ? [null] : []), ...hostNames(home)].map((host) => {
    const stored = all.find((one) => one.host === host) ?? null;
    return {
      options: {
        home,
        ...(host === null ? {} : { host }),
        ...(stored === null ? {} : { realm: stored.realm }),
      },
      stored,
    };
  });
}

/**
 * Calls `use` with the memory, in whichever process has it open. If none has, opens it for the
 * duration of the call.
 */
export async function withMemory<T>(
  { options, stored }: MemoryTarget,
  use: (memory: MemoryAccess) => Promise<T>,
): Promise<T> {
  // Ignore the environment's passphrase for an unencrypted named memory. Opening with it would
  // encrypt the memory and lock out its own program.
  const plain =
    options.host !== undefined && stored?.isEncrypted === false ? { passphrase: '' } : {};
  const opened = await reachMemory({ ...options, ...plain });
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}

const SCOPES_MAX = 64;

/**
 * The scopes that a search covers by default: the first 64, without federations' control scopes.
 */
export function searchedScopes(all: readonly string[]): string[] {
  return all.filter((each) => !each.startsWith('control/')).slice(0, SCOPES_MAX);
}

/** A sentence for `gaps` if `searchedScopes` leaves out some of these scopes. */
export function unsearchedScopeGaps(all: readonly string[]): string[] {
  const left = all.filter((each) => !each.startsWith('control/')).slice(SCOPES_MAX);
  return left.length === 0
    ? []
    : [
        `only ${SCOPES_MAX} of ${SCOPES_MAX + left.length} scopes were searched: name a scope, such as ${left[0]}, to search it`,
      ];
}
