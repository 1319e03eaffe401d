/**
 * The vector file: erasure and encryption on its bytes, recovery, and the work that an opening
 * does.
 */
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { embeddingChunks } from '../../../src/features/memory/io/vectors/chunks.ts';
import { nearest } from '../../../src/features/memory/io/vectors/nearest.ts';
import { VectorTracker } from '../../../src/features/memory/io/vectors/tracker.ts';
import { cosine, quantize } from '../../../src/features/memory/io/vectors/vector.ts';
import { VectorFile } from '../../../src/features/memory/io/vectors/vector-file.ts';
import { dropScope, forgetMemory, rekeyMemory } from '../../../src/features/memory/index.ts';
import { encryptionKeys } from '../../../src/features/memory/keys.ts';
import {
  embeddingsServer,
  filesWithVector,
  recallTexts,
  newHome,
  opened,
  vectorOf,
} from './embeddings-server.ts';

const pathIn = (home) =>
  join(
    home,
    'memory',
    readdirSync(join(home, 'memory')).find((name) => name.endsWith('.vectors')),
  );
const engram = (text, scope = 'universal') => ({
  scope,
  text,
  subject: null,
  relation: null,
  object: null,
  values: [],
  events: [],
});

async function embedded(options = {}) {
  const [server, home] = [await embeddingsServer(), newHome()];
  const memory = await opened({ home, embeddings: server.embeddings, ...options });
  const id = await memory.learn({ text: 'car parked' });
  await memory.learn({ text: 'tea brewed' });
  await memory.embed();
  return {
    server,
    home,
    memory,
    id,
    reopen: (more = options) => opened({ home, embeddings: server.embeddings, ...more }),
  };
}

describe('erasing a memory', () => {
  it.each(['on', 'off'])(
    'removes its embedding from the vector file before returning, with embeddings turned %s',
    async (setting) => {
      const { server, home, memory, id, reopen } = await embedded();
      await memory.close();
      const eraser = await reopen(setting === 'off' ? { embeddings: false } : {});
      expect(filesWithVector(home, 'car parked')).not.toEqual([]);
      await eraser.erase(id);
      expect(filesWithVector(home, 'car parked')).toEqual([]);
      await eraser.close();
      expect(await recallTexts(await reopen(), 'beverage')).toEqual(['tea brewed']);
      expect(server.sent('tea brewed')).toHaveLength(1);
    },
  );

  it('stores no vector that arrives after its memory was erased', async () => {
    const { server, home, memory } = await embedded();
    const [asked, erased] = [Promise.withResolvers(), Promise.withResolvers()];
    server.answer = async (input) => {
      if (!input.includes('dog walked')) return;
      asked.resolve();
      await erased.promise;
    };
    const id = await memory.learn({ text: 'dog walked' });
    await asked.promise;
    await memory.erase(id);
    erased.resolve();
    expect(await memory.embed()).toMatchObject({ embedded: 2, pending: 0 });
    expect(filesWithVector(home, 'dog walked')).toEqual([]);
  });

  it('also removes the vectors of a dropped scope and of a deleted memory', async () => {
    const { home, memory } = await embedded({ host: 'one' });
    await (await opened({ home, host: 'two' })).close();
    await memory.learn({ text: 'dog walked' }, { agent: 'agent:memory/ben' });
    await memory.embed();
    const scope = memory.engrams().find(({ text }) => text === 'dog walked').scope;
    await memory.close();
    const holding = () =>
      ['dog walked', 'car parked'].map((text) => filesWithVector(home, text).length);
    expect(holding()).toEqual([1, 1]);
    await dropScope({ home, host: 'one', agent: 'agent:memory/ann' }, scope);
    expect(holding()).toEqual([0, 1]);
    forgetMemory({ home, host: 'one' });
    expect(holding()).toEqual([0, 0]);
  });

  it('is completed at the next opening if the vector file still has its embedding, as after a crash', async () => {
    const { server, home, memory, id, reopen } = await embedded();
    await memory.close();
    const before = readFileSync(pathIn(home));
    const plain = await reopen({ embeddings: false });
    await plain.erase(id);
    await plain.learn({ text: 'dog walked' });
    await plain.close();
    writeFileSync(pathIn(home), before);
    await (await reopen({ embeddings: false })).close();
    expect(filesWithVector(home, 'car parked')).toEqual([]);
    expect((await recallTexts(await reopen(), 'puppy'))[0]).toBe('dog walked');
    expect(server.sent('tea brewed')).toHaveLength(1);
  });
});

describe('encrypting a memory', () => {
  it('stores no plain vector, and embeds nothing again after a restart, an erasure or a new passphrase', async () => {
    const { server, home, memory, id, reopen } = await embedded({ passphrase: 'one' });
    expect((await recallTexts(memory, 'automobile'))[0]).toBe('car parked');
    expect(filesWithVector(home, 'tea brewed')).toEqual([]);
    await memory.close();
    const copy = join(newHome(), 'copy.vectors');
    copyFileSync(pathIn(home), copy);
    const vectorsInCopy = (passphrase) => {
      const file = VectorFile.open(copy, encryptionKeys({ home, passphrase }));
      const count = file.countEmbedded();
      file.close();
      return count;
    };
    expect(vectorsInCopy('one')).toBe(2);
    const second = await reopen();
    await second.erase(id);
    await second.close();
    expect(vectorsInCopy('one')).toBe(0);
    await rekeyMemory({ home, passphrase: 'one' }, 'two');
    expect(await recallTexts(await reopen({ passphrase: 'two' }), 'beverage')).toEqual([
      'tea brewed',
    ]);
    expect(server.sent('tea brewed')).toHaveLength(1);
  });

  it('also encrypts the vectors that were stored before, without embedding their texts again', async () => {
    const { server, home, memory, reopen } = await embedded();
    await memory.close();
    await (await reopen({ passphrase: 'one', embeddings: false })).close();
    expect(filesWithVector(home, 'tea brewed')).toEqual([]);
    expect((await recallTexts(await reopen({ passphrase: 'one' }), 'beverage'))[0]).toBe(
      'tea brewed',
    );
    expect(server.sent('tea brewed')).toHaveLength(1);
  });
});

it('replaces a damaged vector file, and refuses one that a later version wrote', async () => {
  const { home, memory, reopen } = await embedded();
  await memory.close();
  writeFileSync(pathIn(home), 'not a database'.repeat(100));
  const again = await reopen();
  expect((await recallTexts(again, 'automobile'))[0]).toBe('car parked');
  await again.close();
  const file = VectorFile.open(pathIn(home), null);
  file.database.exec('PRAGMA user_version = 2');
  file.close();
  await expect(reopen()).rejects.toThrow('written by a newer Skein');
});

it('the vector index rescans the memories on opening only if the store has changed', async () => {
  const path = join(newHome(), 'a.vectors');
  const scansAt = async (position) => {
    let scans = 0;
    const scan = () => {
      scans += 1;
      return [{ key: 'a', value: engram('car') }];
    };
    const tracker = new VectorTracker(
      { path, keys: null, records: { get: () => null, scan } },
      () => {},
    );
    tracker.opened(position);
    tracker.start();
    await tracker.current();
    await tracker.close();
    return scans;
  };
  expect(await scansAt('one')).toBe(1);
  expect(await scansAt('one')).toBe(0);
  expect(await scansAt('two')).toBe(1);
});

it.each([
  ['with', 'vec_distance_cosine'],
  ['without', 'cosine_distance'],
])('finds the exact nearest neighbours %s sqlite-vec', async (how, used) => {
  const file = VectorFile.open(join(newHome(), 'a.vectors'), null);
  onTestFinished(() => file.close());
  if (how === 'without') file.database.enableLoadExtension(false);
  const ids = Array.from({ length: 2500 }, (_, i) => `m${i}`);
  const vector = (id) => quantize(vectorOf(id, 16));
  file.transaction(() =>
    ids.forEach((id, i) =>
      file.update(id, embeddingChunks(engram(id, i % 2 === 0 ? 'even' : 'odd'))),
    ),
  );
  const chunks = file.pending(ids.length);
  file.store(
    chunks,
    chunks.map(({ id }) => vector(id)),
  );
  const query = vector('query');
  const even = ids
    .filter((_, i) => i % 2 === 0)
    .map((id) => ({ id, similarity: cosine(query, vector(id)) }));
  const best = even.toSorted((a, b) => b.similarity - a.similarity).slice(0, 20);
  expect(await nearest(file, query, ['even'], 20)).toEqual(
    best.map(({ id, similarity }) => ({ id, similarity: expect.closeTo(similarity, 4) })),
  );
  expect(file.all('SELECT 1 FROM pragma_function_list WHERE name = ?', used)).toHaveLength(1);
});
