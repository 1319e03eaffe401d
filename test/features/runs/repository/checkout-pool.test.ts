import { execFileSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import {
  openCheckoutPool,
  releaseCheckout,
  usingCheckout,
} from '../../../../src/features/runs/workspace/io/repository/checkout-pool.ts';
import { checkOutTree } from '../../../../src/features/runs/workspace/io/repository/checkout.ts';
import { discardActivity } from '../../../../src/features/runs/workspace/io/repository/workspace.ts';
import { removeInBackground } from '../../../../src/features/runs/workspace/io/repository/remove-tree.ts';
import { bench, commit, FILES, makeRepository, sh, unicodeDirectory, write } from './support.ts';

const PROJECT = {
  ...FILES,
  'kept/same.txt': 'same\n',
  'src/deep/c.js': 'c\n',
  'old/only.txt': 'only\n',
};

/** Every name, mode and content outside `.git`. */
function contents(top, folder = '') {
  return readdirSync(join(top, folder))
    .filter((name) => folder + name !== '.git')
    .flatMap((name) => {
      const path = join(top, folder, name);
      const file = lstatSync(path);
      const text = file.isFile()
        ? readFileSync(path, 'utf8')
        : file.isSymbolicLink()
          ? readlinkSync(path)
          : '';
      return [
        [folder + name, file.mode, text],
        ...(file.isDirectory() ? contents(top, `${folder}${name}/`) : []),
      ];
    });
}

const changeTime = (tree) => lstatSync(join(tree, 'kept/same.txt'), { bigint: true }).ctimeNs;

async function pooled(files = PROJECT) {
  const b = await bench(makeRepository(files));
  const root = b.places.workspaces(b.run);
  mkdirSync(root, { recursive: true });
  const close = await openCheckoutPool(b.places, b.run);
  onTestFinished(close);
  let count = 0;
  const checkOut = async (revision, below = root) => {
    const into = join(below, `checkout-${++count}`);
    await checkOutTree(b.top, sh(b.top, 'rev-parse', `${revision}^{tree}`), into, b.io);
    return into;
  };
  return { ...b, root, close, checkOut };
}

it('gives a reused checkout exactly the files of a new one, whatever was done in it', async () => {
  const b = await pooled();
  sh(b.top, 'rm', '-rq', 'old');
  const later = commit(b.top, { 'a.txt': 'later\n', 'new/d.txt': 'd\n' });
  const outside = unicodeDirectory();
  write(outside, { 'b.js': 'not ours\n' });
  const expected = {
    [b.base]: contents(await b.checkOut(b.base, unicodeDirectory())),
    [later]: contents(await b.checkOut(later, unicodeDirectory())),
  };
  const misuses = [
    'cp -p src/b.js ../time && echo "export const b = 2;" > src/b.js && touch -r ../time src/b.js',
    'echo edited > old/only.txt; mkdir -p dist/x empty && echo built > dist/x/out && echo secret > src/.env',
    `rm -r src && ln -s "${outside}" src`,
    'chmod +x src/b.js && chmod 500 src/deep && rm .gitignore && mkdir .gitignore',
    'git init -q src/deep && mkfifo src/pipe && git config core.fsmonitor "touch ran" && git tag left',
    'git update-index --skip-worktree src/b.js && echo hidden > src/b.js',
    'mv src/b.js x && mv src/deep/c.js src/b.js && mv x src/deep/c.js && rm -rf .git',
    'echo "* text eol=crlf" > .gitattributes',
  ];
  let tree = await b.checkOut(b.base);
  const written = changeTime(tree);
  for (const [index, misuse] of misuses.entries()) {
    execFileSync('sh', ['-c', misuse], { cwd: tree, stdio: 'ignore' });
    releaseCheckout(tree);
    const revision = index % 2 === 0 ? b.base : later;
    tree = await b.checkOut(revision);
    expect(contents(tree), misuse).toEqual(expected[revision]);
    expect(sh(tree, 'status', '--porcelain', '--ignored') + sh(tree, 'tag'), misuse).toBe('');
    expect(changeTime(tree), `${misuse}: an untouched file is not written again`).toBe(written);
  }
  expect(readdirSync(outside)).toEqual(['b.js']);
});

it('starts afresh when a checkout was replaced by a link, and leaves the target alone', async () => {
  const b = await pooled();
  const outside = unicodeDirectory();
  write(outside, { 'mine.txt': 'mine\n' });
  const first = await b.checkOut(b.base);
  const expected = contents(first);
  await removeInBackground(first, b.places.trash);
  symlinkSync(outside, first);
  releaseCheckout(first);
  expect(contents(await b.checkOut(b.base))).toEqual(expected);
  expect(readdirSync(outside)).toEqual(['mine.txt']);
});

it('rewrites the unchanged files of a reused checkout when their git attributes differ', async () => {
  const b = await pooled();
  const later = commit(b.top, { '.gitattributes': '*.txt text eol=crlf\n' });
  releaseCheckout(await b.checkOut(b.base));
  const converted = await b.checkOut(later);
  expect(readFileSync(join(converted, 'kept/same.txt'), 'utf8')).toBe('same\r\n');
  releaseCheckout(converted);
  expect(readFileSync(join(await b.checkOut(b.base), 'kept/same.txt'), 'utf8')).toBe('same\n');
});

it("reuses a discarded workspace without the previous agent's edits", async () => {
  const b = await pooled();
  const first = await b.workspace('one');
  const written = changeTime(first.path);
  commit(first.path, { 'a.txt': 'of one\n', 'one.txt': '1\n' });
  await discardActivity(b)({ run: b.run, task: 'one', fence: 1 }, b.io);
  const second = await b.workspace('two');
  expect(changeTime(second.path)).toBe(written);
  expect(sh(second.path, 'log', '--all', '--reflog', '--format=%H')).toBe(b.base);
  write(second.path, { 'two.txt': '2\n' });
  expect((await b.take(second.path, 'two')).files).toMatchObject([
    { path: 'two.txt', status: 'added' },
  ]);
});

it('does not reuse a checkout in which a program is still running, and keeps none after closing', async () => {
  const b = await pooled();
  const busy = await b.checkOut(b.base);
  await usingCheckout(busy, async () => releaseCheckout(busy));
  const next = await b.checkOut(b.base);
  expect(lstatSync(next).ino).not.toBe(lstatSync(busy).ino);
  releaseCheckout(next);
  await b.close();
  expect(readdirSync(b.root)).toEqual(['checkout-1']);
});

it('deletes a large folder in the background, together with abandoned trash', async () => {
  const [large, trash] = [join(unicodeDirectory(), 'large'), unicodeDirectory()];
  write(large, Object.fromEntries(Array.from({ length: 2100 }, (_, i) => [`f${i}`, ''])));
  write(trash, { '1-abandoned/file': '' });
  await removeInBackground(large, trash);
  expect(existsSync(large)).toBe(false);
  await expect.poll(() => readdirSync(trash)).toEqual([]);
});

it('gives the checks of a run the same tags, and those of a later run in the same process the new ones', async () => {
  const b = await bench(makeRepository());
  const describeIn = async (run, name) => {
    const into = join(b.places.workspaces(run), name);
    mkdirSync(into, { recursive: true });
    await checkOutTree(b.top, sh(b.top, 'rev-parse', 'HEAD^{tree}'), into, b.io);
    return sh(into, 'describe', '--tags', '--abbrev=0');
  };
  sh(b.top, 'tag', 'v1');
  const closeFirst = await openCheckoutPool(b.places, '8');
  expect(await describeIn('8', 'a')).toBe('v1');

  commit(b.top, { 'new.txt': 'x' });
  sh(b.top, 'tag', 'v2');
  const closeSecond = await openCheckoutPool(b.places, '9');
  expect(await describeIn('9', 'a')).toBe('v2');
  expect(await describeIn('8', 'b')).toBe('v1');
  await Promise.all([closeFirst(), closeSecond()]);
});
