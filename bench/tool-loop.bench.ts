/**
 * A long tool loop of the AI SDK, with and without Skein, and its resumption after a kill. Each run
 * is a process of its own.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const PROGRAM = join(import.meta.dirname, 'tool-loop/run.ts');

interface Run {
  readonly cpuMs: number;
  /** The model and tool calls that really ran. */
  readonly calls: number;
}

export default async function toolLoopBench({ rounds = 5, turns = 500 } = {}): Promise<
  readonly Measurement[]
> {
  compiled();
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-tool-loop-'));
  const start = (kind: string, home: string, ...more: string[]) =>
    spawnSync(process.execPath, [PROGRAM, kind, join(top, home), String(turns), ...more], {
      encoding: 'utf8',
    });
  const run = (kind: string, home: string): Run => {
    const { status, stdout, stderr } = start(kind, home);
    if (status !== 0) throw new Error(`the ${kind} run has failed: ${stderr}`);
    return JSON.parse(stdout) as Run;
  };
  const plain: Run[] = [];
  const ours: Run[] = [];
  const resumed: Run[] = [];
  try {
    for (let round = 0; round < rounds; round++) {
      plain.push(run('plain', ''));
      ours.push(run('skein', `whole-${round}`));
      const { signal, stderr } = start('skein', `killed-${round}`, String(turns));
      if (signal !== 'SIGKILL') throw new Error(`the run ended before its kill: ${stderr}`);
      resumed.push(run('skein', `killed-${round}`));
    }
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
  const cpu = (runs: readonly Run[]): number[] => runs.map(({ cpuMs }) => cpuMs);
  const baseline = { name: 'without Skein', samples: cpu(plain) };
  return [
    {
      name: `CPU time of ${turns} tool turns`,
      unit: 'ms',
      samples: cpu(ours),
      baseline,
      target: { ratio: 3 },
    },
    {
      name: 'CPU time to resume after a kill in the last model call',
      unit: 'ms',
      samples: cpu(resumed),
      baseline,
    },
    {
      name: 'Finished calls that ran again',
      unit: 'calls',
      samples: resumed.map(({ calls }) => calls - 1),
      target: { value: 0 },
    },
  ];
}
