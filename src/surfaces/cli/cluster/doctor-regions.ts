/**
 * The checks of `skein doctor` for the regional databases of a cluster. They change no data. A
 * finding's state is `fit` (passed), `less` (warning) or `missing` (failed).
 */
import {
  type CheckClusterOptions,
  describeErasureWait,
} from '../../../features/fleet/cluster/checks.ts';
import { openDatabase } from '../../../features/fleet/cluster/client.ts';
import { ownDatabaseUrls } from '../../../features/fleet/cluster/options.ts';
import {
  checkRegion,
  describeMissingUrl,
  readRegions,
  type Region,
} from '../../../features/fleet/cluster/regions/registry.ts';
import { storedFleets } from '../../../features/fleet/cluster/settings.ts';
import type { FleetSettings } from '../../../features/fleet/cluster/types.ts';
import type { Finding } from '../../../operations/repo/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { examineDatabase } from './doctor-database.ts';

type FleetRegion = readonly [fleet: FleetSettings, region: Region];

export async function examineRegions(options: CheckClusterOptions): Promise<Finding[]> {
  const urls = ownDatabaseUrls(options.regionStores);
  const fleetRegions = await listFleetRegions(options).catch(errorMessage);
  if (typeof fleetRegions === 'string') {
    return [{ about: 'regions', state: 'missing', what: fleetRegions, next: '' }];
  }
  const findings: Finding[] = [];
  for (const [, region] of fleetRegions) {
    if (region.id !== null && !urls.has(region.name)) {
      findings.push({
        about: `region ${region.name}`,
        state: 'less',
        what: `not checked: this command ${describeMissingUrl(region)}`,
        next: '',
      });
    }
  }
  for (const [name, url] of urls) {
    const own = fleetRegions.filter(([, region]) => region.name === name);
    const found = await examineRegionDatabase(url, own, options).catch((error: unknown) => [
      { state: 'missing', what: errorMessage(error), next: '' } as const,
    ]);
    findings.push(...found.map((one) => ({ ...one, about: `region ${name}` })));
  }
  return findings;
}

async function listFleetRegions({
  store,
  security = {},
  fleet: named,
}: CheckClusterOptions): Promise<FleetRegion[]> {
  const main = await openDatabase(store, security, { connections: 1 });
  try {
    const fleetRegions: FleetRegion[] = [];
    for (const fleet of (await storedFleets(main)).filter(({ name }) => name === (named ?? name))) {
      for (const region of await readRegions(main, fleet.name)) fleetRegions.push([fleet, region]);
    }
    return fleetRegions;
  } finally {
    await main.close();
  }
}

async function examineRegionDatabase(
  url: string,
  fleetRegions: readonly FleetRegion[],
  { security = {} }: CheckClusterOptions,
): Promise<Omit<Finding, 'about'>[]> {
  const database = await openDatabase(url, security, { connections: 1 });
  try {
    for (const [fleet, region] of fleetRegions) {
      await checkRegion(database, database.name, fleet, region);
      const wait = await describeErasureWait(database, fleet.name);
      if (wait !== null) return [{ state: 'missing', what: wait, next: '' }];
    }
    const what = `PostgreSQL at ${database.name} answers, and ${fleetRegions.length > 0 ? "is the region's database" : 'no node has used the region yet'}`;
    return [{ state: 'fit', what, next: '' }, ...(await examineDatabase(database))];
  } finally {
    await database.close();
  }
}
