/** Semantic recall through the public API, against a loopback endpoint. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, openMemory, Type } from '../../../src/entry/index.ts';
import { embeddingsServer, recallTexts, newHome, opened } from './embeddings-server.ts';
import { filesHolding } from './erased-text.ts';

const EVENTUALLY = { timeout: 60_000 };
const UNAVAILABLE = /^semantic search is unavailable, so only keywords were used: /;

async function withServer(more = {}) {
  const [server, home] = [await embeddingsServer(), newHome()];
  return {
    server,
    home,
    memory: await opened({ home, embeddings: { ...server.embeddings, ...more } }),
  };
}

describe('the embeddings setting', () => {
  it('enables semantic recall of new and revised memories through the OpenAI wire format', async () => {
    const { server, memory } = await withServer({
      apiKey: 'sk-test',
      queryPrefix: 'q: ',
      documentPrefix: 'd: ',
    });
    const id = await memory.learn({ text: 'car parked' });
    await memory.learn({ text: 'doctor visit' });
    expect((await memory.recall({ text: 'automobile' })).found[0]).toMatchObject({
      id,
      why: expect.stringContaining('semantically'),
    });
    await memory.revise(id, { text: 'tea brewed' });
    expect((await recallTexts(memory, 'beverage'))[0]).toBe('tea brewed');
    expect(server.sent('car parked')).toEqual(['d: car parked']);
    expect(server.requests).toContainEqual({
      path: '/v1/embeddings',
      authorization: 'Bearer sk-test',
      model: 'words',
      input: ['q: automobile'],
      encoding_format: 'float',
    });
  });

  it('takes an AI SDK model, keeps to its batch limit, and shares vectors with the same model at a URL', async () => {
    const [server, home] = [await embeddingsServer(), newHome()];
    const model = createOpenAICompatible({ name: 'local', baseURL: server.url }).embeddingModel(
      'words',
    );
    Object.defineProperty(model, 'maxEmbeddingsPerCall', { value: 2 });
    const memory = await opened({ home, embeddings: { model, timeoutMs: 20_000 } });
    await Promise.all(
      ['car', 'doctor', 'tea', 'dog', 'sky'].map((word) => memory.learn({ text: `${word} note` })),
    );
    expect((await recallTexts(memory, 'physician'))[0]).toBe('doctor note');
    expect(Math.max(...server.requests.map(({ input }) => input.length))).toBeLessThanOrEqual(2);
    await memory.close();
    expect(
      (await recallTexts(await opened({ home, embeddings: server.embeddings }), 'puppy'))[0],
    ).toBe('dog note');
    expect(server.sent('note')).toHaveLength(5);
    await server.stop();
    expect(await (await opened({ home: newHome(), embeddings: model })).embed()).toMatchObject({
      error: 'the embedding model words is unreachable',
    });
  });

  it.each([0, 6])(
    "leaves out unrelated memories, whatever the range of the model's cosine similarities (offset %d)",
    async (offset) => {
      const { server, memory } = await withServer();
      // With the offset, all cosines are above 0.9.
      server.answer = (_, data) => [
        200,
        {
          data: data.map(({ index, embedding }) => ({
            index,
            embedding: embedding.map((x) => (16 * x) / Math.hypot(...embedding) + offset),
          })),
        },
      ];
      await Promise.all(
        ['car parked', 'doctor visit', 'tea brewed'].map((text) => memory.learn({ text })),
      );
      expect(await recallTexts(memory, 'automobile')).toEqual(['car parked']);
      expect(await memory.recall({ text: 'zebra' })).toEqual({
        found: [],
        gaps: ['no memory matches "zebra"'],
      });
    },
  );

  it.each([
    ['a zero vector', () => [0, 0, 0, 0]],
    ['one of two vectors', (text) => [0, 0, text.length % 2, 1 - (text.length % 2)]],
  ])(
    'enables semantic recall with a one-hot model that gives unknown texts %s',
    async (_, unknown) => {
      const { server, memory } = await withServer();
      const embed = (text) =>
        /\bcar\b|automobile/.test(text)
          ? [1, 0, 0, 0]
          : /doctor/.test(text)
            ? [0, 1, 0, 0]
            : unknown(text);
      server.answer = (input) => [
        200,
        { data: input.map((text, index) => ({ index, embedding: embed(text) })) },
      ];
      await Promise.all(['car parked', 'doctor visit'].map((text) => memory.learn({ text })));
      expect(await recallTexts(memory, 'automobile')).toEqual(['car parked']);
    },
  );

  it('serves ctx.recall in a fleet', async () => {
    const server = await embeddingsServer();
    const Find = defineContract('cars.intent.find.v1', Type.Object({ text: Type.String() }));
    const finder = agent('finder', { offers: [Find] }, async ({ text }, ctx) =>
      (await ctx.recall(text)).map((one) => one.text),
    );
    const definition = fleet({
      name: 'cars',
      agents: [finder],
      embeddings: { ...server.embeddings, apiKey: 'sk-fleet' },
    });
    expect(inspect(definition, { depth: 4 })).not.toContain('sk-fleet');
    const app = await definition.open({ home: newHome() });
    onTestFinished(() => app.close());
    await (await app.memory()).learn({ text: 'car parked' });
    expect(await app.call(Find, { text: 'automobile' })).toEqual(['car parked']);
  });

  it('is off by default, so that the `similar` hook is used', async () => {
    const home = newHome();
    const ids = [];
    const memory = await opened({ home, similar: { near: async () => ids } });
    ids.push(await memory.learn({ text: 'car parked' }));
    expect(await recallTexts(memory, 'automobile')).toEqual(['car parked']);
    await expect(memory.embed()).rejects.toThrow('no embedding model is configured');
    expect(readdirSync(join(home, 'memory')).filter((name) => name.includes('vectors'))).toEqual(
      [],
    );
  });

  it.each([
    ['sk-secret', '"embeddings" must be { url, model }'],
    [{ model: 'm' }, '"embeddings.url" is required'],
    [{ url: 'http://127.0.0.1' }, '"embeddings.model" is required'],
    [
      { url: 'http://me:sk-secret@127.0.0.1', model: 'm' },
      '"embeddings.url" must be an http or https URL',
    ],
    [
      { url: 'http://127.0.0.1', model: 'm', apiKey: 'sk-secret\nmore' },
      '"embeddings.apiKey" must be printable',
    ],
    [
      { url: 'http://127.0.0.1', model: 'm', timeoutMs: Infinity },
      '"embeddings.timeoutMs" must be an integer',
    ],
  ])('rejects %j without quoting a secret', async (embeddings, message) => {
    const error = await openMemory({ home: newHome(), embeddings }).catch((thrown) => thrown);
    expect(error.message).toContain(message);
    expect(error.message).not.toContain('sk-secret');
  });
});

describe('the vector index', () => {
  it('embeds existing memories in the background, in batches, and resumes without repeating one', async () => {
    const [server, home] = [await embeddingsServer(), newHome()];
    const plain = await opened({ home });
    await Promise.all(Array.from({ length: 100 }, (_, i) => plain.learn({ text: `note ${i}` })));
    await plain.close();
    server.answer = () => (server.sent('note').length > 32 ? 'hang' : undefined);
    const first = await opened({ home, embeddings: server.embeddings });
    await expect.poll(() => server.sent('note').length, EVENTUALLY).toBe(64);
    await first.learn({ text: 'note while the endpoint hangs' });
    await first.close();
    [server.answer, server.requests] = [null, []];
    const second = await opened({ home, embeddings: server.embeddings });
    expect(await second.embed()).toEqual({
      model: 'words',
      embedded: 101,
      pending: 0,
      rejected: 0,
      error: null,
    });
    expect(server.sent('note')).toHaveLength(69);
  });

  it('embeds what arrives by sync', async () => {
    const [server, home] = [await embeddingsServer(), newHome()];
    const ann = await opened({ home, host: 'ann', peers: 'machine' });
    const ben = await opened({
      home,
      host: 'ben',
      agent: 'agent:memory/ben',
      peers: 'machine',
      embeddings: server.embeddings,
    });
    const { id, scope } = await ann.federate('team', [ben.agent]);
    await ben.join(id, ann.identity.address);
    const after = await ann.learn({ text: 'car parked', scope });
    expect(await recallTexts(ben, 'automobile', { after })).toEqual(['car parked']);
    expect(await ben.embed()).toMatchObject({ embedded: 1 });
  });

  it('catches up on memories that were learned and revised while embeddings were off', async () => {
    const { server, home, memory } = await withServer();
    const id = await memory.learn({ text: 'car parked' });
    await memory.embed();
    await memory.close();
    const plain = await opened({ home });
    await plain.revise(id, { text: 'tea brewed' });
    await plain.learn({ text: 'dog walked' });
    await plain.close();
    const again = await opened({ home, embeddings: server.embeddings });
    expect((await recallTexts(again, 'beverage'))[0]).toBe('tea brewed');
    expect((await recallTexts(again, 'puppy'))[0]).toBe('dog walked');
  });

  it('sends all of a long text in chunks, and only the end of an episode that grows', async () => {
    const { server, memory } = await withServer();
    const words = Array.from({ length: 1500 }, (_, i) => `w${i}`);
    const id = await memory.learn({
      text: `${words.join(' ')} ${'car '.repeat(400)}${'語😀'.repeat(700)}`,
    });
    expect((await memory.recall({ text: 'automobile' })).found.map((each) => each.id)).toEqual([
      id,
    ]);
    const sent = server.sent('');
    expect(Math.max(...sent.map((text) => Buffer.byteLength(text)))).toBeLessThanOrEqual(750);
    expect(new Set(sent.join(' ').match(/\bw\d+/g))).toEqual(new Set(words));
    expect(sent.join()).not.toContain('\uFFFD');
    const episode = await memory.experience({
      events: [{ id: 'a', at: 1, text: `opening ${words.slice(0, 500).join(' ')}` }],
    });
    await memory.embed();
    await memory.experience({ episode, events: [{ id: 'b', at: 2, text: 'closing' }] });
    await memory.embed();
    expect(server.sent('opening').length).toBe(1);
    expect(server.sent('closing').length).toBe(1);
  });

  it.each([
    ['name', { model: 'other' }, {}],
    ['dimension', {}, { dimensions: 128 }],
    ['model behind the same name', {}, { salt: 'new' }],
  ])('is rebuilt for another %s', async (_, option, change) => {
    const { server, home, memory } = await withServer();
    await memory.learn({ text: 'car parked' });
    await memory.embed();
    await memory.close();
    Object.assign(server, change);
    expect(
      await recallTexts(
        await opened({ home, embeddings: { ...server.embeddings, ...option } }),
        'automobile',
      ),
    ).toEqual(['car parked']);
    expect(server.sent('car parked')).toHaveLength(2);
  });

  it('keeps its vectors when a mistyped model does not answer', async () => {
    const { server, home, memory } = await withServer();
    await memory.learn({ text: 'car parked' });
    await memory.embed();
    await memory.close();
    server.answer = () => [404, { error: { message: 'model "wrods" not found' } }];
    const mistyped = await opened({ home, embeddings: { ...server.embeddings, model: 'wrods' } });
    expect((await mistyped.embed()).error).toMatch(/HTTP 404: model "wrods" not found$/);
    await mistyped.close();
    server.answer = null;
    expect(
      await recallTexts(await opened({ home, embeddings: server.embeddings }), 'automobile'),
    ).toEqual(['car parked']);
    expect(server.sent('car parked')).toHaveLength(1);
  });

  it('does not let closer memories that the caller cannot read displace results', async () => {
    const { memory } = await withServer();
    await Promise.all(
      Array.from({ length: 220 }, (_, i) =>
        memory.learn({ text: `car ${i}` }, { agent: 'agent:memory/ben' }),
      ),
    );
    await memory.learn({ text: 'my own old car is parked outside' });
    await memory.embed();
    expect(await recallTexts(memory, 'automobile')).toEqual(['my own old car is parked outside']);
  });

  it('isolates a rejected text, reports it without quoting it, and retries it on request', async () => {
    const { server, memory } = await withServer();
    server.answer = (input) =>
      input.join().includes('poison') ? [400, { error: { message: input.join() } }] : undefined;
    await Promise.all(
      ['car parked', 'poison pill', 'tea brewed', 'dog walked'].map((text) =>
        memory.learn({ text }),
      ),
    );
    const recalled = await memory.recall({ text: 'puppy' });
    expect(recalled.found[0].text).toBe('dog walked');
    expect(recalled.gaps).toContain(
      '1 memory was searched by keywords only, because the embedding model rejected the text',
    );
    expect(
      (await memory.recall({ text: 'puppy' }, { agent: 'agent:memory/ben' })).gaps.join(),
    ).not.toContain('rejected');
    server.answer = null;
    expect(await memory.embed()).toMatchObject({ embedded: 4, rejected: 0 });
  });

  it('adapts to a server with small limits that answers out of order', async () => {
    const { server, memory } = await withServer();
    server.answer = (input, data) =>
      input.length > 3
        ? [413, '']
        : input.some((text) => text.length > 200)
          ? [500, '']
          : [200, { data: data.toReversed() }];
    await Promise.all(
      ['car', 'doctor', 'dog', 'sky', 'sea', 'tea '.repeat(150)].map((word) =>
        memory.learn({ text: `${word} note` }),
      ),
    );
    expect(await memory.embed()).toMatchObject({ embedded: 6, rejected: 0, error: null });
    expect((await recallTexts(memory, 'automobile'))[0]).toBe('car note');
    expect((await recallTexts(memory, 'beverage'))[0].slice(0, 3)).toBe('tea');
  });
});

describe('a memory whose embeddings endpoint fails', () => {
  const each = (make) => (_, data) => [
    200,
    { data: data.map(({ index, embedding }) => ({ index, embedding: make(embedding) })) },
  ];
  let calls = 0;

  it.each([
    [
      'an error',
      () => [500, { error: { message: 'bad key sk-secretkey' } }],
      'HTTP 500: bad key ***',
    ],
    ['a rate limit', () => [429, '', { 'retry-after': '1' }], 'HTTP 429'],
    [
      'a refused key',
      () => [401, { error: { message: 'bad key sk-secr' } }],
      'refused the API key (HTTP 401)',
    ],
    ['a redirect', () => [307, '', { location: '/elsewhere' }], 'HTTP 307'],
    ['HTML', () => [200, '<html>'], 'did not return one vector'],
    ['too few vectors', () => [200, { data: [] }], 'did not return one vector'],
    ['nulls', each((vector) => vector.map(() => null)), 'did not return one vector'],
    [
      'zeros',
      each((vector) => vector.map(() => 0)),
      /the same vector for different texts|no vector for the query/,
    ],
    [
      'changing lengths',
      each((vector) => vector.slice(0, 10 + (calls++ % 200))),
      'different vectors for the same text',
    ],
  ])('falls back to keywords on %s, says so, and catches up', async (_, answer, reason) => {
    const { server, home, memory } = await withServer({ apiKey: 'sk-secretkey' });
    await memory.learn({ text: 'car parked' });
    await memory.embed();
    server.answer = answer;
    await memory.learn({ text: 'tea brewed' });
    const recalled = await memory.recall({ text: 'tea' });
    expect(recalled.found.map(({ text }) => text)).toEqual(['tea brewed']);
    expect(recalled.gaps[0]).toMatch(UNAVAILABLE);
    expect((await memory.recall({ text: 'tea' })).gaps[0]).toMatch(reason);
    expect(recalled.gaps.join()).not.toContain('sk-secr');
    server.answer = null;
    await expect
      .poll(async () => (await recallTexts(memory, 'beverage'))[0], EVENTUALLY)
      .toBe('tea brewed');
    expect(server.sent('car parked')).toHaveLength(1);
    expect(server.requests.every(({ path }) => path === '/v1/embeddings')).toBe(true);
    await memory.close();
    expect(filesHolding(home, 'secretkey')).toEqual([]);
  });

  it('catches up without a recall once the endpoint is back', async () => {
    const { server, memory } = await withServer();
    await server.stop();
    await memory.learn({ text: 'car parked' });
    expect((await memory.recall({ text: 'car' })).gaps[0]).toMatch(
      /is unreachable \(ECONNREFUSED\)$/,
    );
    await server.restart();
    await expect.poll(() => server.sent('car parked'), EVENTUALLY).toHaveLength(1);
  });

  it('stops waiting for a model that never answers and ignores its signal', async () => {
    const model = { modelId: 'stuck', doEmbed: () => new Promise(() => {}) };
    const memory = await opened({ home: newHome(), embeddings: { model, timeoutMs: 20 } });
    await memory.learn({ text: 'car parked' });
    expect(await memory.recall({ text: 'car' })).toMatchObject({
      found: [{ text: 'car parked' }],
      gaps: [
        expect.stringMatching(
          /only keywords were used: the embedding model stuck did not answer within 20 ms/,
        ),
      ],
    });
  });

  it('reports a model that never answers to a caller that polls embed() with a short timeout', async () => {
    const model = { modelId: 'stuck', doEmbed: () => new Promise(() => {}) };
    const memory = await opened({
      home: newHome(),
      embeddings: { model, timeoutMs: 20 },
      brief: true,
    });
    await memory.learn({ text: 'car parked' });
    let status = await memory.embed({ timeoutMs: 100 });
    while (status.error === null) status = await memory.embed({ timeoutMs: 100 });
    expect(status).toMatchObject({ pending: 1, error: expect.stringContaining('did not answer') });
  });

  it('reports how many memories were searched by keywords only because embedding them failed', async () => {
    const { server, memory } = await withServer();
    server.answer = (input) => (input.includes('car parked') ? [503, ''] : undefined);
    await memory.learn({ text: 'car parked' });
    expect((await memory.recall({ text: 'automobile' })).gaps[0]).toMatch(
      /^1 memory was searched by keywords only.*HTTP 503$/,
    );
  });
});
