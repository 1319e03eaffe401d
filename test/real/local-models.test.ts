/**
 * SKEIN_TEST_MODELS names a folder with `@huggingface/transformers` installed, and the output of
 * export-reranker.py in `reranker`.
 */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, vi } from 'vitest';
import { openMemory } from '../../src/entry/index.ts';
import { recallTexts, newHome, opened } from '../features/memory/embeddings-server.ts';
import { modelHub } from '../features/memory/model-hub.ts';
import { BIN } from '../support/cli.ts';

const models = process.env['SKEIN_TEST_MODELS'] ?? '';
const reranker = join(models, 'reranker');

it.skipIf(!existsSync(join(reranker, 'onnx', 'model.onnx')))(
  'recall with trained local models finds memories by meaning, and falls back to keywords if a model is missing',
  async () => {
    vi.stubEnv('NODE_PATH', join(models, 'node_modules'));
    vi.stubEnv('SKEIN_CACHE', join(models, 'cache'));
    const home = newHome();
    const memory = await opened({ home, embeddings: { local: true, timeoutMs: 20_000 }, reranker });
    const texts = [
      'Ann drives a red Toyota',
      'Ann is allergic to peanuts',
      'The invoice is due in March',
      'long '.repeat(3000),
    ];
    await Promise.all(texts.map((text) => memory.learn({ text })));
    expect(await memory.embed()).toMatchObject({ embedded: 4, error: null });
    for (const [i, question] of [
      'which automobile?',
      'dietary restrictions',
      'when must we pay the bill?',
    ].entries()) {
      expect((await recallTexts(memory, question))[0]).toBe(texts[i]);
    }
    await expect.poll(async () => (await memory.recall({ text: 'Ann long' })).gaps).toEqual([]);
    expect(await recallTexts(memory, 'volcanic eruptions in Iceland')).toEqual([]);
    await memory.close();

    const missing = join(home, 'nothing');
    const broken = await opened({ home, embeddings: { local: missing }, reranker: missing });
    const { found: byWords, gaps } = await broken.recall({ text: 'Ann' });
    expect(byWords.length).toBe(2);
    expect(gaps).toEqual(Array(2).fill(expect.stringContaining('no onnx/model.onnx')));
  },
);

it.skipIf(!existsSync(join(reranker, 'onnx', 'model.onnx')))(
  'recall with trained local models downloads a missing model first, and again if its file is truncated',
  async () => {
    const hub = await modelHub((path) =>
      readFileSync(join(reranker, path.split('/resolve/main/')[1])),
    );
    const [home, cache] = [newHome(), newHome()];
    const env = {
      ...process.env,
      NODE_PATH: join(models, 'node_modules'),
      SKEIN_CACHE: cache,
      HF_ENDPOINT: hub.url,
      SKEIN_RERANKER: 'true',
    };
    const recall = () =>
      promisify(execFile)(process.execPath, [BIN, 'memory', 'recall', 'tea', '--home', home], {
        env,
      });
    const memory = await openMemory({ home });
    await Promise.all(
      ['tea is hot', 'tea is green'].map((text) => memory.learn({ text, scope: 'universal' })),
    );
    await memory.close();

    // The first command is killed in the middle of the download, once it has shown progress.
    hub.stallAfter = 20e6;
    const first = recall();
    let progress = '';
    first.child.stderr.on(
      'data',
      (text) => /: [1-9]\d of 91 MB/.test((progress += text)) && first.child.kill('SIGKILL'),
    );
    await expect(first).rejects.toMatchObject({ signal: 'SIGKILL' });
    expect(progress).toContain('downloading cross-encoder/ms-marco-MiniLM-L6-v2: ');

    const recalled = { found: [expect.anything(), expect.anything()], gaps: [] };
    expect(JSON.parse((await recall()).stdout)).toMatchObject(recalled);
    expect(Math.max(...hub.offsets)).toBeGreaterThan(9e6);
    const folder = join(cache, 'models/cross-encoder/ms-marco-MiniLM-L6-v2/onnx');
    expect(readdirSync(folder)).toEqual(['model.onnx']);

    truncateSync(join(folder, 'model.onnx'), 1e6);
    expect(JSON.parse((await recall()).stdout)).toMatchObject(recalled);
    expect(
      readFileSync(join(folder, 'model.onnx')).equals(
        readFileSync(join(reranker, 'onnx/model.onnx')),
      ),
    ).toBe(true);
  },
);
