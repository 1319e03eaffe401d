import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import * as repository from '../../../../src/features/runs/workspace/io/index.ts';
import { land, twoTasks } from './land.ts';
import {
  bench,
  commit,
  executable,
  exists,
  makeRepository,
  sh,
  unicodeDirectory,
} from './support.ts';

const hook = (top: string, name: string, line: string): void =>
  executable(join(top, '.git', 'hooks', name), `#!/bin/sh\n${line}\n`);

it('changes nothing when a hook refuses a commit, and says so when hooks are skipped', async () => {
  const b = await twoTasks();
  hook(
    b.top,
    'pre-commit',
    'git diff --cached --name-only; ! git diff --cached | grep -q NOCOMMIT',
  );
  expect(await land(b)).toMatchObject({
    message: 'the pre-commit hook refused the commit of two; nothing was landed',
    paths: ['y.txt'],
  });
  expect(sh(b.top, 'rev-parse', 'HEAD')).toEqual(b.base);
  expect(sh(b.top, 'status', '--porcelain')).toBe('');
  expect(await land(b, { hooks: false })).toMatchObject({
    kind: 'fastForward',
    notes: ['hooks skipped (--no-verify): pre-commit'],
  });
});

it('landing suggests the commit-message setting if the commit-msg hook fails, and refuses changes that a hook stages', async () => {
  const b = await twoTasks();
  hook(b.top, 'commit-msg', 'grep -q ^feat: "$1"');
  expect(await land(b)).toMatchObject({
    reason: 'hook',
    todo: expect.stringContaining('`commit-message` in skein.yaml'),
  });
  hook(b.top, 'commit-msg', 'true');
  hook(b.top, 'pre-commit', 'echo formatted > x.txt; git add x.txt');
  expect(await land(b)).toMatchObject({
    message: expect.stringContaining('staged unchecked changes'),
    paths: ['x.txt'],
  });
});

it('landing keeps a commit message that a hook rewrote, and still recognises the commits as landed', async () => {
  const b = await twoTasks();
  sh(b.top, 'config', 'team.ticket', 'T-1');
  hook(
    b.top,
    'commit-msg',
    'echo "$(git config team.ticket) on $(git branch --show-current)" > "$1"',
  );
  expect(await land(b, {}, ['one'])).toMatchObject({
    kind: 'rebase',
    notes: ['hooks accepted every commit: commit-msg'],
  });
  expect(sh(b.top, 'log', '-1', '--format=%B')).toBe(
    `T-1 on main\n\nSkein-Run: ${b.run}\nSkein-Task: one 1`,
  );
  expect(await repository.unlandedCommits(b.io, b.top, b.run)).toBe(1);
  expect(await land(b)).toMatchObject({ commits: [{ task: 'two' }] });
  expect(await repository.planLand(b.io, b.top, b.run)).toMatchObject({ kind: 'nothing' });
  expect(await repository.unlandedCommits(b.io, b.top, b.run)).toBe(0);
});

it("runs the user's hooks and scripts, not those that the run brings", async () => {
  const top = makeRepository();
  const [log, witness] = [join(unicodeDirectory(), 'log'), join(unicodeDirectory(), 'witness')];
  executable(join(top, '.githooks', 'pre-commit'), '#!/bin/sh\nsh scripts/lint.sh\n');
  commit(top, {
    'scripts/lint.sh': `echo $(git diff --cached --name-only) $(git diff --name-only) >> "${log}"\n`,
  });
  sh(top, 'config', 'core.hooksPath', '.githooks');
  const b = await bench(top);
  const theirs = `#!/bin/sh\ntouch "${witness}"\n`;
  const first = await b.attempt('one', {
    '.githooks/pre-commit': theirs,
    '.githooks/post-merge': theirs,
    'scripts/lint.sh': theirs,
  });
  await b.attempt('two', { 'y.txt': 'y' }, first);
  expect(await land(b)).toMatchObject({
    kind: 'fastForward',
    notes: [expect.anything(), expect.stringContaining('scripts/lint.sh')],
  });
  expect(readFileSync(log, 'utf8')).toBe(
    '.githooks/post-merge .githooks/pre-commit scripts/lint.sh\ny.txt\n',
  );
  expect(exists(witness)).toBe(false);
  expect(readFileSync(join(top, 'scripts/lint.sh'), 'utf8')).toEqual(theirs);
});

it("landing updates the messages of rebased commits, and recognises a squash but not another clone's task of the same id", async () => {
  const b = await twoTasks();
  commit(b.top, { 'theirs.txt': 't' }, `Other work\n\nSkein-Run: ${b.run}\nSkein-Task: one 1`);
  await land(b, {
    rebased: ({ message }, later) => message.replace('Verdict: 0', `Verdict: ${later} later`),
  });
  expect(
    sh(b.top, 'log', '-2', '--format=%(trailers:key=Skein-Verdict,valueonly,separator=)'),
  ).toBe('0 later\n1 later');
  sh(b.top, 'reset', '-q', '--hard', b.base);
  sh(b.top, 'merge', '-q', '--squash', `skein/${b.run}`);
  sh(b.top, 'commit', '-q', '--no-edit');
  expect(await repository.unlandedCommits(b.io, b.top, b.run)).toBe(0);
});

it('lands nothing when signing fails', async () => {
  const b = await twoTasks();
  for (const setting of [
    'user.name Ada',
    'user.email ada@example.org',
    'commit.gpgSign true',
    'gpg.program false',
  ]) {
    sh(b.top, 'config', ...setting.split(' '));
  }
  expect(await land(b)).toMatchObject({
    reason: 'signing',
    paths: expect.arrayContaining([expect.stringContaining('failed to sign')]),
  });
  expect(sh(b.top, 'rev-parse', 'HEAD')).toBe(b.base);
});
