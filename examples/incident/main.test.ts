import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

it('an API that slows down is repaired although who repairs it is killed', async ({ annotate }) => {
  await annotate('puts a real service under load, and kills a shard');
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const report = JSON.parse(execFileSync(process.execPath, ['--conditions=skein-source', main], { encoding: 'utf8' })) as {
    readonly killed: string;
    readonly finishedBy: string;
    readonly known: { readonly status: string; readonly workers: number };
  };
  const { killed, finishedBy, known } = report;
  expect([killed, finishedBy].toSorted()).toEqual(['planner-1', 'planner-2']);
  expect(known.status).toBe('normal');
  expect(known.workers).toBeGreaterThan(4);
});
