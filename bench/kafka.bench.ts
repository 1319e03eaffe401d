/**
 * Throughput of a Kafka source against direct sends in batches, until every message is handled. The
 * broker runs on the same machine.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { agent, defineContract, fleet, type KafkaTopic, Type } from '../src/entry/index.ts';
import { hasKafka, startKafka } from '../test/fixtures/kafka.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const BATCH = 1_000;
const Order = defineContract('order', Type.Object({ n: Type.Integer() }));

export default async function kafkaBench({ rounds = 5, batches = 10 } = {}): Promise<
  readonly Measurement[]
> {
  if (!hasKafka) {
    throw new Error('this benchmark needs Java 17 and the Kafka jars that .ci/run installs');
  }
  const orders = Array.from({ length: batches }, (_, i) =>
    Array.from({ length: BATCH }, (__, j) => ({ n: i * BATCH + j })),
  );
  const broker = await startKafka();
  try {
    await broker.createTopic('orders');
    for (const batch of orders) {
      await broker.produce(
        'orders',
        batch.map((one) => JSON.stringify(one)),
      );
    }
    const source: number[] = [];
    const direct: number[] = [];
    for (let round = 0; round <= rounds; round++) {
      source.push(
        await measure(orders, [
          {
            contract: Order,
            kafka: { brokers: broker.brokers },
            topic: 'orders',
            name: `round-${round}`,
          },
        ]),
      );
      direct.push(await measure(orders, []));
    }
    // The first round is a warm-up.
    const baseline = { name: 'direct sends', samples: direct.slice(1) };
    return [
      {
        name: 'Throughput of a Kafka source',
        unit: 'messages/s',
        better: 'higher',
        samples: source.slice(1),
        baseline,
        target: { ratio: 0.5 },
      },
    ];
  } finally {
    await broker.stop();
  }
}

/** A source's time includes connecting to the broker. */
async function measure(
  orders: readonly { n: number }[][],
  sources: readonly KafkaTopic[],
): Promise<number> {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-kafka-'));
  const count = orders.length * BATCH;
  const seen = new Set<number>();
  const all = Promise.withResolvers<void>();
  const take = agent('take', { inputs: [Order] }, ({ n }) => {
    if (seen.add(n).size === count) all.resolve();
  });
  const running = await fleet({ name: 'bench', agents: [take], sources }).open({ home });
  try {
    const began = performance.now();
    if (sources.length === 0) {
      for (const batch of orders) await Promise.all(batch.map((one) => running.send(Order, one)));
    }
    await all.promise;
    await running.settled();
    return (count * 1000) / (performance.now() - began);
  } finally {
    await running.close();
    rmSync(home, { recursive: true, force: true });
  }
}
