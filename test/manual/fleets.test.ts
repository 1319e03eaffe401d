import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { documentOf, jsonLines, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';
import { projectWithAgent } from './run-project.ts';

const page = blocksOf('docs/guides/fleets.md');

test('the quick start is the hello example, and answers the terminal and a client', async () => {
  const hello = readFileSync(new URL('../../examples/hello/fleet.ts', import.meta.url), 'utf8');
  expect(blockOf(page, { file: 'fleet.ts' }).text).toBe(hello);
  const project = scratchProject({ files: page });
  const running = project.start(blockOf(page, { containing: 'skein up fleet.ts' }));
  await running.waitFor(/"started"/);
  const [sent, called] = await Promise.all([
    documentOf(project, blockOf(page, { containing: 'skein send greet' }).text),
    project.run(blockOf(page, { file: 'client.ts' })),
  ]);
  expect(sent.result).toBe('Hello, Ada!');
  expect(called.stdout, called.stderr).toBe('Hello, Grace!\n');
  await running.stop();
});

test('a subscription prints each report once, and AsyncAPI describes the fleet', async () => {
  const project = scratchProject({ files: page });
  const running = await up(project, 'reports.ts');
  const [send, subscribe] = blockOf(page, { containing: 'skein subscribe' }).text.split('\n');
  await documentOf(project, send);
  expect(jsonLines((await project.run(subscribe)).stdout)).toContainEqual(
    expect.objectContaining({ type: 'reports.event.report.v1', data: { text: 'Nothing happened on Monday' } }),
  );
  expect(await project.run(subscribe)).toMatchObject({ code: 0, stdout: '' });
  await running.stop();
  expect(await documentOf(project, 'skein contracts asyncapi reports.ts')).toMatchObject({
    info: { title: 'reports' },
    operations: { 'send.reports.event.report.v1': { action: 'send' } },
  });
});

test('a handler calls a coding agent, whose reported cost counts in the budget', async () => {
  const project = projectWithAgent('', '*changelog*) echo first > CHANGELOG.md ;;', 0.4);
  project.write(page.filter(({ file }) => file === 'coding.ts'));
  const running = project.start('PATH="$PWD/tools:$PATH" exec skein up coding.ts');
  await running.waitFor(/"started"/);
  const { result } = await documentOf(project, blockOf(page, { containing: 'skein send fix' }).text);
  expect(result).toBe('landed on skein/1 for 0.4 USD');
  expect((await project.run('git show skein/1:CHANGELOG.md')).stdout).toBe('first\n');
  expect((await project.run('skein status')).stdout).toMatch(/"usd": ?0.4\b/);
  await running.stop();
});
