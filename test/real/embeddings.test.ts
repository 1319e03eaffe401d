/**
 * Semantic recall against a real llama.cpp server. Its model has random weights, so this tests the
 * protocol and not the quality.
 */
import { spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../src/features/runs/workspace/io/index.ts';
import { newHome, opened } from '../features/memory/embeddings-server.ts';
import { tinyModel } from '../features/models/tiny-model.ts';

const hasLlama = spawnSync('llama-server', ['--version']).error === undefined;

it.skipIf(!hasLlama)(
  'semantic recall with a real llama-server finds similar memories, and falls back to keywords when the server dies',
  async () => {
    const [directory, home, port] = [newHome(), newHome(), await freePort()];
    writeFileSync(join(directory, 'tiny.gguf'), tinyModel());
    // One token is one byte, so a whole chunk exceeds this context.
    const args = `-m tiny.gguf --host 127.0.0.1 --port ${port} --embeddings --pooling mean -c 256 -b 256 -ub 256 -np 1 -t 1 --api-key dummy`;
    const server = spawn('llama-server', args.split(' '), { cwd: directory, stdio: 'ignore' });
    onTestFinished(() => void server.kill('SIGKILL'));
    const url = `http://127.0.0.1:${port}`;
    const isUp = () =>
      fetch(`${url}/health`).then(
        ({ ok }) => ok,
        () => false,
      );
    await expect.poll(isUp, { timeout: 60_000 }).toBe(true);

    const memory = await opened({
      home,
      embeddings: { url, model: 'tiny', apiKey: 'dummy', timeoutMs: 20_000 },
    });
    const texts = [
      'zzzzzzzzzzzz',
      'qqqqqqqqqqqq',
      '777777777777',
      'A long note with many words. '.repeat(60),
    ];
    await Promise.all(texts.map((text) => memory.learn({ text })));
    expect(await memory.embed()).toEqual({
      model: 'tiny',
      embedded: 4,
      pending: 0,
      rejected: 0,
      error: null,
    });
    const similar = { text: texts[1], why: expect.stringMatching(/^semantically similar/) };
    expect((await memory.recall({ text: 'qqqqqqqqqqqqqq' })).found[0]).toMatchObject(similar);
    await memory.close();

    const withKey = (apiKey) => {
      const model = createOpenAICompatible({
        name: 'llama',
        baseURL: `${url}/v1`,
        apiKey,
      }).embeddingModel('tiny');
      return opened({ home, embeddings: { model, timeoutMs: 20_000 } });
    };
    const refused = await withKey('wrong');
    expect((await refused.embed()).error).toBe(
      'the embedding model tiny refused the API key (HTTP 401)',
    );
    await refused.close();
    const sdk = await withKey('dummy');
    expect((await sdk.recall({ text: 'qqqqqqqqqqqqqq' })).found[0]).toMatchObject(similar);

    server.kill('SIGKILL');
    await expect.poll(isUp, { timeout: 60_000 }).toBe(false);
    const { found, gaps } = await sdk.recall({ text: 'long note' });
    expect(found[0].text).toMatch(/^A long note/);
    expect(gaps[0]).toEqual(expect.stringContaining('only keywords were used'));
  },
);
