/**
 * Binds a region of a clustered fleet to its database, permanently. The main database and the
 * region's database store the same random id, so the right database is recognised under any URL,
 * and no other is mistaken for it.
 */
import { randomUUID } from 'node:crypto';
import { StoreError } from '../../../../core/ports/index.ts';
import {
  type Database,
  migrate,
  migrateHistory,
  type Queryable,
} from '../../../../runtime/postgres/index.ts';
import { storedFleets } from '../settings.ts';
import type { FleetSettings } from '../types.ts';

const MIGRATIONS = [
  'CREATE TABLE skein.region_store (fleet text PRIMARY KEY, fleet_id text NOT NULL, region text NOT NULL, id text NOT NULL)',
];

export interface Region {
  readonly name: string;
  /** The id of the region's database, or null if its partitions are in the main database. */
  readonly id: string | null;
  /** The address at which its database was first used, without credentials. */
  readonly database: string | null;
}

/**
 * The row of `skein.region_store` by which a regional database says which fleet and region it
 * belongs to.
 */
interface Marker {
  readonly fleet_id: string;
  readonly region: string;
  readonly id: string;
}

export function readRegions(main: Queryable, fleet: string): Promise<Region[]> {
  return main.query(
    'SELECT region AS name, id, database FROM skein.cluster_region WHERE fleet = $1 ORDER BY region',
    [fleet],
  );
}

/**
 * Records which database stores a new region: `regionDatabase`, or the main database if that is
 * null. Throws if the region is already stored elsewhere.
 */
export async function registerRegion(
  main: Database,
  fleet: FleetSettings,
  name: string,
  regionDatabase: Database | null,
): Promise<Region> {
  const findRegion = async (): Promise<Region | undefined> =>
    (await readRegions(main, fleet.name)).find((one) => one.name === name);
  if ((await findRegion()) === undefined) {
    const [id, database] =
      regionDatabase === null
        ? [null, null]
        : [await markRegionDatabase(regionDatabase, fleet, name), regionDatabase.name];
    const insert =
      'INSERT INTO skein.cluster_region VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING';
    await main.query(insert, [fleet.name, name, id, database]);
  }
  const region = (await findRegion())!;
  if (regionDatabase !== null) {
    await checkRegion(regionDatabase, regionDatabase.name, fleet, region);
  } else if (region.id !== null) {
    throw regionError(`this node is in the region ${name}, but ${describeMissingUrl(region)}`);
  }
  return region;
}

export function describeMissingUrl({ name, database }: Region): string {
  return `has no URL for its database (${database}): pass --region-store ${name}=URL, or set SKEIN_REGION_STORES`;
}

/**
 * Throws unless `candidate` is the database of the region. `server` is the address of `candidate`,
 * for the error message.
 */
export async function checkRegion(
  candidate: Queryable,
  server: string,
  fleet: FleetSettings,
  region: Region,
): Promise<void> {
  const { name, id, database } = region;
  if (id === null) {
    throw regionError(
      `the region ${name} of the fleet ${fleet.name} has stored its data in the main database, and cannot be moved: leave out --region-store ${name}, or create a new fleet`,
    );
  }
  const marker = await readMarker(candidate, fleet.name);
  if (marker?.id === id) return;
  throw regionError(
    `PostgreSQL at ${server} is not the database of the region ${name}: ${describeMarker(marker, fleet)}; pass the URL of the database that was first used (${database}), or restore that one`,
  );
}

/** Marks a database as belonging to the region, and returns its id. */
async function markRegionDatabase(
  regionDatabase: Database,
  fleet: FleetSettings,
  name: string,
): Promise<string> {
  const refused = (why: string): Error =>
    regionError(
      `PostgreSQL at ${regionDatabase.name} cannot be the database of the region ${name}: ${why}; use a database of its own`,
    );
  if ((await storedFleets(regionDatabase)).some((one) => one.name === fleet.name)) {
    throw refused(`it is the main database of a fleet ${fleet.name}`);
  }
  await migrate(regionDatabase, 'region', MIGRATIONS);
  const insert = 'INSERT INTO skein.region_store VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING';
  await regionDatabase.query(insert, [fleet.name, fleet.id, name, randomUUID()]);
  const marker = (await readMarker(regionDatabase, fleet.name))!;
  if (marker.fleet_id !== fleet.id || marker.region !== name) {
    throw refused(describeMarker(marker, fleet));
  }
  await migrateHistory(regionDatabase);
  return marker.id;
}

async function readMarker(candidate: Queryable, fleet: string): Promise<Marker | undefined> {
  const exists = await candidate.query(
    "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'region_store'",
  );
  return exists.length === 0
    ? undefined
    : (
        await candidate.query<Marker>('SELECT * FROM skein.region_store WHERE fleet = $1', [fleet])
      )[0];
}

function describeMarker(marker: Marker | undefined, fleet: FleetSettings): string {
  if (marker === undefined) return `it holds no region of the fleet ${fleet.name}`;
  return marker.fleet_id === fleet.id
    ? `it was set up for the region ${marker.region}`
    : `it belongs to another fleet called ${fleet.name}`;
}

function regionError(message: string): StoreError {
  return new StoreError('failed', message);
}
