/**
 * Routing of 12,031 recorded requests (the Mooncake conversation trace, under SKEIN_VECTORS/traces)
 * to eight simulated model servers. Each server caches 6,000 blocks of 512 tokens and reads 20,000
 * tokens a second. Skein's router sees only requests and response times; the baselines see the real
 * caches and queues.
 */
import { join } from 'node:path';
import { skeinPolicy, roundRobin, threshold } from '../test/features/models/policies.ts';
import {
  conversations,
  type Outcome,
  play,
  type Policy,
  Replica,
} from '../test/features/models/replicas.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const CACHE_BLOCKS = 6_000;
const SERVERS = 8;

const requests = conversations(
  join(process.env.SKEIN_VECTORS ?? '.', 'traces/mooncake-conversation.jsonl'),
);

function simulatePolicy(rule: (replicas: readonly Replica[]) => Policy): Outcome {
  const replicas = Array.from({ length: SERVERS }, () => new Replica(CACHE_BLOCKS));
  return play(requests, replicas, rule(replicas));
}

export default function routingBench(): readonly Measurement[] {
  const skein = simulatePolicy(() => skeinPolicy(SERVERS, CACHE_BLOCKS));
  const robin = simulatePolicy(roundRobin);
  const sglang = simulatePolicy(threshold);
  const misconfigured = simulatePolicy(() => skeinPolicy(SERVERS, 100 * CACHE_BLOCKS));
  const latency = (
    name: string,
    outcome: Outcome,
    baseline: string,
    other: Outcome,
    ratio: number,
  ): Measurement => ({
    name,
    unit: 's',
    samples: [outcome.p50],
    baseline: { name: baseline, samples: [other.p50] },
    target: { ratio },
  });
  return [
    latency('Time to first token', skein, 'round robin', robin, 0.6),
    latency('Time to first token', skein, "SGLang's threshold rule", sglang, 0.75),
    latency(
      'The same with the cache size set 100 times too large',
      misconfigured,
      'correct size',
      skein,
      1.05,
    ),
    {
      name: 'Prompt tokens served from a cache',
      unit: '%',
      better: 'higher',
      samples: [100 * skein.hit],
      baseline: { name: 'round robin', samples: [100 * robin.hit] },
      target: { ratio: 2.5 },
    },
  ];
}
