/**
 * Lists the memory stores of a state directory without opening them: the default store, and those
 * opened with a `host` name.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as memory from '../../core/contracts/memory.ts';
import { listHosts, type StoredHost } from '../../platform/stored-hosts.ts';
import { hostId } from '../../platform/host-address.ts';
import { readStore, withSnapshot } from '../../runtime/embedded/store/reading.ts';
import { hasMemory, MEMORY_REALM } from './location.ts';

export interface StoredMemory {
  /** The `host` option that opens it, or null for the default memory. */
  readonly host: string | null;
  readonly realm: string;
  /** The name of its ledger, as `skein verify --all` prints it. */
  readonly ledger: string;
  /** The path of its database file. */
  readonly store: string;
  /** The process that has it open, or null. */
  readonly pid: number | null;
  readonly isEncrypted: boolean;
}

/** Lists the stored memories, with the default one first. */
export function listMemories(home: string): readonly StoredMemory[] {
  const directory = join(home, 'memory');
  if (!existsSync(directory)) return [];
  const unnamed = defaultName(home);
  const names = [...(unnamed === null ? [] : [unnamed]), ...hostNames(home)];
  const { hosts } = listHosts(home);
  return names.flatMap((name) =>
    memoryHostsNamed(name, hosts).map(({ realm, label, store, pid }) => {
      const isEncrypted = existsSync(join(directory, `${name}.keys`));
      return {
        host: name === unnamed ? null : name,
        realm,
        ledger: label,
        store,
        pid,
        isEncrypted,
      };
    }),
  );
}

/**
 * A text that changes when something is learned, corrected or erased in a memory. Throws
 * `StoreError`.
 */
export function readMemoryVersion({ store }: StoredMemory): string {
  const query =
    "SELECT count(*) || '.' || total(octet_length(value)) AS version FROM main.record WHERE room = ?";
  return withSnapshot(store, (database) =>
    String(database.prepare(query).get(memory.MEMORY_ACTOR)!['version']),
  );
}

/**
 * Returns the stored hosts that are memories with this name. Another realm can have a host of the
 * same name that is not a memory, such as a fleet's shard.
 */
function memoryHostsNamed(name: string, hosts: readonly StoredHost[]): readonly StoredHost[] {
  const named = hosts.filter(({ realm, id }) => id === hostId(realm, name));
  if (named.length === 1) return named;
  return named.filter(
    ({ realm, store }) =>
      realm === MEMORY_REALM ||
      readStore(store, [[memory.MEMORY_ACTOR, 'scope']]).records.length > 0,
  );
}

/**
 * Returns the names of the memories that were opened with `host`. They are found by their signing
 * keys, in a seed file or an encrypted key file.
 */
export function hostNames(home: string): readonly string[] {
  const directory = join(home, 'memory');
  const files = existsSync(directory)
    ? readdirSync(directory, { recursive: true, encoding: 'utf8' })
    : [];
  const names = new Set(
    files.flatMap((file) => /^(.+)(?:\.keys|\/author\.seed)$/s.exec(file)?.[1] ?? []),
  );
  names.delete(defaultName(home) ?? '');
  return [...names].toSorted();
}

function defaultName(home: string): string | null {
  return hasMemory(home) ? readFileSync(join(home, 'memory', 'host'), 'utf8').trim() : null;
}
