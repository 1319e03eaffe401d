/** Which memories of a state directory a command means, and how it reaches one, whether or not a program has it open. */
import { join } from 'node:path';
import {
  findHolder,
  hasMemory,
  hostNames,
  listMemories,
  type MemoryAccess,
  type MemoryOptions,
  MemoryRefused,
  reachMemory,
  type StoredMemory,
} from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';

export interface Target {
  readonly options: MemoryOptions;
  /** Null if it has no readable store yet. */
  readonly stored: StoredMemory | null;
}

/** Every memory, the one without a name first; with `--host`, only that one. A fleet's name selects its memory too. */
export function targetsOf(home: string, named: string | null): Outcome<readonly Target[]> {
  const stored = listMemories(home);
  const names = hostNames(home);
  const targetOf = (host: string | null): Target => {
    const found = stored.find((one) => one.host === host) ?? null;
    return {
      options: { home, ...(host === null ? {} : { host }), ...(found === null ? {} : { realm: found.realm }) },
      stored: found,
    };
  };
  if (named === null) return { ok: true, value: [...(hasMemory(home) ? [null] : []), ...names].map(targetOf) };
  const host = [named, `fleet-${named}`].find((name) => names.includes(name));
  if (host !== undefined) return { ok: true, value: [targetOf(host)] };
  const there = names.length === 0 ? '' : ` (named memories: ${names.join(', ')})`;
  return usage(`there is no memory with the host name "${named}" in ${home}${hint(named, names)}${there}`, 'skein status');
}

export function isOfFleet({ options }: Target): boolean {
  return options.host?.startsWith('fleet-') === true;
}

/** Calls `use` with the memory in whichever process has it open, or else opens it for that time. */
export async function withMemory<T>({ options, stored }: Target, use: (memory: MemoryAccess) => Promise<T>): Promise<T> {
  // Opening a plain memory with a passphrase encrypts it, and its own program may not have that passphrase.
  const plain = options.host !== undefined && stored?.isEncrypted === false ? { passphrase: '' } : {};
  const opened = await reachMemory({ ...options, ...plain });
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}

/** Whether a program has it open. Another command does not count, because it will close it. */
export async function isServed({ options, stored }: Target): Promise<boolean> {
  return stored !== null && stored.pid !== null && (await findHolder(options))?.brief === false;
}

/** For what needs the memory's files to itself. */
export async function refuseIfOpen(target: Target, action: string): Promise<void> {
  if (await isServed(target)) throw openError(target, action);
}

export function openError({ options, stored }: Target, action: string): MemoryRefused {
  const name = options.host === undefined ? `in ${join(options.home, 'memory')}` : `"${options.host}"`;
  return new MemoryRefused(
    'unavailable',
    `skein memory ${action} needs exclusive access, but process ${stored?.pid} has the memory ${name} open: stop that program first`,
  );
}
