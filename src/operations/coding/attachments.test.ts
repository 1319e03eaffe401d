import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ForgeError } from '../../features/forges/index.ts';
import { attachmentsDirectory, removeAttachments, storeAttachments } from './attachments.ts';

const PNG = Buffer.from('89504e470d0a1a0a00', 'hex');
const MIB = 1024 * 1024;
const image = (source, name = source) => ({ name, source });

/** `uploads` has the bytes or the error for each source. */
function task(uploads = {}) {
  const home = mkdtempSync(join(tmpdir(), 'skein-attachments-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const directory = attachmentsDirectory({ home }, '../a/b');
  expect(dirname(directory)).toBe(join(home, 'attachments'));
  const requests = [];
  const download = async (source) => {
    requests.push(source);
    if (uploads[source] instanceof Error) throw uploads[source];
    return uploads[source] ?? null;
  };
  return {
    directory,
    requests,
    store: (list, signal = new AbortController().signal) => storeAttachments(directory, list, download, signal),
    files: () => readdirSync(directory).flatMap((name) => (name.startsWith('.') ? [] : name.replace(/-[0-9a-f]{16}\./, '-#.'))),
    read: (name) => readFileSync(join(directory, name), 'utf8'),
  };
}

it('gives files safe, unique names, and an image the extension of its bytes', async () => {
  const webp = Buffer.from('RIFF\n\0\0\0WEBPVP8');
  const { store, files, read } = task({ a: PNG, b: Buffer.from('ffd8ffe0', 'hex'), c: Buffer.from('GIF89a'), d: webp });
  const names = ['../../CI / Tést.log', 'ci-test.LOG', 'AGENTS.md', '.notes', '', '漢\0\n', `-${'x'.repeat(500)}`];
  await store([
    ...names.map((name, i) => ({ name, text: `text ${i}` })),
    ...['a', 'b', 'c', 'd'].map((one) => image(one, 's.exe')),
  ]);
  const texts = ['ci-test.log', 'ci-test-2.log', 'agents-md.txt', 'notes.txt', 'file.txt', 'file-2.txt', `${'x'.repeat(80)}.txt`];
  expect(files().toSorted()).toEqual([...texts, 's-#.png', 's-#.jpg', 's-#.gif', 's-#.webp'].toSorted());
  expect(texts.map(read)).toEqual(names.map((_, i) => `text ${i}`));
  expect(read('.notes')).toMatch(/^s-\w+\.png is the image "a"\.$/m);
});

it('downloads a source once, updates texts, and removes what is no longer listed', async () => {
  const { directory, store, files, read, requests } = task({ a: PNG, b: PNG });
  await store([image('a'), image('a'), image('b'), { name: 'ci.log', text: 'first' }, { name: 'old', text: '' }]);
  await store([{ name: 'ci.log', text: 'second' }, image('b', 'renamed')]);
  expect([requests, files(), read('ci.log')]).toEqual([['a', 'b'], ['b-#.png', 'ci.log'], 'second']);
  await store([{ name: 'ci.log', text: 'second' }]);
  expect(readdirSync(directory)).toEqual(['ci.log']);
  await removeAttachments(directory);
  await store([]);
  expect(existsSync(directory)).toBe(false);
});

it('says which images cannot be used and why, and does not download them again', async () => {
  const uploads = { gone: new ForgeError('refused', 'HTTP 404'), page: Buffer.from('<html>'), big: Buffer.alloc(10 * MIB + 1) };
  const { store, files, read, requests } = task(uploads);
  for (let calls = 0; calls < 2; calls++) {
    await store(['gone', 'page', 'big', 'other\nhost'].map((source) => image(source)));
    expect(read('.notes').trim().split('\n')).toEqual([
      'The image "gone" is not attached: the download failed with "HTTP 404".',
      'The image "page" is not attached: it is not a PNG, JPEG, GIF or WebP image.',
      'The image "big" is not attached: it is larger than 10 MiB.',
      expect.stringContaining('"other\\nhost" is not attached: only files that were uploaded'),
    ]);
  }
  expect([files(), requests.filter((source) => source in uploads)]).toEqual([[], ['gone', 'page', 'big']]);
});

it.for(['unavailable', 'rate-limit', 'token'])('throws the error %s, and continues where it stopped', async (code) => {
  const uploads = { a: PNG, b: new ForgeError(code, 'later') };
  const { directory, store, files, requests } = task(uploads);
  await expect(store([image('a'), image('b')])).rejects.toBe(uploads.b);
  writeFileSync(join(directory, '.draft'), 'left by a crash');
  uploads.b = PNG;
  await store([image('a'), image('b')]);
  expect([requests, files(), existsSync(join(directory, '.draft'))]).toEqual([['a', 'b', 'b'], ['a-#.png', 'b-#.png'], false]);
});

it('downloads nothing once it is aborted', async () => {
  const { store, requests } = task({ a: PNG });
  await expect(store([image('a')], AbortSignal.abort())).rejects.toThrow(/abort/);
  expect(requests).toEqual([]);
});

it('limits the number of files, and prefers texts', async () => {
  const sources = Array.from({ length: 300 }, (_, i) => `s${i}`);
  const { store, files, read, requests } = task(Object.fromEntries(sources.map((source) => [source, PNG])));
  await store([...sources.map((source) => image(source)), { name: 'ci.log', text: '' }]);
  expect([files().length, files().includes('ci.log'), requests.length]).toEqual([50, true, 49]);
  expect(read('.notes')).toMatch(/"s49" is not attached: a task can have at most 50 files[^]*200 more files are not attached/);
});

it('keeps the end of a long text, and limits the total size', async () => {
  const { store, files, read } = task();
  const text = `${'x'.repeat(10 * MIB)}end`;
  await store('abcdefg'.split('').map((name) => ({ name, text })));
  expect([files().length, read('a.txt').slice(-4)]).toEqual([6, 'xend']);
  expect(read('.notes')).toMatch(/^a.txt has only the last 10 MiB[^]*"g" is not attached: .* at most 64 MiB/);
});
