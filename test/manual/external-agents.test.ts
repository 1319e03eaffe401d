import { cpSync } from 'node:fs';
import { expect, it } from 'vitest';
import { hasPython, PYTHON_EXAMPLE } from '../features/fleet/external/fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/fleets.md#agents-in-other-languages');

it('calls the command of the guide', async () => {
  const { code, stdout, stderr } = await scratchProject({ files: page }).run(blockOf(page, { file: 'main.ts' }));
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(blockOf(page, { language: 'text' }).text);
}, 60_000);

it.skipIf(!hasPython)(
  'the Python example (needs python3)',
  async () => {
    const project = scratchProject();
    cpSync(PYTHON_EXAMPLE, project.directory, { recursive: true });
    const { code, stdout, stderr } = await project.run('node fleet.ts');
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout)).toEqual({ id: 't-1', reason: 'Refund for: the lamp arrived broken', amount: 19.99 });
  },
  60_000,
);
