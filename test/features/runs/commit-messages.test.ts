/** A run's commits pass the repository's `commit-msg` hook, or the run does not start. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

const CONVENTIONAL = `head -1 "$1" | grep -qE '^(feat|fix|chore): [^A-Z]' && awk 'length > 100 { exit 1 }' "$1"`;
const NEEDS_KEY = `grep -q PROJ- "$1" || { echo 'name a ticket'; exit 1; }`;
const COMMITLINT = {
  'commitlint.config.js': "export default { extends: ['@commitlint/config-conventional'] };\n",
};

function project(hook, files = {}) {
  const top = repository('messages', { '.gitignore': '.husky/_\n', ...files });
  const paid = join(dirname(top), 'paid');
  mkdirSync(join(top, '.husky/_'), { recursive: true });
  if (hook !== null) {
    writeFileSync(join(top, '.husky/_/commit-msg'), `#!/bin/sh\n${hook}\n`, { mode: 0o755 });
  }
  git(top, 'config', 'core.hooksPath', '.husky/_');
  const skein = (...args) => runInProcess(top, args);
  const task = `Give a project a colour\n\n${'It shows in the sidebar. '.repeat(10)}`;
  const flags = [
    '--agent',
    `sh:touch ${paid} a.txt`,
    '--check',
    `true ${'x'.repeat(120)}`,
    '--no-sandbox',
    '--evidence=off',
  ];
  return {
    top,
    skein,
    run: (...more) => skein('run', '-m', task, ...flags, ...more),
    isPaid: () => existsSync(paid),
    subject: (commit = 'HEAD') => git(top, 'log', '-1', '--format=%s', commit),
  };
}

it('lands without configuration where the hook wants conventional commits', async () => {
  const { run, skein, subject } = project(CONVENTIONAL);
  expect(await run()).toMatchObject({ code: 0 });
  expect(await skein('land')).toMatchObject({ code: 0 });
  expect(subject()).toBe('chore: give a project a colour');
  expect(await skein('verify', '1')).toMatchObject({ code: 0 });
});

it("follows commitlint's configuration where its hook is not installed", async () => {
  const { run, subject } = project(null, COMMITLINT);
  await run();
  expect(subject('skein/1')).toBe('chore: give a project a colour');
});

it('keeps the title where the hook refuses what the configuration suggests', async () => {
  const { run, subject } = project(`head -1 "$1" | grep -q '^[A-Z]'`, COMMITLINT);
  await run();
  expect(subject('skein/1')).toBe('Give a project a colour');
});

it('stops before the agent if the hook refuses the messages, and says what to set', async () => {
  const { top, run, isPaid } = project(NEEDS_KEY);
  const { code, stdout } = await run();
  expect(code).toBe(4);
  expect(JSON.parse(stdout)).toMatchObject({
    details: ['subject: Give a project a colour', 'name a ticket'],
    next: expect.stringContaining('commit-message'),
  });
  expect(isPaid()).toBe(false);
  expect(git(top, 'branch', '--list', 'skein/*')).toBe('');
});

it('starts with the advised setting', async () => {
  const { run } = project(NEEDS_KEY, { 'skein.yaml': "commit-message: 'PROJ-123 {title}'\n" });
  expect(await run()).toMatchObject({ code: 0 });
});

it('lands with another message, and then knows that the task has landed', async () => {
  const { run, skein, subject } = project(NEEDS_KEY);
  expect(await run('--no-verify')).toMatchObject({ code: 0 });
  expect(JSON.parse((await skein('land')).stdout).next).toContain('skein land -m');
  expect(await skein('land', '-m', ' ')).toMatchObject({ code: 2 });

  expect(await skein('land', '-m', 'PROJ-7 {title}')).toMatchObject({ code: 0 });
  expect(subject()).toBe('PROJ-7 Give a project a colour');
  expect(JSON.parse((await skein('land', '1')).stdout).how).toBe('already there');
});
