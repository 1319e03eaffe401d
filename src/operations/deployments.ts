/**
 * Opens deployments. A deployment is a state directory, or a fleet in PostgreSQL. `withDeployment`
 * opens one for the duration of a command, and `Deployments` holds all that a server covers. The
 * cluster code is loaded only when needed.
 */
import { existsSync } from 'node:fs';
import { SkeinError } from '../core/kernel/index.ts';
import type { ConnectClusterOptions, FleetConnection } from '../features/fleet/index.ts';
import { locateHome } from '../platform/home-location.ts';
import { ProblemError, unwrap } from '../platform/problem.ts';
import type { Deployment, DirectoryDeployment, PostgresDeployment } from './deployment.ts';
import { directoryDeployment } from './directory/deployment.ts';
import { findCluster, fleetsWithNode, type Location, openDirectory, namesRun } from './location.ts';
import { Resources } from './resources.ts';
import type { Target } from './targets.ts';

// How long to wait for a stopped fleet, so that a reload of `skein up --watch` does not fail a
// request.
const RESTART_MS = 2_000;
const RECONNECT_MS = 5_000;
const FLEET_NAME = /^[a-z0-9-]{1,100}$/;

/**
 * Opens the deployment that `target` belongs to, runs `use` on it, and closes it. A failure of the
 * cluster becomes a `ProblemError`, which the CLI shows to the user.
 * Without a cluster, the state directory is always used.
 */
export async function withDeployment<T>(
  location: Location,
  target: Target,
  use: (deployment: Deployment) => T | Promise<T>,
): Promise<T> {
  const address = clusterOfTarget(location, target);
  if (address === null) return use(await openLocal(location, target));
  const deployment = await openPostgres(location, address);
  let isConnected = false;
  try {
    if (target.reach === 'fleet') isConnected = Boolean(await deployment.link());
    return await use(deployment);
  } catch (error) {
    throw error instanceof SkeinError ? clusterProblem(error, target, isConnected) : error;
  } finally {
    await deployment.close();
  }
}

function clusterOfTarget(
  location: Location,
  { reach, fleet }: Target,
): ConnectClusterOptions | null {
  if (reach === 'directory') return null;
  if (reach === 'fleet') return findCluster(location, fleet ?? null);
  // Any fleet that has a node in this state directory leads to the database, since they all share
  // one.
  return findCluster(location, fleetsWithNode(location)[0] ?? null);
}

async function openLocal(location: Location, target: Target): Promise<DirectoryDeployment> {
  const { reach, subject, fleet = null } = target;
  if (reach === 'fleet' && target.requiresCluster === true) {
    throw new ProblemError({
      kind: 'usage',
      what: `this is not the home of a node of the fleet ${fleet}`,
      next: 'pass --store, or leave out --fleet',
    });
  }
  if (target.withoutRuns === true) {
    return directoryDeployment(location, unwrap(locateHome(location)));
  }
  const runs = unwrap(await openDirectory(location, namesRun(subject)));
  return directoryDeployment(location, runs.home, { runs });
}

function clusterProblem(
  { code, message }: SkeinError,
  { reach }: Target,
  isConnected: boolean,
): Error {
  if (code === 'invalid-option') {
    return new ProblemError({
      kind: 'usage',
      what: message,
      next: reach === 'fleet' ? '' : 'skein doctor',
    });
  }
  return isConnected
    ? new ProblemError({ kind: 'refused', what: message, next: '' })
    : new ProblemError({ kind: 'missing', what: message, next: 'skein doctor' });
}

/**
 * All deployments that a server covers: a state directory and the fleets of its cluster.
 * Connections are opened on first use, and shared between requests.
 */
export class Deployments {
  readonly location: Location;
  readonly #home: string;
  readonly #resources = new Resources();
  readonly #localConnections = new Map<string, FleetConnection>();
  readonly #pendingLookups = new Map<string, Promise<FleetConnection | null>>();

  constructor(location: Location & { readonly home: string }) {
    this.location = location;
    this.#home = location.home;
  }

  /**
   * The state directory as a deployment. `moved` names the fleets that now live in the cluster,
   * whose old local stores must be ignored.
   */
  directory(moved: readonly string[] = []): DirectoryDeployment {
    return directoryDeployment(this.location, this.#home, { moved });
  }

  /**
   * The fleets of the configured database, or else those that have a node in this state directory.
   */
  async clusterFleets(): Promise<readonly string[]> {
    const { store, security = {} } = this.location.cluster ?? {};
    if (store === undefined) return fleetsWithNode(this.location);
    const { openDatabase, storedFleets } = await import('../features/fleet/index.ts');
    const database = await this.#resources.get('database', () =>
      openDatabase(store, security, { connections: 1 }),
    );
    return (await storedFleets(database)).map(({ name }) => name);
  }

  /**
   * Opens the named fleet of the cluster or, if no name is given, any of its fleets. Returns null
   * if there is no such fleet.
   */
  async cluster(fleet?: string): Promise<PostgresDeployment | null> {
    const cached =
      fleet === undefined
        ? undefined
        : this.#resources.find<PostgresDeployment>(`cluster ${fleet}`);
    if (cached !== undefined) return cached;
    const address = await this.#clusterAddress(fleet);
    if (address === null) return null;
    return this.#resources.get(`cluster ${address.fleet}`, async () => {
      const deployment = await openPostgres(this.location, address);
      await deployment.link();
      return deployment;
    });
  }

  /**
   * The deployment that has this fleet. A cluster takes precedence over a local store of the same
   * name, because that store may be left over from importing the fleet into the cluster.
   */
  async forFleet(fleet?: string): Promise<Deployment> {
    return (await this.cluster(fleet)) ?? this.directory();
  }

  /**
   * Calls `visit` for each fleet of the cluster and for the state directory. A failure goes to
   * `onError`, and does not stop the other visits.
   */
  async visit(
    visit: (deployment: Deployment) => Promise<void>,
    onError: (place: string, error: unknown) => void,
  ): Promise<void> {
    const reportClusterError = (error: unknown): never[] => {
      onError('the cluster', error);
      return [];
    };
    const fleets = await this.clusterFleets().catch(reportClusterError);
    await Promise.all([
      ...fleets.map((name) => this.forFleet(name).then(visit).catch(reportClusterError)),
      visit(this.directory(fleets)).catch((error: unknown) => onError(this.#home, error)),
    ]);
  }

  /**
   * Connects to a running fleet, embedded or clustered. Throws `SkeinError`: `not-found` if it is
   * unknown, `not-running` if it is stopped.
   */
  async running(name: string): Promise<FleetConnection> {
    const cached = this.#localConnections.get(name);
    // A cluster node may keep answering after its fleet has stopped, so it is looked up each time.
    const isEmbeddedInThisProcess = cached?.isCurrent() === true && cached.fleet.node === undefined;
    if (isEmbeddedInThisProcess) return cached;
    const notFoundError = (): SkeinError =>
      new SkeinError('not-found', `there is no fleet "${name}" in ${this.#home}`);
    if (!FLEET_NAME.test(name)) throw notFoundError();
    const localConnection = await this.#findRunningLocally(name);
    if (localConnection !== null) return localConnection;
    const address = await this.#clusterAddress(name);
    const { connectToNodes, partitionDirectory } = await import('../features/fleet/index.ts');
    if (address !== null) {
      const nodes = await this.#resources.get(`nodes ${name}`, () =>
        connectToNodes(address, 0, RECONNECT_MS),
      );
      return nodes.connection;
    }
    const hasLocalStore = existsSync(partitionDirectory(this.#home, name, 0));
    if (!hasLocalStore) throw notFoundError();
    return this.#connectLocally(name, RESTART_MS);
  }

  close(): Promise<void> {
    return this.#resources.close();
  }

  /** Concurrent requests share one lookup, because each costs a round trip to the fleet. */
  #findRunningLocally(name: string): Promise<FleetConnection | null> {
    const lookup =
      this.#pendingLookups.get(name) ??
      this.#connectLocally(name, 0)
        .catch(() => null)
        .finally(() => this.#pendingLookups.delete(name));
    this.#pendingLookups.set(name, lookup);
    return lookup;
  }

  /**
   * Connects to a local fleet. The existing connection is reused while the fleet's description is
   * unchanged, so that the connection's concurrency limit covers all requests.
   */
  async #connectLocally(name: string, waitMs: number): Promise<FleetConnection> {
    // The module is kept, because each `import()` runs the resolve hooks that `skein up` installs.
    const { connectInHome } = await this.#resources.get(
      'client',
      () => import('../features/fleet/client/connection.ts'),
    );
    const found = await connectInHome(this.#home, name, waitMs, RECONNECT_MS);
    const cached = this.#localConnections.get(name);
    if (cached !== undefined && isEquivalent(cached, found)) return cached;
    this.#localConnections.set(name, found);
    return found;
  }

  async #clusterAddress(wanted: string | undefined): Promise<ConnectClusterOptions | null> {
    const fleet = (await this.clusterFleets()).find(
      (name) => wanted === undefined || name === wanted,
    );
    return fleet === undefined ? null : findCluster(this.location, fleet);
  }
}

function isEquivalent(a: FleetConnection, b: FleetConnection): boolean {
  return (
    a.isDirect === b.isDirect &&
    a.isCurrent() === b.isCurrent() &&
    JSON.stringify(a.fleet) === JSON.stringify(b.fleet)
  );
}

async function openPostgres(
  location: Location,
  address: ConnectClusterOptions,
): Promise<PostgresDeployment> {
  return (await import('./postgres/deployment.ts')).postgresDeployment(location, address);
}
