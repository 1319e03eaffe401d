/** The memories of a state directory, and how an operator's tool reaches one, whether or not a program has it open. */
import { reachMemory } from './connection.ts';
import { hasMemory } from './location.ts';
import type { MemoryOptions } from './options.ts';
import type { MemoryAccess } from './remote.ts';
import { hostNames, listMemories, type StoredMemory } from './stored.ts';

export interface MemoryTarget {
  readonly options: MemoryOptions;
  /** Null if it has no readable store yet. */
  readonly stored: StoredMemory | null;
}

/** The memory without a name comes first. */
export function memoryTargets(home: string): readonly MemoryTarget[] {
  const all = listMemories(home);
  return [...(hasMemory(home) ? [null] : []), ...hostNames(home)].map((host) => {
    const stored = all.find((one) => one.host === host) ?? null;
    return { options: { home, ...(host === null ? {} : { host }), ...(stored === null ? {} : { realm: stored.realm }) }, stored };
  });
}

/** Calls `use` with the memory in whichever process has it open, or else opens it for that time. */
export async function withMemory<T>({ options, stored }: MemoryTarget, use: (memory: MemoryAccess) => Promise<T>): Promise<T> {
  // Opening a plain memory with a passphrase encrypts it, and its own program may not have that passphrase.
  const plain = options.host !== undefined && stored?.isEncrypted === false ? { passphrase: '' } : {};
  const opened = await reachMemory({ ...options, ...plain });
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}

/** The scopes that a search covers unless it names one. */
export function searchedScopes(all: readonly string[]): string[] {
  return all.filter((each) => !each.startsWith('control/')).slice(0, 64);
}
