import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

it('lists, shows, compares and exports contracts as the reference shows', async () => {
  const project = scratchProject();
  const { code, stdout, stderr } = await project.run(blockOf(blocksOf('docs/reference/contracts.md'), { heading: 'Commands' }));
  expect(code, stderr).toBe(0);
  expect(stdout).toMatch(/"bump": ?"none"/);
  expect(JSON.parse(project.read('before.json'))).toMatchObject({ type: 'order.intent.route.v2' });
  expect(JSON.parse(project.read('skein.asyncapi.json'))).toMatchObject({ asyncapi: '3.1.0' });
});
