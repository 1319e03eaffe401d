/** Renews a node's lease, and gives it up on the node's own clock before the database can consider it expired. */
import { messageOf } from '../../../core/kernel/index.ts';
import type { Queryable } from '../../../runtime/postgres/index.ts';
import { type NodeEntry, readRoster, type Roster, writeNode } from './roster.ts';
import type { FleetSettings } from './types.ts';

const INTERVAL_MS_MAX = 1000;
/** The rest of the lease period is the margin for stopping work, and for clocks that run at different rates. */
const USABLE = 0.8;

export interface HeartbeatOptions {
  /** A connection of its own, so that commits cannot hold up a renewal. */
  readonly database: Queryable;
  readonly fleet: FleetSettings;
  entry(): NodeEntry;
  /** `wasCutOff`: the renewal before it failed or came too late. */
  onRenewed(roster: Roster, wasCutOff: boolean): void;
  onLost(why: string): void;
  onRegained(): void;
  /** Another process has taken the node's name. No renewal follows. */
  onReplaced(): void;
}

export class Heartbeat {
  readonly #options: HeartbeatOptions;
  readonly #interval: NodeJS.Timeout;
  #expiry: NodeJS.Timeout | undefined;
  /** On the clock of `performance.now()`. */
  #validUntil = 0;
  #state: 'new' | 'held' | 'lost' | 'stopped' = 'new';
  #failure: string | null = null;
  #running: Promise<void> = Promise.resolve();
  #next: Promise<void> | null = null;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
    this.#interval = setInterval(() => void this.renew(), Math.min(INTERVAL_MS_MAX, options.fleet.leaseMs / 5));
  }

  get hasLease(): boolean {
    return performance.now() < this.#validUntil;
  }

  /** Why the last renewal failed; null if it did not. */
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

  /** Resolves when no renewal is in flight. */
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
    const validUntil = performance.now() + fleet.leaseMs * USABLE;
    let roster: Roster | null;
    try {
      roster = (await writeNode(database, fleet, options.entry())) ? await readRoster(database, fleet.name) : null;
    } catch (error) {
      this.#failure = messageOf(error);
      return;
    }
    if (isStopped()) return;
    if (roster === null) {
      void this.stop();
      return options.onReplaced();
    }
    if (!this.hasLease) this.#lose(); // after a pause, this answer can come before the timer
    if (performance.now() >= validUntil) return;
    const [wasLost, hadFailed] = [this.#state === 'lost', this.#failure !== null];
    [this.#state, this.#failure, this.#validUntil] = ['held', null, validUntil];
    clearTimeout(this.#expiry);
    this.#expiry = setTimeout(() => this.#lose(), validUntil - performance.now());
    if (wasLost) options.onRegained();
    options.onRenewed(roster, wasLost || hadFailed);
  }

  #lose(): void {
    if (this.#state !== 'held') return;
    [this.#state, this.#validUntil] = ['lost', 0];
    this.#options.onLost(this.#failure ?? 'the process was paused or overloaded, or PostgreSQL did not answer in time');
  }
}
