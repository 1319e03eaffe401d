/**
 * Decides whether a shard (a long-lived worker process) may act. Its mode is `halted`, `standby` or `active`.
 *
 * A shard may have a "role": a name under which only one shard acts at a time. The shard that holds the role's lease in the
 * coordination store is `active`, and the others with that role are on `standby`. A "term" is one uninterrupted period of
 * holding the lease, and `roleFence` is the lease's fencing token. A shard without a role is `active` unless a halt covers it.
 *
 * This file sends the mode to the shard's actor, runs `onActive` while the mode is `active`, and aborts handlers when a term
 * ends.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as after } from 'node:timers/promises';
import { fleet } from '../../core/contracts/index.ts';
import { HeldLease } from '../../core/host/held-lease.ts';
import type { OpenHost } from '../../platform/open-host.ts';
import type { Registered } from '../../core/ports/index.ts';
import { InterruptedError } from '../../runtime/embedded/activity.ts';
import type { SharedLease } from '../../core/structures/index.ts';
import { type HaltState, watchHaltState } from './halt-state.ts';
import { leaseOptions } from './leases.ts';

const STOPPING_MS = 200; // how long `close` waits for handlers; if they take longer, the role is kept until its lease expires
const POLL_MS = 10;
const RETRY_MS = 1000;

export interface ActivationOptions {
  readonly host: OpenHost;
  readonly home: string;
  readonly haltScopes: readonly string[];
  readonly role: string | undefined;
  readonly leaseMs: number;
  /** Called each time the shard becomes active. `signal` aborts when it stops being active. Must not reject. */
  readonly onActive: (signal: AbortSignal, roleFence: number | null) => Promise<void>;
}

export class Activation {
  readonly #options: ActivationOptions;
  readonly #halts: HaltState;
  #lease: HeldLease | null = null;
  /** The current term. It is aborted when the role is lost, and null while the role is not held. */
  #term: AbortController | null = null;
  /** Aborted when the mode stops being `active`. */
  #active: AbortController | null = null;
  #mode: fleet.Mode | null = null;
  /** Handlers and `onActive` calls that have not returned. */
  #running = 0;
  #isStarted = false;
  #isClosed = false;

  constructor(options: ActivationOptions) {
    this.#options = options;
    this.#halts = watchHaltState(options.home, options.haltScopes, () => this.refresh());
  }

  /** Whether the shard may act now. The lease's `token` is null while the lease is not held. */
  get isActive(): boolean {
    return this.#mode === 'active' && !this.#isClosed && this.#lease?.token !== null;
  }

  /**
   * Tries to acquire the role, and resolves once this or another shard holds it. Waiting ensures that the shard that opens first
   * is the active one.
   */
  async start(): Promise<void> {
    const { host, role, leaseMs } = this.#options;
    if (role !== undefined) {
      const key = `role/${role}`;
      this.#lease = new HeldLease({
        ...leaseOptions(host.register!, key, host.address),
        ttlMs: leaseMs,
        graceMs: Math.ceil(leaseMs / 2),
        onHeld: () => this.#setTerm(new AbortController()),
        onLost: () => this.#setTerm(null),
      });
      const until = performance.now() + leaseMs;
      while (this.#term === null && performance.now() < until && !(await isHeld(host, key))) await after(POLL_MS);
    }
    this.#isStarted = true;
    this.refresh();
  }

  /** Recomputes the mode from the halts and the lease. Messages sent to the actor after this call arrive after the new mode. */
  refresh(): void {
    if (!this.#isStarted || this.#isClosed) return;
    const isStandby = this.#lease !== null && this.#term === null;
    const mode = this.#halts.isHalted() ? 'halted' : isStandby ? 'standby' : 'active';
    if (mode === this.#mode) return;
    this.#mode = mode;
    this.announce();
    this.#active?.abort();
    this.#active = mode === 'active' ? new AbortController() : null;
    const signal = this.#active?.signal;
    if (signal !== undefined) void this.#trackRunning(() => this.#options.onActive(signal, this.#lease?.token ?? null));
  }

  /** Sends the mode to the actor. Call it also after the actor was reloaded, since the mode is not stored. */
  announce(): void {
    const mode = this.#mode;
    if (mode === null || this.#isClosed) return;
    this.#options.host.say(fleet.ModeIntent, { mode }).then(
      () => mode !== this.#mode && this.announce(), // the mode changed meanwhile, and this older message may have arrived last
      () => setTimeout(() => this.announce(), RETRY_MS).unref(),
    );
  }

  /** Runs a handler under the role. Rejects with `InterruptedError` unless the lease was held from its start to its end. */
  async underRole<T>(signal: AbortSignal, handler: (signal: AbortSignal, roleFence: number | null) => Promise<T>): Promise<T> {
    const lease = this.#lease;
    const term = this.#term;
    if (lease === null) return handler(signal, null);
    const { token } = lease;
    const lostError = new InterruptedError(`this shard does not hold the role ${this.#options.role}`);
    if (term === null || token === null) throw lostError;
    return this.#trackRunning(() => handler(AbortSignal.any([signal, term.signal]), token)).finally(() => {
      if (term.signal.aborted || lease.token !== token) throw lostError;
    });
  }

  /** Stops the running handlers, and releases the role if they return in time. */
  async close(): Promise<void> {
    const lease = this.#lease;
    if (lease !== null) this.#setTerm(null);
    this.#isClosed = true;
    this.#halts.close();
    this.#active?.abort();
    if (lease === null) return;
    const until = performance.now() + STOPPING_MS;
    while (!this.#isIdle && performance.now() < until) await after(POLL_MS);
    if (this.#isIdle) await new Promise<void>((resolve) => lease.release(resolve));
    else lease.abandon();
  }

  get #isIdle(): boolean {
    return this.#running === 0;
  }

  #setTerm(term: AbortController | null): void {
    if (this.#isClosed) return;
    this.#term?.abort();
    this.#term = term;
    if (term !== null) setMaxListeners(0, term.signal);
    this.refresh();
  }

  async #trackRunning<T>(handler: () => Promise<T>): Promise<T> {
    this.#running += 1;
    try {
      return await handler();
    } finally {
      this.#running -= 1;
    }
  }
}

/** Whether any shard holds the lease `key`. */
async function isHeld({ register }: OpenHost, key: string): Promise<boolean> {
  const entry = await new Promise<Registered | null>((resolve) => register!.read(key, (_error, found) => resolve(found)));
  return entry !== null && (JSON.parse(entry.value) as SharedLease).holder !== null;
}
