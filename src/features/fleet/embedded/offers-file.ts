/**
 * The file in which an embedded fleet lists the contracts that it offers. Other fleets cannot read
 * that from its store, which may be encrypted under a key of its own.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readStoredOffers } from '../../../migrations/features/fleet/calls/unlisted-offers.ts';
import { writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { namesIn } from '../../../runtime/embedded/paths.ts';
import { partitionDirectory } from '../names.ts';
import type { FleetDefinition } from '../types.ts';

const FILE = 'offers.json';

interface FleetOffers {
  readonly name: string;
  readonly offers: readonly string[];
}

export function publishOffers(home: string, { name, offers }: FleetDefinition): void {
  const path = join(partitionDirectory(home, name, 0), FILE);
  const text = JSON.stringify({
    name,
    offers: offers.map(({ type }) => type),
  } satisfies FleetOffers);
  if (!existsSync(path) || readFileSync(path, 'utf8') !== text) {
    writeAtomicSync(path, text, { flush: true, mode: 0o600 });
  }
}

/**
 * The fleets, besides `except`, that offered the contract when they last started, sorted by name.
 * Reading the stores of the `unlisted` ones, which lack the file, takes much longer. With `all`, a
 * store that cannot be read is an error.
 */
export function offeringFleets(
  home: string,
  except: string,
  type: string,
  unlisted: 'none' | 'readable' | 'all',
): string[] {
  const read = (id: string): FleetOffers | null => {
    const path = join(home, 'hosts', id, FILE);
    if (existsSync(path)) return JSON.parse(readFileSync(path, 'utf8')) as FleetOffers;
    return unlisted === 'none'
      ? null
      : readStoredOffers(join(home, 'hosts', id, 'store.db'), unlisted === 'readable');
  };
  return namesIn(join(home, 'hosts'))
    .flatMap((id) => read(id) ?? [])
    .filter(({ name, offers }) => name !== except && offers.includes(type))
    .map(({ name }) => name)
    .toSorted();
}
