import { join } from 'node:path';
import { expect, it } from 'vitest';
import { openMemory } from '../../../src/entry/index.ts';
import { rememberRuns } from '../../../src/features/runs/history/run-memory.ts';
import { loadPlanningHistory } from '../../../src/features/runs/history/run-memory.ts';
import { repository, request, runToEnd, shell } from '../runs/repositories.ts';

it('does not learn from a run again after its memories were erased', async ({ annotate }) => {
  await annotate('runs an agent in a repository');
  const top = repository('forgets', { 'readme.md': 'x\n' });
  await runToEnd(
    top,
    request(top, { messages: ['write one'], agents: [shell('writer', 'echo done > one.txt')] }),
  );
  expect(await rememberRuns(top)).toBe(1);
  const memory = await openMemory({ home: join(top, '.skein') });
  const { erased } = await memory.forget(memory.engrams().map(({ id }) => id));
  await memory.close();
  expect(erased).not.toEqual([]);
  expect(await rememberRuns(top)).toBe(0);
});

it("recalls why a task failed, whatever the task's title contains", async ({ annotate }) => {
  await annotate('runs an agent in a repository');
  const top = repository('fails', { 'readme.md': 'x\n' });
  const { view } = await runToEnd(
    top,
    request(top, { messages: ['fix: say "a": b'], agents: [shell('writer', 'exit 3')] }),
  );
  const [{ spec, attempts }] = view.tasks;
  expect(await rememberRuns(top)).toBe(1);
  expect([...(await loadPlanningHistory(top, [spec])).failures.values()]).toEqual([
    attempts.at(-1).failure,
  ]);
});
