/** Selects the peer memory for `skein memory sync DIRECTORY`. */
import { existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { hasMemory, hostNames, type MemoryOptions } from '../../../features/memory/index.ts';
import { shellWord } from '../../../core/kernel/index.ts';
import { isFleetMemory, selectWritableMemories } from '../../../operations/memory/targets.ts';
import type { Outcome } from '../../../platform/index.ts';
import { usage } from '../../shared/flags.ts';
import { memoryOpenOptions, type Target } from './targets.ts';

/**
 * Finds the memory store to sync with in `directory`, which may be a project or a state directory.
 * `own` is the local store. `isNew` means that the sync will create the peer's store, which is
 * allowed only in a git clone, a `.skein` or an empty directory.
 */
export async function findSyncPeer(
  directory: string,
  own: MemoryOptions,
): Promise<Outcome<{ readonly options: MemoryOptions; readonly isNew: boolean }>> {
  const nested = join(directory, '.skein');
  const hasMemories = (home: string): boolean => hasMemory(home) || hostNames(home).length > 0;
  const isProject = existsSync(nested) || existsSync(join(directory, '.git'));
  const home = hasMemories(nested) || (isProject && !hasMemories(directory)) ? nested : directory;
  const targets = await selectWritableMemories(home, null);
  if (targets.length === 0) {
    if (basename(home) === '.skein' || readdirSync(home).every((name) => name === '.DS_Store')) {
      return { ok: true, value: { options: { home }, isNew: true } };
    }
    const reverseSource =
      own.host === undefined
        ? own.home
        : `skein memory serve --home ${shellWord(own.home)} --host ${shellWord(own.host)}`;
    return usage(
      `there is no memory in ${directory}`,
      `to create a replica there: skein memory sync ${shellWord(reverseSource)} --home ${shellWord(directory)}`,
    );
  }
  const fleets = targets.filter(isFleetMemory);
  const isSelf = ({ options }: Target): boolean =>
    options.home === own.home && options.host === own.host;
  // Prefer the store with the same host name as the local one, then the unnamed default store, then
  // the only fleet's store, and finally the only store.
  const target =
    targets.find((one) => one.options.host === own.host && !isSelf(one)) ??
    targets.find(({ options }) => options.host === undefined) ??
    (fleets.length === 1 ? fleets[0] : targets.length === 1 ? targets[0] : undefined);
  if (target !== undefined) {
    return { ok: true, value: { options: memoryOpenOptions(target), isNew: false } };
  }
  const hosts = targets.map(({ options }) => options.host!);
  const serve = `skein memory serve --home ${shellWord(home)} --host ${shellWord(hosts[0]!)}`;
  return usage(
    `${home} has several memories: ${hosts.join(', ')}`,
    `skein memory sync ${shellWord(serve)}`,
  );
}
