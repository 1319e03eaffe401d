/**
 * Renews the lease that keeps a node in its cluster and lets it own partitions. If renewals fail,
 * the node gives the lease up by its own clock, before the database can consider it expired.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import type { Queryable } from '../../../runtime/postgres/index.ts';
import { type NodeEntry, readRoster, type Roster, writeNode } from './roster.ts';
import type { FleetSettings } from './types.ts';

const INTERVAL_MS_MAX = 1000;
/**
 * The fraction of the lease period that the node relies on. The rest is a margin for stopping work
 * and for clock drift.
 */
const USABLE_LEASE_FRACTION = 0.8;

export interface HeartbeatOptions {
  /** A dedicated connection, so that commits cannot delay a renewal. */
  readonly database: Queryable;
  readonly fleet: FleetSettings;
  entry(): NodeEntry;
  /** A rejection fails the renewal. */
  beforeRenewal?(): Promise<void> | undefined;
  /**
   * Called after each successful renewal with the roster, the current table of nodes and partition
   * owners. `wasCutOff` is true if the previous renewal failed or came too late.
   */
  onRenewed(roster: Roster, wasCutOff: boolean): void;
  onLost(why: string): void;
  onRegained(): void;
  /** Called if another process has taken the node's name. Renewals then stop. */
  onReplaced(): void;
}

export class Heartbeat {
  readonly #options: HeartbeatOptions;
  readonly #interval: NodeJS.Timeout;
  #expiry: NodeJS.Timeout | undefined;
  /** When the lease ends locally, as a `performance.now()` time. */
  #validUntil = 0;
  #state: 'new' | 'held' | 'lost' | 'stopped' = 'new';
  #failure: string | null = null;
  #running: Promise<void> = Promise.resolve();
  #next: Promise<void> | null = null;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
    this.#interval = setInterval(
      () => void this.renew(),
      Math.min(INTERVAL_MS_MAX, options.fleet.leaseMs / 5),
    );
  }

  get hasLease(): boolean {
    return performance.now() < this.#validUntil;
  }

  /** The error message of the last renewal, or null if it succeeded. */
  get failure(): string | null {
    return this.#failure;
  }

  /** Resolves after a renewal that started after this call, whether it succeeded or not. */
  renew(): Promise<void> {
    return (this.#next ??= this.#running.then(() => {
      this.#next = null;
      return (this.#running = this.#renew());
    }));
  }

  /** Stops renewing. Resolves when no renewal is in flight. */
  stop(): Promise<void> {
    this.#state = 'stopped';
    this.#validUntil = 0;
    clearInterval(this.#interval);
    clearTimeout(this.#expiry);
    return this.#running;
  }

  async #renew(): Promise<void> {
    const options = this.#options;
    const { database, fleet } = options;
    const isStopped = (): boolean => this.#state === 'stopped';
    if (isStopped()) return;
    const validUntil = performance.now() + fleet.leaseMs * USABLE_LEASE_FRACTION;
    let roster: Roster | null;
    try {
      await options.beforeRenewal?.();
      roster = (await writeNode(database, fleet, options.entry()))
        ? await readRoster(database, fleet.name)
        : null;
    } catch (error) {
      this.#failure = errorMessage(error);
      return;
    }
    if (isStopped()) return;
    if (roster === null) {
      void this.stop();
      return options.onReplaced();
    }
    // After a process pause, this reply can arrive before the expiry timer fires.
    if (!this.hasLease) this.#lose();
    if (performance.now() >= validUntil) return;
    const wasLost = this.#state === 'lost';
    const hadFailed = this.#failure !== null;
    this.#state = 'held';
    this.#failure = null;
    this.#validUntil = validUntil;
    clearTimeout(this.#expiry);
    this.#expiry = setTimeout(() => this.#lose(), validUntil - performance.now());
    if (wasLost) options.onRegained();
    options.onRenewed(roster, wasLost || hadFailed);
  }

  #lose(): void {
    if (this.#state !== 'held') return;
    this.#state = 'lost';
    this.#validUntil = 0;
    this.#options.onLost(
      this.#failure ?? 'the process was paused or overloaded, or PostgreSQL did not answer in time',
    );
  }
}
