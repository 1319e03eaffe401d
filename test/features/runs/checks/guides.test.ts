/** The examples of the reference page on review. */
import { describe, expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from '../../../manual/examples.ts';

const FILES = {
  'package.json': '{ "scripts": { "test": "true" } }\n',
  'src/index.js': 'export {};\n',
  'fix.sh': '#!/bin/sh\necho "$1" >> NOTES.md\n',
  'tasks.md': '- [ ] Write notes\n',
};

async function runExample(reference: string, containing: string) {
  const page = blocksOf(`docs/reference/${reference}`);
  const project = scratchProject({ git: true, files: FILES });
  project.write(page);
  project.commit();
  const { code, stdout, stderr } = await project.run(blockOf(page, { language: 'sh', containing }));
  return { project, code, output: stdout + stderr };
}

describe('the examples in the reference', { timeout: 120_000 }, () => {
  it('review: an approved change ends the quarantine', async () => {
    const { project, code, output } = await runExample('review.md', '--quarantine');
    expect(code, output).toBe(0);
    expect((await project.run('git log -1 --format=%B skein/1')).stdout).toContain('(quarantine)');
  });

  it('review: a network call is held', async () => {
    const { code, output } = await runExample('review.md', '--hold');
    expect(code, output).toBe(1);
    expect(output).toContain('ping.sh:1 calls curl (stats.example.com)');
  });
});
