/** A run with two landed tasks, and `skein land` without its checks. */
import { join } from 'node:path';
import { expect } from 'vitest';
import * as repository from '../../../../src/features/runs/workspace/io/index.ts';
import { type Bench, bench, makeRepository, unicodeDirectory } from './support.ts';

export async function twoTasks(top = makeRepository()): Promise<Bench> {
  const b = await bench(top);
  await b.attempt('two', { 'y.txt': 'NOCOMMIT\n' }, await b.attempt('one', { 'x.txt': 'x\n' }));
  return b;
}

export async function land(
  { io, top, run }: Bench,
  rules: object = {},
  tasks?: string[],
): ReturnType<typeof repository.applyCommitRules> {
  const plan = await repository.planLand(io, top, run, tasks);
  if (!plan.ok) throw new Error(plan.message);
  const final = await repository.applyCommitRules(io, top, plan, {
    hooks: true,
    scratch: join(unicodeDirectory(), 'hooks'),
    ...rules,
  });
  if (final.ok) expect(await repository.applyLand(io, top, final)).toMatchObject({ ok: true });
  return final;
}
