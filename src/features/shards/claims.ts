/**
 * Mutual exclusion for shard handlers that work on the same entity, which is an id that a request names. A handler first acquires
 * the entity's claim, a lease in the coordination store that all hosts of a state directory share, and may act only while it
 * holds that lease.
 */
import { HeldLease } from '../../core/host/held-lease.ts';
import type { Register } from '../../core/ports/index.ts';
import { ActivityError } from '../../runtime/embedded/activity.ts';
import { callAt } from '../../runtime/embedded/clock.ts';

export interface ClaimOptions {
  readonly register: Register;
  readonly entity: string;
  /** The holder's id. It is unique to this attempt, because an earlier attempt at the same request may still be stopping. */
  readonly who: string;
  /**
   * The lease's duration. It is renewed every third of this time. If renewal fails, the handler is aborted and has half of this
   * time to stop.
   */
  readonly leaseMs: number;
  readonly signal: AbortSignal;
  /** Aborted when the shard closes. The lease is then neither renewed nor released. */
  readonly closed: AbortSignal;
}

/**
 * Waits for the claim, runs `act` with the claim's fencing token, and releases the claim when `act` ends. The signal passed to
 * `act` aborts if the request is cancelled or the claim is lost. If `act` ignores a cancellation, other handlers keep waiting. If
 * the claim was lost, the result of `act` is discarded and the call rejects.
 */
export async function underClaim<T>(
  { register, entity, who, leaseMs, signal, closed }: ClaimOptions,
  act: (token: number, signal: AbortSignal) => T | Promise<T>,
): Promise<T> {
  const lost = new AbortController();
  const now = (): number => performance.now();
  const held = Promise.withResolvers<number>();
  const lease = new HeldLease({
    register,
    key: `claim/${entity}`,
    who,
    ttlMs: leaseMs,
    graceMs: Math.ceil(leaseMs / 2),
    now,
    after: (ms, run) => callAt(now, now() + ms, run),
    onHeld: held.resolve,
    onLost: () => lost.abort(new ActivityError(`the lease on ${entity} was lost: it could not be renewed`, { retryable: true })),
  });
  const abandon = (): void => lease.abandon();
  closed.addEventListener('abort', abandon, { once: true });
  const stop = AbortSignal.any([signal, lost.signal]);
  try {
    stop.addEventListener('abort', () => held.reject(stop.reason), { once: true });
    const result = await act(await held.promise, stop);
    lost.signal.throwIfAborted();
    return result;
  } finally {
    if (!closed.aborted) lease.release(() => closed.removeEventListener('abort', abandon));
  }
}
