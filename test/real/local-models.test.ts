/** SKEIN_TEST_MODELS names a folder with `@huggingface/transformers` installed, and the output of export-reranker.py in `reranker`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { found, newHome, opened } from '../features/memory/embeddings-server.ts';

const models = process.env['SKEIN_TEST_MODELS'] ?? '';
const reranker = join(models, 'reranker');

it.skipIf(!existsSync(join(reranker, 'onnx', 'model.onnx')))('recall with trained local models', async () => {
  vi.stubEnv('NODE_PATH', join(models, 'node_modules'));
  vi.stubEnv('SKEIN_CACHE', join(models, 'cache'));
  const home = newHome();
  const memory = await opened({ home, embeddings: { local: true, timeoutMs: 20_000 }, reranker });
  const texts = ['Ann drives a red Toyota', 'Ann is allergic to peanuts', 'The invoice is due in March', 'long '.repeat(3000)];
  await Promise.all(texts.map((text) => memory.learn({ text })));
  expect(await memory.embed()).toMatchObject({ embedded: 4, error: null });
  for (const [i, question] of ['which automobile?', 'dietary restrictions', 'when must we pay the bill?'].entries())
    expect((await found(memory, question))[0]).toBe(texts[i]);
  await expect.poll(async () => (await memory.recall({ text: 'Ann long' })).gaps).toEqual([]);
  await memory.close();

  const missing = join(home, 'nothing');
  const broken = await opened({ home, embeddings: { local: missing }, reranker: missing });
  const { found: byWords, gaps } = await broken.recall({ text: 'Ann' });
  expect([byWords.length, gaps]).toEqual([2, Array(2).fill(expect.stringContaining('no onnx/model.onnx'))]);
});
