/**
 * The databases of a fleet whose partitions are spread over several: the main one, and one for each
 * region that has its own.
 */
import type { Database } from './database.ts';
import {
  type CipherSource,
  FLEET_REALM,
  type LedgerHead,
  ledgerName,
  readableHeads,
} from './history-rows.ts';

export interface FleetStores {
  /** The databases that this process can reach, the main one first. */
  readonly databases: readonly Database[];
  readonly unreached: readonly UnreachedRegion[];
}

export interface UnreachedRegion {
  readonly region: string;
  readonly partitions: readonly string[];
  /** A sentence that names the region, its partitions and the cause. */
  readonly problem: string;
}

/**
 * A partition's ledger head (its length and root as of the last commit), with the database that
 * stores it. Its `id` is unique only within that database.
 */
export interface LocatedHead extends LedgerHead {
  readonly database: Database;
}

/** Returns the ledger head of every partition that was ever opened, ordered by partition number. */
export async function locatedHeads(
  databases: readonly Database[],
  fleet: string,
  keys: CipherSource | null,
): Promise<LocatedHead[]> {
  const each = databases.map(async (database) =>
    (await readableHeads(database, fleet, keys)).map((head) => Object.assign(head, { database })),
  );
  return (await Promise.all(each))
    .flat()
    .toSorted((a, b) => a.name.length - b.name.length || (a.name < b.name ? -1 : 1));
}

/** Returns the `ledgerName` of each partition in the unreachable regions. */
export function unreachedLedgers(unreached: readonly UnreachedRegion[]): ReadonlySet<string> {
  return new Set(
    unreached.flatMap(({ partitions }) =>
      partitions.map((name) => ledgerName({ realm: FLEET_REALM, name })),
    ),
  );
}
