/** The example of docs/guides/durable-execution.md, as a reader runs it. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/durable-execution.md');

it('runs the refund once, and returns its stored result the second time', async () => {
  const project = scratchProject({ files: page });
  const run = () => project.run(blockOf(page, { file: 'refund.ts' }));
  expect(await run()).toMatchObject({ code: 0, stdout: blockOf(page, { heading: 'Example', language: 'text' }).text });
  expect(await run()).toMatchObject({ code: 0, stdout: 'refunded 16.5\n' });
});
