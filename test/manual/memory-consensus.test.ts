/** The examples of docs/reference/memory-consensus.md, as a reader runs them. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/memory-consensus.md');

it('accepts the first of two conflicting facts and reports that the second lost', async () => {
  const { code, stdout, stderr } = await scratchProject().run(
    blockOf(page, { heading: 'Try it on one machine' }),
  );
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(
    /"status": "agreed".*"status": "lost".*exit code 1.*"text": "refunds stop at 100"/s,
  );
  expect(stdout).not.toContain('refunds stop at 200');
});

it('skein memory learn in a consensus group reports the new fact as proposed, not yet agreed', async () => {
  const learn = "skein memory learn 'refunds stop at 100' --scope universal --host a";
  const { stdout, stderr } = await scratchProject().run(`export SKEIN_HOME=group
    skein memory group paxos --member a --member b; ${learn}`);
  expect(stdout, stderr).toMatch(/memory-learned.*"proposed": true/s);
});

it('the example agree.ts prints that a conflicting proposal lost, and identifies the winning fact', async () => {
  const { stdout, stderr } = await scratchProject({ files: page }).run('node agree.ts');
  expect(stdout, stderr).toBe('lost true\n');
});
