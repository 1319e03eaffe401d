/**
 * The long-lived leases that a shard (a worker process) holds in the coordination store: their common timing, and the election of
 * the leader that runs autoscaling.
 */
import { randomUUID } from 'node:crypto';
import { fleet } from '../../core/contracts/index.ts';
import { HeldLease, type HeldLeaseOptions } from '../../core/host/held-lease.ts';
import type { OpenHost } from '../../platform/open-host.ts';
import type { Register } from '../../core/ports/index.ts';
import { callAt } from '../../runtime/embedded/clock.ts';

const LEAD_MS = 4000; // the longest time without a leader after a crash; not shorter, because each renewal is a synced write
const LEAD_GRACE_MS = 500;

export function leaseOptions(register: Register, key: string, holder: string): Omit<HeldLeaseOptions, 'onHeld' | 'onLost'> {
  const now = (): number => performance.now();
  const wait = (ms: number, run: () => void): (() => void) => callAt(now, now() + ms, run);
  return { register, key, who: `${holder} ${randomUUID()}`, ttlMs: LEAD_MS, graceMs: LEAD_GRACE_MS, now, after: wait };
}

/**
 * For each group of shards, the `contend` functions of its shards in this process. Only the first shard contends for the leader
 * lease. The shards of a process all die together, so further contenders would only add load.
 */
const candidates = new Map<string, (() => void)[]>();

/**
 * Contends for the leader lease, and notifies the shard's actor when it gains or loses it. Returns the function that withdraws.
 */
export function standForLeader(host: OpenHost, fleetId: string): () => Promise<void> {
  let token = 0;
  let lease: HeldLease | null = null;
  // Sending fails only if the host has closed, so the error is ignored.
  const notifyActor = (leads: boolean): void => void host.say(fleet.LeadIntent, { token, leads }).catch(() => {});
  const contend = (): void => {
    lease ??= new HeldLease({
      ...leaseOptions(host.register!, 'meta-loop', host.address),
      onHeld(held) {
        token = held;
        notifyActor(true);
      },
      onLost: () => notifyActor(false),
    });
  };
  const queue = candidates.get(fleetId) ?? [];
  candidates.set(fleetId, queue);
  if (queue.push(contend) === 1) contend();
  return async () => {
    await new Promise<void>((resolve) => (lease === null ? resolve() : lease.release(resolve)));
    queue.splice(queue.indexOf(contend), 1);
    if (queue.length === 0) candidates.delete(fleetId);
    queue[0]?.();
  };
}
