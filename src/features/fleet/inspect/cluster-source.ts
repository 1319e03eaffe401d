/**
 * Read access to what the partitions of a cluster's fleet have committed in PostgreSQL. It needs no
 * running node.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { noteKey } from '../../../core/protocol/checkpoint.ts';
import { sha256 } from '../../../runtime/embedded/crypto/sha256.ts';
import * as postgres from '../../../runtime/postgres/index.ts';
import {
  issueProof as issueStoredProof,
  recordedKeys,
} from '../../../runtime/postgres/ledger-proofs.ts';
import type { ClusterClient } from '../cluster/client.ts';
import type { FleetSource, PartitionReader } from './source.ts';

export async function clusterSource(link: ClusterClient): Promise<FleetSource> {
  const { databases, unreached } = await link.stores();
  await Promise.all(databases.map(postgres.migrateHistory));
  const heads = await postgres.locatedHeads(databases, link.fleet.name, link);
  const partitions = heads.map((head) => clusterPartition(link.fleet.name, head));
  return { partitions, unread: unreached.map(({ problem }) => problem) };
}

export function clusterPartition(fleet: string, head: postgres.LocatedHead): PartitionReader {
  const { database, id, cipher } = head;
  const decrypt = (text: string): string => cipher?.decrypt(text) ?? text;
  return {
    ledger: postgres.ledgerName(head),
    host: `flow/${head.host}`,
    history: new postgres.PostgresHistory(database, head, { withWrites: true }),
    blobs: postgres.postgresBlobs(database, fleet, AbortSignal.abort(), cipher),
    records: async (query) =>
      (await postgres.readRecords(database, id, query)).map(({ key, value }) => ({
        key,
        value: JSON.parse(decrypt(value)) as Json,
      })),
    ledgerLength: async () => (await postgres.readLedgerHead(database, head))?.length ?? 0,
    entries: async (index, count) =>
      (await postgres.readLedger(database, id, { index, count }))
        .filter(({ header }) => header.length > 0)
        .map((entry) => ({ ...entry, body: entry.body && postgres.decrypted(head, entry.body) })),
    decrypt,
    cipher: cipher ?? null,
    prove: async (index) =>
      issueStoredProof(database, (await postgres.readLedgerHead(database, head)) ?? head, index),
    keys: async () => (await recordedKeys(database, head)).map((key) => noteKey(key, sha256)),
    openSearch: () => postgres.postgresSearch(database, head),
  };
}
