/**
 * `skein models serve --kv-budget` in front of a real llama.cpp server, whose slots share one small
 * KV cache as they do by default.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openModels } from '../../src/entry/index.ts';
import { freePort } from '../../src/features/runs/workspace/io/index.ts';
import { tinyModel } from '../features/models/tiny-model.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const hasLlama = spawnSync('llama-server', ['--version']).error === undefined;
const KV_TOKENS = 4_096;

describe.skipIf(!hasLlama)('KV-cache admission at a real model server (needs llama-server)', () => {
  let [directory, address] = ['', ''];
  let server: ChildProcess;
  beforeAll(async () => {
    directory = temporaryDirectory('llama');
    writeFileSync(join(directory, 'tiny.gguf'), tinyModel());
    const port = await freePort();
    const args = [
      '-m',
      'tiny.gguf',
      '--port',
      String(port),
      '-c',
      String(KV_TOKENS),
      '-t',
      '1',
      '--chat-template',
      'chatml',
    ];
    server = spawn('llama-server', args, { cwd: directory, stdio: 'ignore' });
    address = `http://127.0.0.1:${port}`;
    const isUp = () => fetch(`${address}/health`).then(({ ok }) => ok, () => false); // prettier-ignore
    while (server.exitCode === null && !(await isUp())) {
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }, 120_000);
  afterAll(() => {
    server.kill('SIGKILL');
  });

  async function proxy(more = {}) {
    const models = await openModels({
      servers: [new URL(address)],
      host: '127.0.0.1',
      port: 0,
      atOnce: 32,
      lookMs: 60_000,
      ...more,
    });
    onTestFinished(() => models.close());
    return models;
  }
  const post = (at: string, path: string, body: object, signal?: AbortSignal) =>
    fetch(at + path, { method: 'POST', body: JSON.stringify(body), signal: signal ?? null });
  /** The model has one token for each letter. */
  const chat = (letter: string, letters: number, more = {}) => ({
    messages: [{ role: 'user', content: letter.repeat(letters) }],
    max_tokens: 200,
    ignore_eos: true,
    ...more,
  });
  const statusesAt = (at: string) =>
    Promise.all(
      'bcdefg'
        .split('')
        .map(
          async (letter) => (await post(at, '/v1/chat/completions', chat(letter, 1_500))).status,
        ),
    );

  it('serves every request of a burst that would overflow the KV cache without admission control', async ({
    annotate,
  }) => {
    await annotate('the server reads twelve prompts');
    expect(await statusesAt((await proxy()).address)).toContain(500);
    const models = await proxy({ kvBudget: 'auto' });
    expect(await statusesAt(models.address)).toEqual([200, 200, 200, 200, 200, 200]);
    expect(models.servers()).toMatchObject([
      { kvBudget: KV_TOKENS, kvReserved: 0, done: 6, failed: 0 },
    ]);
  });

  it("rejects a prompt beyond the budget by the server's own count, and serves one that just fits", async () => {
    const models = await proxy({ kvBudget: 2_000 });
    const rejected = await post(models.address, '/v1/chat/completions', chat('h', 2_000));
    expect(rejected.status).toBe(400);
    expect(await rejected.json()).toMatchObject({
      error: {
        code: 'context_length_exceeded',
        message: expect.stringMatching(/about 20\d\d tokens.* is 2000/),
      },
    });
    expect((await post(models.address, '/v1/chat/completions', chat('h', 1_900))).status).toBe(200);
  });

  it('frees the reserved tokens of a client that disconnects for the next request', async ({
    annotate,
  }) => {
    await annotate('waits for the server to notice the disconnect');
    const models = await proxy({ kvBudget: 'auto' });
    const leaving = new AbortController();
    await post(
      models.address,
      '/v1/chat/completions',
      chat('i', 100, { stream: true, max_tokens: 3_800 }),
      leaving.signal,
    );
    const next = post(models.address, '/v1/chat/completions', chat('j', 3_000));
    leaving.abort();
    expect((await next).status).toBe(200);
    await expect.poll(() => models.servers()[0]!.kvReserved, { timeout: 30_000 }).toBe(0);
  });

  it('forwards the other routes of the server, and counts no usage for those that only tokenize', async () => {
    const models = await proxy({ kvBudget: 'auto' });
    const body = { ...chat('k', 10, { max_tokens: 1 }), content: 'k', prompt: 'k', tokens: [110] };
    const both = (path: string) =>
      Promise.all([models.address, address].map(async (at) => (await post(at, path, body)).json()));
    for (const [ours, direct] of await Promise.all(
      [
        '/v1/messages/count_tokens',
        '/tokenize',
        '/detokenize',
        '/apply-template',
        '/v1/rerank',
      ].map(both),
    )) {
      expect(ours).toEqual(direct);
    }
    expect(models.servers()).toMatchObject([{ promptTokens: 0, failed: 0 }]);
    const statuses = ['/completion', '/chat/completions'].map(
      async (path) => (await post(models.address, path, body)).status,
    );
    expect(await Promise.all(statuses)).toEqual([200, 200]);
    expect(await (await fetch(`${models.address}/v1/models/tiny.gguf`)).json()).toMatchObject({
      id: 'tiny.gguf',
    });
    expect((await fetch(`${models.address}/health`)).status).toBe(200);
  });
});
