/**
 * Makes the running instances of one agent replicate each other's memory. Each host announces
 * itself in the shared coordination store. When it sees another host's announcement for the same
 * agent, it lets that host replicate (`letHold`) the agent's scope and the scope `universal`. The
 * host of another agent replicates `universal` for as long as both are members of a federation.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { hex, errorMessage } from '../../../core/kernel/index.ts';
import { warn } from '../../../platform/callbacks.ts';
import type { RecordSource, Register } from '../../../core/ports/index.ts';
import { eachRecord, getRecord } from '../../../core/ports/record-source.ts';
import { fellowReaders, SCOPE_TABLE } from '../core/sharing/access.ts';
import type { Memory } from '../client/client.ts';
import { MemoryRefused } from '../errors.ts';
import { hostIdFromAddress, privateScope } from '../names.ts';
import type { MemoryOptions } from '../options.ts';

const PREFIX = 'memory/instance/';
const REFRESH_MS = 1000;

interface Announcement {
  /** A hash of the agent's name, because the coordination store is not encrypted. */
  readonly agent: string;
  readonly address: string;
  readonly key: string;
  readonly region: string | null;
  /**
   * The public keys of the other hosts whose operations this host holds, which an instance must
   * accept in order to sync with it. There are two lists: for the agent's scope, and for
   * `universal`.
   */
  readonly authors: readonly (readonly string[])[];
}

/**
 * Announces this host and watches for other instances. Once the announcement is written, it
 * resolves with a function that stops watching.
 */
export async function followInstances(
  memory: Memory,
  register: Register,
  records: RecordSource,
  { home, config, nats }: MemoryOptions,
  sharesPrivateScope: boolean,
): Promise<() => void> {
  const { address, keys } = memory.identity;
  const scopes = [privateScope(memory.agent), 'universal'];
  const own = {
    agent: createHash('sha256').update(memory.agent).digest('hex'),
    address,
    key: hex(keys.publicKey),
    region: config?.region ?? null,
  };
  let announced = '';
  let isStopped = false;
  let queue: Promise<void> = Promise.resolve();
  const enqueue = (task: () => Promise<void>): Promise<void> =>
    (queue = queue
      .then(() => (isStopped ? undefined : task()))
      .catch((error: unknown) => {
        if (!isStopped) {
          warn(
            `the memory of ${memory.agent} cannot sync with its other instances: ${errorMessage(error)}`,
          );
        }
      }));

  const announce = async (): Promise<void> => {
    const authors = scopes.map((scope) => {
      const { replicas = [], authors: others = [] } = getRecord(records, SCOPE_TABLE, scope) ?? {};
      return [...new Set([...replicas.map(({ key }) => key), ...others])].toSorted();
    });
    const value = JSON.stringify({ ...own, authors } satisfies Announcement);
    if (value !== announced && (await put(register, PREFIX + hostIdFromAddress(address), value))) {
      announced = value;
    }
  };

  const addReplica = async (other: Announcement): Promise<void> => {
    if (nats === undefined && !existsSync(join(home, 'hosts', hostIdFromAddress(other.address)))) {
      return;
    } // that host's directory was deleted
    const isInstance = other.agent === own.agent;
    for (const scope of isInstance && sharesPrivateScope ? scopes : ['universal']) {
      const authors = [other.key, ...(other.authors[scopes.indexOf(scope)] ?? [])];
      const added = isInstance
        ? memory.letHold(scope, other, { authors })
        : memory.addFederatedReplica(other, authors);
      await added.catch((error: unknown) => {
        // Skip a scope that a region restriction or a policy keeps from the other instance. The
        // ledger records why.
        if (!(error instanceof MemoryRefused && ['region', 'denied'].includes(error.reason))) {
          throw error;
        }
      });
    }
  };

  // The memory's actor removes these replicas again, in the commit that ends a membership.
  const otherAgents = new Map<string, Announcement>();
  const followFederations = async (): Promise<void> => {
    if (otherAgents.size === 0) return;
    const federations = [...eachRecord(records, SCOPE_TABLE, 'control/')];
    const readers = new Set(
      federations.flatMap(({ value }) => fellowReaders(value.members ?? [], own.key)),
    );
    for (const other of otherAgents.values()) if (readers.has(other.key)) await addReplica(other);
  };

  const unwatch = register.watch(PREFIX, ({ value }) => {
    if (value === null) return;
    void enqueue(async () => {
      const other = JSON.parse(value) as Announcement;
      if (other.agent !== own.agent) otherAgents.set(other.address, other);
      else if (other.address !== address) await addReplica(other);
    });
  });
  // Announce again periodically, because a sync with a third replica adds authors that the other
  // instances must accept too.
  const timer = setInterval(
    () => void enqueue(() => followFederations().then(announce)),
    REFRESH_MS,
  ).unref();
  await enqueue(announce);
  await enqueue(followFederations); // after the hosts that the watch has reported so far
  return () => {
    isStopped = true;
    clearInterval(timer);
    unwatch();
  };
}

/** Writes a key by compare-and-swap. Returns false if it was changed concurrently. */
function put(register: Register, key: string, value: string): Promise<boolean> {
  return new Promise((resolve, reject) =>
    register.read(key, (error, entry) => {
      if (error !== null) return reject(error);
      if (entry?.value === value) return resolve(true);
      register.swap(key, entry?.revision ?? 0, value, (failed, swapped) =>
        failed === null ? resolve(swapped?.ok === true) : reject(failed),
      );
    }),
  );
}
