/** Explains messages and prunes history across the partitions of a fleet in PostgreSQL. */
import { SkeinError } from '../../core/kernel/index.ts';
import { storedName } from '../../platform/host-address.ts';
import { parseNote, splitNotes } from '../../core/protocol/checkpoint.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { Explanation } from './types.ts';
import type { History, PruneRecord } from '../../core/ports/history.ts';
import type { ControlAnswer, ControlRequest } from '../../runtime/embedded/index.ts';
import {
  type FleetStores,
  type LocatedHead,
  locatedHeads,
  unreachedLedgers,
} from '../../runtime/postgres/fleet-stores.ts';
import { PostgresHistory } from '../../runtime/postgres/history.ts';
import { type CipherSource, inSnapshot, ledgerName } from '../../runtime/postgres/history-rows.ts';
import { migrateHistory } from '../../runtime/postgres/history-tables.ts';
import { hostLedgerOrigin } from '../../runtime/postgres/ledger-proofs.ts';
import { keepCheckpoint } from '../../runtime/postgres/prune-collapse.ts';
import type { Database } from '../../runtime/postgres/index.ts';
import { applyPrunings, planPrune } from '../../runtime/postgres/prune.ts';
import { sweepBlobs } from '../../runtime/postgres/prune-blobs.ts';
import { pruneThroughOwner, pruneWithoutOwner } from '../../runtime/postgres/prune-request.ts';
import { explainAcross } from './explain-message.ts';
import { NOTHING_PRUNED, type PrunedHost, type PruneOptions } from './prune.ts';

/** The part of a cluster connection that the ledger operations need. */
export interface Cluster extends CipherSource {
  readonly database: Database;
  readonly fleet: { readonly name: string; readonly id: string };
  /**
   * The databases of the cluster's regions that could be reached, and the regions that could not
   * (`unreached`).
   */
  stores(): Promise<FleetStores>;
  nodes(): Promise<
    readonly { readonly name: string; readonly state: string; readonly session: string }[]
  >;
  /** For each partition (`host`), the node that holds it, or null. */
  owners(): Promise<readonly { readonly host: string; readonly node: string | null }[]>;
  ask(
    target: { readonly node: string } | { readonly host: string },
    request: ControlRequest,
    options?: { readonly timeoutMs?: number },
  ): Promise<ControlAnswer>;
}

/**
 * Finds the reachable partitions. Each result (a "head") has the partition's name, its database and
 * the length of its ledger. `name` selects one partition, as `fleet/shop/3` or `shop/3`. Null or
 * the bare fleet name selects all. `keys` is needed to read an encrypted fleet.
 */
export async function findPartitions(
  cluster: Cluster,
  name: string | null,
  keys: CipherSource | null = null,
): Promise<Outcome<readonly LocatedHead[]>> {
  const { fleet } = cluster;
  const { databases, unreached } = await cluster.stores();
  for (const database of databases) await migrateHistory(database);
  const all = await locatedHeads(databases, fleet.name, keys);
  if (name === null || name === fleet.name) return { ok: true, value: all };
  const named = all.filter((head) => head.name === name || ledgerName(head) === storedName(name));
  if (named.length > 0) return { ok: true, value: named };
  const unreachedRegion = unreached.find(
    (one) => one.partitions.includes(name) || unreachedLedgers([one]).has(storedName(name)),
  );
  if (unreachedRegion !== undefined) {
    return refuse({ kind: 'missing', what: unreachedRegion.problem, next: 'skein doctor' });
  }
  return refuse({
    kind: 'missing',
    what: `the fleet ${fleet.name} has no partition ${name}`,
    next: 'skein verify --all',
  });
}

/** Records that the signed checkpoints in this text are being saved. */
export async function keepClusterCheckpoints(cluster: Cluster, text: string): Promise<void> {
  const saved = splitNotes(text).flatMap((note) => parseNote(note)?.checkpoint ?? []);
  for (const head of await locatedHeads(
    (await cluster.stores()).databases,
    cluster.fleet.name,
    null,
  )) {
    for (const { origin, size } of saved) {
      if (origin === hostLedgerOrigin(head)) await keepCheckpoint(head.database, head, size);
    }
  }
}

/** The fleet's cipher, or null if the fleet has none or this process cannot get its key. */
export function cipherIfAvailable(cluster: Cluster): ReturnType<Cluster['cipher']> {
  return cluster.cipher().catch((error: unknown) => {
    if (error instanceof SkeinError && ['key-missing', 'key-wrong'].includes(error.code)) {
      return null;
    }
    throw error;
  });
}

/**
 * Explains a message across all partitions. Each unreachable region adds a line that marks the
 * explanation as incomplete.
 */
export async function explainInCluster(
  cluster: Cluster,
  subject: string,
): Promise<Outcome<Explanation>> {
  const heads = await findPartitions(cluster, null, cluster);
  if (!heads.ok) return heads;
  const hosts = new Map<string, History>(
    heads.value.map((head) => [ledgerName(head), new PostgresHistory(head.database, head)]),
  );
  const unread = (await cluster.stores()).unreached.map(({ problem }) => problem);
  const hostDescription = `partition of the fleet ${cluster.fleet.name}${unread.length === 0 ? '' : ' that was read'}`;
  const explained = await explainAcross(hosts, subject, hostDescription);
  if (!explained.ok) {
    return {
      ok: false,
      problem: { ...explained.problem, details: [...explained.problem.details, ...unread] },
    };
  }
  const { lines } = explained.value;
  const notes = unread.map((what) => ({
    ...lines.at(-1)!,
    entry: null,
    kind: 'incomplete',
    who: 'explain',
    what,
  }));
  return { ok: true, value: { ...explained.value, lines: [...lines, ...notes] } };
}

/**
 * Prunes the partitions. A failure in one does not stop the others. Blobs belong to a whole
 * database, so the deleted ones are reported with that database's first partition.
 */
export async function pruneCluster(
  cluster: Cluster,
  { host, before, dryRun }: Omit<PruneOptions, 'home'>,
): Promise<Outcome<readonly PrunedHost[]>> {
  const heads = await findPartitions(cluster, host, cluster);
  if (!heads.ok) return heads;
  const pruned: PrunedHost[] = [];
  for (const [database, databaseHeads] of Map.groupBy(heads.value, (head) => head.database)) {
    pruned.push(...(await pruneDatabase(cluster, database, databaseHeads, { before, dryRun })));
  }
  // If the whole fleet was selected, report an error for each partition in an unreachable region.
  for (const region of host === null || host === cluster.fleet.name
    ? (await cluster.stores()).unreached
    : []) {
    for (const name of unreachedLedgers([region])) {
      pruned.push({ name, live: false, ...NOTHING_PRUNED, error: region.problem });
    }
  }
  const unreachedNodes =
    dryRun || pruned.length === 0 ? [] : await expireDecisions(cluster, before);
  const error =
    'it was not reached, so old messages stay in its policy log: prune again while it runs';
  for (const node of unreachedNodes) {
    pruned.push({ name: `node/${node}`, live: false, ...NOTHING_PRUNED, error });
  }
  return { ok: true, value: pruned };
}

/**
 * Tells each node to delete the old entries of its local log of policy decisions. Returns the nodes
 * that did not answer.
 */
async function expireDecisions(cluster: Cluster, before: number): Promise<string[]> {
  const answers = (await cluster.nodes()).map(async ({ name, state }) => {
    const answer =
      state === 'dead'
        ? null
        : await cluster.ask({ node: name }, { verb: 'expire-decisions', before }).catch(() => null);
    return answer?.ok === true ? [] : [name];
  });
  return (await Promise.all(answers)).flat();
}

/**
 * Prunes the partitions of one database, and then deletes its unused blobs. For each partition it
 * finishes earlier prunings and plans a new one, whose `record` says what to delete. If a node
 * holds the partition (`live`), that node applies the plan. Otherwise this process does.
 */
async function pruneDatabase(
  cluster: Cluster,
  database: Database,
  heads: readonly LocatedHead[],
  { before, dryRun }: Pick<PruneOptions, 'before' | 'dryRun'>,
): Promise<PrunedHost[]> {
  const pruned: PrunedHost[] = [];
  const records = new Map<number, PruneRecord>();
  for (const head of heads) {
    const isUnowned = async (): Promise<boolean> =>
      (await cluster.owners()).every((one) => one.host !== head.name || one.node === null);
    const report = { name: ledgerName(head), live: !(await isUnowned()), ...NOTHING_PRUNED };
    try {
      if (!dryRun) await applyPrunings(database, head);
      const { record, bytes, ...counts } = await inSnapshot(database, (snapshot) =>
        planPrune(snapshot, head, before),
      );
      records.set(head.id, record);
      if (!dryRun && counts.entries + counts.commits > 0) {
        await (report.live
          ? pruneThroughOwner(database, head, record, (request) =>
              cluster.ask({ host: head.name }, request),
            )
          : pruneWithoutOwner(database, head, record, isUnowned));
      }
      pruned.push({ ...report, ...counts, freedBytes: bytes });
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error;
      pruned.push({ ...report, error: error.message });
    }
  }
  // A dry run has deleted nothing, so `assume` makes the sweep treat the planned prunings as done.
  const sweep = {
    fleet: cluster.fleet.name,
    before,
    keys: cluster,
    assume: dryRun ? records : undefined,
  };
  const { blobs, bytes } = await sweepBlobs(database, sweep);
  return pruned.with(0, { ...pruned[0]!, blobs, freedBytes: pruned[0]!.freedBytes + bytes });
}
