/**
 * Whether a fleet's costs depend on its history: reopening, memory and `skein explain` after
 * 1,000,000 messages, against the same after 100,000. Also the memory of 100,000 handlers that wait
 * for a signal, and the costs with a retention after 500,000 messages. `BENCH_MESSAGES=N` measures
 * only the latter, after N messages. `BENCH_ONLY=chat,steps,messages,memories` measures those parts
 * of `growth/tenfold.ts` instead.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { compiled, type Ran, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import type { PhaseResult } from './growth/fleet.ts';
import { measureRetention } from './growth/retention.ts';
import { measureTenfold } from './growth/tenfold.ts';

interface Probe extends PhaseResult {
  readonly explainMs: number;
}

const SMALL = 100_000;
const LARGE = 1_000_000;
const WAITING = 100_000;
const RETAINED = 500_000;
const ROUNDS = 3;
const FLEET = join(import.meta.dirname, 'growth/fleet.ts');

export default async function growthBench(): Promise<readonly Measurement[]> {
  const bin = compiled();
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-growth-'));
  const node = async (...args: (string | number)[]): Promise<Ran> => {
    const ran = await run([process.execPath, ...args.map(String)], top, process.env);
    if (ran.exitCode !== 0) {
      throw new Error(`${args.join(' ')} exited with ${ran.exitCode}: ${ran.stdout}${ran.stderr}`);
    }
    return ran;
  };
  const phase = async (home: string, ...args: (string | number)[]): Promise<PhaseResult> =>
    JSON.parse((await node(FLEET, join(top, home), ...args)).stdout) as PhaseResult;
  const probeAfter = async (from: number, to: number): Promise<Probe[]> => {
    await phase('history', 'fill', from, to);
    const probes: Probe[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const opened = await phase('history', 'open');
      const { wallMs } = await node(
        bin,
        'explain',
        `item-${to / 2 + round}`,
        '--home',
        join(top, 'history'),
      );
      probes.push({ ...opened, explainMs: wallMs });
    }
    return probes;
  };
  try {
    const parts = process.env.BENCH_ONLY;
    if (parts !== undefined) return await measureTenfold({ node, top, bin }, parts);
    const only = process.env.BENCH_MESSAGES;
    if (only !== undefined) return await measureRetention(node, top, bin, Number(only));
    const small = await probeAfter(0, SMALL);
    const large = await probeAfter(SMALL, LARGE);
    const growthRow = (name: string, unit: string, key: keyof Probe): Measurement => ({
      name: `${name} after 1,000,000 messages`,
      unit,
      samples: large.map((probe) => probe[key]),
      baseline: { name: 'after 100,000', samples: small.map((probe) => probe[key]) },
      target: { ratio: 2 },
    });
    const started = await phase('waiting', 'wait', WAITING);
    const reopened = await phase('waiting', 'open');
    return [
      growthRow('Reopening', 'ms', 'openMs'),
      growthRow('Memory once reopened', 'MB', 'rssMb'),
      growthRow('`skein explain`', 'ms', 'explainMs'),
      {
        name: 'Memory with 100,000 waiting handlers',
        unit: 'MB',
        samples: [started.rssMb],
        target: { value: 300 },
      },
      {
        name: 'The same once reopened',
        unit: 'MB',
        samples: [reopened.rssMb],
        target: { value: 300 },
      },
      ...(await measureRetention(node, top, bin, RETAINED)),
    ];
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
}
