/** The memories of a state directory, with and without a host name, found without opening them. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { memory } from '../../core/contracts/index.ts';
import { listHosts, type StoredHost } from '../../platform/home-hosts.ts';
import { hostId } from '../../platform/host-address.ts';
import { readStore } from '../../runtime/embedded/store/reading.ts';
import { hasMemory, MEMORY_REALM } from './location.ts';

export interface StoredMemory {
  /** The `host` option that opens it; null for the memory without one. */
  readonly host: string | null;
  readonly realm: string;
  /** Its name in `skein verify --all`. */
  readonly ledger: string;
  readonly store: string;
  /** The process that has it open, or null. */
  readonly pid: number | null;
  readonly isEncrypted: boolean;
}

/** The memory without a name comes first. */
export function listMemories(home: string): readonly StoredMemory[] {
  const directory = join(home, 'memory');
  if (!existsSync(directory)) return [];
  const unnamed = defaultName(home);
  const names = [...(unnamed === null ? [] : [unnamed]), ...hostNames(home)];
  const { hosts } = listHosts(home);
  return names.flatMap((name) =>
    hostsOf(name, hosts).map(({ realm, label, store, pid }) => {
      const isEncrypted = existsSync(join(directory, `${name}.keys`));
      return { host: name === unnamed ? null : name, realm, ledger: label, store, pid, isEncrypted };
    }),
  );
}

/** Another realm can have a host of the same name that is not a memory, such as the shard of a fleet. */
function hostsOf(name: string, hosts: readonly StoredHost[]): readonly StoredHost[] {
  const named = hosts.filter(({ realm, id }) => id === hostId(realm, name));
  if (named.length === 1) return named;
  return named.filter(
    ({ realm, store }) => realm === MEMORY_REALM || readStore(store, [[memory.MEMORY_ROOM, 'scope']]).records.length > 0,
  );
}

/** The names of the memories that were opened with `host`: each has a signing key, in its directory or among its encrypted keys. */
export function hostNames(home: string): readonly string[] {
  const directory = join(home, 'memory');
  const files = existsSync(directory) ? readdirSync(directory, { recursive: true, encoding: 'utf8' }) : [];
  const names = new Set(files.flatMap((file) => /^(.+)(?:\.keys|\/author\.seed)$/s.exec(file)?.[1] ?? []));
  names.delete(defaultName(home) ?? '');
  return [...names].toSorted();
}

function defaultName(home: string): string | null {
  return hasMemory(home) ? readFileSync(join(home, 'memory', 'host'), 'utf8').trim() : null;
}
