import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import * as ai from 'ai';
import { chatAgent, durable, reportUsage } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { modelServer, shop } from './model-server.ts';
import { aiModel, PRICE, QUICK } from './sdks.ts';

const Ask = defineContract('ask', Type.String(), { result: Type.Any() });
const tool = (execute, more) => ai.tool({ inputSchema: z.looseObject({}), execute, ...more });
const stopWhen = ai.isStepCount(9);
const options = { price: PRICE, modelStep: { ...QUICK, maxAttempts: 3 } };
/** A model that calls the given tools in each turn, and then answers. */
const script = (...turns) =>
  modelServer((_, number) =>
    turns[number - 1] ? { calls: turns[number - 1].map((name) => [name, {}]) } : { text: 'Done' },
  );

/** Runs the handler to its end, and then again as a replay. Both runs must give the same result. */
async function run(handler, more = {}) {
  const results = [];
  const twice = async (_, ctx) => {
    results.push(await handler(ctx));
    for (const ms of [1, 1, 1]) await ctx.sleep(ms);
    return results.at(-1);
  };
  const app = await opened(
    fleet({ name: 'shop', agents: [agent('support', { offers: [Ask] }, twice)], ...more }),
  );
  const outcome = await app.call(Ask, '').then(
    (result) => ({ result }),
    (error) => ({ error: error.message }),
  );
  for (const one of results) expect(one).toEqual(results[0]);
  return {
    ...outcome,
    app,
    isReplayed: results.length > 1,
    spent: (await app.status()).budget?.total,
  };
}

const streamOf = (parts) => ({
  specificationVersion: 'v4',
  provider: 'test',
  modelId: 'scripted',
  doGenerate: () => Promise.reject(new Error('only streams')),
  doStream: async (params) => ({ stream: ReadableStream.from(parts(params)) }),
});

describe('the context object that AI SDK tools share', () => {
  it('has the changes of parallel tools, and of a tool that throws, after a replay', async () => {
    const { url } = await script(['slow', 'quick'], ['fails']);
    let calls = 0;
    const { result, isReplayed } = await run(async (ctx) => {
      const shared = { log: [], draft: { id: 1 }, client: new AbortController(), format: String };
      const quickIsDone = Promise.withResolvers();
      const tools = {
        slow: tool(
          async (_, { context }) => (calls++, await quickIsDone.promise, context.log.push('slow')),
        ),
        quick: tool(
          (_, { context }) => (calls++, context.log.push('quick'), quickIsDone.resolve()),
        ),
        fails: tool(() => {
          calls++;
          delete shared.draft.id;
          throw new Error('declined');
        }),
      };
      const contexts = {
        toolsContext: { slow: shared, quick: shared },
        runtimeContext: { shared },
      };
      await ai.generateText(
        durable(ctx, { model: aiModel(url), tools, prompt: 'Go', stopWhen, ...contexts }),
      );
      return [shared.log, shared.draft];
    });
    expect(result).toEqual([['quick', 'slow'], {}]);
    expect(calls).toBe(3);
    expect(isReplayed).toBe(true);
  });

  it("applies a retried tool's changes once", async () => {
    const { url } = await script(['count']);
    let attempts = 0;
    const { result } = await run(async (ctx) => {
      const runtimeContext = { count: 0 };
      const count = tool(() => {
        runtimeContext.count += 1;
        if (++attempts < 3) throw Object.assign(new Error('down'), { status: 503 });
      });
      const settings = { model: aiModel(url), tools: { count }, prompt: 'Go', runtimeContext };
      await ai.generateText(durable(ctx, settings, { toolSteps: { count: QUICK } }));
      return runtimeContext.count;
    });
    expect(result).toBe(1);
    expect(attempts).toBe(3);
  });

  it('fails the message before the next tool runs if a change to it cannot be stored', async () => {
    const { url, requests } = await script(['connect'], ['pay']);
    const { error } = await run(async (ctx) => {
      const runtimeContext = {};
      const tools = {
        connect: tool(() => void (runtimeContext.close = () => {})),
        pay: tool(() => 'paid'),
      };
      await ai.generateText(
        durable(ctx, { model: aiModel(url), tools, prompt: 'Go', stopWhen, runtimeContext }),
      );
    });
    expect(error).toEqual(expect.stringContaining('runtimeContext.close cannot be stored'));
    expect(requests.length).toBe(1);
  });

  it.each([
    ['runtimeContext', (cache) => ({ runtimeContext: { cache } })],
    ['toolsContext', (cache) => ({ toolsContext: { other: { cache } } })],
    ['prepareStep', (cache) => ({ prepareStep: () => ({ runtimeContext: { cache } }) })],
  ])(
    'fails the message rather than store a write by another message that got the same cache object through %s',
    async (_, holding) => {
      const [cache, hasBegun, hasWritten] = [
        new Map(),
        Promise.withResolvers(),
        Promise.withResolvers(),
      ];
      const [first, second] = [await script(['wait']), await script()];
      const tools = { wait: tool(() => (hasBegun.resolve(), hasWritten.promise)) };
      const ask = ({ url }, more) =>
        run(
          async (ctx) =>
            (
              await ai.generateText(
                durable(ctx, { model: aiModel(url), prompt: 'Go', stopWhen, ...more }),
              )
            ).text,
        );
      const ann = ask(first, { tools, runtimeContext: { cache } });
      await hasBegun.promise;
      await ask(second, { ...holding(cache), onStepEnd: () => void cache.set('bob', 'secret') });
      hasWritten.resolve('done');
      expect((await ann).error).toContain('another message holds context.runtimeContext.cache too');
    },
  );

  it('fails the replay if prepareStep depends on a variable that a tool has set', async () => {
    const { url } = await script(['transfer']);
    const { error } = await run(async (ctx) => {
      let instructions = 'Sell.';
      const tools = { transfer: tool(() => (instructions = 'Refund.')) };
      const prepareStep = () => ({ instructions });
      return (
        await ai.generateText(
          durable(ctx, { model: aiModel(url), tools, prompt: 'Go', stopWhen, prepareStep }),
        )
      ).text;
    });
    expect(error).toContain('after the tool transfer, but does not on this replay');
  });
});

describe('errors', () => {
  it.each([
    [400, 1],
    [409, 3],
  ])(
    "a provider's HTTP status %i becomes an APICallError after %i requests",
    async (status, count) => {
      const { url, requests } = await modelServer(() => ({ status }));
      const { result } = await run((ctx) =>
        ai
          .generateText(durable(ctx, { model: aiModel(url), prompt: 'Go' }, options))
          .catch((error) => [
            ai.APICallError.isInstance(error),
            error instanceof ai.APICallError,
            error.data.error.message,
          ]),
      );
      expect(result).toEqual([true, true, `status ${status} for key sk-secret`]);
      expect(requests.length).toEqual(count);
    },
  );

  it.each([new TypeError('no such order'), 'no such order', { code: 404 }])(
    'the model sees the error %o as it would without Skein',
    async (thrown) => {
      const { url, requests } = await modelServer();
      const settings = {
        model: aiModel(url),
        tools: { refund: tool(() => Promise.reject(thrown)) },
        prompt: 'refund A',
        stopWhen,
      };
      const { text } = await ai.generateText(settings);
      const { result } = await run(
        async (ctx) => (await ai.generateText(durable(ctx, settings))).text,
      );
      expect(result).toEqual(text);
      expect(requests.length).toBe(4);
    },
  );

  it.each([
    ['context_length_exceeded', 1],
    ['server_error', 3],
  ])(
    'a model response that fails with %s is charged to the budget, and requested %i times',
    async (code, count) => {
      const usage = { inputTokens: { total: 1000, cacheWrite: 1000 }, outputTokens: { total: 0 } };
      const model = streamOf(() => [
        { type: 'error', error: { code, message: 'It failed' } },
        { type: 'finish', finishReason: { unified: 'error' }, usage },
      ]);
      const price = { ...PRICE, cacheWritePerMillion: 1000 };
      const { error, spent } = await run(
        (ctx) =>
          ai.streamText(durable(ctx, { model, prompt: 'Go', onError() {} }, { ...options, price }))
            .text,
      );
      expect(error).toEqual(expect.stringContaining('It failed'));
      expect(spent).toEqual({ tokens: 1000 * count, usd: count });
    },
  );

  it('a cache write without a price of its own costs 1.25 times the input', async () => {
    const usage = { inputTokens: { total: 1000, cacheWrite: 1000 }, outputTokens: { total: 0 } };
    const model = streamOf(() => [{ type: 'finish', finishReason: { unified: 'stop' }, usage }]);
    const price = { inputPerMillion: 1000, outputPerMillion: 0 };

    const { spent } = await run(
      (ctx) => ai.streamText(durable(ctx, { model, prompt: 'Go' }, { ...options, price })).text,
    );

    expect(spent.usd).toBe(1.25);
  });

  it.each(['text', 'textStream'])(
    'reading the %s of streamText fails the message if the model goes down after a tool call',
    async (way) => {
      const { url } = await modelServer((body, number) =>
        number === 1 ? shop(body) : { status: 503 },
      );
      const reported = [];
      const { error, app } = await run(async (ctx) => {
        const settings = {
          model: aiModel(url),
          tools: { refund: tool(() => 'done') },
          prompt: 'refund A',
          stopWhen,
        };
        const result = ai.streamText(
          durable(
            ctx,
            { ...settings, onError: (event) => reported.push(event.error.statusCode) },
            options,
          ),
        );
        return way === 'text' ? await result.text : await Array.fromAsync(result.textStream);
      });
      expect(error).toEqual(expect.stringContaining('status 503'));
      expect((await app.deadLetters()).length).toBe(1);
      expect(reported).toEqual([503]);
    },
  );

  const ways = {
    consumeStream: (result) => result.consumeStream(),
    'an unawaited consumeStream': (result) => void result.consumeStream(),
    'a UI stream': (result) => Array.fromAsync(result.toUIMessageStream()).catch(() => {}),
    'nothing but a wait': (_, ctx) => ctx.sleep(1),
    nothing: () => {},
  };
  it.each(Object.keys(ways))(
    'a message whose model is down fails if its stream is read by %s',
    async (way) => {
      let isDown = true;
      const { url, requests } = await modelServer((body) =>
        isDown ? { status: 503 } : shop(body),
      );
      const support = agent('support', { offers: [Ask] }, async (_, ctx) => {
        await ways[way](
          ai.streamText(durable(ctx, { model: aiModel(url), prompt: 'Go', onError() {} }, options)),
          ctx,
        );
        return 'done';
      });
      const app = await opened(fleet({ name: 'shop', agents: [support] }));
      const { id } = await app.send(Ask, '');
      await expect(app.result(id)).rejects.toThrow('a streamed model call failed: status 503');
      expect(requests).toHaveLength(3);
      isDown = false;
      const [{ key }] = await app.deadLetters();
      await app.retry(key);
      expect(await app.result(id)).toBe('done');
      expect(await app.stream(id).text()).toBe('You said: Go');
    },
  );

  it.each([
    [false, { result: 'Gone' }],
    [true, { error: expect.stringContaining('a streamed model call failed: status 503') }],
  ])(
    'a handler can fall back to another model after a failed stream only if requireAnswer is false (requireAnswer: %s)',
    async (requireAnswer, expected) => {
      const [down, up] = [
        await modelServer(() => ({ status: 503 })),
        await modelServer(() => ({ text: 'Gone' })),
      ];
      const ask = (ctx, { url }, more) =>
        ai.streamText(
          durable(
            ctx,
            { model: aiModel(url), prompt: 'Go', onError() {} },
            { ...options, ...more },
          ),
        ).text;
      expect(
        await run((ctx) => ask(ctx, down, { requireAnswer }).catch(() => ask(ctx, up))),
      ).toMatchObject(expected);
      expect(up.requests).toHaveLength(1);
    },
  );

  it('a handler with requireAnswer: false can fall back if its stream fails', async () => {
    const settings = {
      model: aiModel((await modelServer(() => ({ status: 503 }))).url),
      prompt: 'Go',
      onError() {},
    };
    const { result, isReplayed } = await run((ctx) =>
      ai
        .streamText(durable(ctx, settings, { ...options, requireAnswer: false }))
        .text.catch(() => 'Try later'),
    );
    expect(result).toBe('Try later');
    expect(isReplayed).toBe(true);
  });

  it('a message that caught a failed stream still replays after requireAnswer is enabled', async () => {
    const settings = {
      model: aiModel((await modelServer(() => ({ status: 400 }))).url),
      prompt: 'Go',
      onError() {},
    };
    let runs = 0;
    const { result } = await run((ctx) =>
      ai
        .streamText(durable(ctx, settings, { requireAnswer: ++runs > 1 }))
        .text.catch(() => 'Try later'),
    );
    expect(result).toBe('Try later');
    expect(runs > 1).toBe(true);
  });

  it('a stream that the application has aborted does not fail, nor does its replay', async () => {
    let controller;
    const { url } = await modelServer(
      () => (controller.abort(), { text: 'a b c', hold: new Promise(() => {}) }),
    );
    const { result, isReplayed } = await run((ctx) => {
      controller = new AbortController();
      const settings = {
        model: aiModel(url),
        prompt: 'Go',
        abortSignal: controller.signal,
        onError() {},
      };
      return Array.fromAsync(ai.streamText(durable(ctx, settings)).textStream);
    });
    expect(result).toEqual([]);
    expect(isReplayed).toBe(true);
  });

  it('a stream that stalls ends at its chunk timeout', async () => {
    const { url } = await modelServer(() => ({ text: 'a b c', hold: new Promise(() => {}) }));
    const settings = { model: aiModel(url), prompt: 'Go', timeout: { chunkMs: 5 }, onError() {} };
    expect((await run((ctx) => ai.streamText(durable(ctx, settings)).text)).error).toContain(
      'Chunk timeout of 5ms',
    );
  });

  it('continues an in-flight message although toolSteps names an unknown tool', async () => {
    const { url, requests } = await modelServer();
    let runs = 0;
    const { result, isReplayed } = await run(async (ctx) => {
      const toolSteps = ++runs === 1 ? {} : { refnud: false };
      return (
        await ai.generateText(durable(ctx, { model: aiModel(url), prompt: 'hello' }, { toolSteps }))
      ).text;
    });
    expect(result).toBe('You said: hello');
    expect(isReplayed).toBe(true);
    expect(requests.length).toBe(1);
  });

  it('refuses an unknown tool in toolSteps', async () => {
    const settings = {
      model: aiModel((await modelServer()).url),
      tools: { refund: tool(() => '') },
    };
    const problem = 'toolSteps names "refnud", but the tools are refund';
    expect(
      (await run((ctx) => durable(ctx, settings, { toolSteps: { refnud: false } }))).error,
    ).toContain(problem);
    expect(() => chatAgent('support', settings, { toolSteps: { refnud: false } })).toThrow(problem);
  });
});

describe('responses', () => {
  it('a stream has the same deltas, raw chunks and tool progress as without Skein', async () => {
    const { url } = await modelServer(({ messages }) =>
      messages.length === 1
        ? { calls: [['work', {}, 'call']] }
        : { text: '{"a": 1, "b": "two words"}' },
    );
    const work = tool(async function* () {
      yield { done: 0 };
      yield { done: 1 };
    });
    const read = async (wrap) => {
      const output = ai.Output.json();
      const result = ai.streamText(
        wrap({
          model: aiModel(url),
          tools: { work },
          prompt: 'Go',
          stopWhen,
          output,
          include: { rawChunks: true },
        }),
      );
      const parts = await Array.fromAsync(result.stream, (part) => [
        part.type,
        part.text,
        part.output,
        part.rawValue?.choices,
      ]);
      return JSON.stringify([parts, await Array.fromAsync(result.partialOutputStream)]);
    };
    const expected = await read((settings) => settings);
    expect(expected).toContain('"b":"two "');
    expect((await run((ctx) => read((settings) => durable(ctx, settings)))).result).toBe(expected);
  });

  it.each([undefined, true])(
    'generateText streams only if asked to (stream: %s)',
    async (stream) => {
      const { url, requests } = await modelServer();
      const model = createOpenAICompatible({ name: 'mock', baseURL: url })('small');
      await run(
        async (ctx) =>
          (await ai.generateText(durable(ctx, { model, prompt: 'Go' }, { stream }))).text,
      );
      expect(requests.map((body) => body.stream)).toEqual([stream]);
    },
  );
});

describe('budget accounting for embeddings, images and model calls inside tools', () => {
  it('stores and counts embeddings and images', async () => {
    const sizes = [];
    const head = { specificationVersion: 'v4', provider: 'ollama', modelId: 'other' };
    const doEmbed = async ({ values }) => {
      sizes.push(values.length);
      return {
        embeddings: values.map((one) => [Number(one)]),
        usage: { tokens: values.length },
        warnings: [],
      };
    };
    const doGenerate = async () => (
      sizes.push(1),
      { images: [Uint8Array.of(7)], warnings: [], response: { timestamp: new Date(0) } }
    );
    const values = Array.from({ length: 200 }, (_, i) => String(i));
    const { result, spent } = await run(async (ctx) => {
      const { embeddings } = await ai.embedMany(
        durable(ctx, { model: { ...head, doEmbed, supportsParallelCalls: true }, values }),
      );
      const painter = { ...head, doGenerate, maxImagesPerCall: 1 };
      const { images } = await ai.generateImage(
        durable(ctx, { model: painter, prompt: 'A cat', n: 2 }, { pricePerImage: 0.25 }),
      );
      return [embeddings.flat(), images.map(({ base64 }) => base64)];
    });
    expect(result).toEqual([values.map(Number), ['Bw==', 'Bw==']]);
    expect(sizes).toEqual([128, 72, 1, 1]);
    expect(spent).toEqual({ tokens: 200, usd: 0.5 });
  });

  it.each(['plain', 'streamed', 'durable', 'self-reported'])(
    'counts a %s model call in a tool once',
    async (kind) => {
      const { url, requests } = await modelServer();
      const { result, spent } = await run(async (ctx) => {
        const inner = { model: aiModel(url), prompt: 'check' };
        const refund = tool(async () => {
          if (kind === 'self-reported') ctx.spend({ tokens: 120 });
          return await (
            await (kind === 'streamed'
              ? ai.streamText(inner)
              : ai.generateText(kind === 'durable' ? durable(ctx, inner) : inner))
          ).text;
        });
        return (
          await ai.generateText(
            durable(ctx, { model: aiModel(url), tools: { refund }, prompt: 'refund A', stopWhen }),
          )
        ).text;
      });
      expect(result).toBe('The tool said: You said: check');
      expect(requests.length).toBe(3);
      expect(spent.tokens).toBe(360);
    },
  );

  const painter = {
    specificationVersion: 'v4',
    provider: 'test',
    modelId: 'painter',
    maxImagesPerCall: 1,
    doGenerate: async () => ({
      images: [Uint8Array.of(7)],
      warnings: [],
      response: { timestamp: new Date(0) },
    }),
  };
  const paint = (ctx) =>
    ai.generateImage(durable(ctx, { model: painter, prompt: 'A cat' }, { pricePerImage: 0.25 }));

  /** Runs a model that calls the tool once. Returns what was spent, and the warnings. */
  async function runTool(name, isStep, makeExecute) {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const [outer, inner] = [await script([name]), await modelServer()];
    const { result, spent } = await run(async (ctx) => {
      const tools = {
        [name]: tool(makeExecute(ctx, { model: aiModel(inner.url), prompt: 'check' })),
      };
      const settings = { model: aiModel(outer.url), tools, prompt: 'Go', stopWhen };
      return (
        await ai.generateText(
          durable(ctx, settings, { toolSteps: isStep ? {} : { [name]: false } }),
        )
      ).text;
    });
    expect(result).toBe('Done');
    return { spent, warnings: warn.mock.calls.map(([text]) => String(text)) };
  }

  it('charges both an image generated through durable() and an unwrapped model call in the same tool', async () => {
    const outcome = await runTool(
      'both',
      true,
      (ctx, inner) => async () => void [await paint(ctx), await ai.generateText(inner)],
    );
    expect(outcome).toEqual({ spent: { tokens: 360, usd: 0.25 }, warnings: [] });
  });

  it('charges the durable() and ctx.spend calls of a tool that does not run as a step, without a warning', async () => {
    const outcome = await runTool('counted', false, (ctx, inner) => async () => {
      await paint(ctx);
      await ai.generateText(durable(ctx, inner));
      await ai.streamText(durable(ctx, inner)).text;
      await ctx.step('check', async () =>
        ctx.spend({ tokens: (await ai.generateText(inner)).usage.totalTokens }),
      );
    });
    expect(outcome).toEqual({ spent: { tokens: 600, usd: 0.25 }, warnings: [] });
  });

  const speaker = {
    ...painter,
    modelId: 'speaker',
    doGenerate: async () => ({ ...(await painter.doGenerate()), audio: 'AAAA' }),
  };
  const speak = () => ai.generateSpeech({ model: speaker, text: 'Hello' });
  const embedder = {
    ...painter,
    provider: 'ollama',
    doEmbed: async () => ({ embeddings: [[1]], usage: { tokens: 7 }, warnings: [] }),
  };

  const remoteImage = async () => ({
    model: createOpenAICompatible({
      name: 'mock',
      baseURL: (await modelServer(() => ({ image: 'Bw==' }))).url,
    }).imageModel('painter'),
    prompt: 'A cat',
  });

  it.each([
    [
      'reported',
      true,
      () => async () =>
        void [
          await ai.generateImage(await remoteImage()),
          reportUsage({ model: 'painter', usd: 1 }),
        ],
      240,
      1,
    ],
    [
      'charged',
      true,
      (ctx) => async () =>
        void [await ai.generateImage(await remoteImage()), ctx.spend({ usd: 1 })],
      240,
      1,
    ],
    [
      'priced',
      true,
      (ctx) => async () =>
        void (await ai.generateImage(durable(ctx, await remoteImage(), { pricePerImage: 1 }))),
      240,
      1,
    ],
    ['streaming', true, (_, inner) => () => ai.streamText(inner).text, 360, 0],
    [
      'stepped',
      false,
      (ctx, inner) => () => ctx.step('check', async () => void (await ai.generateText(inner))),
      360,
      0,
    ],
    ['unreported', true, () => async () => void (await speak()), 240, 0.0015],
    [
      'speech',
      true,
      () => async () => void [await speak(), reportUsage({ model: 'speaker', usd: 0.5 })],
      240,
      0.5,
    ],
    [
      'embeddings',
      true,
      (ctx) => async () => {
        await ai.embed(durable(ctx, { model: embedder, value: 'a' }));
        await ai.embed({ model: embedder, value: 'b' });
      },
      254,
      0,
    ],
  ])(
    "charges the right tokens and dollars for a tool's %s calls, without a warning",
    async (name, isStep, makeExecute, tokens, usd) => {
      expect(await runTool(name, isStep, makeExecute)).toEqual({
        spent: { tokens, usd },
        warnings: [],
      });
    },
  );

  it.each(['a sub-agent with tools', 'a sleep'])(
    'refuses %s inside a tool that runs as a step, and names the toolSteps setting that allows it',
    async (what) => {
      const { url } = await modelServer();
      const { error } = await run(async (ctx) => {
        const ask = (execute) =>
          ai.generateText(
            durable(ctx, {
              model: aiModel(url),
              tools: { refund: tool(execute) },
              prompt: 'refund A',
            }),
          );
        await ask(() => (what === 'a sleep' ? ctx.sleep(1) : ask(() => 'done')));
      });
      expect(error).toContain('toolSteps: { refund: false }');
    },
  );
});
