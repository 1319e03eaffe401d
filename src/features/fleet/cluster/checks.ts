/**
 * Runs the checks that a node makes when it joins a cluster, and reports them for `skein doctor`.
 * They change nothing in the database.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import { connectNats } from '../../../runtime/nats/client.ts';
import type { Database } from '../../../runtime/postgres/index.ts';
import { partitionCount } from '../names.ts';
import { describePlacement, type Placement } from '../partition/placement.ts';
import { clockProblem, conflictWith } from './admission.ts';
import { describeOutdated, isOutdated } from './format.ts';
import { describeHostRefusals } from './asker.ts';
import { connectCluster, type ConnectClusterOptions, openDatabase } from './client.ts';
import { readRecord } from './node-record.ts';
import { isLive, readRoster, type Roster } from './roster.ts';
import { checkCertificate, checkKey } from './security/checks.ts';
import { withNatsSecurity } from './security/transport.ts';
import { describeSettingsConflict, storedFleets, type WantedSettings } from './settings.ts';
import type { FleetSettings } from './types.ts';
import { hasTable } from './users/erasure-table.ts';

const PING_MS = 5000;
const BUSY_SHARE_MIN = 0.9;
const USED_PLACEMENTS = `SELECT placement, array_agg(name) AS hosts FROM skein.fleet_partition p WHERE fleet = $1
  AND EXISTS (SELECT FROM skein.fleet_agent WHERE fleet = $1 AND placement IS NOT DISTINCT FROM p.placement) GROUP BY 1 ORDER BY 1`;

export interface CheckClusterOptions extends ConnectClusterOptions, WantedSettings {
  /**
   * The name that a node would join under. The check fails if a live node has this name, unless
   * that node runs in the state directory `home`.
   */
  readonly node?: string | undefined;
}

export interface ClusterCheck {
  readonly name:
    | 'certificate'
    | 'key'
    | 'postgres'
    | 'clock'
    | 'nats'
    | 'settings'
    | 'node'
    | 'roster'
    | 'partitions'
    | 'scaling';
  readonly ok: boolean;
  /** What was found, or the cause and the fix. It never contains a password. */
  readonly detail: string;
  /** What to do about a check that passed with a warning. */
  readonly advice?: string;
  /** Of a `key` check that passed: the fleet that the key decrypts. */
  readonly encryptedFleet?: string;
}

/**
 * Runs all checks, and never rejects. Without `options.fleet` it checks every fleet of the
 * database. Checks that depend on a failed check are left out.
 */
export async function checkCluster(options: CheckClusterOptions): Promise<readonly ClusterCheck[]> {
  const certificate = checkCertificate(options.security);
  if (certificate.some(({ ok }) => !ok)) return certificate;
  const checks: ClusterCheck[] = [];
  const nats = await checkNats(options);
  let database: Database | null = null;
  try {
    database = await openDatabase(options.store, options.security ?? {}, { connections: 1 });
    const found = [await checkClock(database)];
    const fleets = (await storedFleets(database)).filter(
      ({ name }) => name === (options.fleet ?? name),
    );
    for (const fleet of fleets) {
      found.push(...(await checkFleet(database, fleet, options, nats?.ok)));
    }
    for (const fleet of fleets.length > 0 ? fleets : [null]) {
      found.push(...(await checkKey(database, fleet?.name ?? null, options.security)));
    }
    const emptyNote =
      fleets.length > 0
        ? ''
        : `, and holds no fleet ${options.fleet === undefined ? '' : `${options.fleet} `}yet`;
    checks.push(
      check('postgres', null, `PostgreSQL at ${database.name} answers${emptyNote}`),
      ...found,
    );
  } catch (error) {
    checks.push({ name: 'postgres', ok: false, detail: errorMessage(error) });
  } finally {
    await database?.close();
  }
  return [...certificate, ...(nats === null ? checks : checks.toSpliced(1, 0, nats))];
}

async function checkNats({ nats, security }: CheckClusterOptions): Promise<ClusterCheck | null> {
  if (nats === undefined) return null;
  try {
    const { connection, name } = await connectNats(withNatsSecurity(nats, security));
    await connection.close();
    return check('nats', null, `NATS at ${name} answers`);
  } catch (error) {
    return { name: 'nats', ok: false, detail: errorMessage(error) };
  }
}

async function checkClock(database: Database): Promise<ClusterCheck> {
  const before = Date.now();
  const [row] = await database.query<{ now: number }>(
    'SELECT (extract(epoch FROM clock_timestamp()) * 1000)::float8 AS now',
  );
  // The skew is 0 if the database's time lies within the query's round trip, and otherwise the
  // distance from that interval.
  const skewMs = Math.max(0, before - row!.now) + Math.min(0, Date.now() - row!.now);
  return check('clock', clockProblem({ skewMs }), "this machine's clock agrees with PostgreSQL's");
}

/**
 * Checks one fleet's settings, the name of the joining node, and the roster (the table of nodes and
 * partition owners). `hasNats` says whether NATS answered, and is undefined if NATS is not
 * configured.
 */
async function checkFleet(
  database: Database,
  fleet: FleetSettings,
  options: CheckClusterOptions,
  hasNats: boolean | undefined,
): Promise<ClusterCheck[]> {
  const roster = await readRoster(database, fleet.name);
  const live = roster.nodes.filter(isLive);
  const settings = `the fleet ${fleet.name} has ${partitionCount(fleet, roster.owners)} partitions and a lease of ${fleet.leaseMs / 1000} s`;
  const checks = [
    check('settings', describeSettingsConflict(fleet, options, live.length > 0), settings),
  ];
  if (options.node !== undefined) {
    const ownSession =
      options.home === undefined ? undefined : readRecord(options.home, fleet.name)?.session;
    const node = { name: options.node, nats: hasNats === undefined ? 'none' : 'up' } as const;
    const conflict = live
      .map((other) => (other.session === ownSession ? null : conflictWith(node, other)))
      .find((one) => one !== null);
    checks.push(
      check(
        'node',
        conflict?.message ?? null,
        `no other node of ${fleet.name} is in the way of ${options.node}`,
      ),
    );
  }
  if (live.length === 0) {
    return [...checks, check('roster', null, `no node of ${fleet.name} is up`)];
  }
  const outdated = live.filter(isOutdated);
  if (outdated.length > 0) {
    return [...checks, check('roster', outdated.map(describeOutdated).join('; '), '')];
  }
  const pingErrors = hasNats === false ? null : await pingNodes(fleet, roster, options);
  const unowned = roster.owners.filter(({ node }) => node === null);
  const isStarting = live.some(
    ({ accepts, refuses }) => accepts.length + Object.keys(refuses).length === 0,
  );
  const fallback = isStarting
    ? 'a node is starting: skein status says what it waits for'
    : 'a takeover may be under way';
  const unownedProblems = unowned.map(
    ({ host }) => `no node holds ${host} (${describeHostRefusals(roster, host) ?? fallback})`,
  );
  const wait = unowned.length > 0 ? await describeErasureWait(database, fleet.name) : null;
  return [
    ...checks,
    check('roster', pingErrors, `up in ${fleet.name}: ${live.map(({ name }) => name).join(', ')}`),
    check(
      'partitions',
      wait ?? (unownedProblems.join('; ') || null),
      `every partition of ${fleet.name} has a node`,
    ),
    ...(await checkScaling(database, fleet.name, roster)),
  ];
}

/**
 * Work is spread evenly over a placement's partitions, so the node with the most of them limits the
 * throughput.
 */
async function checkScaling(
  database: Database,
  fleet: string,
  { nodes }: Roster,
): Promise<ClusterCheck[]> {
  if (!(await hasTable(database, 'fleet_partition'))) return [];
  const groups = await database.query<{ placement: Placement; hosts: string[] }>(USED_PLACEMENTS, [
    fleet,
  ]);
  return groups.flatMap(({ placement, hosts }) => {
    const count = nodes.filter(
      ({ state, accepts }) => state === 'up' && hosts.some((host) => accepts.includes(host)),
    ).length;
    const busy = hosts.length / Math.ceil(hosts.length / count);
    if (busy >= BUSY_SHARE_MIN * count) return [];

    const subject =
      placement === null && groups.length === 1
        ? fleet
        : `the agents of ${fleet} with ${describePlacement(placement)}`;
    const detail = `${count} nodes do at most the work of ${Number(busy.toFixed(1))} for ${subject}, because the number of partitions is ${hosts.length}`;
    const advice = `for throughput, run a number of nodes that divides ${hosts.length}, or create a fleet with more --partitions`;
    return [{ name: 'scaling', ok: true, detail, advice }];
  });
}

/**
 * Says what to do if the fleet's nodes wait after a restore of this database, and otherwise returns
 * null.
 */
export async function describeErasureWait(
  database: Database,
  fleet: string,
): Promise<string | null> {
  if (!(await hasTable(database, 'erasure_head'))) return null;
  const waiting = await database.query(
    'SELECT FROM skein.erasure_head WHERE fleet = $1 AND is_waiting',
    [fleet],
  );
  if (waiting.length === 0) return null;
  return `the fleet ${fleet} waits for a list of erasures, because its database may have been restored: run skein forget --apply FILE with the newest output of skein forget --list, or see skein status for the alternatives`;
}

/** Pings every live node. Returns the errors of those that did not answer, or null if all did. */
async function pingNodes(
  fleet: FleetSettings,
  { nodes }: Roster,
  options: CheckClusterOptions,
): Promise<string | null> {
  const link = await connectCluster({ ...options, fleet: fleet.name });
  const asked = nodes.filter(isLive);
  const answers = await Promise.allSettled(
    asked.map(({ name }) => link.ask({ node: name }, { verb: 'ping' }, { timeoutMs: PING_MS })),
  );
  await link.close();
  return (
    answers
      .flatMap((one) => (one.status === 'rejected' ? [errorMessage(one.reason)] : []))
      .join('; ') || null
  );
}

/** Builds a check's result: failed with `problem` as its detail, or passed if `problem` is null. */
function check(
  name: ClusterCheck['name'],
  problem: string | null,
  successDetail: string,
): ClusterCheck {
  return { name, ok: problem === null, detail: problem ?? successDetail };
}
