/** The leases that a shard holds for longer than one request: how they are timed, and the leader lease of autoscaling. */
import { randomUUID } from 'node:crypto';
import { fleet } from '../../core/contracts/index.ts';
import { HeldLease, type HeldLeaseOptions } from '../../core/host/index.ts';
import type { OpenHost } from '../../platform/open-host.ts';
import type { Register } from '../../core/ports/index.ts';
import { callAt } from '../../runtime/embedded/index.ts';

const LEAD_MS = 4000; // for so long nobody leads when the leader has died; each renewal is a synced write
const LEAD_GRACE_MS = 500;

export function leaseOf(register: Register, key: string, who: string): Omit<HeldLeaseOptions, 'onHeld' | 'onLost'> {
  const now = (): number => performance.now();
  const wait = (ms: number, run: () => void): (() => void) => callAt(now, now() + ms, run);
  return { register, key, who: `${who} ${randomUUID()}`, ttlMs: LEAD_MS, graceMs: LEAD_GRACE_MS, now, after: wait };
}

/** By fleet: the shards of this process, of which the first contends. They die together, so more contenders would only add load. */
const candidates = new Map<string, (() => void)[]>();

/** Contends for the leader lease and tells the room whether it leads. Returns the function that withdraws. */
export function standForLeader(host: OpenHost, fleetId: string): () => Promise<void> {
  let token = 0;
  let lease: HeldLease | null = null;
  const say = (leads: boolean): void => void host.say(fleet.LeadIntent, { token, leads }).catch(() => {}); // it was closed meanwhile
  const contend = (): void => {
    lease ??= new HeldLease({
      ...leaseOf(host.register!, 'meta-loop', host.address),
      onHeld(held) {
        token = held;
        say(true);
      },
      onLost: () => say(false),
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
