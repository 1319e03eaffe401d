import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/durable-execution.md#dead-letters');

it('lists the dead letter of the guide, and retries it when the flow reopens', async () => {
  const project = scratchProject({ git: true, files: page });
  const listed = await project.run(blockOf(page, { heading: 'Dead letters', language: 'sh' }));
  expect(listed.code, listed.stderr).toBe(0);
  const { letters } = JSON.parse(listed.stdout);
  expect(letters).toMatchObject([{ detail: expect.stringContaining('billing is not configured') }]);

  const heading = 'Retry a dead letter';
  const retried = await project.run(blockOf(page, { heading, language: 'sh' }), { env: { KEY: letters[0].key.slice(-8) } });
  expect(retried.code, retried.stdout + retried.stderr).toBe(0);
  expect(retried.stdout).toContain(blockOf(page, { heading, language: 'text' }).text);
}, 120_000);
