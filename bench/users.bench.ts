/** A fleet with 5,000 and with 50,000 end users, each with one message and one memory: recall, erasure, and the memory of the process. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Measurement } from '../tools/bench/measurement.ts';
import type { UserFigures } from './users/fleet.ts';

const FLEET = join(import.meta.dirname, 'users', 'fleet.ts');

function measure(users: number): UserFigures {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-users-'));
  const run = (phase: string): string =>
    execFileSync(process.execPath, ['--conditions=skein-source', FLEET, phase, home, String(users)], { encoding: 'utf8' });
  try {
    run('fill');
    return JSON.parse(run('measure')) as UserFigures;
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

export default async function usersBench(): Promise<readonly Measurement[]> {
  const few = measure(5000);
  const many = measure(50_000);
  const compared = (name: string, figure: 'recall' | 'erase'): Measurement => ({
    name: `${name} among 50,000`,
    unit: 'ms',
    samples: many[figure],
    baseline: { name: 'among 5,000', samples: few[figure] },
    target: { ratio: 2 },
  });
  return [
    compared('Recall for one user', 'recall'),
    compared('Erase one user', 'erase'),
    { name: 'Peak resident memory', unit: 'MB', samples: [many.megabytes], target: { value: 400 } },
  ];
}
