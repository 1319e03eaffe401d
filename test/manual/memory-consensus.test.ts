/** The example of docs/reference/memory.md#consensus, as a reader runs it. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/memory.md#consensus');

it('accepts the first of two conflicting facts and reports that the second lost', async () => {
  const compete = `skein memory learn 'refunds stop at 200' --fact 'refund limit = 200' --consensus --timeout 1m --host c || echo "exit code $?"
    skein memory recall refunds --host c`;
  const script = blockOf(page, { language: 'sh' }).text.replace(/^kill /m, `${compete}\nkill `);
  const { code, stdout, stderr } = await scratchProject().run(script);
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
