/**
 * A fleet with few and with ten times as many end users, each with one message and one memory:
 * recall, erasure, and the memory of the process. Needs PostgreSQL.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Measurement } from '../tools/bench/measurement.ts';
import { withPostgres } from './peers/servers.ts';
import type { UserFigures } from './users/fleet.ts';

const FLEET = join(import.meta.dirname, 'users', 'fleet.ts');

async function measure(users: number, ...store: string[]): Promise<UserFigures> {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-users-'));
  const run = (phase: string): Promise<{ stdout: string }> =>
    promisify(execFile)(process.execPath, [
      '--conditions=skein-source',
      FLEET,
      phase,
      home,
      String(users),
      ...store,
    ]);
  try {
    await run('fill');
    return JSON.parse((await run('measure')).stdout) as UserFigures;
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

export default async function usersBench(): Promise<readonly Measurement[]> {
  const few = await measure(5000);
  const many = await measure(50_000);
  const fewInPostgres = await withPostgres((store) => measure(1000, store));
  const manyInPostgres = await withPostgres((store) => measure(10_000, store));
  const compared = (name: string, figure: 'recall' | 'erase' | 'eraseCpu'): Measurement => ({
    name: `${name} among 50,000`,
    unit: 'ms',
    samples: many[figure],
    baseline: { name: 'among 5,000', samples: few[figure] },
    target: { ratio: 2 },
  });
  return [
    compared('Recall for one user', 'recall'),
    compared('Erase one user', 'erase'),
    compared('CPU time to erase one user', 'eraseCpu'),
    {
      name: 'Erase one user among 10,000 in PostgreSQL',
      unit: 'ms',
      samples: manyInPostgres.erase,
      baseline: { name: 'among 1,000', samples: fewInPostgres.erase },
      target: { ratio: 2 },
    },
    { name: 'Peak resident memory', unit: 'MB', samples: [many.megabytes], target: { value: 400 } },
  ];
}
