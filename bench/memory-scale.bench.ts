/**
 * Whether a memory's costs depend on its size: reopening, one `skein memory recall`, one `learn`
 * and RSS with 50,000 and 500,000 memories of about 135 characters, against the same with 5,000.
 * Also the size of all its files, relative to the text.
 */
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { compiled, type Ran, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import type { PhaseResult } from './memory/scale.ts';
import { word } from './memory/sentences.ts';

interface Probe extends PhaseResult {
  readonly recallMs: number;
}

interface Size {
  readonly count: string;
  readonly filled: PhaseResult;
  readonly perSecond: number;
  readonly disk: number;
  readonly probes: readonly Probe[];
}

const SMALL = 5000;
const LARGE = 50_000;
const HUGE = 500_000;
const ROUNDS = 5;
const PHASE = join(import.meta.dirname, 'memory/scale.ts');

export default async function memoryScaleBench(): Promise<readonly Measurement[]> {
  const bin = compiled();
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-memory-scale-'));
  const home = join(top, 'home');
  const node = async (...args: (string | number)[]): Promise<Ran> => {
    const ran = await run([process.execPath, ...args.map(String)], top, process.env);
    if (ran.exitCode !== 0) {
      throw new Error(`${args.join(' ')} exited with ${ran.exitCode}: ${ran.stdout}${ran.stderr}`);
    }
    return ran;
  };
  const phase = async (...args: (string | number)[]): Promise<PhaseResult> =>
    JSON.parse((await node(PHASE, home, ...args)).stdout) as PhaseResult;
  let textBytes = 0;
  const grow = async (from: number, to: number): Promise<Size> => {
    const filled = await phase('fill', from, to);
    textBytes += filled.textBytes;
    const probes: Probe[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const opened = await phase('open');
      // A frequent word, an ordinary one and a rare one.
      const query = [10, 300, 5000].map((rank) => word(rank + round)).join(' ');
      const { cpuSeconds, stdout } = await node(bin, 'memory', 'recall', query, '--home', home);
      if ((JSON.parse(stdout) as { found: unknown[] }).found.length === 0) {
        throw new Error(`nothing was found for "${query}"`);
      }
      probes.push({ ...opened, recallMs: cpuSeconds * 1000 });
    }
    const perSecond = ((to - from) * 1000) / filled.learnMs;
    return {
      count: to.toLocaleString('en-US'),
      filled,
      perSecond,
      disk: bytesIn(home) / textBytes,
      probes,
    };
  };
  try {
    const small = await grow(0, SMALL);
    const large = await grow(SMALL, LARGE);
    const huge = await grow(LARGE, HUGE);
    return [...compared(large, small, true), ...compared(huge, small, false)];
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
}

function compared(
  { count, probes, filled, perSecond, disk }: Size,
  small: Size,
  hasTargets: boolean,
): readonly Measurement[] {
  const baseline = `with ${small.count}`;
  const growthRow = (
    name: string,
    unit: string,
    key: keyof Probe,
    isBounded = hasTargets,
  ): Measurement => ({
    name: `${name} with ${count} memories`,
    unit,
    samples: probes.map((probe) => probe[key]),
    baseline: { name: baseline, samples: small.probes.map((probe) => probe[key]) },
    ...(isBounded ? { target: { ratio: 1.5 } } : {}),
  });
  return [
    growthRow('CPU time of reopening', 'ms', 'openMs'),
    growthRow('CPU time of `skein memory recall`', 'ms', 'recallMs'),
    growthRow('CPU time of the first `learn`', 'ms', 'learnMs', false),
    growthRow('RSS after reopening, recall and `learn`', 'MB', 'rssMb'),
    {
      name: `Disk per byte of text with ${count} memories`,
      unit: 'B',
      samples: [disk],
      baseline: { name: baseline, samples: [small.disk] },
      ...(hasTargets ? { target: { value: 8 } } : {}),
    },
    {
      name: `Learned per CPU second up to ${count}, 100 in flight`,
      unit: '',
      samples: [perSecond],
      better: 'higher',
    },
    { name: `RSS after learning up to ${count}`, unit: 'MB', samples: [filled.rssMb] },
  ];
}

function bytesIn(directory: string): number {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((each) =>
    each.isFile(),
  );
  return files.reduce(
    (sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size,
    0,
  );
}
