/** The example of docs/guides/users.md, as a reader runs it. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/users.md');

it('each user recalls only what they have said', async () => {
  const project = scratchProject({ files: page });
  const expected = blockOf(page, { language: 'text' }).text;
  expect(await project.run(blockOf(page, { file: 'assistant.ts' }))).toMatchObject({ code: 0, stdout: expected });
});
