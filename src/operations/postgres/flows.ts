/**
 * Presents the partitions of a clustered fleet as one flow: its state, logs, messages, approvals
 * and dead letters.
 *
 * A flow is the engine that runs a fleet's agents. Partitions may be stored in several regions, and
 * `unreadable` in a result describes the regions that could not be reached.
 */
import { HOST_ACTOR } from '../../core/contracts/host.ts';
import { commandLetters } from '../../platform/dead-letters.ts';
import {
  askPartition,
  readClusterApprovals,
  commandPartition,
} from '../../features/fleet/cluster/control/approvals.ts';
import { openSigner } from '../../features/fleet/engine/approvals/signer.ts';
import { readClusterStatus, readOutlines } from '../../features/fleet/cluster/control/status.ts';
import {
  queryHostRecords,
  readPartitions,
  readStoredDecisions,
  storedBlobs,
  unreadRegions,
} from '../../features/fleet/cluster/control/stored.ts';
import type { ClusterClient } from '../../features/fleet/index.ts';
import { clusterOverview } from '../../features/fleet/inspect/overview.ts';
import { clusterVitals } from '../../features/fleet/monitoring/vitals.ts';
import { clusterSource } from '../../features/fleet/inspect/cluster-source.ts';
import { readOutline } from '../../features/fleet/inspect/source.ts';
import { approvingSigners } from '../../features/fleet/engine/approvals/approval-signature.ts';
import { loadPayload } from '../../features/fleet/engine/storage/payloads.ts';
import { ProblemError } from '../../platform/problem.ts';
import { readOldestLetters, tallyLetters } from '../../runtime/postgres/letter-order.ts';
import type { LetterQuery, LetterStore, LetterStores } from '../dead-letters.ts';
import type { FlowLogs, Flows, StoredFleet } from '../deployment.ts';
import { FLOW_HOST } from '../host-names.ts';
import type { StoredApprovals } from '../types.ts';
import type { Cluster } from './cluster.ts';

export async function openFlows(link: ClusterClient): Promise<Flows> {
  return {
    flows: [(await readClusterStatus(link)).flow],
    unreadable: await unreadRegions(link),
    // Promotes or rolls back a canary. The command goes to the first partition, which has the
    // fleet's name, and the other partitions adopt its decision.
    async decide(name, { agent, version }, to, by) {
      const result = await commandPartition(
        link,
        name,
        { verb: 'decide', agent, edition: version, to, by },
        `skein flow show ${name}`,
      );
      return result.ok ? { ok: true, value: 'live' } : result;
    },
  };
}

export async function openLogs(link: ClusterClient): Promise<FlowLogs> {
  const { partitions, agents } = await readOutlines(link);
  const ledgers: FlowLogs['ledgers'] = partitions.map((partition) => ({
    fleet: link.fleet.name,
    partition: partition.name,
    read: (...range) => readStoredDecisions(link, partition, ...range),
  }));
  return { ledgers, agents, unreadable: await unreadRegions(link) };
}

export async function openStoredFleet(
  cluster: Cluster,
  link: ClusterClient,
  name: string,
): Promise<StoredFleet | null> {
  if (name !== link.fleet.name) return null;
  const source = await clusterSource(link);
  const outline = await readOutline(source);
  if (outline === null) return null;
  return {
    source,
    outline,
    overview: () => clusterOverview(link),
    vitals: () => clusterVitals(link),
    async changeSchedule(request) {
      const { actInRunningFleet, actInStoppedCluster, isLive } =
        await import('../../features/fleet/index.ts');
      if (!(await link.nodes()).some(isLive)) return actInStoppedCluster(link, outline, request);
      return actInRunningFleet(await cluster.fleet(), request);
    },
  };
}

export async function openApprovals(
  cluster: Cluster,
  isShown: (id: string) => boolean,
): Promise<StoredApprovals> {
  const link = await cluster.link();
  return {
    flows: await readClusterApprovals(link, ({ id }) => isShown(id)),
    unreadable: await unreadRegions(link),
    async signers() {
      const { authority } = await (await cluster.control()).halts.read();
      return () => ({
        own: openSigner(null, cluster.home),
        approvers: approvingSigners(authority),
      });
    },
  };
}

/**
 * Opens the dead letters of the partitions that `host` selects, or of all partitions if it is null.
 *
 * The first partition has the same name as the fleet, so the meaning of that name depends on
 * `isWord`:
 * - True: a user typed `host`. The fleet's name selects all partitions, and a name that matches
 *   nothing is an error.
 * - False: `host` is an exact ledger name, which selects at most one partition.
 */
export async function openLetters(
  link: ClusterClient,
  { host, isWord }: LetterQuery,
): Promise<LetterStores> {
  const fleet = link.fleet.name;
  const place = `the fleet ${fleet}`;
  if (!isWord && host !== null && !`${host}/`.startsWith(`${FLOW_HOST}${fleet}/`)) {
    return { place, main: null, hosts: [], unreadable: [] };
  }
  const requestedName = host?.replace(/^(?:host\/flow|fleet|flow)\//, '') ?? null;
  const selectedPartition = isWord && requestedName === fleet ? null : requestedName;
  const partitions = (await readPartitions(link, HOST_ACTOR, [])).filter(
    ({ name }) => name === (selectedPartition ?? name),
  );
  const { unreached } = await link.stores();
  const unreadable = unreached.flatMap((one) =>
    selectedPartition === null || one.partitions.includes(selectedPartition) ? [one.problem] : [],
  );
  if (isWord && selectedPartition !== null && unreadable.length > 0) {
    throw new ProblemError({ kind: 'missing', what: unreadable[0]!, next: 'skein doctor' });
  }
  if (isWord && selectedPartition !== null && partitions.length === 0) {
    throw new ProblemError({
      kind: 'usage',
      what: `${place} has no partition ${selectedPartition}`,
      next: 'skein status',
    });
  }
  const hosts = partitions.map((partition): LetterStore => ({
    host: FLOW_HOST + partition.name,
    fleet,
    read: (query) => queryHostRecords(link, partition, query),
    oldest: (after, limit) => readOldestLetters(partition.database, partition.id, after, limit),
    tally: () => tallyLetters(partition.database, partition.id),
    load: async (stored) => loadPayload(await storedBlobs(link, partition), stored, 'the message'),
    source: () => clusterSource(link),
    settle: (keys, action, how) =>
      commandLetters(
        async (request) => {
          const result = await askPartition(link, partition.name, request, 'skein dlq');
          return result.ok ? result.value : { ok: false, detail: result.problem.what };
        },
        keys,
        { action, ...how },
        () => 'skein dlq',
      ),
  }));
  return { place, main: null, hosts, unreadable };
}
