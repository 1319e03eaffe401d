import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/hosts.md');

it('the documented custom host handles a message once, also after a restart, and leaves a ledger that verifies', async () => {
  const project = scratchProject({ git: true });
  const tally = blockOf(page, { file: 'tally.ts' });
  expect(await project.run(tally)).toMatchObject({ code: 0, stdout: '2\n' });
  expect(await project.run(tally)).toMatchObject({ code: 0, stdout: '2\n' });
  const inspected = await project.run(blockOf(page, { heading: 'Inspect a host' }));
  expect(inspected.code, inspected.stdout + inspected.stderr).toBe(0);
});

it('the documented custom host runs an activity that a policy rule allows, and denies it without the rule', async () => {
  const project = scratchProject();
  const receipts = blockOf(page, { file: 'receipts.ts' });
  const denied = await project.run({
    ...receipts,
    text: receipts.text.replace(/^ *rules: .*\n/m, ''),
  });
  expect(denied).toMatchObject({ code: 0, stdout: 'order-7 "refused"\n' });
  expect(() => project.read('receipt-7.txt')).toThrow('ENOENT');
  expect(await project.run(receipts)).toMatchObject({ code: 0, stdout: 'order-7 "done"\n' });
  expect(project.read('receipt-7.txt')).toBe('Order 7\n');
});

it('the documented actor that keeps its records on disk prints the correct visit count for each user', async () => {
  const counted = await scratchProject().run(blockOf(page, { file: 'visits.ts' }));
  expect(counted).toMatchObject({ code: 0, stdout: 'ann 2, bo 1\n' });
});
