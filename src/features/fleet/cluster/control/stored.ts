/** Reads what the partitions of a fleet have committed. It asks no node, so it also works while the fleet is stopped. */
import type { Json } from '../../../../kernel/index.ts';
import { hostId } from '../../../../platform/host-address.ts';
import { decisionsAmong, type RecordedDecision } from '../../../../platform/host-decisions.ts';
import type { StoredRecord } from '../../../../ports/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { postgresBlobs } from '../../../../runtime/postgres/blobs.ts';
import { readLedger } from '../../../../runtime/postgres/index.ts';
import { partitionHost } from '../../names.ts';
import type { ClusterLink } from '../types.ts';

type Link = Pick<ClusterLink, 'database' | 'fleet' | 'cipher'>;

export interface StoredPartition {
  /** `<fleet>` or `<fleet>/<number>` */
  readonly name: string;
  /** The id of its row. */
  readonly id: number;
  /** The time of its last commit. */
  readonly asOf: number;
  readonly records: readonly StoredRecord[];
}

/** The partitions that were ever opened, in order, with their records in some tables of one actor, all as of one moment. */
export async function readPartitions(link: Link, room: string, tables: readonly string[]): Promise<StoredPartition[]> {
  const { database, fleet } = link;
  const names = Array.from({ length: fleet.partitions }, (_, number) => partitionHost(fleet.name, number));
  type Row = { host: string; id: number; at: string; table: string | null; key: Buffer; version: number; value: string };
  const rows = await database.query<Row>(
    `SELECT h.host, h.id, h.committed_at AS at, r."table", r.key, r.version, r.value FROM skein.host h
      LEFT JOIN skein.record r ON r.host = h.id AND r.room = $2 AND r."table" = ANY($3)
      WHERE h.realm = 'flow' AND h.host = ANY($1)`,
    [names.map((name) => hostId('flow', name)), room, tables],
  );
  const cipher = await link.cipher(); // after the rows, so that it has their keys
  const byHost = Map.groupBy(rows, ({ host }) => host);
  return names.flatMap((name) => {
    const own = byHost.get(hostId('flow', name));
    if (own === undefined) return [];
    const records = own.flatMap(({ table, key, version, value }) =>
      table === null ? [] : [{ table, key: key.toString(), version, value: JSON.parse(cipher?.decrypt(value) ?? value) as Json }],
    );
    return [{ name, id: own[0]!.id, asOf: Number(own[0]!.at), records }];
  });
}

/** The decisions among `count` ledger entries of a partition, and the length of its ledger. */
export async function readStoredDecisions(
  link: Link,
  { id }: StoredPartition,
  index: number,
  count: number,
): Promise<{ readonly length: number; readonly decisions: readonly RecordedDecision[] }> {
  const { database } = link;
  const [row] = await database.query<{ length: string }>('SELECT ledger_length AS length FROM skein.host WHERE id = $1', [id]);
  const stored = await readLedger(database, id, { index, count });
  const cipher = await link.cipher();
  const entries = stored.map(({ body, ...entry }) => ({
    ...entry,
    body: body === null || cipher === null ? body : Buffer.from(cipher.decrypt(Buffer.from(body).toString())),
  }));
  return { length: Number(row!.length), decisions: decisionsAmong(entries) };
}

/** Does not wait out an outage. */
export async function storedBlobs(link: Link): Promise<Pick<Blobs, 'get'>> {
  return postgresBlobs(link.database, link.fleet.name, AbortSignal.abort(), await link.cipher());
}
