/**
 * A process that stands in for a model API. The latency of `/<run>/<round>/<member>` follows a
 * Pareto distribution. It depends only on the round, the member and the number of the attempt, so
 * every run of a round meets the same latencies.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { sha256Hex } from '../../src/core/kernel/index.ts';

const LATENCY_MS_MIN = 100;
const LATENCY_MS_MAX = 8_000;
const SHAPE = 1.5;
const WARM_UP_MS = 500; // long enough for every caller to need a connection of its own
const ANSWER = 'A model would write about this much. '.repeat(14);

const attempts = new Map<string, number>();
const server = createServer({ keepAliveTimeout: 600_000 }, ({ url = '' }, response) => {
  const [, run, round, member] = url.split('/');
  attempts.set(url, (attempts.get(url) ?? 0) + 1);
  const draw =
    (1 + Number.parseInt(sha256Hex(`${round} ${member} ${attempts.get(url)}`).slice(0, 8), 16)) /
    2 ** 32;
  const ms =
    run === 'warm' ? WARM_UP_MS : Math.min(LATENCY_MS_MAX, LATENCY_MS_MIN / draw ** (1 / SHAPE));
  const timer = setTimeout(() => response.end(ANSWER), ms);
  response.on('close', () => clearTimeout(timer));
});
server.listen({ host: '127.0.0.1', port: 0, backlog: 8_192 }, () =>
  process.send!((server.address() as AddressInfo).port),
);
process.on('disconnect', () => process.exit());
