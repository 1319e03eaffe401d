/** Which memories of a state directory a command means, and how it reaches one, whether or not a program has it open. */
import { join } from 'node:path';
import { findHolder, MemoryRefused, type MemoryTarget as Target, memoryTargets } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';

export { type MemoryTarget as Target, withMemory } from '../../../features/memory/index.ts';

/** Every memory, the one without a name first; with `--host`, only that one. A fleet's name selects its memory too. */
export function targetsOf(home: string, named: string | null): Outcome<readonly Target[]> {
  const all = memoryTargets(home);
  if (named === null) return { ok: true, value: all };
  const names = all.flatMap(({ options }) => options.host ?? []);
  const host = [named, `fleet-${named}`].find((name) => names.includes(name));
  if (host !== undefined) return { ok: true, value: all.filter(({ options }) => options.host === host) };
  const there = names.length === 0 ? '' : ` (named memories: ${names.join(', ')})`;
  return usage(`there is no memory with the host name "${named}" in ${home}${hint(named, names)}${there}`, 'skein status');
}

export function isOfFleet({ options }: Target): boolean {
  return options.host?.startsWith('fleet-') === true;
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
