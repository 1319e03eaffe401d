/**
 * KV-cache admission over HTTP, with stand-ins for the servers that cannot be installed here.
 * `test/real` has llama.cpp.
 */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { type ModelServers, type ModelsOptions, openModels } from '../../../src/entry/index.ts';
import { runInProcess } from '../runs/process.ts';

/** Answers `pages`, and holds chat requests until the test ends them. It has no tokenizer. */
async function server(pages: Record<string, string> = {}) {
  const held: { response: ServerResponse; headers: object }[] = [];
  const http = createServer((request, response) => {
    request.resume();
    const page = { '/v1/models': '{"data":[]}', ...pages }[request.url!];
    if (request.url!.endsWith('/completions')) held.push({ response, headers: request.headers });
    else response.writeHead(page === undefined ? 404 : 200).end(page);
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => http.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(http.address() as AddressInfo).port}`, held };
}

async function proxy(urls: string[], more: Partial<ModelsOptions> = {}) {
  const models = await openModels({
    servers: urls.map((url) => new URL(url)),
    host: '127.0.0.1',
    port: 0,
    atOnce: 32,
    ...more,
  });
  onTestFinished(() => models.close());
  return models;
}

const chat = (models: ModelServers, content: unknown, headers = {}) =>
  fetch(`${models.address}/v1/chat/completions`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ messages: [{ role: 'user', content }], max_tokens: 600 }),
  });

it('with kvBudget "auto", the proxy reads the KV cache size from vLLM and SGLang, and fails if a server reports none', async () => {
  const servers = await Promise.all([
    server({
      '/metrics':
        'vllm:cache_config_info{block_size="16",mamba_block_size="4",num_gpu_blocks="1000"} 1.0\n',
    }),
    server({
      '/metrics':
        'vllm:cache_config_info{block_size="16",kv_cache_size_tokens="900",num_gpu_blocks="1000"} 1.0\n',
    }),
    server({
      '/metrics': 'sglang:num_running_reqs 0\n',
      '/server_info': '{"max_total_num_tokens":70000}',
    }),
    server(),
  ]);
  const urls = servers.map(({ url }) => url);
  const models = await proxy(urls, { kvBudget: ['auto', 'auto', 'auto', 5] });
  expect(models.servers().map(({ kvBudget }) => kvBudget)).toEqual([16_000, 900, 70_000, 5]);
  await expect(proxy(urls, { kvBudget: 'auto' })).rejects.toThrow(
    `${new URL(urls[3]!).host} does not report the size`,
  );
  await expect(proxy(urls, { kvBudget: [1, 2] })).rejects.toThrow('one for each of the 4 servers');
  await expect(proxy(urls, { weights: { a: 2 } })).rejects.toThrow('kvBudget');
});

it("a request with x-skein-bid overtakes the proxy's queue and is told its price, and Skein's headers are not forwarded", async () => {
  const { url, held } = await server();
  const models = await proxy([url], { kvBudget: 1_000 });
  const plain = [chat(models, 'a'), chat(models, 'b')];
  await expect.poll(() => [held.length, models.waiting()]).toEqual([1, 1]);
  const critical = chat(models, 'c', { 'x-skein-client': 'planner', 'x-skein-bid': '40' });
  await expect.poll(() => models.waiting()).toBe(2);
  held[0]!.response.end('{}');
  await expect.poll(() => held.length).toBe(2);
  held[1]!.response.end('{}');
  expect((await critical).headers.get('x-skein-price')).toBe('5');
  expect(Object.keys(held[1]!.headers).filter((name) => name.startsWith('x-skein'))).toEqual([]);
  await expect.poll(() => held.length).toBe(3);
  held[2]!.response.end('{}');
  expect((await Promise.all(plain)).map(({ headers }) => headers.get('x-skein-price'))).toEqual([
    null,
    null,
  ]);
  expect(await (await fetch(`${models.address}/metrics`)).text()).toContain(
    '\nskein_inference_auction_credits_total 5\n',
  );
  expect(await (await chat(models, 'd', { 'x-skein-bid': 'high' })).text()).toContain(
    'invalid x-skein-bid',
  );
});

it("does not count the bytes of an image as text when estimating a request's KV cache use", async () => {
  const { url, held } = await server();
  const models = await proxy([url], { kvBudget: 5_000 });
  expect((await chat(models, 'word '.repeat(10_000))).status).toBe(400);
  const data = 'A'.repeat(4_000_000);
  const answer = chat(models, [
    { image_url: { url: `data:image/png;base64,${data}` } },
    { source: { data } },
  ]);
  await expect.poll(() => held.length).toBe(1);
  // Two images, the response and a few words.
  expect(Math.floor(models.servers()[0]!.kvReserved! / 100)).toBe(36);
  held[0]!.response.end('{}');
  expect((await answer).status).toBe(200);
});

it('admits a list of prompts that only together exceed the KV cache budget, and reserves space for each response', async () => {
  const { url, held } = await server();
  const models = await proxy([url], { kvBudget: 3_000 });
  const complete = (prompt) =>
    fetch(`${models.address}/v1/completions`, {
      method: 'POST',
      body: JSON.stringify({ prompt, max_tokens: 500 }),
    });
  const batches = [
    [Array(20).fill('word '.repeat(300)), 30],
    [['a', 'b', 'c', 'd'], 20],
  ];
  for (const [i, [prompts, hundreds]] of batches.entries()) {
    const answer = complete(prompts);
    await expect.poll(() => held.length).toBe(i + 1);
    expect(Math.floor(models.servers()[0]!.kvReserved! / 100)).toBe(hundreds);
    held[i]!.response.end('{}');
    expect((await answer).status).toBe(200);
  }
  expect((await complete(Array(4_000).fill(7))).status).toBe(400);
});

it('gives servers on one host their own metric series, each with a description', async () => {
  const { url } = await server();
  const models = await proxy([`${url}/a/v1`, `${url}/b`, `${url}/b`], { kvBudget: 10 });
  const { host } = new URL(url);
  expect(models.servers().map((each) => each.server)).toEqual([
    `${host}/a`,
    `${host}/b`,
    `${host}/b#2`,
  ]);
  const page = await (await fetch(`${models.address}/metrics`)).text();
  const series = page.match(/^skein_\S+/gm)!;
  expect(new Set(series).size).toBe(series.length);
  for (const name of series.map((each) => each.replace(/\{.*/, ''))) {
    expect(page).toMatch(new RegExp(`^# HELP ${name} [A-Z0-9]`, 'm'));
  }
});

it('skein models serve explains what is wrong with an invalid --kv-budget or --weight', async () => {
  const { url } = await server();
  const wrong = async (...args: string[]) => {
    const { code, stdout } = await runInProcess(process.cwd(), [
      'models',
      'serve',
      url,
      '--listen',
      '0',
      ...args,
    ]);
    return `${code} ${JSON.parse(stdout).what}`;
  };
  expect(await wrong('--kv-budget', '32,768')).toMatch(/^2 invalid --kv-budget "32,768"/);
  expect(await wrong('--kv-budget', '1', '--kv-budget', '2')).toBe(
    '2 --kv-budget is given 2 times for 1 server',
  );
  expect(await wrong('--weight', 'a=2')).toBe('2 --weight needs --kv-budget');
  expect(await wrong('--kv-budget', '9', '--weight', 'a=0')).toMatch(/^2 invalid --weight "a=0"/);
  expect(await wrong('--kv-budget', 'auto')).toMatch(
    /^4 the model server .* does not report the size of its KV cache/,
  );
});

it('suggests --kv-budget for a server without a budget, and --listen for a port in use', async () => {
  const { url } = await server();
  const next = async (...args: string[]) => {
    const { stdout } = await runInProcess(process.cwd(), ['models', 'serve', url, ...args]);
    return JSON.parse(stdout).next;
  };
  expect(await next('--listen', '0', '--kv-budget', 'auto')).toMatch(/ --kv-budget 131072$/);
  expect(await next('--listen', new URL(url).port)).toMatch(/ --listen 0$/);
});
