/** The examples of docs/reference/memory-privacy.md, as a reader runs them. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { filesHolding } from '../features/memory/erased-text.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/memory-privacy.md');

it.each([
  [{ language: 'sh', containing: 'memory forget' }, '"copies": 1'],
  [{ file: 'erase.ts' }, '1 copy erased, 0 left'],
  [{ language: 'sh', containing: '--redact' }, 'ask [redacted] at [redacted]'],
])(
  'the documented example %o prints %s and leaves no private text on disk',
  async (example, expected) => {
    const project = scratchProject({ git: true });
    const { code, stdout, stderr } = await project.run(blockOf(page, example));
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toContain(expected);
    expect(filesHolding(join(project.directory, '.skein'), 'Zorblaxian')).toEqual([]);
  },
);
