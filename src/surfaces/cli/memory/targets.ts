/**
 * Some commands need exclusive access to a memory's files. These helpers refuse such a command
 * while another program has the memory open.
 */
import { join } from 'node:path';
import {
  type MemoryOptions,
  MemoryRefused,
  type MemoryTarget as Target,
} from '../../../features/memory/index.ts';
import { isServed } from '../../../operations/memory/targets.ts';

export { type MemoryTarget as Target, withMemory } from '../../../features/memory/index.ts';

export async function refuseIfOpen(target: Target, action: string): Promise<void> {
  if (await isServed(target)) throw openError(target, action);
}

export function openError({ options, stored }: Target, action: string): MemoryRefused {
  const name =
    options.host === undefined ? `in ${join(options.home, 'memory')}` : `"${options.host}"`;
  return new MemoryRefused(
    'unavailable',
    `skein memory ${action} needs exclusive access, but process ${stored?.pid} has the memory ${name} open: stop that program first`,
  );
}

/**
 * An unencrypted named store gets an empty passphrase. A real one would encrypt the store, and the
 * program that owns it may not know that passphrase.
 */
export function memoryOpenOptions({ options, stored }: Target): MemoryOptions {
  return options.host !== undefined && stored?.isEncrypted === false
    ? { ...options, passphrase: '' }
    : options;
}
