/**
 * Starts and stops the helper shards that autoscaling adds to take over capabilities from one shard, their "origin". A shard is a
 * long-lived worker process that offers capabilities to others.
 */
import type { fleet } from '../../core/contracts/index.ts';
import { HeldLease } from '../../core/host/held-lease.ts';
import type { Register } from '../../core/ports/index.ts';
import { isHaltScope } from '../../core/protocol/index.ts';
import { ActivityError } from '../../runtime/embedded/activity.ts';
import { leaseOptions } from './leases.ts';
import type { ShardSettings } from './options.ts';
import type { Shard, ShardOptions } from './types.ts';

const NAME_WAIT_MS = 5000; // how long to wait for the previous helper of the same name to close

export class Helpers {
  readonly #options: ShardOptions;
  readonly #settings: ShardSettings;
  readonly #openShard: (options: ShardOptions) => Promise<Shard>;
  readonly #open = new Set<Shard>();
  readonly #starting = new Set<Promise<void>>();

  constructor(options: ShardOptions, settings: ShardSettings, openShard: (options: ShardOptions) => Promise<Shard>) {
    const { onChange: _onChange, onActive: _onActive, offers: _offers, ...inherited } = options;
    this.#options = inherited;
    this.#settings = settings;
    this.#openShard = openShard;
  }

  /**
   * Starts a helper with the origin's handlers for `capabilities`. It uses the `start` function of the origin's options if there
   * is one, and otherwise opens the helper in this process. The helper has the access rules of its origin, and every halt of the
   * origin covers it. `closed` aborts when the origin closes.
   */
  async start({ name, kind, capabilities }: fleet.StartCall, register: Register, closed: AbortSignal): Promise<null> {
    // `room` has the options of the origin's actor, in which `me` is the origin's address.
    const { handlers, room, haltScopes } = this.#settings;
    const pickCapabilities = <T>(all: Iterable<readonly [string, T]>): Record<string, T> =>
      Object.fromEntries([...all].filter(([capability]) => capabilities.includes(capability)));
    const helper: ShardOptions = {
      ...this.#options,
      name,
      kind,
      work: pickCapabilities(handlers),
      requires: pickCapabilities(room.access?.requirements ?? []),
      haltScopes: haltScopes.filter(isHaltScope),
      origin: room.me,
    };
    if (this.#options.start !== undefined) {
      await this.#options.start(helper);
    } else {
      const started = this.#startHere(helper, register, closed);
      this.#starting.add(started);
      await started.finally(() => this.#starting.delete(started));
    }
    return null;
  }

  async retire(reason: string): Promise<void> {
    for (const helper of this.#open) await helper.retire(reason);
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#starting);
    for (const helper of this.#open) await helper.close();
  }

  /**
   * Opens a helper in this process. The helper runs only while it holds the lease on its name. A group of shards has a fixed set
   * of helper names, so these leases limit the number of helpers.
   */
  async #startHere(options: ShardOptions, register: Register, closed: AbortSignal): Promise<void> {
    closed.throwIfAborted();
    const { name, origin = '' } = options;
    const leaseAcquired = Promise.withResolvers<void>();
    let helper: Shard | null = null;
    const nameLease = new HeldLease({
      ...leaseOptions(register, `place/${name}`, origin),
      onHeld: () => leaseAcquired.resolve(),
      onLost: () => void helper?.close(),
    });
    const timeout = setTimeout(
      () => leaseAcquired.reject(new ActivityError(`helper ${name} is already running`, { retryable: true })),
      NAME_WAIT_MS,
    );
    const onClosed = (): void => leaseAcquired.reject(closed.reason);
    closed.addEventListener('abort', onClosed);
    try {
      await leaseAcquired.promise;
      const opened = (helper = await this.#openShard(options));
      this.#open.add(opened);
      void opened.closed.then(() => {
        this.#open.delete(opened);
        nameLease.release();
      });
    } catch (error) {
      nameLease.release();
      throw error;
    } finally {
      clearTimeout(timeout);
      closed.removeEventListener('abort', onClosed);
    }
  }
}
