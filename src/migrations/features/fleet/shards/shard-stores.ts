/**
 * Up to 0.7.0, `openShard` ran standalone shards, and an embedded fleet ran one named `fleet-NAME`
 * for its calls. Each shard had a store of its own, and the shards of one realm formed a group.
 * This reads those stores.
 */
import { hash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Json, sha256Hex, StorageError } from '../../../../core/kernel/index.ts';
import type { RecordWrite, StoredWrite } from '../../../../core/ports/index.ts';
import { listHosts, type StoredHost } from '../../../../platform/stored-hosts.ts';
import { namesIn } from '../../../../runtime/embedded/paths.ts';
import { witnessPath } from '../../../../runtime/embedded/places.ts';
import {
  type ClosedStore,
  withClosedStore,
} from '../../../../runtime/embedded/store/pruning/prune-closed.ts';
import { EmptyStoreError, readStore } from '../../../../runtime/embedded/store/reading.ts';

export const SHARD_ACTOR = 'fleet';
/** The realm of the shards that were opened without the option `fleet`. */
export const DEFAULT_GROUP = 'fleet';
const CAPABILITY_CHARS_MAX = 64;
const DIGEST_CHARS = 12;
const PAYLOAD_FILE = /^file:(\d+-[0-9a-f]{8}-([0-9a-f]{64})\.json)$/;

export interface ShardStore {
  readonly path: string;
  readonly group: string;
  readonly host: string;
  /** The shard's name. 0.1.0 did not store it, and it is then the host's id. */
  readonly name: string;
  readonly ledger: string;
  readonly capabilities: readonly string[];
  /** The other process that has the store open, or null. */
  readonly pid: number | null;
  readonly wasKilled: boolean;
  /** The records of the shard's actor. */
  readonly records: readonly StoredWrite[];
}

/** A record of the table `need`: a request that the shard has made. Its key is the request's id. */
export interface ShardRequest {
  readonly asked: { readonly need_type: string; readonly input: string; readonly caller?: string };
  readonly at: number;
  /** The number of times that it was assigned to a shard. */
  readonly fence: number;
  readonly tried: readonly Json[];
  readonly end: {
    readonly status: 'done' | 'failed';
    readonly detail?: string;
    readonly code?: string;
  } | null;
  /**
   * Where the migration has put it: in a fleet, with the hash of its user, or among the dead
   * letters of this store.
   */
  readonly migrated?: { readonly fleet: string | null; readonly user?: string };
}

type Description = Partial<Pick<ShardStore, 'name' | 'capabilities'>>;

/** `except` lists host ids that are no shards. `onError` is told of a store that cannot be read. */
export function readShardStores(
  home: string,
  onError: (error: unknown) => void,
  except: readonly string[] = [],
): ShardStore[] {
  const tables = ['shard', 'need', 'duty', 'entity', 'ended', 'migrated'].map(
    (table) => [SHARD_ACTOR, table] as const,
  );
  let hosts: readonly StoredHost[] | undefined;
  return namesIn(join(home, 'hosts')).flatMap((id) => {
    const path = join(home, 'hosts', id, 'store.db');
    if (except.includes(id) || !existsSync(path)) return [];
    try {
      const { realm: group, host, owner: pid, records } = readStore(path, tables);
      if (records.length === 0) return [];
      const { name = host, capabilities = [] } =
        tableOf<Description>({ records }, 'shard').get('self') ?? {};
      hosts ??= listHosts(home).hosts;
      const { label: ledger, wasKilled } = hosts.find((one) => one.id === id)!;
      return [
        {
          path,
          group,
          host,
          name,
          ledger,
          capabilities,
          pid: pid === process.pid ? null : pid,
          wasKilled,
          records,
        },
      ];
    } catch (error) {
      if (!(error instanceof EmptyStoreError)) onError(error);
      return [];
    }
  });
}

export function tableOf<T>({ records }: Pick<ShardStore, 'records'>, name: string): Map<string, T> {
  return new Map(
    records
      .filter(({ table }) => table === name)
      .map(({ key, value }) => [key, JSON.parse(value) as T]),
  );
}

/** The change that is in progress. A store can be open only once, also within a process. */
let lastChange: Promise<unknown> = Promise.resolve();

export function changeShardStore<T>(
  home: string,
  store: ShardStore,
  change: (closed: ClosedStore) => Promise<T>,
): Promise<T> {
  const done = lastChange.then(() =>
    withClosedStore(store.path, { path: witnessPath(home), name: store.ledger }, change),
  );
  lastChange = done.catch(() => {});
  return done;
}

/** A `value` of null deletes the record. */
export function recordWrite(
  actor: string,
  table: string,
  key: string,
  value: object | null,
): RecordWrite {
  return { actor, table, key, version: 1, value: value === null ? null : JSON.stringify(value) };
}

/**
 * The name under which shards negotiated a contract: `shop_intent_quote_v1` for
 * `shop.intent.quote.v1`.
 */
export function capabilityName(type: string): string {
  const name = type.replaceAll('-', '__').replaceAll('.', '_');
  if (name.length <= CAPABILITY_CHARS_MAX) return name;
  return `${name.slice(0, CAPABILITY_CHARS_MAX - DIGEST_CHARS - 1)}_${sha256Hex(type).slice(0, DIGEST_CHARS)}`;
}

/** An input or a result was stored as its JSON or, if it was large, as the name of a file. */
export function loadShardValue(home: string, text: string): unknown {
  const [, name, digest] = PAYLOAD_FILE.exec(text) ?? [];
  if (name === undefined) return JSON.parse(text);
  const path = join(home, 'shard-payloads', name);
  const json = readFileSync(path, 'utf8');
  if (hash('sha256', json) !== digest) {
    throw new StorageError(`${path} does not match its hash`, { code: 'blob-damaged' });
  }
  return JSON.parse(json);
}

/** The names of the shards that had a handler for a contract. */
export function findShardsOffering(home: string, type: string): string[] {
  const offering = readShardStores(home, () => {}).filter(({ capabilities }) =>
    capabilities.includes(capabilityName(type)),
  );
  return offering.map(({ name }) => name);
}
