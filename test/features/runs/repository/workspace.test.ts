import { existsSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import * as repository from '../../../../src/features/runs/workspace/io/index.ts';
import {
  bench,
  commit,
  exists,
  executable,
  FILES,
  makeRepository,
  sh,
  unicodeDirectory,
  write,
} from './support.ts';

it('gives a clean private repository, detached at the base, without remote, branch or hook', async () => {
  const b = await bench(makeRepository());
  const { path, applied } = await b.workspace();
  expect(applied).toBe(false);
  expect(sh(path, 'rev-parse', 'HEAD')).toBe(b.base);
  expect(sh(path, 'status', '--porcelain')).toBe('');
  expect(sh(path, 'for-each-ref')).toBe('');
  expect(sh(path, 'remote')).toBe('');
  expect(existsSync(join(path, '.git', 'hooks'))).toBe(false);
  expect(readFileSync(join(path, 'a.txt'), 'utf8')).toBe(FILES['a.txt']);
});

it("confines the agent's writes to the clone", async () => {
  const b = await bench(makeRepository());
  const before = sh(b.top, 'count-objects', '-v');
  const { path } = await b.workspace();
  commit(path, { 'new.txt': 'new' });
  sh(path, 'stash', 'list');
  sh(path, 'gc', '-q');
  expect(sh(b.top, 'count-objects', '-v')).toBe(before);
});

it('checks out the given commit although the branch and its remote have moved', async () => {
  const b = await bench(makeRepository());
  commit(b.top, { 'a.txt': 'later\n' });
  sh(b.top, 'update-ref', 'refs/remotes/origin/main', 'HEAD');
  const { path } = await b.workspace();
  expect(sh(path, 'rev-parse', 'HEAD')).toBe(b.base);
  expect(readFileSync(join(path, 'a.txt'), 'utf8')).toBe(FILES['a.txt']);
});

it('contains the files of HEAD, even if HEAD is an empty commit', async () => {
  const top = makeRepository({});
  const empty = await bench(top);
  const first = await empty.workspace();
  expect(readdirSync(first.path)).toEqual(['.git']);
  write(first.path, { 'a.txt': 'a' });
  expect((await empty.take(first.path)).files).toMatchObject([{ path: 'a.txt', status: 'added' }]);
  commit(top, { 'a.txt': 'not empty' });
  const { path } = await (await bench(top)).workspace();
  expect(readFileSync(join(path, 'a.txt'), 'utf8')).toBe('not empty');
});

it('a workspace is clean when it is prepared again after a crash', async () => {
  const b = await bench(makeRepository());
  const { path } = await b.workspace();
  write(path, { 'left.txt': 'from the first try', 'a.txt': 'changed' });
  expect((await b.workspace()).path).toBe(path);
  expect(sh(path, 'status', '--porcelain', '--ignored')).toBe('');
});

it('puts the change of an earlier attempt on a newer base as uncommitted edits, and drops it when it does not apply', async () => {
  const b = await bench(makeRepository());
  const first = await b.workspace();
  write(first.path, { 'a.txt': FILES['a.txt'].replace('five', 'FIVE'), 'n.txt': 'new' });
  const { commit: from } = await b.take(first.path);
  const fits = commit(b.top, { 'a.txt': FILES['a.txt'].replace('one', 'ONE') });
  const second = await b.workspace('t', { fence: 2, base: fits, from });
  expect(second.applied).toBe(true);
  expect(sh(second.path, 'rev-parse', 'HEAD')).toBe(fits);
  expect(
    sh(second.path, 'status', '--porcelain')
      .split('\n')
      .map((line) => line.trim()),
  ).toEqual(['M a.txt', '?? n.txt']);
  expect(readFileSync(join(second.path, 'a.txt'), 'utf8')).toBe('ONE\ntwo\nthree\nfour\nFIVE\n');
  const conflicts = commit(b.top, { 'a.txt': 'all new\n' });
  const third = await b.workspace('t', { fence: 3, base: conflicts, from });
  expect(third.applied).toBe(false);
  expect(sh(third.path, 'status', '--porcelain')).toBe('');
});

it('a workspace can be made from a linked working tree, a shallow clone, a chain of alternates and a SHA-256 repository', async ({
  annotate,
}) => {
  await annotate('slow because it makes four repositories of different kinds');
  const top = makeRepository();
  commit(top, { 'c.txt': 'c' });
  const linked = join(unicodeDirectory(), 'linked');
  sh(top, 'worktree', 'add', '-q', '--detach', linked);
  const shallow = join(unicodeDirectory(), 'shallow');
  sh(top, 'clone', '-q', '--depth=1', `file://${top}`, shallow);
  const near = join(unicodeDirectory(), 'near');
  const far = join(unicodeDirectory(), 'far');
  sh(top, 'clone', '-q', '--shared', top, near);
  sh(top, 'clone', '-q', '--shared', near, far);
  const long = makeRepository(FILES, ['--object-format=sha256']);
  for (const place of [linked, shallow, far, long]) {
    const b = await bench(place);
    const { path } = await b.workspace();
    expect(sh(path, 'status', '--porcelain')).toBe('');
    expect(sh(path, 'log', '--format=%H').split('\n')[0]).toBe(b.base);
    expect(await b.attempt('t', { 'd.txt': 'd' })).toHaveLength(b.base.length);
  }
});

it('holds unicode names, spaces, link loops, an empty submodule and the full tree of a sparse checkout', async () => {
  const top = makeRepository({ 'dir ü/näme 日本.txt': 'x', 'plain.txt': 'y' });
  symlinkSync('loop-b', join(top, 'loop-a'));
  symlinkSync('loop-a', join(top, 'loop-b'));
  sh(top, 'update-index', '--add', '--cacheinfo', `160000,${sh(top, 'rev-parse', 'HEAD')},sub`);
  sh(top, 'add', 'loop-a', 'loop-b');
  sh(top, 'commit', '-q', '-m', 'odd things');
  sh(top, 'sparse-checkout', 'set', 'nothing');
  const b = await bench(top);
  const { path } = await b.workspace();
  expect(readdirSync(path).toSorted()).toEqual([
    '.git',
    'dir ü',
    'loop-a',
    'loop-b',
    'plain.txt',
    'sub',
  ]);
  expect(readdirSync(join(path, 'sub'))).toEqual([]);
  write(path, { 'dir ü/näme 日本.txt': 'changed' });
  expect((await b.take(path)).files.map((file) => file.path)).toEqual(['dir ü/näme 日本.txt']);
  const opened = await repository.openRepository(b.io, top);
  expect(opened).toMatchObject({ ok: true, sparse: true, submodules: ['sub'] });
});

it('runs no hook or file monitor of the user', async () => {
  const top = makeRepository();
  const witness = join(unicodeDirectory(), 'witness');
  executable(join(top, '.git', 'hooks', 'post-checkout'), `#!/bin/sh\ntouch "${witness}"\n`);
  sh(top, 'config', 'core.fsmonitor', `touch "${witness}"; false`);
  await (await bench(top)).attempt('t', { 'n.txt': 'n' });
  expect(exists(witness)).toBe(false);
});

it("excludes setup's files and tools' folders from the change, but includes new files beside them", async () => {
  const b = await bench(makeRepository());
  const make = repository.workspaceActivity({
    places: b.places,
    prepare: (_, tree) =>
      Promise.resolve(write(tree, { 'made/x/y.js': 'v', 'stamp.txt': 's', 'env/pyvenv.cfg': '' })),
  });
  const payload = {
    run: b.run,
    repository: b.top,
    task: 't',
    fence: 1,
    base: b.base,
    from: null,
    setup: 'true',
  };
  const { path } = await make(payload, b.io);
  write(path, { 'made/x/z.js': 'more', 'mine/new.txt': 'm', 'env/lib/six.py': '' });
  const taken = await b.take(path);
  expect(taken.files.map((file) => file.path)).toEqual(['made/x/z.js', 'mine/new.txt']);
  const again = await make({ ...payload, fence: 2, from: taken.commit }, b.io);
  const next = await b.take(again.path, 't', { workspace: again.path, fence: 2 });
  expect(again.applied).toBe(true);
  expect(next.files.map((file) => file.path)).toEqual(['made/x/z.js', 'mine/new.txt']);
});

it('discarding a workspace deletes it, even when the agent removed its own file permissions', async () => {
  const b = await bench(makeRepository());
  const { path } = await b.workspace();
  write(path, { 'locked/x': 'x' });
  await b.io.exec(['chmod', '000', join(path, 'locked')], {
    cwd: '/',
    env: { PATH: process.env['PATH']! },
    timeoutMs: 5000,
    keepBytes: 1,
    outputBytesMax: 1,
  });
  const discard = repository.discardActivity({ places: b.places });
  await discard({ run: b.run, task: 't', fence: 1 }, b.io);
  expect(exists(join(path, '..'))).toBe(false);
  expect(await discard({ run: b.run, task: 't', fence: 1 }, b.io)).toBeNull();
});

it("keeps one path for a task's attempts, unaffected by late operations of an earlier attempt", async () => {
  const b = await bench(makeRepository());
  const discard = (fence: number): Promise<null> =>
    repository.discardActivity(b)({ run: b.run, task: 't', fence }, b.io);
  const { path } = await b.workspace();
  const [, second] = await Promise.all([discard(1), b.workspace('t', { fence: 2 }), discard(1)]);
  expect(second.path).toBe(path);
  await expect(b.take(path)).rejects.toThrow('there is no workspace');
  write(path, { 'n.txt': 'n' });
  expect((await b.take(path, 't', { fence: 2 })).files).toMatchObject([{ path: 'n.txt' }]);
  await discard(2);
  expect(exists(path)).toBe(false);
});

it('captures and discards a workspace at the path that an earlier release used', async () => {
  const b = await bench(makeRepository());
  const old = join(b.places.workspaces(b.run), 't-1', 'tree');
  write(old, { ...FILES, 'n.txt': 'n' });
  expect((await b.take(old)).files).toMatchObject([{ path: 'n.txt' }]);
  await repository.discardActivity(b)({ run: b.run, task: 't', fence: 1 }, b.io);
  expect(exists(old)).toBe(false);
});
