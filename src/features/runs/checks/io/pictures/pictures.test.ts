import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { fileBlobs } from '../../../../../runtime/embedded/blobs.ts';
import { PictureCache } from './picture-cache.ts';
import { watchPictures } from './written-pictures.ts';

const png = (text) => Buffer.concat([Buffer.from('89504e470d0a1a0a', 'hex'), Buffer.from(text)]);
const paths = (pictures) => pictures.kept.map(({ path }) => path);

function write(directory, files) {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), content);
  }
}

async function watched(existing, check) {
  const home = temporaryDirectory('pictures');
  const checkout = join(home, 'tree');
  write(checkout, { 'README.md': '', ...existing });
  const blobs = fileBlobs(join(home, 'blobs'));
  const read = await watchPictures(checkout, blobs);
  if (typeof check === 'function') check(checkout, home);
  else write(checkout, check);
  return { home, blobs, pictures: await read() };
}

describe('the pictures of a check', () => {
  it('are the images that it creates or rewrites', async () => {
    const existing = { 'logo.png': png('logo'), 'docs/shot.png': png('old') };
    const { pictures, blobs } = await watched(existing, {
      'out/a.PNG': png('a'),
      'docs/shot.png': png('newer'),
    });
    expect(paths(pictures)).toEqual(['docs/shot.png', 'out/a.PNG']);
    expect(await blobs.get(pictures.kept[0].image)).toEqual(png('newer'));
  });

  it('leave out copies of existing images, dependencies, caches and SVG', async () => {
    const { pictures } = await watched(
      { 'logo.png': png('logo') },
      {
        'dist/logo-1f.png': png('logo'),
        'node_modules/x/a.png': png('a'),
        'target/CACHEDIR.TAG': '',
        'target/a.png': png('a'),
        'chart.svg': '<svg/>',
      },
    );
    expect(pictures).toBeNull();
  });

  it('never come from a link or a pipe', async () => {
    const { pictures } = await watched({}, (checkout, home) => {
      write(home, { 'private/secret.png': png('secret') });
      symlinkSync(join(home, 'private/secret.png'), join(checkout, 'file.png'));
      symlinkSync(join(home, 'private'), join(checkout, 'directory'));
      execFileSync('mkfifo', [join(checkout, 'pipe.png')]);
    });
    expect(pictures).toBeNull();
  });

  it('name the files that are too large or no images', async () => {
    const { pictures } = await watched(
      {},
      { 'big.png': png('x'.repeat(10 * 2 ** 20)), 'page.png': '<svg onload="alert(1)"/>' },
    );
    expect(pictures.leftOut).toEqual([
      { path: 'big.png', why: 'it is larger than 10 MiB' },
      { path: 'page.png', why: 'it is not a PNG, JPEG, GIF or WebP image' },
    ]);
  });

  it('stop at the limit, and count the rest', async () => {
    const { pictures } = await watched(
      {},
      Object.fromEntries(Array.from({ length: 205 }, (_, at) => [`${1000 + at}.png`, png('a')])),
    );
    expect(pictures.kept).toHaveLength(100);
    expect(pictures.leftOutTotal).toBe(105);
    expect(pictures.leftOut[0]).toEqual({
      path: '1100.png',
      why: 'a check keeps at most 100 pictures and 50 MiB',
    });
  });
});

describe('the cache of pictures', () => {
  async function filled(bytesMax) {
    const { home, blobs, pictures } = await watched({}, { 'a.png': png('a'), 'b.png': png('b') });
    const directory = join(home, 'cache');
    const cache = new PictureCache(directory, bytesMax);
    await cache.save(pictures, blobs);
    return { cache, directory, pictures, later: fileBlobs(join(home, 'later')) };
  }

  it('gives a later run its own copies', async () => {
    const { cache, pictures, later } = await filled();
    expect(await cache.restore(pictures, later)).toBe(true);
    expect(await later.get(pictures.kept[1].image)).toEqual(png('b'));
  });

  it('misses if a picture is damaged', async () => {
    const { cache, directory, pictures, later } = await filled();
    writeFileSync(join(directory, pictures.kept[0].image.sha256), png('forged'));
    expect(await cache.restore(pictures, later)).toBe(false);
  });

  it('prunes the least recently used picture', async () => {
    const { cache, directory, pictures } = await filled(10);
    utimesSync(join(directory, pictures.kept[1].image.sha256), 1, 1);
    await cache.prune();
    expect(readdirSync(directory)).toEqual([pictures.kept[0].image.sha256]);
  });
});
