import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { documentOf, jsonLines, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/fleets.md');

test("the guide's first agent is the hello example", () => {
  const hello = readFileSync(new URL('../../examples/hello/fleet.ts', import.meta.url), 'utf8');
  expect(blockOf(blocksOf('docs/guides/fleets.md'), { file: 'fleet.ts' }).text).toBe(hello);
});

test('a subscription prints each report once, and AsyncAPI describes the fleet', async () => {
  const project = scratchProject({ files: page });
  const running = await up(project, 'reports.ts');
  const [send, subscribe] = blockOf(page, { containing: 'skein subscribe' }).text.split('\n');
  await documentOf(project, send);
  expect(jsonLines((await project.run(subscribe)).stdout)).toContainEqual(
    expect.objectContaining({
      type: 'reports.event.report.v1',
      data: { text: 'Nothing happened on Monday' },
    }),
  );
  expect(await project.run(subscribe)).toMatchObject({ code: 0, stdout: '' });
  await running.stop();
  expect(await documentOf(project, 'skein contracts asyncapi reports.ts')).toMatchObject({
    info: { title: 'reports' },
    operations: { 'send.reports.event.report.v1': { action: 'send' } },
  });
});
