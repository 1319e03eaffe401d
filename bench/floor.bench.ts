/**
 * The pipeline of `peers` on Skein, beside the least that a durable, auditable pipeline must do.
 * Needs only Linux.
 */
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { measure, type Round } from './peers/round.ts';

const ROUNDS = 3;
const WORKLOAD = { items: 20_000, textChars: 100 };

export default async function floorBench(): Promise<readonly Measurement[]> {
  compiled();
  const skein: Round[] = [];
  const floor: Round[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    skein.push(await measure({ name: 'Skein', module: 'skein' }, WORKLOAD));
    floor.push(await measure({ name: 'the floor', module: 'floor' }, WORKLOAD));
  }
  const rowWithBaseline = (name: string, unit: string, key: keyof Round): Measurement => ({
    name,
    unit,
    samples: skein.map((one) => one[key]),
    baseline: { name: 'the floor', samples: floor.map((one) => one[key]) },
  });
  return [
    rowWithBaseline('CPU time per item', 'ms', 'cpuMs'),
    { ...rowWithBaseline('Throughput', 'items/s', 'itemsPerSecond'), better: 'higher' },
    rowWithBaseline('Disk per item', 'kB', 'diskKb'),
    rowWithBaseline('Memory', 'MB', 'memoryMb'),
  ];
}
