/**
 * Up to 0.7.0, a cluster sent each attempt of a call to the first fleet that offered the contract,
 * and stored no choice. Its open calls stay with that fleet, and so do those that are made while a
 * node of 0.7.0 runs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { FIND_MS } from '../../../../features/fleet/calls/choose-fleet.ts';
import { RETRY_MS } from '../../../../features/fleet/calls/peer-requests.ts';
import type { Award, Peers } from '../../../../features/fleet/calls/peers.ts';
import { NonRetryableError } from '../../../../features/fleet/engine/index.ts';

export async function awardToFirstOfferer(
  peers: Peers,
  type: string,
  idempotencyKey: string,
  signal: AbortSignal,
): Promise<Award> {
  for (
    const until = performance.now() + FIND_MS;
    performance.now() < until;
    await sleep(RETRY_MS, undefined, { signal })
  ) {
    const [fleet] = await peers.offering(type);
    if (fleet !== undefined) return { fleet, key: `shard/${idempotencyKey}` };
  }
  throw new NonRetryableError(`the call of ${type} failed: no fleet in ${peers.place} offers it`);
}
