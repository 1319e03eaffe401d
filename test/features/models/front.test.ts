/**
 * Real servers on loopback behind one address: what reaches them, what comes back, and what happens
 * when one of them fails.
 */
import { once } from 'node:events';
import { createServer, request as httpRequest, type RequestListener, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type ModelServers, type ModelsOptions, openModels } from '../../../src/entry/index.ts';
import {
  disconnects,
  calls,
  type Endpoint,
  endpoint,
  fails,
  hangs,
  repliesWith,
  type Script,
} from '../runs/model-agent/endpoint.ts';

const closing: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).toReversed()) await close();
});

async function servers(...scripts: readonly (readonly Script[])[]): Promise<Endpoint[]> {
  const all = await Promise.all(scripts.map((script) => endpoint(...script)));
  closing.push(...all.map((each) => () => each.close()));
  return all;
}

async function startProxy(
  urls: readonly string[],
  more: Partial<ModelsOptions> = {},
): Promise<ModelServers> {
  const models = await openModels({
    servers: urls.map((url) => new URL(url)),
    port: 0,
    host: '127.0.0.1',
    atOnce: 32,
    ...more,
  });
  closing.push(() => models.close());
  return models;
}

const chat = (content: string, more: object = {}): object => ({
  model: 'test',
  stream: true,
  messages: [{ role: 'user', content }],
  ...more,
});

function ask(models: ModelServers, body: unknown, more: RequestInit = {}): Promise<Response> {
  const headers = { 'content-type': 'application/json', authorization: 'Bearer sk-someone' };
  return fetch(`${models.address}/v1/chat/completions`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
    ...more,
  });
}

const LONG = 'The rules of this repository, which every agent reads first. '.repeat(200);

describe('the proxy for several model servers', () => {
  it('forwards the request, API key and stream unchanged, including tool calls', async () => {
    const [direct, behind] = await servers(
      [calls(['edit', { path: 'a.ts' }])],
      [calls(['edit', { path: 'a.ts' }])],
    );
    const models = await startProxy([behind!.url]);
    const body = chat('Mend it', {
      tools: [{ type: 'function', function: { name: 'edit' } }],
      temperature: 0.2,
      odd: { of: [1] },
    });
    const answer = await ask(models, body);
    const same = await fetch(`${direct!.url}/chat/completions`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    const withoutId = (text: string): string => text.replaceAll(/call-\d+-\d+/g, 'call');
    expect(withoutId(await answer.text())).toBe(withoutId(await same.text()));
    expect(answer.headers.get('content-type')).toBe('text/event-stream');
    expect(behind!.sent).toEqual([{ authorization: 'Bearer sk-someone', body }]);
  });

  it('routes prompts with a shared prefix to one server, and others elsewhere', async () => {
    const all = await servers([repliesWith('one')], [repliesWith('two')]);
    const models = await startProxy(all.map(({ url }) => url));
    const at = async (content: string): Promise<string | null> => {
      const answer = await ask(models, chat(content));
      await answer.text();
      return answer.headers.get('x-skein-server');
    };
    const first = await at(`${LONG} Task 1`);
    // While it is busy with something else, the prefix still draws.
    expect(await at(`${LONG} Task 2`)).toEqual(first);
    expect(await at(`${LONG} Task 3`)).toEqual(first);
  });

  it('counts the cached tokens that servers report, and estimates unreported ones', async () => {
    const usage = {
      prompt_tokens: 1000,
      completion_tokens: 5,
      prompt_tokens_details: { cached_tokens: 960 },
    };
    const [saying] = await servers([
      repliesWith('"prompt_tokens": 7', usage),
      repliesWith('ok', { prompt_tokens: 1000 }),
      repliesWith('ok', null),
    ]);
    const models = await startProxy([saying!.url]);
    for (let i = 0; i < 3; i++) await (await ask(models, chat(LONG))).text();
    expect(models.servers()[0]).toMatchObject({
      done: 3,
      promptTokens: 2000,
      cachedTokens: 960,
      expectedTokens: 1000,
      uncounted: 1,
    });
    const metrics = await (await fetch(`${models.address}/metrics`)).text();
    expect(metrics).toMatch(/skein_inference_cached_tokens_total\{server="127\.0\.0\.1:\d+"\} 960/);
    expect(metrics).not.toContain('sk-someone');
  });

  it.each([
    [
      'responses',
      { instructions: 'a', input: 'b' },
      { usage: { input_tokens: 90, input_tokens_details: { cached_tokens: 64 } } },
      90,
      64,
    ],
    [
      'messages',
      { system: 'a', messages: [] },
      { usage: { input_tokens: 26, cache_read_input_tokens: 64 } },
      90,
      64,
    ],
    ['embeddings', { input: ['a', 'b'] }, { data: [], usage: { prompt_tokens: 90 } }, 90, 0],
    [
      'completions',
      { prompt: 'a' },
      { usage: { prompt_tokens: 90, prompt_tokens_details: null } },
      90,
      0,
    ],
  ])('forwards /v1/%s and reads its token usage', async (path, body, answer, prompt, cached) => {
    const url = await serving((request, response) => {
      if (request.method === 'POST') response.setHeader('x-path', request.url!);
      response.end(JSON.stringify(request.method === 'POST' ? answer : { data: [] }));
    });
    const models = await startProxy([`${url}/v1/`]);
    const answered = await fetch(`${models.address}/v1/${path}?beta=true`, {
      method: 'POST',
      body: JSON.stringify({ model: 'm', ...body }),
    });
    expect(answered.headers.get('x-path')).toBe(`/v1/${path}?beta=true`);
    expect(await answered.json()).toEqual(answer);
    expect(models.servers()[0]).toMatchObject({
      done: 1,
      promptTokens: prompt,
      cachedTokens: cached,
    });
  });

  it("lists all servers' models and routes each request to a server that has its model", async () => {
    const listing = (id: string): Promise<string> =>
      serving((request, response) => {
        if (request.method === 'GET') {
          return void response.end(JSON.stringify({ data: [{ id }, { id: 'both' }] }));
        }
        response.end(JSON.stringify({ from: id }));
      });
    const models = await startProxy(await Promise.all([listing('a'), listing('b')]));
    const list = (await (await fetch(`${models.address}/v1/models`)).json()) as {
      data: { id: string }[];
    };
    expect(list.data.map(({ id }) => id)).toEqual(['a', 'both', 'b']);
    for (const model of ['b', 'a', 'b']) {
      expect(await (await ask(models, { ...chat('x'), model })).json()).toEqual({ from: model });
    }
  });
});

describe('a model server that fails', () => {
  it.each<[string, Script]>([
    ['answers 500', fails(500)],
    ['answers 429', fails(429, { 'retry-after': '20' })],
    ['dies before its first token', (response) => response.destroy()],
  ])('is replaced by another one when it %s', async (_, script) => {
    const all = await servers([script], [repliesWith('mended')]);
    const models = await startProxy(all.map(({ url }) => url));
    const answers = await Promise.all([ask(models, chat('one')), ask(models, chat('two'))]);
    expect(answers.map(({ status }) => status)).toEqual([200, 200]);
    expect(all[0]!.sent.length).toBeGreaterThan(0);
  });

  it('is not replaced in mid-response, so the stream ends instead of restarting', async () => {
    const all = await servers([disconnects], [disconnects]);
    const models = await startProxy(all.map(({ url }) => url));
    await expect(ask(models, chat('x')).then((answer) => answer.text())).rejects.toThrow(
      'terminated',
    );
    expect(all.flatMap(({ sent }) => sent)).toHaveLength(1);
  });

  it('has its error forwarded when no other server can answer', async () => {
    const [only] = await servers([fails(429, { 'retry-after': '7' })]);
    const models = await startProxy([only!.url]);
    const answer = await ask(models, chat('x'));
    expect(answer.status).toBe(429);
    expect(answer.headers.get('retry-after')).toBe('7');
    expect(await answer.json()).toMatchObject({
      error: { message: expect.stringContaining('status 429') },
    });
  });

  it('has its requests moved to another server when it stops responding', async () => {
    let isSilent = false;
    let asked = (): void => {};
    const silent = await serving((request, response) => {
      if (request.method === 'POST') [isSilent] = [true, asked()];
      else if (!isSilent) response.end('{"data":[]}');
    });
    const [other] = await servers([repliesWith('here')]);
    // Only the silent server's health checks keep their time limit, so that a busy machine makes no
    // other look silent.
    const realFetch = fetch;
    const patient = vi
      .spyOn(globalThis, 'fetch')
      .mockImplementation((url, init) =>
        realFetch(
          url,
          isSilent && new URL(url).port === new URL(silent).port ? init : { ...init, signal: null },
        ),
      );
    onTestFinished(() => patient.mockRestore());
    const models = await startProxy([silent], { lookMs: 50 });
    const taken = new Promise<void>((resolve) => (asked = resolve));
    const alone = ask(models, chat('x'));
    await taken;
    expect((await alone).status).toBe(502);
    isSilent = false;
    const both = await startProxy([silent, other!.url], { lookMs: 400 });
    const answers = await Promise.all([ask(both, chat('x')), ask(both, chat('y'))]);
    expect(await Promise.all(answers.map((answer) => answer.text()))).toEqual([
      expect.stringContaining('here'),
      expect.stringContaining('here'),
    ]);
  });

  it('causes an immediate error if no server is available', async () => {
    const gone = await endpoint(repliesWith(''));
    await gone.close();
    const models = await startProxy([gone.url]);
    const answer = await ask(models, chat('x'));
    expect(answer.status).toBe(503);
    expect(await answer.json()).toEqual({
      error: { message: 'skein models: no model server is available', type: 'server_error' },
    });
    expect((await fetch(`${models.address}/readyz`)).status).toBe(503);
  });
});

describe('a proxy that is shutting down', () => {
  it('finishes running requests and refuses new ones', async () => {
    let finish = (): void => {};
    let arrived = (): void => {};
    const taken = new Promise<void>((resolve) => (arrived = resolve));
    const [server] = await servers([
      (response, sent) => [(finish = () => repliesWith('whole')(response, sent)), arrived()],
    ]);
    const models = await startProxy([server!.url]);
    const answer = ask(models, chat('x'));
    await taken;
    const drained = models.drain();
    await expect(ask(models, chat('y'))).rejects.toThrow('fetch failed');
    finish();
    expect(await (await answer).text()).toContain('whole');
    await drained;
  });
});

describe('a client of the model proxy', () => {
  it('that disconnects cancels its request on the server', async () => {
    const [slow] = await servers([
      (response, sent) => {
        hangs(response, sent);
        response.once('close', () => left());
      },
    ]);
    let left = (): void => {};
    const ended = new Promise<void>((resolve) => (left = resolve));
    const models = await startProxy([slow!.url]);
    const going = new AbortController();
    const answer = await ask(models, chat('x'), { signal: going.signal });
    expect(answer.status).toBe(200);
    going.abort();
    await ended;
    await expect.poll(() => models.servers()[0]).toMatchObject({ left: 1, running: 0 });
  });

  it('is queued while the servers are full, and served in order', async () => {
    const held: (() => void)[] = [];
    let arrived = (): void => {};
    const [narrow] = await servers([
      (response, sent) => [held.push(() => repliesWith('ok')(response, sent)), arrived()],
    ]);
    const models = await startProxy([narrow!.url], { atOnce: 1 });
    const first = new Promise<void>((resolve) => (arrived = resolve));
    const answers = [ask(models, chat('a'))];
    await first;
    answers.push(ask(models, chat('b')));
    await expect.poll(() => models.waiting()).toBe(1);
    expect(held).toHaveLength(1);
    const second = new Promise<void>((resolve) => (arrived = resolve));
    held[0]!();
    await second;
    held[1]!();
    expect((await Promise.all(answers)).map(({ status }) => status)).toEqual([200, 200]);
  });

  it('gets the error for an oversized request even if it reads only after sending', async () => {
    const [server] = await servers([repliesWith('ok')]);
    const models = await startProxy([server!.url]);
    const body = Buffer.alloc(64 * 2 ** 20);
    const caller = connect(Number(new URL(models.address).port), '127.0.0.1').on('error', () => {});
    caller.write(
      `POST /v1/completions HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${body.length}\r\n\r\n`,
    );
    expect(await new Promise((resolve) => caller.write(body, resolve))).toBeFalsy();
    expect(caller.destroyed).toBe(false);
    expect(String(await once(caller, 'data'))).toContain('HTTP/1.1 413');
    caller.destroy();
  });

  it('is refused for an oversized or non-JSON request, an unknown path or a browser origin', async () => {
    const [server] = await servers([repliesWith('ok')]);
    const models = await startProxy([server!.url]);
    const status = async (
      path: string,
      body: string,
      headers: Record<string, string> = {},
    ): Promise<number> =>
      (await fetch(models.address + path, { method: 'POST', body, headers })).status;
    expect(await status('/v1/chat/completions', 'no')).toBe(400);
    expect(await status('/v1/chat/completions', `${'['.repeat(50_000)}${']'.repeat(50_000)}`)).toBe(
      400,
    );
    expect(await status('/v1/files', '{}')).toBe(404);
    expect(await status('/v1/chat/completions', '{}', { origin: 'https://example.org' })).toBe(403);
    expect(await tooLarge(models.address)).toBe(413);
    expect(server!.sent).toEqual([]);
  });
});

async function serving(listener: RequestListener): Promise<string> {
  const server: Server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  closing.push(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Sends for ever; gives back the status that ends it. */
async function tooLarge(address: string): Promise<number> {
  const request = httpRequest(`${address}/v1/chat/completions`, { method: 'POST' });
  const piece = Buffer.alloc(2 ** 20, 'x');
  const more = (): void => {
    while (!request.destroyed && request.write(piece));
  };
  request.on('drain', more).on('error', () => {});
  more();
  const [response] = (await once(request, 'response')) as [{ statusCode: number }];
  request.destroy();
  return response.statusCode;
}
