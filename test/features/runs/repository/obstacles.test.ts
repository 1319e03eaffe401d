import { execFileSync } from 'node:child_process';
import { linkSync, readFileSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import * as repository from '../../../../src/features/runs/workspace/io/index.ts';
import { inspectMove } from '../../../../src/features/runs/workspace/io/repository/obstacles.ts';
import { undoCommand } from '../../../../src/surfaces/cli/run/commands/land.ts';
import { bench, commit, exists, FILES, makeRepository, sh, write } from './support.ts';

/**
 * A repository that ignores everything new, and a plan that adds files, and turns a directory and a
 * file into each other.
 */
async function planned() {
  const b = await bench(
    makeRepository({ ...FILES, 'old/tracked': 'x', plain: 'x', 'c.txt': 'c', 'd.txt': 'd' }),
  );
  sh(b.top, 'switch', '-qc', 'other');
  sh(b.top, 'rm', '-qr', 'old', 'plain');
  const to = commit(b.top, {
    'a.txt': 'theirs',
    'local.json': '{}',
    'conf/deep/app.ini': 'x',
    old: 'x',
    'plain/inner': 'x',
  });
  sh(b.top, 'switch', '-q', 'main');
  write(b.top, { '.git/info/exclude': '*\n' });
  const plan = { ok: true, kind: 'fastForward', branch: 'refs/heads/main', from: b.base, to };
  return { ...b, to, apply: () => repository.applyLand(b.io, b.top, plan as repository.LandPlan) };
}

it('landing overwrites no git-ignored file, link or directory, and succeeds once they are gone', async () => {
  const { top, base, apply } = await planned();
  for (const path of ['local.json', 'local.json/sub/notes', 'conf', 'conf/deep', 'old/notes']) {
    write(top, { [path]: 'mine' });
    expect(await apply()).toMatchObject({ ok: false, reason: 'dirty', paths: [path] });
    expect(readFileSync(join(top, path), 'utf8')).toBe('mine');
    rmSync(join(top, path.startsWith('old') ? path : path.split('/')[0]!), { recursive: true });
  }
  for (const [path, target] of [
    ['local.json', 'nowhere'],
    ['conf', 'src'],
  ] as const) {
    symlinkSync(target, join(top, path));
    expect(await apply()).toMatchObject({ ok: false, paths: [path] });
    expect(readlinkSync(join(top, path))).toBe(target);
    rmSync(join(top, path));
  }
  expect(sh(top, 'rev-parse', 'HEAD')).toBe(base);
  write(top, { 'conf/deep/mine.ini': 'mine' });
  expect(await apply()).toMatchObject({ ok: true });
  expect(exists(join(top, 'conf/deep/mine.ini'))).toBe(true);
});

it('landing is not blocked by a second name of a file that it removes, as in a case-only rename', async () => {
  const { io, top, base, to } = await planned();
  linkSync(join(top, 'plain'), join(top, 'local.json'));
  expect((await inspectMove(io, top, base, to)).obstacles).toEqual([]);
});

it("landing keeps a user's edit that is hidden from git status", async () => {
  const { top, apply } = await planned();
  for (const flag of ['assume-unchanged', 'skip-worktree']) {
    sh(top, 'update-index', `--${flag}`, 'a.txt');
    write(top, { 'a.txt': 'mine' });
    expect(await apply()).toMatchObject({ ok: false, paths: ['a.txt'] });
    expect(readFileSync(join(top, 'a.txt'), 'utf8')).toBe('mine');
    sh(top, 'update-index', `--no-${flag}`, 'a.txt');
  }
});

it('keeps unrelated edits, staged or not, through the landing and its undo', async () => {
  const { top, base, to, apply } = await planned();
  write(top, { 'c.txt': 'staged', 'new.txt': 'staged' });
  sh(top, 'add', '-f', 'c.txt', 'new.txt');
  write(top, { 'c.txt': 'edited after staging', 'src/b.js': 'edited' });
  rmSync(join(top, 'd.txt'));
  const edits = () => [sh(top, 'diff'), sh(top, 'diff', '--cached')];
  const before = edits();
  expect(await apply()).toEqual({ ok: true, head: to });
  expect(edits()).toEqual(before);
  const undo = () =>
    execFileSync('sh', ['-c', undoCommand('main', base)], { cwd: top, stdio: 'pipe' });
  write(top, { 'plain/ignored': 'mine' });
  expect(undo).toThrow(/plain/);
  rmSync(join(top, 'plain/ignored'));
  undo();
  expect(sh(top, 'rev-parse', 'main')).toBe(base);
  expect(edits()).toEqual(before);
});

it('a landing conflict lists the conflict-free tasks, and the ignored files that a manual merge would overwrite', async () => {
  const b = await bench(makeRepository());
  const first = await b.attempt('one', { 'x.txt': 'x' });
  await b.attempt('three', { 'y.txt': 'y' }, await b.attempt('two', { 'a.txt': 'theirs' }, first));
  commit(b.top, { 'a.txt': 'mine' });
  write(b.top, { '.git/info/exclude': 'y.txt\n', 'y.txt': 'mine' });
  expect(await repository.planLand(b.io, b.top, b.run)).toMatchObject({
    reason: 'conflict',
    tasks: { conflicting: ['two'], others: ['one', 'three'] },
    todo: expect.stringContaining('move y.txt away'),
  });
});
