/**
 * Reads what the partitions of a clustered fleet have committed, straight from PostgreSQL. It needs
 * no node, so it also works while the fleet is stopped.
 */
import { DEAD_TABLE, type DeadLetter, HOST_ACTOR } from '../../../../core/contracts/host.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import { hostId } from '../../../../platform/host-address.ts';
import { decisionsAmong, type RecordedDecision } from '../../../../platform/host-decisions.ts';
import type { RecordQuery, StoredRecord } from '../../../../core/ports/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { postgresBlobs } from '../../../../runtime/postgres/blobs.ts';
import {
  countLettersByAudience,
  type Database,
  readLedger,
} from '../../../../runtime/postgres/index.ts';
import { readRecords } from '../../../../runtime/postgres/records.ts';
import { recordPages } from '../../../../runtime/embedded/pages.ts';
import type { Account } from '../../engine/core/limits/budgets.ts';
import { partitionHost, PARTITIONS_MAX } from '../../names.ts';
import type { ClusterClient } from '../client.ts';
import { readStoredAccounts } from '../regions/progress.ts';

const COUNT_PAGE = 500;

type Link = Pick<ClusterClient, 'database' | 'fleet' | 'cipher' | 'stores'>;

export interface StoredPartition {
  /** `<fleet>` or `<fleet>/<number>` */
  readonly name: string;
  readonly database: Database;
  /** The id of the partition's row in `skein.host`. */
  readonly id: number;
  /** The time of its last commit. */
  readonly asOf: number;
  readonly records: readonly StoredRecord[];
}

/**
 * Returns every partition that was ever opened, in order, each with the records of `actor` in
 * `tables`.
 *
 * A fleet may have a separate database for each region, and each database is read in one consistent
 * snapshot. If a database is unreachable, its partitions are left out; see `unreadRegions`.
 */
export async function readPartitions(
  link: Link,
  actor: string,
  tables: readonly string[],
  count: number = PARTITIONS_MAX,
): Promise<StoredPartition[]> {
  const { fleet } = link;
  const names = Array.from({ length: count }, (_, number) => partitionHost(fleet.name, number));
  type Row = {
    host: string;
    id: number;
    at: string;
    table: string | null;
    key: Buffer;
    version: number;
    value: string;
  };
  const read = (database: Database): Promise<Row[]> =>
    database.query<Row>(
      `SELECT h.host, h.id, h.committed_at AS at, r."table", r.key, r.version, r.value FROM skein.host h
      LEFT JOIN skein.record r ON r.host = h.id AND r.room = $2 AND r."table" = ANY($3)
      WHERE h.realm = 'flow' AND h.host = ANY($1)`,
      [names.map((name) => hostId('flow', name)), actor, tables],
    );
  const { databases } = await link.stores();
  const rows = (await Promise.all(databases.map(read))).flatMap((own, i) =>
    own.map((row) => Object.assign(row, { database: databases[i]! })),
  );
  // Loaded after the rows, so that it has every key that they use.
  const cipher = await link.cipher();
  const byHost = Map.groupBy(rows, ({ host }) => host);
  return names.flatMap((name) => {
    const own = byHost.get(hostId('flow', name));
    if (own === undefined) return [];
    const records = own.flatMap(({ table, key, version, value }) =>
      table === null
        ? []
        : [
            {
              table,
              key: key.toString(),
              version,
              value: JSON.parse(cipher?.decrypt(value) ?? value) as Json,
            },
          ],
    );
    return [
      { name, database: own[0]!.database, id: own[0]!.id, asOf: Number(own[0]!.at), records },
    ];
  });
}

/** Reads some of a partition's own records, such as dead letters, and returns their values. */
export async function queryHostRecords(
  link: Link,
  { database, id }: StoredPartition,
  query: RecordQuery,
): Promise<Json[]> {
  const records = await readRecords(database, id, { actor: HOST_ACTOR, ...query });
  const cipher = await link.cipher();
  return records.map(({ value }) => JSON.parse(cipher?.decrypt(value) ?? value) as Json);
}

/**
 * Counts a partition's dead letters by `audience`. The database does that, unless they are
 * encrypted.
 */
export async function countByAudience(
  link: Link,
  partition: StoredPartition,
): Promise<ReadonlyMap<string, number>> {
  const indexed = await countLettersByAudience(partition.database, partition.id);
  if (indexed !== null) return indexed;
  const counts = new Map<string, number>();
  const letters = recordPages(
    COUNT_PAGE,
    async (range) =>
      (await queryHostRecords(link, partition, {
        table: DEAD_TABLE,
        prefix: '',
        ...range,
      })) as unknown as DeadLetter[],
  );
  for await (const page of letters) {
    for (const { audience } of page) counts.set(audience, (counts.get(audience) ?? 0) + 1);
  }
  return counts;
}

/** One sentence for each region whose partitions `readPartitions` leaves out. */
export async function unreadRegions(link: Link): Promise<string[]> {
  return (await link.stores()).unreached.map(({ problem }) => problem);
}

/**
 * Returns the budget accounts (what each partition has spent), by budget name and then by
 * partition. An agent's budget has the agent's name, and the fleet's budget has a reserved name.
 * Only the main database is read, because it has copies of the regions' accounts.
 */
export async function readAccounts(
  link: Omit<Link, 'stores'>,
): Promise<Map<string, Map<string, Account>>> {
  const rows = await readStoredAccounts(link.database, link.fleet.name);
  const cipher = await link.cipher();
  const all = new Map<string, Map<string, Account>>();
  for (const { name, accounts } of rows) {
    for (const [budgetName, text] of Object.entries(accounts)) {
      all.set(
        budgetName,
        (all.get(budgetName) ?? new Map<string, Account>()).set(
          name,
          JSON.parse(cipher?.decrypt(text) ?? text) as Account,
        ),
      );
    }
  }
  return all;
}

/**
 * Returns the policy decisions among `count` ledger entries of a partition, starting at `index`,
 * and the length of its ledger.
 */
export async function readStoredDecisions(
  link: Link,
  { id, database }: StoredPartition,
  index: number,
  count: number,
): Promise<{ readonly length: number; readonly decisions: readonly RecordedDecision[] }> {
  const [row] = await database.query<{ length: string }>(
    'SELECT ledger_length AS length FROM skein.host WHERE id = $1',
    [id],
  );
  const stored = await readLedger(database, id, { index, count });
  const cipher = await link.cipher();
  const entries = stored.map(({ body, ...entry }) => ({
    ...entry,
    body:
      body === null || cipher === null
        ? body
        : Buffer.from(cipher.decrypt(Buffer.from(body).toString())),
  }));
  return { length: Number(row!.length), decisions: decisionsAmong(entries) };
}

/**
 * Gives access to a partition's blobs. The signal is already aborted, so a read fails at once
 * during a database outage.
 */
export async function storedBlobs(
  link: Link,
  { database }: StoredPartition,
): Promise<Pick<Blobs, 'get'>> {
  return postgresBlobs(database, link.fleet.name, AbortSignal.abort(), await link.cipher());
}
