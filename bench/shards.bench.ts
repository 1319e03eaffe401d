/** CPU and memory of a fleet of thirty idle shards. Baseline in each round: three. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { temporary } from '../tools/bench/repositories.ts';

const ROUNDS = 3;
const IDLE_SECONDS = 30;
const IDLE = fileURLToPath(new URL('shards/idle.ts', import.meta.url));

interface Cost {
  readonly cpuPercent: number;
  readonly rssMb: number;
}

export default async function shardsBench(): Promise<readonly Measurement[]> {
  const top = temporary('shards');
  try {
    compiled();
    const measure = async (shards: number, round: number): Promise<Cost> => {
      const args = [join(top, `${shards}-${round}`), String(shards), String(IDLE_SECONDS)];
      const done = await run([process.execPath, IDLE, ...args], top, {
        ...process.env,
        NODE_OPTIONS: '',
      });
      if (done.exitCode !== 0) {
        throw new Error(`${shards} idle shards exited with ${done.exitCode}: ${done.stderr}`);
      }
      return JSON.parse(done.stdout) as Cost;
    };
    const few: Cost[] = [];
    const many: Cost[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      few.push(await measure(3, round));
      many.push(await measure(30, round));
    }
    const compare = (name: string, unit: string, field: keyof Cost): Measurement => ({
      name,
      unit,
      samples: many.map((cost) => cost[field]),
      baseline: { name: '3 shards', samples: few.map((cost) => cost[field]) },
      target: { ratio: 2 },
    });
    return [
      compare('CPU of 30 idle shards, share of one core', '%', 'cpuPercent'),
      compare('RSS of 30 idle shards', 'MB', 'rssMb'),
    ];
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
}
