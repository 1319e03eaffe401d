/**
 * With a retention, and once keys and results have expired: a fleet's costs after `large` messages,
 * against a tenth of them.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Ran } from '../../tools/bench/command.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';
import type { RetainedMemory } from './retained-fleet.ts';

const FLEET = join(import.meta.dirname, 'retained-fleet.ts');
const ROUNDS = 3;
const FIGURES = {
  disk: ['disk', 'kB'],
  live: ['live memory of the process that did the work', 'MB'],
  reopened: ['memory once reopened', 'MB'],
  backupSize: ['size of a full backup', 'kB'],
  backup: ['CPU time of that backup', 's'],
  verify: ['CPU time of `skein verify`', 's'],
} as const;

type Figure = keyof typeof FIGURES;

/** `node` runs Node with these arguments in the directory `top`, and `bin` is the CLI. */
export async function measureRetention(
  node: (...args: (string | number)[]) => Promise<Ran>,
  top: string,
  bin: string,
  large: number,
): Promise<Measurement[]> {
  const measure = async (count: number): Promise<Record<Figure, number[]>> => {
    const home = join(top, `retained-${count}`);
    const fleet = async (messages: number): Promise<RetainedMemory> =>
      JSON.parse((await node('--expose-gc', FLEET, home, messages)).stdout) as RetainedMemory;
    const live = [(await fleet(count)).liveMb];
    const samples: Record<Figure, number[]> = {
      disk: [kilobytesIn(home)],
      live,
      reopened: [],
      backupSize: [],
      backup: [],
      verify: [],
    };
    for (let round = 0; round < ROUNDS; round++) {
      const backup = `${home}-${round}.backup`;
      samples.verify.push((await node(bin, 'verify', '--all', '--home', home)).cpuSeconds);
      samples.backup.push((await node(bin, 'backup', backup, '--home', home)).cpuSeconds);
      samples.backupSize.push(statSync(backup).size / 1000);
      samples.reopened.push((await fleet(0)).rssMb);
    }
    return samples;
  };
  const small = Math.round(large / 10);
  const before = await measure(small);
  const after = await measure(large);
  return (Object.keys(FIGURES) as Figure[]).map((figure) => ({
    name: `With a retention, after ${large.toLocaleString('en')} messages: ${FIGURES[figure][0]}`,
    unit: FIGURES[figure][1],
    samples: after[figure],
    baseline: { name: `after ${small.toLocaleString('en')}`, samples: before[figure] },
    target: { ratio: 1.5 },
  }));
}

function kilobytesIn(directory: string): number {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((one) =>
    one.isFile(),
  );
  return (
    files.reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size, 0) /
    1000
  );
}
