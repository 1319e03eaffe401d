/** The examples of the pages on checks, review, the sandbox, secrets and dependencies. */
import { describe, expect, it } from 'vitest';
import { parseTasks } from '../../../../src/features/run/tasks/core/task-file.ts';
import { blockOf, blocksOf, scratchProject } from '../../../manual/examples.ts';

const FILES = {
  'package.json': '{ "scripts": { "test": "true" } }\n',
  'src/index.js': 'export {};\n',
  'fix.sh': '#!/bin/sh\necho "$1" >> NOTES.md\n',
  'tasks.md': '- [ ] Write notes\n',
};

async function runExample(guide: string, containing: string, files: Record<string, string> = {}) {
  const page = blocksOf(`docs/guides/${guide}`);
  const project = scratchProject({ git: true, files: { ...FILES, ...files } });
  project.write(page);
  project.commit();
  const { code, stdout, stderr } = await project.run(blockOf(page, { language: 'sh', containing }));
  return { project, code, output: stdout + stderr };
}

describe('the guides', { timeout: 120_000 }, () => {
  it('review: an approved change ends the quarantine', async () => {
    const { project, code, output } = await runExample('../reference/review.md', '--quarantine');
    expect(code, output).toBe(0);
    expect((await project.run('git log -1 --format=%B skein/1')).stdout).toContain('(quarantine)');
  });

  it('review: a network call is held', async () => {
    const { code, output } = await runExample('../reference/review.md', '--hold');
    expect(code, output).toBe(1);
    expect(output).toContain('ping.sh:1 calls curl (stats.example.com)');
  });

  it('derived files: the commit has the output', async () => {
    const { code, output } = await runExample('../reference/checks.md#regenerate-derived-files', 'FILES.txt');
    expect(code, output).toBe(0);
    expect(output).toContain('greet.js\nindex.js\n');
  });

  it('sandbox: a granted file reaches the checks', async () => {
    const { project, code, output } = await runExample('sandbox.md#grants', '--sandbox-file', {
      '.gitignore': '.env.test\n',
      '.env.test': 'MODE=test\n',
      'tasks.md': '- [ ] Write notes (checks: grep -q MODE .env.test)\n',
    });
    expect(code, output).toBe(0);
    expect((await project.run('git diff --name-only main skein/1')).stdout).toBe('NOTES.md\n');
  });

  it('secrets: a change with a key is rejected, and the key is masked', async () => {
    const { project, code, output } = await runExample('sandbox.md#secrets', '--pass-env');
    expect(code, output).toBe(1);
    expect(output).toContain(blockOf(blocksOf('docs/guides/sandbox.md#secrets'), { language: 'text' }).text.trim());
    const logs = await project.run('skein logs');
    expect(logs.stdout).toContain('KEY = ***');
    expect(output + logs.stdout).not.toContain('sk-example');
  });

  it('dependencies: the task allows a new dependency', () => {
    const { text } = blockOf(blocksOf('docs/reference/checks.md#changes-to-dependencies'), { file: 'tasks.md' });
    expect(parseTasks(text, 'tasks.md')).toMatchObject({ ok: true, tasks: [{ allow: ['dependency'] }] });
  });
});
