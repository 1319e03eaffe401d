/**
 * Implements `Deployment`, the interface behind the operating commands, for a fleet whose state is
 * in PostgreSQL. Reads go directly to the database. A running node is asked to make any change.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ConnectClusterOptions } from '../../features/fleet/index.ts';
import type { Problem } from '../../platform/index.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import type { PostgresDeployment, StoredPolicy } from '../deployment.ts';
import type { Location } from '../location.ts';
import { Cluster, type ControlPlane } from './cluster.ts';
import { clusterHalts } from './halts.ts';

const CONCURRENT_CHANGE: Problem = {
  kind: 'refused',
  what: 'the policy was changed by another command in the meantime',
  details: [],
  next: 'check skein policy explain, then repeat the command',
};

export function postgresDeployment(
  location: Location,
  address: ConnectClusterOptions,
): PostgresDeployment {
  const cluster = new Cluster(location, address);
  const { home } = address;
  const link: PostgresDeployment['link'] = () => cluster.link();
  /** The link for reading messages, which a restore may have brought back. */
  const dataLink: typeof link = async () => {
    const client = await link();
    const { refuseUnerasedData } =
      await import('../../features/fleet/cluster/users/restore-notice.ts');
    const { databases } = await client.stores();
    await Promise.all(
      databases.map((database) =>
        refuseUnerasedData(database, client.fleet, database === client.database ? home : undefined),
      ),
    );
    return client;
  };
  const status = () => import('./status.ts');
  const flows = () => import('./flows.ts');
  const history = () => import('../ledger/cluster.ts');
  const proofs = () => import('../ledger/verify-cluster.ts');
  return {
    kind: 'postgres',
    home: cluster.home,
    isNode: cluster.isNode,
    link,
    close: () => cluster.close(),
    halts: clusterHalts(cluster),
    status: async () => (await status()).readStatus(await link()),
    dismissLoss: async (by) => (await status()).dismissLoss(await link(), cluster.home, by),
    health: async () => (await status()).readHealth(await link()),
    metrics: async () => (await status()).readMetrics(await link()),
    async spending(range) {
      const [{ fleetSpending }, client] = await Promise.all([
        import('../spending-sources.ts'),
        dataLink(),
      ]);
      const { name } = client.fleet;
      return fleetSpending(
        name,
        range,
        async () => (await (await flows()).openStoredFleet(cluster, client, name))?.source ?? null,
      );
    },
    flows: async () => (await flows()).openFlows(await link()),
    flowLogs: async () => (await flows()).openLogs(await dataLink()),
    fleet: async (name) => (await flows()).openStoredFleet(cluster, await dataLink(), name),
    async approvals(isShown) {
      await dataLink();
      return (await flows()).openApprovals(cluster, isShown);
    },
    deadLetters: async (query) => (await flows()).openLetters(await dataLink(), query),
    ledgers: async () => (await import('../ledger/sources.ts')).clusterLedgers(await dataLink()),
    async verify({ ledger, all = false, against = null, keys = null, isContinued = false }) {
      const [{ verifyCluster }, client] = await Promise.all([proofs(), link()]);
      const report = unwrap(
        await verifyCluster(client, {
          partition: all ? null : ledger,
          against,
          keys,
          home,
          isContinued,
        }),
      );
      return { of: 'cluster', fleet: client.fleet.name, report };
    },
    keepCheckpoints: async (text) => (await history()).keepClusterCheckpoints(await link(), text),
    prove: async (ledger, index) =>
      unwrap(await (await proofs()).proveInCluster(await dataLink(), ledger, index)),
    explain: async (subject) => ({
      ...unwrap(await (await history()).explainInCluster(await dataLink(), subject)),
      run: null,
    }),
    async postmortem(subject, period) {
      const { clusterPostmortem } = await import('../ledger/postmortem/in-cluster.ts');
      return unwrap(await clusterPostmortem(await dataLink(), subject, period, home));
    },
    prune: async (request) => unwrap(await (await history()).pruneCluster(await link(), request)),
    withPolicy: async (use, mayCreate) => withPolicyCopy(await cluster.control(mayCreate), use),
    backUp: () =>
      Promise.reject(
        unsupportedInCluster(
          'backup',
          'back up',
          'pg_dump --schema=skein, or continuous archiving',
        ),
      ),
    restore: () =>
      Promise.reject(
        unsupportedInCluster('restore', 'restore', 'pg_restore, or point-in-time recovery'),
      ),
  };
}

/**
 * Downloads the cluster's policy into a temporary directory, and calls `use` with it. `share`
 * uploads the edited copy, and returns a problem if another command has changed the policy in the
 * meantime.
 */
async function withPolicyCopy<T>(
  { database }: ControlPlane,
  use: (policy: StoredPolicy) => Promise<T>,
): Promise<T> {
  const { pullPolicy, pushPolicy } =
    await import('../../features/fleet/cluster/control/policy-mirror.ts');
  const { PolicyFiles } = await import('../../platform/policy/state.ts');
  const files = new PolicyFiles(mkdtempSync(join(tmpdir(), 'skein-policy-')));
  try {
    const pulled = await pullPolicy(database, files);
    return await use({
      files,
      share: async () => ((await pushPolicy(database, files, pulled)) ? null : CONCURRENT_CHANGE),
    });
  } finally {
    rmSync(files.home, { recursive: true, force: true });
  }
}

function unsupportedInCluster(command: string, action: string, tools: string): ProblemError {
  const what = `skein ${command} does not cover a cluster, whose data is in PostgreSQL`;
  return new ProblemError({
    kind: 'refused',
    what,
    next: `use ${tools}; pass --local to ${action} only the state directory`,
  });
}
