import { join } from 'node:path';
import { expect, it } from 'vitest';
import { openMemory, rememberRuns } from '../../../src/index.ts';
import { repository, request, runToEnd, shell } from '../run/repositories.ts';

it('does not learn from a run again after its memories were erased', async ({ annotate }) => {
  await annotate('runs an agent in a repository');
  const top = repository('forgets', { 'readme.md': 'x\n' });
  await runToEnd(top, request(top, { messages: ['write one'], agents: [shell('writer', 'echo done > one.txt')] }));
  expect(await rememberRuns(top)).toBe(1);
  const memory = await openMemory({ home: join(top, '.skein') });
  const { erased } = await memory.forget(memory.engrams().map(({ id }) => id));
  await memory.close();
  expect(erased).not.toEqual([]);
  expect(await rememberRuns(top)).toBe(0);
});
