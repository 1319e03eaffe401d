import { expect, test } from 'vitest';
import { documentOf, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/decision-blocks.md');

test('the agent answers with one of its prompts', async () => {
  const project = scratchProject({ files: { 'fleet.ts': blockOf(page, { file: 'desk.ts' }).text } });
  const running = await up(project);
  const { result } = await documentOf(project, `skein send ask '{"text":"hello"}' --wait`);
  expect(result).toEqual({ arm: expect.stringMatching(/^(terse|detailed)$/), solved: true, alerts: [] });
  await running.stop();
});

test('the planner, the sizer and the ranking print what the page shows', async () => {
  const { stdout, stderr } = await scratchProject().run(blockOf(page, { file: 'blocks.ts' }));
  expect(stdout, stderr).toBe(blockOf(page, { language: 'text' }).text);
});
