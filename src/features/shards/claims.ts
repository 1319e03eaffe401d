/** Who acts on something holds its claim first, and acts no longer than he holds it: a lease in the register that all hosts of a home share. */
import { HeldLease } from '../../core/host/index.ts';
import type { Register } from '../../core/ports/index.ts';
import { ActivityError, callAt } from '../../runtime/embedded/index.ts';

export interface Claiming {
  readonly register: Register;
  readonly entity: string;
  /** Of this one attempt: the one before it may still be stopping, under the same work. */
  readonly who: string;
  /** Renewed each third of it; a handler that is told to stop has half of it more. */
  readonly leaseMs: number;
  readonly signal: AbortSignal;
  /** The shard is gone: nothing is renewed or given back any more. */
  readonly closed: AbortSignal;
}

/**
 * Waits for the claim, acts, and gives it back when the act has ended. The signal of the act says that it has to: nobody wants it any more,
 * or the claim is lost. An act that goes on all the same keeps others waiting; one that lost its claim does not count.
 */
export async function underClaim<T>(
  { register, entity, who, leaseMs, signal, closed }: Claiming,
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
