/** `skein memory rekey`: re-encrypts the store. */
import { type MemoryOptions, rekeyMemory } from '../../../features/memory/index.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { PrintResult } from './output.ts';

/**
 * Re-encrypts everything on disk under new keys, which do not open old copies of the store.
 * `SKEIN_MEMORY_NEW_KEY` also changes the passphrase.
 */
export async function rekey(options: MemoryOptions, print: PrintResult): Promise<ExitCode> {
  const next = process.env.SKEIN_MEMORY_NEW_KEY ?? '';
  await rekeyMemory(options, next === '' ? null : next);
  return print(
    { schema: 'skein.memory-rekeyed.v1', home: options.home, passphrase: next !== '' },
    () => [
      next === ''
        ? 're-encrypted the memory with new keys'
        : 're-encrypted the memory with new keys: set SKEIN_MEMORY_KEY to the new passphrase',
    ],
  );
}
