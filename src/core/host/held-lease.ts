/**
 * Acquires, renews and releases one lease in a coordination store. `LeaseContender` decides when to write or wait, and this class
 * does the I/O. It reports the loss of the lease at once, and competes again as soon as another holder releases it. A lease's
 * *term* is `ttlMs`. The caller supplies the time and the timers.
 *
 *   read ──▶ free? write ──▶ held ──renew after a third of the term──▶ held ──release──▶ free at once
 *                 ▲            └── no renewal succeeded for a term ──▶ lost, whatever the store says
 *     held by another: wait until it changes, or its term and grace period have ended
 */
import type { Millis } from '../kernel/index.ts';
import type { Register, Registered } from '../ports/index.ts';
import { LeaseContender, type SharedLease } from '../structures/lease-contender.ts';

const RETRY_MS: Millis = 200; // the delay after an error of the coordination store

export interface HeldLeaseOptions {
  readonly register: Register;
  readonly key: string;
  /** The holder's name, unique to this attempt. A restarted process uses a new name, and waits like any other contender. */
  readonly who: string;
  readonly ttlMs: Millis;
  /**
   * Extra time that contenders wait after a term has ended, so that the holder can stop. It must cover at least the clock drift
   * within one term.
   */
  readonly graceMs: Millis;
  /** Reads a monotonic clock. */
  readonly now: () => number;
  /** Calls back once, and never early. Returns a function that cancels the timer. */
  readonly after: (ms: Millis, run: () => void) => () => void;
  /** Called when the lease is acquired, with a fencing token that increases with every new holder. */
  readonly onHeld: (token: number) => void;
  readonly onLost: () => void;
}

export class HeldLease {
  readonly #options: HeldLeaseOptions;
  readonly #contender: LeaseContender;
  readonly #unwatch: () => void;
  #revision = 0;
  #isRequestPending = false;
  #isAbandoned = false;
  #held = false;
  /** Set once `release` was called. */
  #onReleased: (() => void) | null = null;
  #cancelStepTimer = noop;
  #cancelExpiryTimer = noop;

  constructor(options: HeldLeaseOptions) {
    const { register, key, who, ttlMs, graceMs } = options;
    this.#options = options;
    this.#contender = new LeaseContender(who, ttlMs, graceMs);

    this.#unwatch = register.watch(key, (change) => {
      if (this.#isAbandoned || change.key !== key || change.value === null) return;
      const isKnown = change.revision <= this.#revision;
      if (isKnown || this.#isRequestPending) return;

      this.#observeEntry({ ...change, value: change.value });
      if (!this.#held) this.#step();
    });

    this.#read();
  }

  /** The fencing token while the lease is certainly held, or null. */
  get token(): number | null {
    return this.#contender.token(this.#options.now());
  }

  /**
   * Releases the lease, or stops competing for it. Once `done` is called, another contender can acquire the lease. If the release
   * could not be written, the contender has to wait for the end of the term instead.
   */
  release(done: () => void = noop): void {
    if (this.#onReleased !== null) return done();
    this.#onReleased = done;
    this.#held = false;
    this.#cancelStepTimer();
    this.#cancelExpiryTimer();
    if (!this.#isRequestPending) this.#writeRelease();
  }

  /** Stops without releasing, as a crashed process does. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#cancelStepTimer();
    this.#cancelExpiryTimer();
    this.#unwatch();
  }

  #writeRelease(): void {
    this.#isRequestPending = true;
    this.#unwatch();
    const { register, key, now } = this.#options;
    const record = this.#contender.release(now());
    if (record === null) this.#onReleased!();
    else register.swap(key, this.#revision, JSON.stringify(record), () => this.#onReleased!());
  }

  #read(): void {
    const { register, key } = this.#options;
    this.#isRequestPending = true;
    register.read(key, (error, entry) => {
      if (!this.#finishRequest()) return;
      if (error !== null) return this.#scheduleStep(RETRY_MS);
      if (entry !== null) this.#observeEntry(entry);
      this.#step();
    });
  }

  /** Call when the store has answered. Returns false if the answer is no longer wanted. */
  #finishRequest(): boolean {
    if (this.#isAbandoned) return false;
    this.#isRequestPending = false;
    if (this.#onReleased === null) return true;
    this.#writeRelease();
    return false;
  }

  #step(): void {
    const { register, key, now } = this.#options;
    this.#cancelStepTimer();
    const requestedAt = now();
    const next = this.#contender.next(requestedAt);
    if (next.do === 'wait') return this.#scheduleStep(next.ms);

    this.#isRequestPending = true;
    register.swap(key, this.#revision, JSON.stringify(next.record), (error, swapped) => {
      if (!this.#isAbandoned && error === null && swapped!.ok) {
        this.#revision = swapped!.revision;
        this.#contender.wrote(next.record, now());
        this.#onLeaseWritten(requestedAt, next.record.token);
      }

      if (!this.#finishRequest()) return;
      if (error !== null) return this.#scheduleStep(RETRY_MS);
      if (!swapped!.ok && swapped!.current !== null) this.#observeEntry(swapped!.current);
      this.#step();
    });
  }

  /**
   * Call after a successful write. Sets the expiry timer, counting from the time at which the write was requested, and reports a
   * newly acquired lease.
   */
  #onLeaseWritten(requestedAt: number, token: number): void {
    const { ttlMs, now, after, onHeld, onLost } = this.#options;
    if (this.#onReleased !== null || this.token === null) return; // released, or the write took longer than the lease's term
    this.#cancelExpiryTimer();
    this.#cancelExpiryTimer = after(Math.max(1, requestedAt + ttlMs - now()), () => {
      this.#held = false;
      onLost();
    });
    if (this.#held) return;
    this.#held = true;
    onHeld(token);
  }

  #observeEntry({ value, revision }: Registered): void {
    this.#revision = revision;
    this.#contender.see(JSON.parse(value) as SharedLease, this.#options.now());
  }

  /**
   * Schedules the next step. A contender that does not hold the lease first rereads the store, because its view may be stale: the
   * holder may have renewed the lease, or a write that reported an error may have succeeded.
   */
  #scheduleStep(ms: Millis): void {
    this.#cancelStepTimer = this.#options.after(Math.max(1, ms), () => (this.#held ? this.#step() : this.#read()));
  }
}

function noop(): void {}
