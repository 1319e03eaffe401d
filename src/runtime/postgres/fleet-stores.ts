/** A fleet whose partitions are in several databases: the main one, and one for each region that has its own. */
import type { Database } from './database.ts';
import { type CipherSource, FLEET_REALM, type LedgerHead, ledgerName, readableHeads } from './history-rows.ts';

export interface FleetStores {
  /** Those that this process reaches, the main one first. */
  readonly databases: readonly Database[];
  readonly unreached: readonly UnreachedRegion[];
}

export interface UnreachedRegion {
  readonly region: string;
  readonly partitions: readonly string[];
  /** A sentence with the region, its partitions and the cause. */
  readonly problem: string;
}

/** Its `id` is unique only within its database. */
export interface LocatedHead extends LedgerHead {
  readonly database: Database;
}

/** The partitions that were ever opened, in the order of their numbers. */
export async function locatedHeads(
  databases: readonly Database[],
  fleet: string,
  keys: CipherSource | null,
): Promise<LocatedHead[]> {
  const each = databases.map(async (database) =>
    (await readableHeads(database, fleet, keys)).map((head) => Object.assign(head, { database })),
  );
  return (await Promise.all(each)).flat().toSorted((a, b) => a.name.length - b.name.length || (a.name < b.name ? -1 : 1));
}

/** By `ledgerName`. */
export function unreachedLedgers(unreached: readonly UnreachedRegion[]): ReadonlySet<string> {
  return new Set(unreached.flatMap(({ partitions }) => partitions.map((name) => ledgerName({ realm: FLEET_REALM, name }))));
}
