import { expect, test } from 'vitest';
import { documentOf, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/fleets.md#decision-blocks');

test('the documented bandit agent answers a request with one of its two prompt variants', async () => {
  const project = scratchProject({
    files: { 'fleet.ts': blockOf(page, { file: 'desk.ts' }).text },
  });
  const running = await up(project);
  const { result } = await documentOf(project, `skein send ask '{"text":"hello"}' --wait`);
  expect(result).toEqual({
    arm: expect.stringMatching(/^(terse|detailed)$/),
    solved: true,
  });
  await running.stop();
});
