/** The example of docs/guides/messages.md, as a reader runs it. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/messages.md');

it('prints the streamed text and finds the message by its attribute', async () => {
  const project = scratchProject({ files: page });
  const expected = blockOf(page, { heading: 'Example', language: 'text' }).text;
  expect(await project.run(blockOf(page, { file: 'report.ts' }))).toMatchObject({ code: 0, stdout: expected });
});
