/** Explains messages and prunes history across the partitions of a fleet in PostgreSQL. */
import { SkeinError } from '../../kernel/index.ts';
import { refuse } from '../../platform/problem.ts';
import type { Explanation, Outcome } from '../../platform/types.ts';
import type { History, PruneRecord } from '../../ports/history.ts';
import type { ControlAnswer, ControlRequest } from '../../runtime/embedded/index.ts';
import { PostgresHistory } from '../../runtime/postgres/history.ts';
import {
  type CipherSource,
  inSnapshot,
  type LedgerHead,
  ledgerName,
  readableHeads,
} from '../../runtime/postgres/history-rows.ts';
import { migrateHistory } from '../../runtime/postgres/history-tables.ts';
import type { Database } from '../../runtime/postgres/index.ts';
import { applyPrunings, planPrune } from '../../runtime/postgres/prune.ts';
import { sweepBlobs } from '../../runtime/postgres/prune-blobs.ts';
import { pruneThroughOwner, pruneWithoutOwner } from '../../runtime/postgres/prune-request.ts';
import { explainAcross } from './explain-message.ts';
import { NOTHING_PRUNED, type PrunedHost, type PruneOptions } from './prune.ts';

/** What this feature needs of a link to a cluster. */
export interface Cluster extends CipherSource {
  readonly database: Database;
  readonly fleet: { readonly name: string };
  nodes(): Promise<readonly { readonly name: string; readonly state: string }[]>;
  owners(): Promise<readonly { readonly host: string; readonly node: string | null }[]>;
  ask(
    target: { readonly node: string } | { readonly host: string },
    request: ControlRequest,
    options?: { readonly timeoutMs?: number },
  ): Promise<ControlAnswer>;
}

/** All partitions, or the one with this name: `host/flow/shop/3` or `shop/3`. The name of the fleet alone means all. */
export async function partitionsOf(
  { database, fleet }: Cluster,
  name: string | null,
  keys: CipherSource | null = null,
): Promise<Outcome<readonly LedgerHead[]>> {
  await migrateHistory(database);
  const all = await readableHeads(database, fleet.name, keys);
  if (name === null || name === fleet.name) return { ok: true, value: all };
  const named = all.filter((head) => head.name === name || ledgerName(head) === name);
  if (named.length > 0) return { ok: true, value: named };
  return refuse('missing', `the fleet ${fleet.name} has no partition ${name}`, [], 'skein verify --all');
}

export async function explainInCluster(cluster: Cluster, subject: string): Promise<Outcome<Explanation>> {
  const heads = await partitionsOf(cluster, null, cluster);
  if (!heads.ok) return heads;
  const hosts = new Map<string, History>(
    heads.value.map((head) => [ledgerName(head), new PostgresHistory(cluster.database, head)]),
  );
  return explainAcross(hosts, subject, `partition of the fleet ${cluster.fleet.name}`);
}

/** One partition that fails does not keep the others from being pruned. The fleet's blobs are counted with the first. */
export async function pruneCluster(
  cluster: Cluster,
  { host, before, dryRun }: Omit<PruneOptions, 'home'>,
): Promise<Outcome<readonly PrunedHost[]>> {
  const { database, fleet } = cluster;
  const heads = await partitionsOf(cluster, host, cluster);
  if (!heads.ok) return heads;
  const pruned: PrunedHost[] = [];
  const records = new Map<number, PruneRecord>();
  for (const head of heads.value) {
    const isFree = async (): Promise<boolean> =>
      (await cluster.owners()).every((one) => one.host !== head.name || one.node === null);
    const report = { name: ledgerName(head), live: !(await isFree()), ...NOTHING_PRUNED };
    try {
      if (!dryRun) await applyPrunings(database, head);
      const { record, bytes, ...counts } = await inSnapshot(database, (snapshot) => planPrune(snapshot, head, before));
      records.set(head.id, record);
      if (!dryRun && counts.entries + counts.commits > 0)
        await (report.live
          ? pruneThroughOwner(database, head, record, (request) => cluster.ask({ host: head.name }, request))
          : pruneWithoutOwner(database, head, record, isFree));
      pruned.push({ ...report, ...counts, freedBytes: bytes });
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error;
      pruned.push({ ...report, error: error.message });
    }
  }
  const [first, ...rest] = pruned;
  if (first === undefined || heads.value[0]!.cipher != null) return { ok: true, value: pruned };
  const { blobs, bytes } = await sweepBlobs(database, { fleet: fleet.name, before, assume: dryRun ? records : undefined });
  return { ok: true, value: [{ ...first, blobs, freedBytes: first.freedBytes + bytes }, ...rest] };
}
