/** The examples of docs/reference/memory-consensus.md, as a reader runs them. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/memory-consensus.md');

it('accepts the first of two conflicting facts and reports that the second lost', async () => {
  const { code, stdout, stderr } = await scratchProject().run(blockOf(page, { heading: 'Try it on one machine' }));
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/"status": "agreed".*"status": "lost".*exit code 1.*"text": "refunds stop at 100"/s);
  expect(stdout).not.toContain('refunds stop at 200');
});

it('says that a plain learn is only a proposal', async () => {
  const learn = "skein memory learn 'refunds stop at 100' --scope universal --host a";
  const { stdout, stderr } = await scratchProject().run(`export SKEIN_HOME=group
    skein memory group paxos --member a --member b; ${learn}`);
  expect(stdout, stderr).toMatch(/memory-learned.*"proposed": true/s);
});

it('agree.ts names the winner', async () => {
  const { stdout, stderr } = await scratchProject({ files: page }).run('node agree.ts');
  expect(stdout, stderr).toBe('lost true\n');
});
