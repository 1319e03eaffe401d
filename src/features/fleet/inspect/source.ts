/**
 * Read access to what the partitions of a fleet or flow have committed. It needs no running host.
 * `cluster-source.ts` offers the same for PostgreSQL.
 */
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Json } from '../../../core/kernel/index.ts';
import type { History } from '../../../core/ports/history.ts';
import type { LedgerEntry, StoreQuery } from '../../../core/ports/index.ts';
import { type Blobs, fileBlobs } from '../../../runtime/embedded/blobs.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import { readEntryRange } from '../../../runtime/embedded/store/ledger/entries.ts';
import { SqliteHistory } from '../../../runtime/embedded/store/history/history.ts';
import { readPublicKeyFile } from '../../../runtime/embedded/store/ledger/host-key.ts';
import { type EntryProof, issueProof } from '../../../runtime/embedded/store/ledger/proof.ts';
import { queryStore, readStore } from '../../../runtime/embedded/store/reading.ts';
import { searchFile } from '../../../runtime/embedded/store/search/search-file.ts';
import type { SearchTables } from '../../../runtime/embedded/store/search/search-tables.ts';
import type { FlowAgent, OutlinedSchedule, PersonAccess } from '../engine/core/index.ts';
import { FLOW_ACTOR } from '../engine/core/plan.ts';
import { partitionDirectory } from '../names.ts';

export interface PartitionReader {
  /** The name of the partition's ledger, as `skein verify` and `skein dlq` show it. */
  readonly ledger: string;
  /** `<realm>/<host>` */
  readonly host: string;
  /** The journal and ledger index. Each input that it returns includes the writes of its commit. */
  readonly history: History;
  readonly blobs: Pick<Blobs, 'get'>;
  records(query: StoreQuery): Promise<{ readonly key: string; readonly value: Json }[]>;
  ledgerLength(): Promise<number>;
  /** Reads ledger entries, skipping those that were pruned. */
  entries(from: number, count: number): Promise<readonly LedgerEntry[]>;
  /** Decrypts the value of a journaled write. */
  decrypt(text: string): string;
  readonly cipher: StoreCipher | null;
  prove(index: number): Promise<EntryProof | null>;
  /** The public keys that have signed the ledger's checkpoints, each as one line of text. */
  keys(): Promise<readonly string[]>;
  /** Opens its message search index, which the caller must close. */
  openSearch(): SearchTables;
}

export interface FleetSource {
  readonly partitions: readonly PartitionReader[];
  /** One sentence for each region whose partitions could not be read. */
  readonly unread: readonly string[];
}

/**
 * The stored description of a flow: its agents and the types of their contracts. Each start
 * rewrites it, and only the names of the flow and its agents are always present.
 */
export interface StoredOutline {
  readonly name: string;
  /** With `idleStateMs`: since when the partition has recorded the uses of its states. */
  readonly idleSince?: number;
  readonly agents: readonly ({
    readonly name: string;
    readonly shard?: FlowAgent['profile'] & Pick<FlowAgent, 'placement'>;
    readonly person?: PersonAccess;
  } & Partial<Record<'inputs' | 'offers' | 'outputs' | 'scopes', readonly string[]>>)[];
  readonly inputs?: readonly string[];
  readonly outputs?: readonly string[];
  readonly encrypted?: readonly string[];
  /** By contract type: the field of the data that holds the end user's id. */
  readonly users?: Readonly<Record<string, string>>;
  /**
   * The first incarnation that linked messages by the fields of `users`. Without it, that is
   * unknown.
   */
  readonly userFieldsSince?: number;
  /**
   * By the type of each contract that a person offers: its title and the schema of its result, as
   * JSON text.
   */
  readonly forms?: Readonly<Record<string, string>>;
  /** The schedules of the fleet's definition. */
  readonly schedules?: readonly OutlinedSchedule[];
  readonly isFleet?: boolean;
}

/**
 * Opens an embedded fleet's store, or returns null if there is none. Each read first yields to the
 * event loop, which a running fleet may share.
 */
export function embeddedSource(home: string, name: string): FleetSource | null {
  const directory = partitionDirectory(home, name, 0);
  return existsSync(join(directory, 'store.db'))
    ? { partitions: [embeddedPartition(directory, 'flow', name)], unread: [] }
    : null;
}

export function embeddedPartition(directory: string, realm: string, name: string): PartitionReader {
  const path = join(directory, 'store.db');
  return {
    ledger: `host/${realm}/${name}`,
    host: `${realm}/${basename(directory)}`,
    history: new SqliteHistory(path, { withWrites: true }),
    blobs: fileBlobs(join(directory, 'blobs')),
    records: (query) =>
      nextTurn().then(() =>
        queryStore(path, [query])[0]!.map(({ key, value }) => ({
          key,
          value: JSON.parse(value) as Json,
        })),
      ),
    ledgerLength: () => nextTurn().then(() => readStore(path, []).ledgerLength),
    entries: (from, count) => nextTurn().then(() => readEntryRange(path, from, count).entries),
    decrypt: (text) => text,
    cipher: null,
    prove: (index) => nextTurn().then(() => issueProof(path, index)),
    keys: async () => readPublicKeyFile(path).split('\n').filter(Boolean),
    openSearch: () => searchFile(path),
  };
}

/** Returns null if the flow was never opened. */
export async function readOutline({ partitions }: FleetSource): Promise<StoredOutline | null> {
  for (const partition of partitions) {
    const [record] = await partition.records({
      actor: FLOW_ACTOR,
      table: 'outline',
      keys: [FLOW_ACTOR],
    });
    if (record !== undefined) return record.value as unknown as StoredOutline;
  }
  return null;
}
