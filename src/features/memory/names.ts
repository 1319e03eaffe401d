/**
 * Derives the names and addresses of a memory's host and agent, and its passphrase, from its
 * options. None of this needs the memory's keys.
 */
import { randomBytes } from 'node:crypto';
import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { baseScopeName } from './core/sharing/access.ts';
import { createStateDirectory } from '../../runtime/embedded/state-directory.ts';
import { clusterPassphrase } from './cluster-key.ts';
import { MEMORY_REALM } from './location.ts';
import { hostAddress, hostId } from '../../platform/host-address.ts';
import { loadDataKey } from '../../runtime/embedded/store/encryption.ts';
import type { MemoryOptions } from './options.ts';

/** The host name of a memory within its state directory. */
export function memoryHostName({ home, host }: MemoryOptions): string {
  createStateDirectory(home);
  return host ?? readOrCreate(join(home, 'memory', 'host'), () => randomBytes(6).toString('hex'));
}

/**
 * Returns the memory's passphrase, or an empty string if it has none. The memory of an encrypted
 * fleet derives one from the fleet's data key. For a cluster node's replica, await
 * `unlockClusterKey` first.
 */
export function resolvePassphrase({ home, host = '', passphrase }: MemoryOptions): string {
  const fleet = host.startsWith('fleet-')
    ? join(home, 'hosts', hostId('flow', host.slice('fleet-'.length)))
    : null;
  return (
    passphrase ??
    clusterPassphrase({ home, host }) ??
    (process.env.SKEIN_MEMORY_KEY || (fleet && loadDataKey(fleet)?.derive('memory')) || '')
  );
}

export function memoryAddress(options: MemoryOptions): string {
  return hostAddress(options.realm ?? MEMORY_REALM, memoryHostName(options));
}

/** The name of an agent's private scope. */
export function privateScope(agent: string): string {
  return `agent/${agent.slice(agent.indexOf('/') + 1)}`;
}

/** Whether a scope is the private scope of a different agent. */
export function isOtherAgentsScope(agent: string, scope: string): boolean {
  return scope.startsWith('agent/') && baseScopeName(scope) !== privateScope(agent);
}

export function hostIdFromAddress(address: string): string {
  return address.slice(address.indexOf('/') + 1);
}

/** The agent that operates a memory. */
export function operatingAgent({ agent, realm }: MemoryOptions): string {
  return agent ?? personAgent(realm);
}

/** The agent address of the operating system's user. */
export function personAgent(realm: string = MEMORY_REALM): string {
  const name = userInfo().username.replaceAll(/[^\w.-]/g, '-');
  return `agent:${realm}/${name === '' ? 'person' : name}`;
}

/** Reads a small private file, creating it first if necessary. */
export function readOrCreate(path: string, make: () => string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    mkdirSync(join(path, '..'), { recursive: true, mode: 0o700 });
    const temporary = `${path}.${process.pid}`;
    writeFileSync(temporary, make(), { mode: 0o600 });
    try {
      linkSync(temporary, path); // atomic: two racing processes both read the winner's file
    } catch (linkError) {
      if ((linkError as NodeJS.ErrnoException).code !== 'EEXIST') throw linkError;
    } finally {
      rmSync(temporary);
    }
    return readFileSync(path, 'utf8').trim();
  }
}
