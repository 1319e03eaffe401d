/**
 * A fleet's memory on a cluster node: a local replica that syncs from PostgreSQL, and writes to
 * PostgreSQL before it acknowledges. A node in a region with its own database has a second replica,
 * for that region's memory.
 */
import { once } from 'node:events';
import { dirname, extname, join } from 'node:path';
import { Worker } from 'node:worker_threads';
import {
  checkOptions,
  errorMessage,
  InvalidOptionError,
  is,
} from '../../../../core/kernel/index.ts';
import type { StoreCipher } from '../../../../runtime/embedded/crypto/store-cipher.ts';
import { type Database, retryDuringOutage } from '../../../../runtime/postgres/index.ts';
import { isNamedCollective } from '../../../memory/core/sharing/access.ts';
import type { Memory, MemoryOptions } from '../../../memory/index.ts';
import { clusterMemoryCipher, passphraseCipher } from '../../../memory/shared/cipher.ts';
import { FleetMemory, WITHOUT_MODELS } from '../../memory/fleet-memory.ts';
import { agentAddress, memoryHost } from '../../names.ts';
import type { RecallStore } from '../../memory/context-methods.ts';
import type { FleetDefinition } from '../../types.ts';
import { type PartitionMemory, SweptRequests } from '../../memory/uncommitted-learns.ts';
import { type JobRequest, Jobs } from '../../users/jobs.ts';
import type { UserMemory } from '../../users/node-data.ts';
import { addPendingMemories } from '../users/erasure-table.ts';
import { PendingRows } from './memory-pending.ts';
import { PostgresRows } from './memory-tables.ts';
import { recordPath } from '../node-record.ts';
import { trackReplicaPosition } from './replica-position.ts';
import { regionalMemory } from '../regions/memory.ts';
import type { OwnRegion } from '../regions/start.ts';
import { encryptReplica } from '../security/replica-key.ts';
import type { ClusterNode, FleetSettings, NodePlugin } from '../types.ts';

export interface ClusterMemory extends RecallStore, NodePlugin {
  /** Opens the fleet's memory or, with `region`, that of the node's region. */
  open(options?: { readonly region?: string }): Promise<Memory>;
  metrics(): Readonly<Record<string, number>>;
  /**
   * The memory as one partition's handlers use it. In the result, `of(agent)` returns the regional
   * memory for an agent that is placed in this node's region, and otherwise the fleet-wide one.
   * `sweep` starts deleting the stored `ctx.learn` requests that will never be learned.
   */
  ofPartition(name: string): PartitionMemory;
  /**
   * The replica of the fleet-wide memory, followed by the replica of the region's memory if the
   * node has one.
   */
  readonly replicas: readonly UserMemory[];
}

type Replica = Omit<ClusterMemory, 'ofPartition' | 'replicas'> &
  UserMemory & { readonly pending: PendingRows };

/**
 * Resolves once the replicas have caught up with the databases. Aborting `stopping` ends the
 * retries during a database outage.
 */
export async function startMemory(
  node: ClusterNode,
  definition: Pick<FleetDefinition, 'memoryOptions' | 'agents'>,
  stopping: AbortSignal,
  region: OwnRegion | null = null,
): Promise<ClusterMemory> {
  const memorySettings = definition.memoryOptions();
  if (memorySettings.consensus !== undefined || memorySettings.nats !== undefined) {
    throw new InvalidOptionError(
      '"memory.consensus" and "memory.nats" are for embedded fleets: the nodes of a cluster share one memory through PostgreSQL',
    );
  }
  const fleetReplica = await startReplica(node, memorySettings, stopping, null);
  const regionReplica =
    region &&
    (await startReplica(node, memorySettings, stopping, region).catch(async (error: unknown) => {
      await fleetReplica.close();
      throw error;
    }));
  const open: ClusterMemory['open'] = async (options = {}) => {
    checkOptions('memory', options, { region: is.text });
    if (options.region === undefined) return fleetReplica.open();
    if (options.region === region?.name) return regionReplica!.open();
    throw new InvalidOptionError(
      `the node ${node.name} has no memory of the region ${options.region}: only the nodes of a region with its own database do`,
    );
  };
  const regionAgents = definition.agents.filter(
    ({ plan }) => plan.placement?.['region'] === region?.name,
  );
  const addresses = new Set(
    regionAgents.map(({ plan }) => agentAddress(node.fleet.name, plan.name)),
  );
  const jobs = new Jobs();
  const stopServing = node.serve({
    'verify-memory': async (request) => ({
      ok: true,
      slice: await jobs.answer(request as unknown as JobRequest, () => verifyReplicas(node)),
    }),
  });
  return {
    ...fleetReplica,
    open,
    replicas: regionReplica === null ? [fleetReplica] : [fleetReplica, regionReplica],
    ofPartition(name) {
      const withSweeping = (replica: Replica) => ({
        ...replica,
        pending: new SweptRequests(replica.pending.of(name)),
      });
      const common = withSweeping(fleetReplica);
      const local = regionReplica && withSweeping(regionReplica);
      const regional = local && regionalMemory(local, common);
      return {
        ...common,
        of: (agent) => (regional !== null && addresses.has(agent) ? regional : common),
        sweep: (partition) =>
          void Promise.all([common.pending.sweep(partition), local?.pending.sweep(partition)]),
      };
    },
    async close() {
      stopServing();
      await Promise.all([fleetReplica.close(), regionReplica?.close()]);
    },
  };
}

/**
 * Recalls are answered from the node's replicas, which `skein verify` cannot read from another
 * machine.
 */
async function verifyReplicas({ home, fleet }: ClusterNode): Promise<unknown> {
  const thread = new Worker(
    new URL(`./replica-thread${extname(import.meta.url)}`, import.meta.url),
    {
      workerData: { home, fleet: fleet.name },
      execArgv: ['--disable-warning=ExperimentalWarning'],
    },
  );
  thread.unref();
  return ((await once(thread, 'message')) as unknown[])[0];
}

/**
 * Opens the replica of a region's memory or, if `region` is null, of the fleet-wide memory. Its
 * calls retry during a database outage.
 */
async function startReplica(
  node: ClusterNode,
  memorySettings: Partial<MemoryOptions>,
  stopping: AbortSignal,
  region: OwnRegion | null,
): Promise<Replica> {
  let problem: string | null = null;
  const onProblem = (detail: string | null): void => {
    problem =
      detail === null
        ? null
        : `the memory${region === null ? '' : ` of the region ${region.name}`} cannot sync: ${detail}`;
    if (problem !== null) node.report('warn', problem);
  };
  const { fleet, home } = node;
  const { database } = region ?? node;
  const cipher = await node.cipher();
  const parts = {
    database,
    fleet,
    home,
    cipher,
    given: memorySettings,
    stopping,
    onProblem,
    region: region?.name,
  };
  const { replica, pending, rows, name } = await createReplica(parts);
  rows.onHead = await trackReplicaPosition(
    database,
    fleet.name,
    join(dirname(recordPath(home, fleet.name)), `${name}.position`),
    async () => {
      // The replica may be the only record of the memories that were erased after the backup.
      const { erasedInReplicas } = await import('./memory-inspection.ts');
      const { erased, problems } = await erasedInReplicas(home, fleet.name, memoryHost(name));
      await addPendingMemories(node.database, fleet.name, erased);
      for (const detail of problems) node.report('warn', detail);
      (await import('../../../memory/maintenance.ts')).forgetMemory({
        home,
        host: memoryHost(name),
      });
      node.report(
        'warn',
        `PostgreSQL at ${database.name} was restored, so this node fetches its memory from there again`,
      );
    },
  );
  const hasFleetKey = cipher !== null && memorySettings.passphrase === undefined;
  const stopFollowingKey = hasFleetKey ? await encryptReplica(node, memoryHost(name)) : null;
  const opened = await replica.open();
  await rows
    .recordPassphrase(passphraseCipher(fleet.id) !== null)
    .catch((error: unknown) =>
      node.report(
        'warn',
        `cannot record whether the memory has a passphrase: ${errorMessage(error)}`,
      ),
    );
  node.monitor({ degraded: () => (problem === null ? [] : [problem]) });
  return {
    pending,
    open: () => replica.open(),
    settled: () => replica.settled(),
    discardPending: (user) => pending.discardForUser(user),
    metrics: () => replica.metrics(),
    close: () => (stopFollowingKey?.(), replica.close()),
    read: (id) => replica.read(id),
    catchUp: (signal) => retryDuringOutage(() => opened.syncStore(), signal),
    search: (request, caller) =>
      retryDuringOutage(async () => {
        const matches = await replica.search(request, caller);
        // Write the operations behind these results to PostgreSQL first. After a failover, another
        // node must be able to read the ids.
        await opened.flushStore();
        return matches;
      }, caller.signal),
    userRecords: (caller) => retryDuringOutage(() => replica.userRecords(caller), caller.signal),
    change: (id, revision, caller) =>
      retryDuringOutage(() => replica.change(id, revision, caller), caller.signal),
    verify: (id, verification, caller) =>
      retryDuringOutage(() => replica.verify(id, verification, caller), caller.signal),
    learn: (request, caller, since) =>
      retryDuringOutage(() => replica.learn(request, caller, since), caller.signal),
  };
}

/**
 * Copies the memory of the stopped embedded fleet in the state directory `home` into the database.
 * It is idempotent.
 */
export async function importMemory(
  database: Database,
  fleet: FleetSettings,
  home: string,
  cipher: StoreCipher | null = null,
): Promise<void> {
  const parts = {
    database,
    fleet,
    home,
    cipher,
    given: WITHOUT_MODELS,
    stopping: AbortSignal.abort(),
    onProblem: () => {},
  } as const;
  const { replica } = await createReplica(parts);
  // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
  await replica.openIfStored().finally(() => replica.close());
}

/**
 * Creates a replica that is backed by PostgreSQL, without opening it. `given` has the user's memory
 * options, and `pending` stores the `ctx.learn` requests that are not yet written. The scopes of
 * federations are not stored in the database.
 */
async function createReplica(parts: {
  readonly database: Database;
  readonly fleet: FleetSettings;
  readonly region?: string | undefined;
  readonly home: string;
  readonly cipher: StoreCipher | null;
  readonly given: Partial<MemoryOptions>;
  readonly stopping: AbortSignal;
  readonly onProblem: (problem: string | null) => void;
}): Promise<{
  readonly replica: FleetMemory;
  readonly pending: PendingRows;
  readonly rows: PostgresRows;
  readonly name: string;
}> {
  const { database, fleet, home, region, onProblem } = parts;
  const cipher = clusterMemoryCipher(fleet.id, parts.cipher);
  const rows = await PostgresRows.open(database, fleet.name);
  const pending = new PendingRows(database, fleet.name, cipher, parts.stopping);
  if (region === undefined) await pending.adopt(home);
  const selects = (scope: string): boolean =>
    isNamedCollective(scope) || !/^(control|collective)\//.test(scope);
  const stores = [{ rows, cipher, selects }];
  // `isAuthoritative` makes every read and write wait for the database. `unlearned` lists the texts
  // that are still pending.
  const options = {
    shared: { stores, isAuthoritative: true, onProblem },
    unlearned: () => pending.unlearned(),
  };
  // A region's replica cannot get the name of another fleet, because fleet names have no
  // underscore.
  const name = region === undefined ? fleet.name : `${fleet.name}_${region}`;
  return {
    replica: new FleetMemory(home, name, { ...parts.given, ...options }),
    pending,
    rows,
    name,
  };
}
