/**
 * Which of eight model servers gets which request: 12,031 recorded ones (SKEIN_VECTORS/traces, Mooncake), each server with the cache of
 * 6,000 blocks of 512 tokens, 20,000 tokens read a second. The router sees only requests and when answers began; the rules beside it see
 * the real caches and queues. And what a decision costs.
 */
import { join } from 'node:path';
import { blocksOf, Router } from '../src/features/models/core/index.ts';
import { leastLoaded, longestPrefix, ours, roundRobin, threshold } from '../test/features/models/policies.ts';
import { conversations, type Outcome, play, type Policy, Replica } from '../test/features/models/replicas.ts';
import { median, quantile } from '../tools/bench/figures.ts';
import type { Row } from '../tools/bench/row.ts';

const CACHE_BLOCKS = 6_000;
const SERVERS = 8;
const ROUNDS = 7;
const UNDER_WAY = 64; // requests that have no first word yet, while decisions are measured

const requests = conversations(join(process.env.SKEIN_VECTORS ?? '.', 'traces/mooncake-conversation.jsonl'));

function by(rule: (replicas: readonly Replica[]) => Policy): Outcome {
  const replicas = Array.from({ length: SERVERS }, () => new Replica(CACHE_BLOCKS));
  return play(requests, replicas, rule(replicas));
}

/** Microseconds of CPU for each request from its arrival to its end, all that the router does. */
function decision(): number {
  const router = new Router<(typeof asks)[number]>({ servers: SERVERS, atOnce: 32, cacheBlocks: CACHE_BLOCKS, waitingMax: 1024 });
  const asks = requests.map(({ blocks, at }) => ({ caller: '', model: '', isStream: true, blocks, at }));
  const start = process.cpuUsage();
  for (const [i, ask] of asks.entries()) {
    router.ask(ask);
    if (router.next(ask.at)?.kind !== 'send') throw new Error('a request was not sent');
    const before = asks[i - UNDER_WAY];
    if (before === undefined) continue;
    router.begun(before, ask.at);
    router.ended(before, 'done', ask.at);
  }
  const { user, system } = process.cpuUsage(start);
  return (user + system) / asks.length;
}

function hashing(): number {
  const text = 'const total = items.reduce((sum, item) => sum + item.price, 0);\n'.repeat(6_400); // some 100,000 tokens
  const start = process.cpuUsage();
  for (let i = 0; i < 20; i++) blocksOf([text]);
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 20 / 1000;
}

export default function routingBench(): readonly Row[] {
  const [our, robin, least, nearest, sglang] = [
    by(() => ours(SERVERS, CACHE_BLOCKS)),
    by(roundRobin),
    by(leastLoaded),
    by(longestPrefix),
    by(threshold),
  ];
  const [large, small] = [100, 0.1].map((times) => by(() => ours(SERVERS, times * CACHE_BLOCKS))) as [Outcome, Outcome];
  const said = (name: string, { p50, p99, hit }: Outcome): string =>
    `${name} ${p50.toFixed(3)} (p99 ${p99.toFixed(2)}, ${Math.round(hit * 100)} % cached)`;
  const decisions = Array.from({ length: ROUNDS }, decision).slice(2);
  const hashes = Array.from({ length: ROUNDS }, hashing).slice(2);
  return [
    {
      claim: 'median time to the first word, 8 servers',
      target: '<= 0.6 of round robin, <= 0.75 of the threshold rule',
      ours: our.p50,
      unit: 's',
      baseline: [said('round robin', robin), said('least loaded', least), said('longest prefix', nearest)].join(', '),
      peer: { name: "SGLang's rule", value: sglang.p50 },
      ratio: sglang.p50 / our.p50,
      p50: our.p50,
      p99: our.p99,
      met: our.p50 <= 0.6 * robin.p50 && our.p50 <= 0.75 * sglang.p50,
    },
    {
      claim: 'the same where the router takes the caches to be 100 times as large as they are',
      target: '<= 1.05 of it',
      ours: large.p50,
      unit: 's',
      baseline: said('a tenth as large', small),
      p50: large.p50,
      p99: large.p99,
      met: large.p50 <= 1.05 * our.p50,
    },
    {
      claim: 'share of prompt tokens that were cached',
      target: '>= 2.5 times that of round robin',
      ours: our.hit,
      unit: 'of 1',
      baseline: robin.hit,
      ratio: our.hit / robin.hit,
      p50: our.hit,
      p99: our.hit,
      met: our.hit >= 2.5 * robin.hit,
    },
    {
      claim: 'decisions in a second of CPU, prompts of 24 blocks',
      target: '>= 20000',
      ours: 1e6 / median(decisions),
      unit: 'a second',
      p50: 1e6 / median(decisions),
      p99: 1e6 / quantile(decisions, 0.99),
      met: median(decisions) <= 50,
    },
    {
      claim: 'CPU for the block hashes of a prompt of 100,000 tokens',
      target: '<= 10 ms',
      ours: median(hashes),
      unit: 'ms',
      p50: median(hashes),
      p99: quantile(hashes, 0.99),
      met: median(hashes) <= 10,
    },
  ];
}
