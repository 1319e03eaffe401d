import { expect, test } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/mesh-gather.md');

test.each([
  ['Scatter-gather', 'vote.ts'],
  ['Who answers', 'search.ts'],
])('the example under "%s" prints what the page says', async (heading, file) => {
  const idle = agent('idle', { inputs: [defineContract('nothing', Type.Object({}))] }, () => {});
  const env =
    file !== 'search.ts'
      ? {}
      : { SKEIN_HOME: (await opened(fleet({ name: 'search', agents: [idle] }))).home };
  const { code, stdout, stderr } = await scratchProject().run(blockOf(page, { file }), { env });
  expect(code, stderr).toBe(0);
  expect(stdout, stderr).toEqual(blockOf(page, { heading, language: 'text' }).text);
});
