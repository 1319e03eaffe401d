/**
 * Opens deployments. A deployment is a state directory, or a fleet in PostgreSQL. `withDeployment` opens one for the duration of
 * a command, and `Deployments` holds all that a server covers. The cluster code is loaded only when needed.
 */
import { existsSync } from 'node:fs';
import { SkeinError } from '../core/kernel/index.ts';
import type { ConnectClusterOptions, FleetConnection } from '../features/fleet/index.ts';
import { locateHome } from '../platform/home-location.ts';
import { failure, unwrap } from '../platform/problem.ts';
import type { Deployment, DirectoryDeployment, PostgresDeployment } from './deployment.ts';
import { directoryDeployment } from './directory/deployment.ts';
import { findCluster, fleetsWithNode, type Location, openDirectory, namesRun } from './location.ts';
import { Resources } from './resources.ts';
import type { Target } from './targets.ts';

const RESTART_MS = 2_000; // how long to wait for a stopped fleet, so that a reload of `skein up --watch` does not fail a request
const RECONNECT_MS = 5_000;

/**
 * Opens the deployment that `target` belongs to, runs `use` on it, and closes it. A failure of the cluster becomes a
 * `ProblemError`, which the CLI shows to the user.
 *
 * `target.reach` says what the command needs: only the state `directory`, a cluster's whole `database`, or one `fleet`. Without a
 * cluster, the state directory is always used.
 */
export async function withDeployment<T>(
  location: Location,
  target: Target,
  use: (deployment: Deployment) => T | Promise<T>,
): Promise<T> {
  const { reach, subject } = target;
  // To reach the database, use any fleet that has a node in this state directory, since they all share one.
  const fleet = (reach === 'database' ? fleetsWithNode(location)[0] : target.fleet) ?? null;
  const address = reach === 'directory' ? null : findCluster(location, fleet);
  if (address === null) {
    if (reach === 'fleet' && target.requiresCluster === true)
      throw failure('usage', `this is not the home of a node of the fleet ${fleet}`, 'pass --store, or leave out --fleet');
    if (target.withoutRuns === true) return use(directoryDeployment(location, unwrap(locateHome(location))));
    const runs = unwrap(await openDirectory(location, namesRun(subject)));
    return use(directoryDeployment(location, runs.home, { runs }));
  }
  const deployment = await openPostgres(location, address);
  let isConnected = false;
  try {
    if (reach === 'fleet') isConnected = Boolean(await deployment.link());
    return await use(deployment);
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    if (error.code === 'invalid-option') throw failure('usage', error.message, reach === 'fleet' ? '' : 'skein doctor');
    throw isConnected ? failure('refused', error.message, '') : failure('missing', error.message, 'skein doctor');
  } finally {
    await deployment.close();
  }
}

/**
 * All deployments that a server covers: a state directory and the fleets of its cluster. Connections are opened on first use, and
 * shared between requests.
 */
export class Deployments {
  readonly location: Location;
  readonly #home: string;
  readonly #resources = new Resources();
  readonly #localConnections = new Map<string, FleetConnection>();
  readonly #lookups = new Map<string, Promise<FleetConnection | null>>();

  constructor(location: Location & { readonly home: string }) {
    this.location = location;
    this.#home = location.home;
  }

  /**
   * The state directory as a deployment. `moved` names the fleets that now live in the cluster, whose old local stores must be
   * ignored.
   */
  directory(moved: readonly string[] = []): DirectoryDeployment {
    return directoryDeployment(this.location, this.#home, { moved });
  }

  /** The fleets of the configured database, or else those that have a node in this state directory. */
  async clusterFleets(): Promise<readonly string[]> {
    const { store, security = {} } = this.location.cluster ?? {};
    if (store === undefined) return fleetsWithNode(this.location);
    const { openDatabase, storedFleets } = await import('../features/fleet/index.ts');
    const database = await this.#resources.get('database', () => openDatabase(store, security, { connections: 1 }));
    return (await storedFleets(database)).map(({ name }) => name);
  }

  /** Opens the named fleet of the cluster or, if no name is given, any of its fleets. Returns null if there is no such fleet. */
  async cluster(fleet?: string): Promise<PostgresDeployment | null> {
    const known = fleet === undefined ? undefined : this.#resources.find<PostgresDeployment>(`cluster ${fleet}`);
    if (known !== undefined) return known;
    const address = await this.#clusterAddress(fleet);
    if (address === null) return null;
    return this.#resources.get(`cluster ${address.fleet}`, async () => {
      const deployment = await openPostgres(this.location, address);
      await deployment.link();
      return deployment;
    });
  }

  /**
   * The deployment that has this fleet. A cluster takes precedence over a local store of the same name, because that store may be
   * left over from importing the fleet into the cluster.
   */
  async forFleet(fleet?: string): Promise<Deployment> {
    return (await this.cluster(fleet)) ?? this.directory();
  }

  /**
   * Calls `visit` for each fleet of the cluster and for the state directory. A failure goes to `onError`, and does not stop the
   * other visits.
   */
  async visit(visit: (deployment: Deployment) => Promise<void>, onError: (place: string, error: unknown) => void): Promise<void> {
    const reportClusterError = (error: unknown): never[] => (onError('the cluster', error), []);
    const fleets = await this.clusterFleets().catch(reportClusterError);
    await Promise.all([
      ...fleets.map((name) => this.forFleet(name).then(visit).catch(reportClusterError)),
      visit(this.directory(fleets)).catch((error: unknown) => onError(this.#home, error)),
    ]);
  }

  /**
   * Connects to a running fleet, embedded or clustered. Throws `SkeinError`: `not-found` if it is unknown, `not-running` if it is
   * stopped.
   */
  async running(name: string): Promise<FleetConnection> {
    const known = this.#localConnections.get(name);
    // A node's commands outlive its fleet, so a node is asked each time whether it still serves.
    if (known?.isCurrent() === true && known.fleet.node === undefined) return known;
    const notFoundError = (): SkeinError => new SkeinError('not-found', `there is no fleet "${name}" in ${this.#home}`);
    if (!/^[a-z0-9-]{1,100}$/.test(name)) throw notFoundError();
    const localConnection = await this.#lookUp(name);
    if (localConnection !== null) return localConnection;
    const [address, fleets] = await Promise.all([this.#clusterAddress(name), import('../features/fleet/index.ts')]);
    if (address !== null)
      return (await this.#resources.get(`nodes ${name}`, () => fleets.connectToNodes(address, 0, RECONNECT_MS))).connection;
    if (!existsSync(fleets.partitionDirectory(this.#home, name, 0))) throw notFoundError();
    return this.#connectLocally(name, RESTART_MS);
  }

  close(): Promise<void> {
    return this.#resources.close();
  }

  /** Looks for a fleet that runs locally. Concurrent requests share one lookup, because each costs a round trip to the fleet. */
  #lookUp(name: string): Promise<FleetConnection | null> {
    const lookup =
      this.#lookups.get(name) ??
      this.#connectLocally(name, 0)
        .catch(() => null)
        .finally(() => this.#lookups.delete(name));
    this.#lookups.set(name, lookup);
    return lookup;
  }

  /**
   * Connects to a local fleet. The existing connection is reused while the fleet's description is unchanged, so that the
   * connection's concurrency limit covers all requests.
   */
  async #connectLocally(name: string, waitMs: number): Promise<FleetConnection> {
    // The module is kept, because each `import()` runs the resolve hooks that `skein up` installs.
    const { connectInHome } = await this.#resources.get('client', () => import('../features/fleet/client/connection.ts'));
    const found = await connectInHome(this.#home, name, waitMs, RECONNECT_MS);
    const known = this.#localConnections.get(name);
    const isStale = known?.isDirect !== found.isDirect || known.isCurrent() !== found.isCurrent();
    if (isStale || JSON.stringify(known.fleet) !== JSON.stringify(found.fleet)) this.#localConnections.set(name, found);
    return this.#localConnections.get(name)!;
  }

  async #clusterAddress(wanted: string | undefined): Promise<ConnectClusterOptions | null> {
    const fleet = (await this.clusterFleets()).find((name) => wanted === undefined || name === wanted);
    return fleet === undefined ? null : findCluster(this.location, fleet);
  }
}

async function openPostgres(location: Location, address: ConnectClusterOptions): Promise<PostgresDeployment> {
  return (await import('./postgres/deployment.ts')).postgresDeployment(location, address);
}
