import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { withRunnableChecks } from './runnable-checks.ts';

let workspace;
beforeAll(() => {
  workspace = temporaryDirectory('checks');
  mkdirSync(join(workspace, 'node_modules/.bin'), { recursive: true });
  mkdirSync(join(workspace, 'packages/my app'), { recursive: true });
  writeFileSync(join(workspace, 'node_modules/.bin/runner'), '#!/bin/sh\necho "$1 in $PWD"\n', {
    mode: 0o755,
  });
  writeFileSync(
    join(workspace, 'package.json'),
    JSON.stringify({ scripts: { test: 'runner all', lint: 'runner lint --watch' } }),
  );
});

const line = (check) =>
  withRunnableChecks({ workspace, task: { checks: [] }, checks: [{ directory: '', ...check }] })
    .checks[0].command;
const output = (command) =>
  execFileSync('sh', ['-c', command], { cwd: workspace, encoding: 'utf8' });

it('tells the agent to run a check that is a package script by its usual command, such as npm test', () => {
  expect(line({ name: 'npm test', command: 'runner all' })).toBe('npm test');
});

it("gives the agent a check's command unchanged if it uses no program from an installed package", () => {
  expect(line({ command: 'node --test' })).toBe('node --test');
});

it.each([
  [{ name: 'npm run lint', command: 'runner lint' }, /^lint in/],
  [{ command: 'node -e 0 && runner second # why' }, /^second in/],
  [{ command: 'runner part', directory: 'packages/my app' }, /^part in .*my app/],
])(
  'rewrites the check %o into a command that the agent can run from the repository root',
  (check, expected) => {
    expect(output(line(check))).toMatch(expected);
  },
);

it("also rewrites a task's own checks into commands that the agent can run", () => {
  expect(
    output(withRunnableChecks({ workspace, task: { checks: ['runner own'] } }).task.checks[0]),
  ).toMatch(/^own in/);
});
