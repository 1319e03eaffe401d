/**
 * Admission of the Mooncake conversation trace (under SKEIN_VECTORS/traces) to simulated servers
 * whose KV cache is too small for its peaks: the market against first come, first served with the
 * same budget. Time is virtual, so the figures do not depend on the machine.
 */
import { join } from 'node:path';
import { admit, type Served } from '../test/features/models/admission-trace.ts';
import { conversations } from '../test/features/models/replicas.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

type Figure = (served: readonly Served[]) => number;

function p95(isIncluded: (one: Served) => boolean): Figure {
  return (served) => {
    const times = served.filter(isIncluded).map(({ firstTokenMs }) => firstTokenMs);
    return times.toSorted((a, b) => a - b)[Math.floor(times.length * 0.95)]!;
  };
}

const mean: Figure = (served) =>
  served.reduce((sum, { firstTokenMs }) => sum + firstTokenMs, 0) / served.length;
const end: Figure = (served) => Math.max(...served.map(({ endedAt }) => endedAt));

export default function admissionBench(): readonly Measurement[] {
  const requests = conversations(
    join(process.env.SKEIN_VECTORS ?? '.', 'traces/mooncake-conversation.jsonl'),
  );
  const market = admit(requests, 'market');
  const fcfs = admit(requests, 'fcfs');
  if (market.length !== requests.length || fcfs.length !== requests.length) {
    throw new Error('not every request was served');
  }
  const compare = (name: string, figure: Figure, ratio?: number): Measurement => ({
    name,
    unit: 's',
    samples: [figure(market) / 1000],
    baseline: { name: 'first come, first served', samples: [figure(fcfs) / 1000] },
    ...(ratio === undefined ? {} : { target: { ratio } }),
  });
  // Reputation as the weight. The light clients' scores are spread evenly from 0.3 to 0.8, and each
  // round gives the heavy one another.
  const weighted = [0.3, 0.55, 0.8].map((heavy) =>
    admit(
      requests,
      'market',
      (client) => 2 * (client === 'heavy' ? heavy : 0.3 + Number(client.split(' ')[1]) / 28),
    ),
  );
  const byScore = (name: string, figure: Figure): Measurement => ({
    name: `Weighted by reputation: ${name}`,
    unit: 's',
    samples: weighted.map((served) => figure(served) / 1000),
    baseline: { name: 'equal weights', samples: [figure(market) / 1000] },
  });
  return [
    compare(
      'Time to first token, p95 of the light clients',
      p95(({ isHeavy }) => !isHeavy),
      0.5,
    ),
    compare(
      'The same of critical requests',
      p95(({ isCritical }) => isCritical),
      0.5,
    ),
    compare(
      'The same of the heavy client',
      p95(({ isHeavy }) => isHeavy),
    ),
    compare('Time to first token, mean of all requests', mean),
    compare('Time until the last response ends', end, 1.02),
    byScore(
      'p95 of the light clients',
      p95(({ isHeavy }) => !isHeavy),
    ),
    byScore(
      'p95 of critical requests',
      p95(({ isCritical }) => isCritical),
    ),
    byScore('mean of all requests', mean),
  ];
}
