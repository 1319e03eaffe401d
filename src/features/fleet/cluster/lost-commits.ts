/**
 * The nodes' reports of lost commits. `skein status` shows them until a person dismisses them, and
 * the ledger keeps both.
 */
import { randomUUID } from 'node:crypto';
import { errorMessage, type Json, SkeinError } from '../../../core/kernel/index.ts';
import { type Database, migrate } from '../../../runtime/postgres/index.ts';
import { partitionHost } from '../names.ts';
import { appendToLedger } from './mesh/mesh-ledger.ts';
import type { ClusterLink, ClusterNode, NodePlugin } from './types.ts';
import { hasTable } from './users/erasure-table.ts';

// `entry` is the body of a ledger entry that has yet to be written. `loss` is null once it is
// dismissed.
const MIGRATIONS = [
  `CREATE TABLE skein.lost_commits (
    fleet text, id text, at timestamptz NOT NULL DEFAULT now(), loss jsonb, entry jsonb, PRIMARY KEY (fleet, id))`,
];

/** What one node knows of a loss. */
export interface Loss {
  /** The run of PostgreSQL that lacks the commits. */
  readonly server: string;
  /** By partition, a lower bound on the number of lost ledger entries. */
  readonly entries: Readonly<Record<string, number>>;
  /** A time up to which nothing was lost, if one is known. */
  readonly since: number | null;
}

type Report = Loss & { readonly noticedAt: number };

export function migrateLosses(database: Database): Promise<void> {
  return migrate(database, 'lost-commits', MIGRATIONS);
}

/** A node's second report with the same `key` adds nothing. */
export async function recordLoss(
  { heartbeatDatabase, fleet, name }: ClusterNode,
  key: string,
  loss: Loss,
): Promise<void> {
  const report = { ...loss, noticedAt: Date.now() };
  await migrateLosses(heartbeatDatabase); // the restored backup may lack the table
  await heartbeatDatabase.query(
    'INSERT INTO skein.lost_commits VALUES ($1, $2, now(), $3, $4) ON CONFLICT DO NOTHING',
    [
      fleet.name,
      `${name} ${loss.server} ${key}`,
      report,
      { lostCommits: describeLoss([report]), node: name, entries: loss.entries },
    ],
  );
}

/** Describes each loss that nobody has dismissed, oldest first. */
export async function readLosses({ database, fleet }: ClusterLink): Promise<string[]> {
  if (!(await hasTable(database, 'lost_commits'))) return [];
  const query =
    'SELECT loss FROM skein.lost_commits WHERE fleet = $1 AND loss IS NOT NULL ORDER BY at';
  const reports = (await database.query<{ loss: Report }>(query, [fleet.name])).map(
    ({ loss }) => loss,
  );
  return Array.from(Map.groupBy(reports, ({ server }) => server).values(), describeLoss);
}

/** Returns the losses that it has dismissed. */
export async function dismissLosses(link: ClusterLink, by: string): Promise<string[]> {
  const losses = await readLosses(link);
  if (losses.length === 0) return losses;
  await link.database.query(
    `WITH dismissed AS (UPDATE skein.lost_commits SET loss = NULL WHERE fleet = $1)
     INSERT INTO skein.lost_commits VALUES ($1, $2, now(), NULL, $3)`,
    [link.fleet.name, randomUUID(), { lostCommitsDismissed: losses.length, by }],
  );
  return losses;
}

/**
 * Once per lease period, the owner of the first partition writes new reports and dismissals to its
 * ledger.
 */
export async function startLossLedger(
  node: ClusterNode,
  stopping: AbortSignal,
): Promise<NodePlugin> {
  const { database, fleet } = node;
  const writeEntries = async (): Promise<void> => {
    if (!node.holds(partitionHost(fleet.name, 0))) return;
    const query =
      'SELECT id, entry FROM skein.lost_commits WHERE fleet = $1 AND entry IS NOT NULL ORDER BY at';
    try {
      for (const { id, entry } of await database.query<{ id: string; entry: Json }>(query, [
        fleet.name,
      ])) {
        await appendToLedger(node, `lost-commits ${id}`, entry, stopping);
        await database.query(
          'UPDATE skein.lost_commits SET entry = NULL WHERE fleet = $1 AND id = $2',
          [fleet.name, id],
        );
      }
    } catch (error) {
      if (stopping.aborted || (error instanceof SkeinError && error.retryable)) return;
      node.report(
        'warn',
        `lost commits cannot be recorded in the ledger yet: ${errorMessage(error)}`,
      );
    }
  };
  await writeEntries();
  const timer = setInterval(() => void writeEntries(), fleet.leaseMs).unref();
  return { close: () => clearInterval(timer) };
}

function describeLoss(reports: readonly Report[]): string {
  const counts = new Map<string, number>();
  for (const [partition, count] of reports.flatMap(({ entries }) => Object.entries(entries))) {
    counts.set(partition, Math.max(count, counts.get(partition) ?? 0));
  }
  const since = Math.max(...reports.map((report) => report.since ?? 0));
  const until = new Date(reports[0]!.noticedAt).toISOString();
  const when =
    since === 0 ? `before ${until}` : `between ${new Date(since).toISOString()} and ${until}`;
  const entries = Array.from(counts, ([partition, count]) => `${count} in ${partition}`).join(', ');
  const extent =
    entries === ''
      ? 'no ledger entry is known to be missing'
      : `missing ledger entries: at least ${entries}`;
  return `the database lost commits that it had acknowledged ${when} (${extent})`;
}
