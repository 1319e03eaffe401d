/**
 * Simulates halts. `SimHaltRegister` is the fleet's shared log of halt orders (`HaltRecord`), and
 * `SimHalt` is one host's view of it. An order becomes durable after one delay and reaches each
 * host after another, unless a network partition has cut that host off.
 *
 * A host starts effects only while it has a permission lease, so a host that is cut off soon stops.
 * Leases renew twice a second. No renewal event is scheduled, however: `lease` computes the last
 * one on demand, so that an idle fleet generates no events.
 */
import type { Millis, MonotonicMillis, Random } from '../../core/kernel/index.ts';
import type { Halt, HaltRecord, PermissionLease } from '../../core/ports/index.ts';

export const LEASE_MS: Millis = 2000;
const RENEWAL_MS: Millis = 500;

export interface SimHaltOptions {
  readonly timeline: { readonly now: Millis; after(delay: Millis, run: () => void): unknown };
  readonly random: Random;
  /** The longest time for a record to become durable, and again for it to reach a host. */
  readonly delayMax?: () => Millis;
}

interface Durable {
  readonly record: HaltRecord;
  readonly at: Millis;
}

export class SimHaltRegister {
  readonly #options: SimHaltOptions;
  readonly #durable: Durable[] = [];
  readonly #subscribers: ((record: HaltRecord) => void)[] = [];

  constructor(options: SimHaltOptions) {
    this.#options = options;
  }

  /** The records in the order in which they became durable. */
  get records(): readonly HaltRecord[] {
    return this.#durable.map(({ record }) => record);
  }

  /** Creates the halt port of one host. `monotonic` is that host's clock. */
  port(monotonic: () => MonotonicMillis): SimHalt {
    const halt = new SimHalt(this, this.#options, monotonic);
    this.#subscribers.push((record) => this.#later(() => halt.deliver(record)));
    return halt;
  }

  append(record: HaltRecord, done: (error: Error | null) => void): void {
    this.#later(() => {
      this.#durable.push({ record, at: this.#options.timeline.now });
      for (const deliver of this.#subscribers) deliver(record);
      done(null);
    });
  }

  /** Returns the highest epoch of the orders that were durable at `time`. */
  epochAt(time: Millis): number {
    return this.#durable.reduce(
      (epoch, { record, at }) => (at <= time ? Math.max(epoch, record.epoch) : epoch),
      0,
    );
  }

  #later(action: () => void): void {
    const { timeline, random, delayMax } = this.#options;
    timeline.after(1 + random.below((delayMax?.() ?? 0) + 1), action);
  }
}

export class SimHalt implements Halt {
  readonly #register: SimHaltRegister;
  readonly #timeline: SimHaltOptions['timeline'];
  readonly #monotonic: () => MonotonicMillis;
  readonly #listeners: ((record: HaltRecord) => void)[] = [];
  #partitionedAt: Millis | null = null;

  constructor(
    register: SimHaltRegister,
    { timeline }: SimHaltOptions,
    monotonic: () => MonotonicMillis,
  ) {
    this.#register = register;
    this.#timeline = timeline;
    this.#monotonic = monotonic;
  }

  /**
   * Cuts the host off, as a network partition would. It receives no halt orders and no lease
   * renewals until `heal`.
   */
  partition(): void {
    this.#partitionedAt ??= this.#timeline.now;
  }

  heal(): void {
    this.#partitionedAt = null;
  }

  deliver(record: HaltRecord): void {
    if (this.#partitionedAt === null) for (const listener of this.#listeners) listener(record);
  }

  read(done: (error: Error | null, records: readonly HaltRecord[]) => void): void {
    this.#timeline.after(1, () => {
      if (this.#partitionedAt === null) done(null, this.#register.records);
      else done(new Error('the holder of the halt record cannot be reached'), []);
    });
  }

  append(record: HaltRecord, done: (error: Error | null) => void): void {
    this.#register.append(record, done);
  }

  onRecord(listener: (record: HaltRecord) => void): void {
    this.#listeners.push(listener);
  }

  /**
   * Returns the lease from the last renewal that reached this host, with its end on the host's
   * monotonic clock.
   */
  lease(): PermissionLease | null {
    const { now } = this.#timeline;
    const renewed = Math.floor((this.#partitionedAt ?? now) / RENEWAL_MS) * RENEWAL_MS;
    return {
      until: this.#monotonic() + renewed + LEASE_MS - now,
      epoch: this.#register.epochAt(renewed),
    };
  }
}
