/**
 * One process's connections to the databases of a clustered fleet: the main database, and those of
 * the regions that the process has a URL for.
 */
import { InvalidOptionError, errorMessage } from '../../../../core/kernel/index.ts';
import type { Database, FleetStores, UnreachedRegion } from '../../../../runtime/postgres/index.ts';
import { ownDatabaseUrls, type RegionUrls } from '../options.ts';
import type { FleetSettings } from '../types.ts';
import { checkRegion, describeMissingUrl, readRegions, type Region } from './registry.ts';

export class RegionStores {
  readonly #main: Database;
  readonly #fleet: FleetSettings;
  readonly #urls: ReadonlyMap<string, string>;
  readonly #open: (url: string) => Promise<Database>;
  readonly #opened = new Map<string, Promise<Database>>();

  constructor(
    main: Database,
    fleet: FleetSettings,
    urls: RegionUrls | undefined,
    open: (url: string) => Promise<Database>,
  ) {
    this.#urls = ownDatabaseUrls(urls);
    this.#main = main;
    this.#fleet = fleet;
    this.#open = open;
  }

  /**
   * Connects to a region's database, or returns null if it has no URL. It does not check that the
   * database is the right one.
   */
  connect(region: string): Promise<Database> | null {
    const url = this.#urls.get(region);
    if (url === undefined) return null;
    const opening =
      this.#opened.get(region) ??
      this.#open(url).catch((error: unknown) => {
        this.#opened.delete(region);
        throw error instanceof InvalidOptionError
          ? new InvalidOptionError(`the region ${region}: ${error.message}`)
          : error;
      });
    this.#opened.set(region, opening);
    return opening;
  }

  /**
   * Returns the reachable databases and the unreachable regions. Rejects only if the main database
   * fails.
   */
  async read(): Promise<FleetStores> {
    const regions = (await readRegions(this.#main, this.#fleet.name)).filter(
      ({ id }) => id !== null,
    );
    const found = await Promise.all(regions.map((region) => this.#reach(region)));
    return {
      databases: [this.#main, ...found.flatMap((one) => ('problem' in one ? [] : [one]))],
      unreached: found.filter((one) => 'problem' in one),
    };
  }

  async close(): Promise<void> {
    await Promise.allSettled(
      [...this.#opened.values()].map(async (opening) => (await opening).close()),
    );
  }

  async #reach(region: Region): Promise<Database | UnreachedRegion> {
    let why = `this process ${describeMissingUrl(region)}`;
    try {
      const database = await this.connect(region.name);
      if (database !== null) {
        await checkRegion(database, database.name, this.#fleet, region);
        return database;
      }
    } catch (error) {
      why = errorMessage(error);
    }
    const partitions = await this.#regionPartitions(region.name);
    const names = partitions.length === 0 ? '' : ` (${partitions.join(', ')})`;
    return {
      region: region.name,
      partitions,
      problem: `the region ${region.name}${names} was not read: ${why}`,
    };
  }

  async #regionPartitions(region: string): Promise<string[]> {
    const exists = await this.#main.query(
      "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'fleet_partition'",
    );
    const query =
      "SELECT name FROM skein.fleet_partition WHERE fleet = $1 AND placement->>'region' = $2 ORDER BY number";
    const rows =
      exists.length === 0
        ? []
        : await this.#main.query<{ name: string }>(query, [this.#fleet.name, region]);
    return rows.map(({ name }) => name);
  }
}
