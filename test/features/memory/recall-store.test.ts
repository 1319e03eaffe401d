/** The search index of a real memory: how it follows the store, and what it leaves on disk. */
import { cpSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { MemoryIndex } from '../../../src/features/memory/io/recall/memory-index.ts';
import { MemoryRecords } from '../../../src/features/memory/records.ts';
import { type Memory, openMemory } from '../../../src/features/memory/open.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { filesHolding } from './erased-text.ts';

let root: string;
let home: string;
let index: string;
beforeEach(() => {
  root = temporaryDirectory('recall');
  home = join(root, 'home');
  index = join(home, 'memory', 'one.index');
});
afterEach(() => {
  vi.restoreAllMocks();
});

async function using<T>(use: (memory: Memory) => Promise<T>, more = {}): Promise<T> {
  const memory = await openMemory({ home, host: 'one', ...more });
  try {
    return await use(memory);
  } finally {
    await memory.close();
  }
}
const texts = async (memory: Memory, text: string) =>
  (await memory.recall({ text })).found.map((each) => each.text).toSorted();
const recalled = (text: string, more = {}) => using((memory) => texts(memory, text), more);
const learn = (...all: string[]) =>
  using((memory) => Promise.all(all.map((text) => memory.learn({ text }))));

it('recall loads only the matching memories after the store is reopened', async () => {
  await learn('apples are red', 'pears are green');
  await learn('plums are blue');
  const scan = vi.spyOn(MemoryRecords.prototype, 'scan');
  expect(await recalled('plum apple')).toEqual(['apples are red', 'plums are blue']);
  expect(scan.mock.calls.filter(([table, { limit }]) => table === 'engram' && limit > 1)).toEqual(
    [],
  );
});

it('the search index catches up with commits that it missed, as after a crash', async () => {
  const [revised, retracted] = await learn(
    'fruit apple',
    'fruit pear',
    ...Array.from({ length: 600 }, (_, i) => `note ${i}`),
  );
  await recalled('fruit');
  const old = readFileSync(index);
  await using(async (memory) => {
    await memory.revise(revised!, { text: 'fruit cherry' });
    await memory.retract(retracted!);
    await memory.learn({ text: 'fruit plum' });
  });
  writeFileSync(index, old);
  await learn('fruit fig');
  expect(await recalled('fruit')).toEqual(['fruit cherry', 'fruit fig', 'fruit plum']);
  expect(await using((memory) => memory.recall({ text: 'apple pear' }))).toEqual({
    found: [],
    gaps: ['no memory matches "apple" and "pear"'],
  });
});

it('the search index notices that its store was restored from a backup, even if the number of commits is the same', async () => {
  await learn('fruit apple');
  cpSync(home, join(root, 'backup'), { recursive: true });
  await learn('fruit pear');
  const ahead = readFileSync(index);
  rmSync(home, { recursive: true });
  cpSync(join(root, 'backup'), home, { recursive: true });
  await learn('fruit plum');
  writeFileSync(index, ahead);
  expect(await recalled('plum pear')).toEqual(['fruit plum']);
});

it.each([
  ['is missing', () => rmSync(index)],
  ['is not a database', () => writeFileSync(index, 'x'.repeat(9000))],
  ['is truncated', () => writeFileSync(index, readFileSync(index).subarray(0, 9000))],
  ['has overwritten pages', () => writeFileSync(index, readFileSync(index).fill(7, 8192))],
  ['lacks a table', () => change('DROP TABLE entry')],
  [
    'has the tokens of an earlier release',
    () =>
      change(
        'UPDATE progress SET position = substr(position, 3); UPDATE entry SET fingerprint = 0; DELETE FROM words',
      ),
  ],
  [
    'has the previous layout',
    () => change("CREATE TABLE record AS SELECT 'xylophonist'; PRAGMA user_version = 3"),
  ],
])('rebuilds a search index that %s', async (_, damage) => {
  await learn('fruit apple');
  damage();
  await learn('fruit pear');
  expect(await recalled('fruit')).toEqual(['fruit apple', 'fruit pear']);
  expect(filesHolding(home, 'xylophonist')).toEqual([]);
});

function change(sql: string): void {
  const database = new DatabaseSync(index);
  database.exec(sql);
  database.close();
}

it('the search index file holds no word of an erased memory, even before the store is closed', async () => {
  const [id] = await learn('quixotically xylophonist: a secret', 'another note');
  await using(async (memory) => {
    const held = () => filesHolding(join(home, 'memory'), 'xylophonist');
    expect(await texts(memory, 'xylophonist')).toHaveLength(1);
    expect(held()).toEqual([index]);
    await memory.erase(id!);
    expect(held()).toEqual([]);
    expect(await texts(memory, 'note secret')).toEqual(['another note']);
  });
});

it('keeps the search index through an erasure, so that the next recall reads only its matches', async () => {
  const [id] = await learn('a xylophonist', 'apples are red', 'pears are green');
  await using((memory) => memory.erase(id!));
  expect(filesHolding(home, 'xylophonist')).toEqual([]);

  const scan = vi.spyOn(MemoryRecords.prototype, 'scan');
  expect(await recalled('apple xylophonist')).toEqual(['apples are red']);
  expect(scan.mock.calls.filter(([table, { limit }]) => table === 'engram' && limit > 1)).toEqual(
    [],
  );
});

it('leaves no word of an erased memory in a search index that has missed the erasure', async () => {
  const [id] = await learn('a xylophonist', 'apples are red');
  await using(async (memory) => {
    // The index is neither updated nor scrubbed while the memory is open.
    vi.spyOn(MemoryIndex.prototype, 'committed').mockImplementation(() => {});
    vi.spyOn(MemoryIndex.prototype, 'scrub').mockImplementation(() => {});
    await memory.erase(id!);
    expect(filesHolding(join(home, 'memory'), 'xylophonist')).toEqual([index]);
  });
  expect(filesHolding(home, 'xylophonist')).toEqual([]);
});

it('leaves no word of an erased memory in a search index that is current, but was not scrubbed', async () => {
  const [id] = await learn('a xylophonist', 'apples are red');
  vi.spyOn(MemoryIndex.prototype, 'scrub').mockImplementation(() => {});
  await using((memory) => memory.erase(id!));
  expect(existsSync(index)).toBe(true);
  expect(filesHolding(home, 'xylophonist')).toEqual([]);
});

it('lists memories without building a search index', async () => {
  await learn('fruit apple');
  const read = vi.spyOn(MemoryIndex.prototype, 'read');
  expect(await using((memory) => Array.fromAsync(memory.entries()))).toMatchObject([
    { text: 'fruit apple' },
  ]);
  expect(read).not.toHaveBeenCalled();
});

it('keeps the words of an encrypted memory off the disk', async () => {
  const passphrase = { passphrase: 'open sesame' };
  await using(async (memory) => {
    await memory.learn({ text: 'one xylophonist' });
    expect(await texts(memory, 'xylophonists')).toHaveLength(1);
    await memory.learn({ text: 'two xylophonists' });
    expect(await texts(memory, 'xylophonists')).toHaveLength(2);
    expect(filesHolding(home, 'xylophonist')).toEqual([]);
  }, passphrase);
  expect(await recalled('xylophonist', passphrase)).toHaveLength(2);
});

it('recall returns 100 matches of 16 kB, buildContext fits them to any token limit, and the index stores no copy of them', async () => {
  const pages = Array.from(
    { length: 100 },
    (_, i) => `${'lorem ipsum '.repeat(1300)}the rollback of release ${i} needs a backup`,
  );
  await learn(...pages);
  await using(async (memory) => {
    expect(
      (await memory.recall({ text: 'rollback', limit: 100 })).found
        .map(({ text }) => text)
        .toSorted(),
    ).toEqual(pages.toSorted());
    const small = await memory.buildContext({ tokens: 2000, text: 'rollback of release 42' });
    expect(small.text).toMatch(/^Known\n- ….*release 42 needs a backup \(.*excerpt of/);
    expect(
      (await memory.buildContext({ tokens: 1_000_000, text: 'rollback' })).engrams,
    ).toHaveLength(100);
  });
  expect(statSync(index).size).toBeLessThan(pages.join('').length / 10);
});

it.each([100, 40_000])(
  'buildContext selects memories for a prompt from a task description of %i lines',
  async (lines) => {
    await learn('migrations need a backup first');
    const text = `${Array.from({ length: lines }, (_, i) => `please look at item${i % 500}`).join('\n')} and migrate`;
    expect((await using((memory) => memory.buildContext({ tokens: 200, text }))).text).toContain(
      'backup',
    );
  },
);

it('buildContext returns empty prompt text and reports the error if the memory search fails', async () => {
  await learn('fruit apple');
  await using(async (memory) => {
    vi.spyOn(MemoryIndex.prototype, 'readRecord').mockImplementation(() => {
      throw new Error('disk I/O error');
    });
    const context = await memory.buildContext({ tokens: 200, text: 'fruit' });
    vi.restoreAllMocks();
    expect(context).toMatchObject({
      text: '',
      gaps: ['the memory search failed (disk I/O error): retry'],
    });
  });
});
