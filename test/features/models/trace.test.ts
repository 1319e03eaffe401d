/**
 * Recorded requests on eight simulated servers, by the same code that `skein models serve` runs;
 * bench/routing.bench.ts has all of them.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { leastLoaded, longestPrefix, skeinPolicy, roundRobin } from './policies.ts';
import { conversations, type Outcome, play, type Policy, Replica } from './replicas.ts';

const trace = join(process.env['SKEIN_VECTORS'] ?? '', 'traces/mooncake-conversation.jsonl');
const CACHE_BLOCKS = 6_000;

it.skipIf(!existsSync(trace))(
  'conversations of SKEIN_VECTORS/traces have the lowest time to first token with cache-aware routing',
  () => {
    const requests = conversations(trace).slice(0, 4_000);
    const by = (rule: (replicas: readonly Replica[]) => Policy): Outcome => {
      const replicas = Array.from({ length: 8 }, () => new Replica(CACHE_BLOCKS));
      return play(requests, replicas, rule(replicas));
    };
    const our = by(() => skeinPolicy(8, CACHE_BLOCKS));
    expect(our.p50).toBeLessThan(0.65 * by(roundRobin).p50);
    expect(our.p50).toBeLessThan(0.75 * by(leastLoaded).p50);
    expect(our.load).toBeLessThan(1.2);
    // Every prompt of the trace begins with the same block: the rule that looks at nothing else
    // uses one server of eight.
    const collapsed = by(longestPrefix);
    expect(collapsed.load).toBe(8);
    expect(collapsed.p50).toBeGreaterThan(1000 * our.p50);
  },
);
