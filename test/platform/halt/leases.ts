/**
 * A story of leases over a network: ten hosts with clocks that are wrong, delays, loss and cuts.
 * Told by a test and by a bench.
 */
import {
  CLOCK_BOUND_MAX,
  LEASE_PERIOD,
  LeaseKeeper,
  type LeaseAnnouncement,
} from '../../../src/core/protocol/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { Timeline } from '../../../src/runtime/simulation/index.ts';

const STORY_MS = 20_000;
const DELAY_MAX = 5000;

export type BroadcastHandler = (
  keeper: LeaseKeeper,
  word: LeaseAnnouncement,
  bound: number,
  now: number,
  monotonic: number,
) => void;

export interface LeaseResult {
  /** Longest that any host went on after the read that its lease came from. */
  readonly longestMs: number;
  /** Share of the looks at which a host that could be reached held a lease. */
  readonly held: number;
}

export const correctHandler: BroadcastHandler = (keeper, word, bound, now, monotonic) =>
  keeper.onBroadcast(word, bound, now, monotonic);

/** Half of the hosts have clocks worse than a broadcast may be trusted with. */
export function simulateLeases(seed: number, hear: BroadcastHandler): LeaseResult {
  const random = seededRandom(`lease ${seed}`);
  const time = new Timeline();
  const reads: number[] = []; // true times, by epoch
  let longestMs = 0;
  let [looks, held] = [0, 0];
  const hosts = Array.from({ length: 10 }, (_, n) => {
    const bound = n % 2 === 0 ? random.below(CLOCK_BOUND_MAX + 1) : 300 + random.below(10_000);
    const offset = random.below(2 * bound + 1) - bound;
    return { keeper: new LeaseKeeper(), bound, offset, cut: false, slow: false };
  });
  const travel = ({ slow }: (typeof hosts)[number], arrive: () => void): void => {
    if (random.chance(0.9)) {
      time.after(
        1 + (slow ? DELAY_MAX / 2 + random.below(DELAY_MAX / 2) : random.below(20)),
        arrive,
      );
    }
  };
  const read = (): LeaseAnnouncement => {
    reads.push(time.now);
    return { readAt: time.now, epoch: reads.length - 1 };
  };
  for (let at = 0; at < STORY_MS; at += LEASE_PERIOD) {
    time.at(at, () => {
      const word = read();
      for (const host of hosts) {
        travel(
          host,
          () => !host.cut && hear(host.keeper, word, host.bound, time.now + host.offset, time.now),
        );
      }
    });
  }
  for (let at = 1; at < STORY_MS; at += 50) {
    time.at(at, () => {
      for (const host of hosts) {
        if (random.chance(0.005)) host.cut = !host.cut;
        if (random.chance(0.005)) host.slow = !host.slow;
        const question = host.keeper.requestIfDue(host.bound, time.now);
        if (question !== null && !host.cut) {
          travel(host, () => {
            const word = read();
            travel(host, () => !host.cut && host.keeper.onReply(question, word));
          });
        }
        const { lease } = host.keeper;
        if (lease !== null && lease.until > time.now) {
          longestMs = Math.max(longestMs, time.now - reads[lease.epoch]!);
        }
        if (host.cut || host.slow) continue;
        looks += 1;
        if (lease !== null && lease.until > time.now) held += 1;
      }
    });
  }
  while (time.step(STORY_MS));
  return { longestMs, held: held / looks };
}
