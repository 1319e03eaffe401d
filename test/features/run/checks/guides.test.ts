/** The main examples of the guides on checks, agents and dependencies. */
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
  it('checks: a custom check rejects a change', async () => {
    const { code, output } = await runExample('checks.md#add-a-custom-check', 'console.log');
    expect(code, output).toBe(1);
    expect(output).toContain('green-turned-red: no-debug-output');
  });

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

  it('evidence: the settings are accepted, and planned', async () => {
    const page = blocksOf('docs/guides/evidence.md');
    const project = scratchProject({ git: true, files: FILES });
    project.write(page);
    project.commit();
    const command = blockOf(page, { language: 'sh', containing: '--reproduce' })
      .text.replace('skein run', 'skein plan')
      .replace('claude', './fix.sh');
    for (const [line, candidates] of [
      [command, 3],
      ['skein plan tasks.md --agent ./fix.sh', 2],
    ]) {
      const { code, stdout, stderr } = await project.run(line);
      expect(code, stderr).toBe(0);
      expect(stdout).toContain(`"candidates": ${candidates}`);
    }
  });

  it('derived files: the commit has the output', async () => {
    const { code, output } = await runExample('checks.md#regenerate-derived-files', 'FILES.txt');
    expect(code, output).toBe(0);
    expect(output).toContain('greet.js\nindex.js\n');
  });

  it('agents: a shell command is an agent', async () => {
    const { project, code, output } = await runExample('agents.md', 'NOTES.md');
    expect(code, output).toBe(0);
    expect((await project.run('git show skein/1:NOTES.md')).stdout).toBe('Record the release\n');
  });

  it('dependencies: the task allows a new dependency', () => {
    const { text } = blockOf(blocksOf('docs/guides/checks.md#changes-to-dependencies'), { file: 'tasks.md' });
    expect(parseTasks(text, 'tasks.md')).toMatchObject({ ok: true, tasks: [{ allow: ['dependency'] }] });
  });
});
