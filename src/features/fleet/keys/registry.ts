/**
 * The registry of the public keys of a fleet's members and external agents. Each process has all of
 * it in memory, so that checking a signature needs no I/O. In a cluster it follows the database: at
 * each lease renewal, and when another node asks. It also carries the mesh's routing rules and
 * calibrations to every node.
 */
import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import { errorMessage, type Json, SkeinError, StorageError } from '../../../core/kernel/index.ts';
import type { ClusterNode } from '../cluster/types.ts';
import type { Calibration } from '../mesh/routing/routing-types.ts';
import type { RevokedKey } from '../mesh/types.ts';
import { partitionDirectory } from '../names.ts';
import type { FleetDefinition } from '../types.ts';
import { enrolmentId } from './enrolments.ts';
import { KeyFile } from './key-file.ts';
import { type KeyRow, type KeyRowStore, rowsOf } from './key-rows.ts';
import { KeyChange, type KeyRefusal, KeyState } from './key-state.ts';
import type { VerifiedKey } from './verify.ts';

/** Twice the time after which a client rotates its key, so that no key in use is forgotten. */
const KEEP_MS_MIN = 60 * 86_400_000;
const PRUNE_EVERY_MS = 3_600_000;

export type RegistryCluster = Pick<
  ClusterNode,
  'name' | 'fleet' | 'database' | 'view' | 'ask' | 'serve' | 'onRenewed'
>;

export interface RegistryOptions {
  readonly definition: Pick<FleetDefinition, 'name' | 'retention'>;
  readonly home: string;
  readonly cluster?: RegistryCluster | undefined;
  /** Writes a ledger entry, once for each idempotency key. Resolves once it is durable. */
  readonly record: (entry: Json, idempotencyKey: string) => Promise<void>;
}

/**
 * Receives the names whose key or quarantine has changed, and the keys that were rotated or
 * revoked.
 */
export type RegistryListener = (names: readonly string[], keys: readonly string[]) => void;

interface Request extends PromiseWithResolvers<unknown> {
  /** Null for a request that only reads. */
  readonly change: ((change: KeyChange) => unknown) | null;
}

export class KeyRegistry {
  readonly state: KeyState = new KeyState();
  onCalibration: ((calibration: Calibration) => void) | undefined;
  readonly #options: RegistryOptions;
  readonly #store: KeyRowStore;
  readonly #listeners: RegistryListener[] = [];
  readonly #stops: (() => void)[] = [];
  readonly #closed = new AbortController();
  readonly #queue: Request[] = [];
  #running: Promise<void> | null = null;
  #prunedAt = -Infinity;
  #calibrationId = '';

  private constructor(options: RegistryOptions, store: KeyRowStore) {
    this.#options = options;
    this.#store = store;
  }

  static async open(options: RegistryOptions): Promise<KeyRegistry> {
    const { cluster } = options;
    const registry = new KeyRegistry(options, await openStore(options));
    const rows = await registry.#store.read();
    registry.#apply(rows);
    if (cluster !== undefined) {
      registry.#stops.push(
        cluster.serve({ 'member-keys': async () => (await registry.refresh(), { ok: true }) }),
        // The node reports an outage of the database itself, and loses its lease if it lasts.
        cluster.onRenewed(() => void registry.refresh().catch(() => {})),
      );
    }
    registry.#recordEntries(rows);
    return registry;
  }

  onChange(listener: RegistryListener): void {
    this.#listeners.push(listener);
  }

  /** Resolves once `state` has every change that was stored before the call. */
  async refresh(): Promise<void> {
    await this.#request(null);
  }

  /** Applies the rotations that lead to a key. Resolves with why the key is refused, or null. */
  async identify(verified: VerifiedKey): Promise<KeyRefusal | null> {
    await this.refresh();
    if (this.state.unrotated(verified).length === 0) return this.state.refuseKey(verified);
    return this.#request((change) => change.rotate(verified));
  }

  /** Registers a key for names (see `KeyChange.register`). Resolves with those that are refused. */
  async register(
    ...args: Parameters<KeyChange['register']>
  ): Promise<ReadonlyMap<string, KeyRefusal>> {
    const [{ key }, names, , , enrolment] = args;
    const id = enrolment && enrolmentId(enrolment);
    const isCurrent = (name: string): boolean => {
      const row = this.state.names.get(name);
      return (
        row?.key === key &&
        (id === undefined || (row.enrolment === id && this.state.enrolments.rows.has(id)))
      );
    };
    const isRegistered = !this.state.ended.has(key) && names.every(isCurrent);
    return isRegistered ? new Map() : this.#request((change) => change.register(...args));
  }

  async registerFunction(
    name: string,
    declared: Parameters<KeyChange['registerFunction']>[2],
  ): Promise<void> {
    await this.#request((change) =>
      change.registerFunction(name, `function:${randomUUID()}`, declared),
    );
    await this.#notifyNodes();
  }

  async revoke(targets: readonly string[]): Promise<RevokedKey[]> {
    const revoked = await this.#request((change) => change.revoke(targets));
    await this.#notifyNodes();
    return revoked;
  }

  /** Quarantines those of the names that have a key, on every node. */
  async quarantine(names: readonly string[], reason: string): Promise<void> {
    await this.refresh();
    if (!names.some((name) => this.state.names.has(name))) return;
    await this.#request((change) => change.quarantine(names, reason));
    await this.#notifyNodes();
  }

  /** Ends the quarantine of these names, by default of all. Resolves with those that had one. */
  async heal(names: readonly string[] | undefined): Promise<string[]> {
    await this.refresh();
    if (this.quarantined().length === 0) return [];
    const healed = await this.#request((change) =>
      change.quarantine(names ?? this.quarantined(), null),
    );
    await this.#notifyNodes();
    return healed;
  }

  /** Stores a change, and waits until the other nodes have read it. */
  async publish(change: (change: KeyChange) => void): Promise<void> {
    await this.#request(change);
    await this.#notifyNodes();
  }

  quarantined(): string[] {
    return [...this.state.names].flatMap(([name, { quarantine }]) =>
      quarantine === undefined ? [] : [name],
    );
  }

  async close(): Promise<void> {
    for (const stop of this.#stops.splice(0)) stop();
    this.#closed.abort(
      new SkeinError('closed', `the fleet ${this.#options.definition.name} is closed`),
    );
    await this.#running;
  }

  /** Runs one batch at a time, so that many members that join together share a transaction. */
  #request<T>(change: ((change: KeyChange) => T) | null): Promise<T> {
    if (this.#closed.signal.aborted) return Promise.reject(this.#closed.signal.reason as Error);
    const request = { ...Promise.withResolvers<unknown>(), change };
    this.#queue.push(request);
    this.#running ??= (async (): Promise<void> => {
      while (this.#queue.length > 0) await this.#runBatch(this.#queue.splice(0));
      this.#running = null;
    })();
    return request.promise as Promise<T>;
  }

  async #runBatch(batch: readonly Request[]): Promise<void> {
    const results = new Map<Request, unknown>();
    let rows: readonly KeyRow[] = [];
    const decide = (unread: readonly KeyRow[]): readonly KeyRow[] => {
      this.#apply(unread);
      const change = new KeyChange(this.state, Date.now(), this.#options.cluster?.name);
      this.#prune(change);
      for (const request of batch) {
        try {
          results.set(request, request.change?.(change));
        } catch (error) {
          request.reject(error);
        }
      }
      // The entries are stored with the change, so that a crash cannot lose them.
      for (const entry of change.entries) change.put(`entry/${randomUUID()}`, entry);
      change.undo(); // nothing is in force until it is durable
      return (rows = [...change.rows]);
    };
    try {
      if (batch.every(({ change }) => change === null)) this.#apply(await this.#store.read());
      else await this.#store.write(decide);
      this.#apply(rows);
      this.#recordEntries(rows);
      for (const request of batch) request.resolve(results.get(request));
    } catch (error) {
      for (const { reject } of batch) {
        reject(new StorageError(`the key registry is unavailable: ${errorMessage(error)}`));
      }
    }
  }

  #prune(change: KeyChange): void {
    const { retention } = this.#options.definition;
    if (performance.now() - this.#prunedAt < PRUNE_EVERY_MS) return;
    this.#prunedAt = performance.now();
    if (retention !== undefined) change.prune(Math.max(KEEP_MS_MIN, retention.maxAgeMs));
    change.pruneEnrolments();
  }

  #apply(rows: readonly KeyRow[]): void {
    for (const row of rows) this.state.apply(row);
    const subjects = (prefix: string): string[] =>
      rows.flatMap(([id]) => (id.startsWith(prefix) ? id.slice(prefix.length) : []));
    for (const calibration of rowsOf('calibration', rows).values()) {
      // A node reads its own writes again.
      if (calibration.id !== this.#calibrationId) this.onCalibration?.(calibration);
      this.#calibrationId = calibration.id;
    }
    const names = subjects('name/');
    const keys = subjects('key/');
    if (names.length + keys.length > 0) {
      for (const listener of this.#listeners) listener(names, keys);
    }
  }

  /**
   * Writes the pending entries among `rows` to the ledger, and deletes them. What fails is left for
   * the next start.
   */
  #recordEntries(rows: readonly KeyRow[]): void {
    for (const [uuid, entry] of rowsOf('entry', rows)) {
      this.#options
        .record(entry, `entry/${uuid}`)
        .then(() => this.#request((change) => change.put(`entry/${uuid}`, null)))
        .catch(() => {});
    }
  }

  /**
   * Waits until the other nodes have read the registry. One that does not answer reads it at its
   * next lease renewal.
   */
  async #notifyNodes(): Promise<void> {
    const { cluster } = this.#options;
    if (cluster === undefined) return;
    const others = cluster.view.nodes.filter(
      ({ name, state }) => name !== cluster.name && state !== 'dead',
    );
    const limits = { timeoutMs: cluster.fleet.leaseMs, signal: this.#closed.signal };
    await Promise.allSettled(
      others.map(({ name }) => cluster.ask({ node: name }, { verb: 'member-keys' }, limits)),
    );
  }
}

async function openStore({
  definition: { name },
  home,
  cluster,
}: RegistryOptions): Promise<KeyRowStore> {
  if (cluster === undefined) return new KeyFile(partitionDirectory(home, name, 0));
  const [{ KeyTable }, { recordPath }] = await Promise.all([
    import('./key-table.ts'),
    import('../cluster/node-record.ts'),
  ]);
  return KeyTable.open(cluster.database, name, new KeyFile(dirname(recordPath(home, name))));
}
