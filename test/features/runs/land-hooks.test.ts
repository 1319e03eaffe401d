import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

it("a commit hook of skein land finds the user's packages, and cannot change them", async () => {
  const top = repository('hooks', {
    '.gitignore': 'node_modules\n',
    'package.json': '{}',
    'node_modules/a/data': 'old',
  });
  const hook =
    '#!/bin/sh -e\ngrep -q old node_modules/a/data\necho new > node_modules/a/data\ntouch node_modules/a/added\n';
  writeFileSync(join(top, '.git/hooks/pre-commit'), hook, { mode: 0o755 });
  git(top, 'config', 'core.hooksPath', '.git/hooks');
  const ran = await runInProcess(top, [
    'run',
    '-m',
    'Write a',
    '--agent',
    'echo a > a.txt',
    '--check',
    'true',
    '--no-sandbox',
  ]);
  expect(ran.code, ran.stdout).toBe(0);
  const { code, stdout } = await runInProcess(top, ['land', '1']);
  expect(code).toBe(0);
  expect(stdout).toEqual(expect.stringContaining('hooks accepted every commit'));
  expect(readFileSync(join(top, 'node_modules/a/data'), 'utf8')).toBe('old');
  expect(existsSync(join(top, 'node_modules/a/added'))).toBe(false);
});
