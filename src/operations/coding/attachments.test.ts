import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { ForgeError } from '../../features/runs/forges/index.ts';
import {
  attachmentsDirectory,
  removeAbandonedAttachments,
  withAttachments,
} from './attachments.ts';

const PNG = Buffer.from('89504e470d0a1a0a00', 'hex');
const MIB = 1024 * 1024;
const image = (source, name = source) => ({ name, source });

/** `uploads` has the bytes or the error for each source. */
function task(uploads = {}) {
  const home = temporaryDirectory('attachments');
  const directory = attachmentsDirectory({ home }, '../a/b');
  expect(dirname(directory)).toBe(join(home, 'run'));
  const requests = [];
  const download = async (source) => {
    requests.push(source);
    if (uploads[source] instanceof Error) throw uploads[source];
    return uploads[source] ?? null;
  };
  let contents = {};
  const use = (list, work, signal = new AbortController().signal) =>
    withAttachments(directory, list, { download, signal }, work);
  const readAll = async () => {
    contents = Object.fromEntries(
      readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]),
    );
  };
  return {
    home,
    directory,
    requests,
    use,
    store: (list, signal) => use(list, readAll, signal),
    files: () =>
      Object.keys(contents).flatMap((name) =>
        name.startsWith('.') ? [] : name.replace(/-[0-9a-f]{16}\./, '-#.'),
      ),
    read: (name) => contents[name],
  };
}

it('gives attachments safe, unique file names, and an image the extension that matches its content', async () => {
  const webp = Buffer.from('RIFF\n\0\0\0WEBPVP8');
  const { store, files, read } = task({
    a: PNG,
    b: Buffer.from('ffd8ffe0', 'hex'),
    c: Buffer.from('GIF89a'),
    d: webp,
  });
  const names = [
    '../../CI / Tést.log',
    'ci-test.LOG',
    'AGENTS.md',
    '.notes',
    '',
    '漢\0\n',
    `-${'x'.repeat(500)}`,
  ];
  await store([
    ...names.map((name, i) => ({ name, text: `text ${i}` })),
    ...['a', 'b', 'c', 'd'].map((one) => image(one, 's.exe')),
  ]);
  const texts = [
    'ci-test.log',
    'ci-test-2.log',
    'agents-md.txt',
    'notes.txt',
    'file.txt',
    'file-2.txt',
    `${'x'.repeat(80)}.txt`,
  ];
  expect(files().toSorted()).toEqual(
    [...texts, 's-#.png', 's-#.jpg', 's-#.gif', 's-#.webp'].toSorted(),
  );
  expect(texts.map(read)).toEqual(names.map((_, i) => `text ${i}`));
  expect(read('.notes')).toMatch(/^s-\w+\.png is the image "a"\.$/m);
});

it("deletes a task's attachment files once its session has ended or failed", async () => {
  const { directory, use, requests } = task({ a: PNG });
  const copies = [await use([image('a'), image('a')], async () => realpathSync(directory))];
  const failing = async () => {
    copies.push(realpathSync(directory));
    throw new Error('stopped');
  };
  await expect(use([image('a')], failing)).rejects.toThrow('stopped');
  expect(copies.filter((path) => existsSync(path))).toEqual([]);
  expect(readdirSync(dirname(directory))).toEqual([]);
  expect(requests).toEqual(['a', 'a']);
});

it('removes attachment files left by a dead process, and keeps those in use', async () => {
  const { home, directory, use } = task({ a: PNG });
  await use([image('a')], async () => {
    const left = realpathSync(directory).replace(
      /-[0-9a-f]{8}(?=-[0-9a-f]{12}\.part$)/,
      '-00000000',
    );
    mkdirSync(left);
    symlinkSync(left, attachmentsDirectory({ home }, 'other'));
    await removeAbandonedAttachments({ home });
    expect(existsSync(left)).toBe(false);
    expect(readdirSync(dirname(directory)).length).toBe(1);
    expect(existsSync(directory)).toBe(true);
  });
});

it('says which images cannot be used and why', async () => {
  const uploads = {
    gone: new ForgeError('refused', 'HTTP 404'),
    page: Buffer.from('<html>'),
    big: Buffer.alloc(10 * MIB + 1),
  };
  const { store, files, read, requests } = task(uploads);
  await store(['gone', 'page', 'big', 'other\nhost'].map((source) => image(source)));
  expect(read('.notes').trim().split('\n')).toEqual([
    'The image "gone" is not attached: the download failed with "HTTP 404".',
    'The image "page" is not attached: it is not a PNG, JPEG, GIF or WebP image.',
    'The image "big" is not attached: it is larger than 10 MiB.',
    expect.stringContaining('"other\\nhost" is not attached: only files that were uploaded'),
  ]);
  expect(files()).toEqual([]);
  expect(requests.filter((source) => source in uploads)).toEqual(['gone', 'page', 'big']);
});

it.for(['unavailable', 'rate-limit', 'token'])(
  'an image download that fails with the forge error %s throws it, and succeeds when retried',
  async (code) => {
    const uploads = { a: PNG, b: new ForgeError(code, 'later') };
    const { store, files } = task(uploads);
    await expect(store([image('a'), image('b')])).rejects.toBe(uploads.b);
    uploads.b = PNG;
    await store([image('a'), image('b')]);
    expect(files()).toEqual(['a-#.png', 'b-#.png']);
  },
);

it('downloads no attachment if the abort signal has already fired', async () => {
  const { store, requests } = task({ a: PNG });
  await expect(store([image('a')], AbortSignal.abort())).rejects.toThrow(/abort/);
  expect(requests).toEqual([]);
});

it('attaches at most 50 files to a task, and prefers text files to images', async () => {
  const sources = Array.from({ length: 300 }, (_, i) => `s${i}`);
  const { store, files, read, requests } = task(
    Object.fromEntries(sources.map((source) => [source, PNG])),
  );
  await store([...sources.map((source) => image(source)), { name: 'ci.log', text: '' }]);
  expect(files().length).toBe(50);
  expect(files().includes('ci.log')).toBe(true);
  expect(requests.length).toBe(49);
  expect(read('.notes')).toMatch(
    /"s49" is not attached: a task can have at most 50 files[^]*200 more files are not attached/,
  );
});

it("keeps the last 10 MiB of a long text attachment, and limits a task's attachments to 64 MiB", async () => {
  const { store, files, read } = task();
  const text = `${'x'.repeat(10 * MIB)}end`;
  await store('abcdefg'.split('').map((name) => ({ name, text })));
  expect(files().length).toBe(6);
  expect(read('a.txt').slice(-4)).toBe('xend');
  expect(read('.notes')).toMatch(
    /^a.txt has only the last 10 MiB[^]*"g" is not attached: .* at most 64 MiB/,
  );
});
