import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/hosts.md');

it('handles a message once, also after a restart, and leaves a ledger that verifies', async () => {
  const project = scratchProject({ git: true });
  const tally = blockOf(page, { file: 'tally.ts' });
  expect(await project.run(tally)).toMatchObject({ code: 0, stdout: '2\n' });
  expect(await project.run(tally)).toMatchObject({ code: 0, stdout: '2\n' });
  const verified = await project.run('skein verify host/shop/till');
  expect(verified.code, verified.stderr).toBe(0);
});
