import { once } from 'node:events';
import * as openai from '@openai/agents';
import { validateUIMessages } from 'ai';
import { fleet } from 'skein/fleet';
import { chatAgent, currentStep, durableRun } from 'skein/openai-agents';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { lines, site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { openaiRunner } from './sdks.ts';

const REFUSED = 'This request was refused.';
const blocks = (word, field) => ({
  name: 'secrets',
  execute: async (args) => ({
    tripwireTriggered: JSON.stringify(args[field]).includes(word),
    outputInfo: null,
  }),
});

async function setUp(settings, script = shop) {
  const { url, requests } = await modelServer(script);
  const parameters = z.object({ order: z.string() });
  const tools = [
    openai.tool({ name: 'refund', description: 'Refunds', parameters, execute: () => 'done' }),
  ];
  const agent = new openai.Agent({ name: 'support', model: 'small', tools, ...settings });
  const app = await opened(
    fleet({ name: 'shop', agents: [chatAgent('support', agent, { runner: openaiRunner(url) })] }),
  );
  return { app, requests, ...site(app) };
}

it('an answer that a guardrail blocks reaches no reader, no history and no later prompt', async () => {
  const script = (body, number) => (number === 2 ? { text: 'The margin is ZX81.' } : shop(body));
  const { app, page, request, history, requests } = await setUp(
    { outputGuardrails: [blocks('ZX81', 'agentOutput')] },
    script,
  );
  const body = {
    id: 'main',
    message: { id: '1', role: 'user', parts: [{ type: 'text', text: 'refund A' }] },
  };
  const live = await (await request('a', '', body)).text();
  expect(live).toContain('"finishReason":"content-filter"');
  const [, answer] = await validateUIMessages({ messages: await history() });
  expect(lines([answer])).toEqual([`<output-available>${REFUSED}`]);
  expect(answer.parts).toContainEqual({
    type: 'data-refusal',
    data: { stage: 'output', guardrail: 'secrets' },
  });
  const events = await Array.fromAsync(app.stream(answer.id));
  const later = await Promise.all(
    [request('a', '', body), request('a', '/main/stream')].map(async (one) => (await one).text()),
  );
  expect(JSON.stringify([live, later, events, answer])).not.toContain('ZX81');
  expect(await app.result(answer.id)).toEqual(REFUSED);
  expect(await app.deadLetters()).toEqual([]);
  expect(await app.describe(answer.id)).toMatchObject({
    state: 'completed',
    attributes: { refused: 'output' },
  });

  const chat = await page();
  await chat.sendMessage({ text: 'hello' });
  expect(requests.length).toBe(3);
  expect(lines(chat.messages).at(-1)).toBe('You said: hello');
  expect(
    JSON.stringify(requests[2].messages).match(/refund A|refund was called|withheld|ZX81/g),
  ).toEqual(['refund A', 'refund was called', 'withheld']);
});

it.each([true, false])(
  'a message that a guardrail refuses is left out of later prompts, with runInParallel: %s',
  async (runInParallel) => {
    const { app, page, history, requests } = await setUp({
      inputGuardrails: [{ ...blocks('homework', 'input'), runInParallel }],
    });
    const chat = await page();
    await chat.sendMessage({ text: 'my homework' });
    expect(chat.status).toBe('ready');
    expect(lines(chat.messages)).toEqual(['my homework', REFUSED]);
    await chat.sendMessage({ text: 'hello' });
    expect(lines(await history())).toEqual(['my homework', REFUSED, 'hello', 'You said: hello']);
    expect(JSON.stringify(requests.at(-1)).includes('homework')).toBe(false);
    expect(await app.deadLetters()).toEqual([]);
  },
);

it('a forbidden message that was stopped before the input guardrail judged it does not get every later message refused', async () => {
  const asked = Promise.withResolvers();
  const { name, execute } = blocks('homework', 'input');
  let count = 0;
  const slow = async (args) => {
    if (++count > 1) return execute(args);
    asked.resolve();
    await once(currentStep().signal, 'abort');
    throw new Error('stopped');
  };
  const { page, requests } = await setUp({
    inputGuardrails: [{ name, execute: slow, runInParallel: false }],
  });
  const stopped = (await page()).sendMessage({ text: 'my homework' });
  await asked.promise;
  const chat = await page();
  await chat.sendMessage({ text: 'sorry' });
  await stopped;
  expect(lines(chat.messages).at(-1)).toBe(REFUSED);
  await chat.sendMessage({ text: 'hello' });
  expect(lines(chat.messages).at(-1)).toBe('You said: hello');
  expect(JSON.stringify(requests).includes('homework')).toBe(false);
});

it('an answer that is stopped before the guardrail of a handoff has seen it stays private', async () => {
  const expert = new openai.Agent({
    name: 'expert',
    model: 'small',
    outputGuardrails: [blocks('ZX81', 'agentOutput')],
  });
  const replies = [
    { calls: [['transfer_to_expert', {}]] },
    { text: 'ZX81 is the margin', hold: new Promise(() => {}) },
  ];
  const { page, history, requests } = await setUp(
    { handoffs: [expert] },
    (body, number) => replies[number - 1] ?? shop(body),
  );
  const chat = await page();
  const stopped = chat.sendMessage({ text: 'the margin?' });
  await expect.poll(() => requests.length, { timeout: 60_000, interval: 10 }).toBe(2);
  await (await page()).sendMessage({ text: 'hello' });
  await stopped;
  expect(JSON.stringify([chat.messages, await history(), requests[2]])).not.toContain('ZX81');
});

it.each(['text', 'the arguments of a tool', 'the text of a sub-agent'])(
  'an answer that is stopped while its guardrail judges it stays private: %s',
  async (kind) => {
    const asked = Promise.withResolvers();
    const judge = async ({ agentOutput }) => {
      if (!agentOutput.includes('ZX81')) return { tripwireTriggered: false };
      asked.resolve();
      await once(currentStep().signal, 'abort');
      throw new Error('stopped');
    };
    const replies = {
      text: [{ text: 'ZX81' }],
      'the arguments of a tool': [{ calls: [['reply', { text: 'ZX81' }]] }],
      'the text of a sub-agent': [{ calls: [['consult', { text: 'margin' }]] }, { text: 'ZX81' }],
    }[kind];
    const { url, requests } = await modelServer(
      (_, number) => replies[number - 1] ?? { text: 'Hello' },
    );
    const runner = openaiRunner(url);
    const tool = (name, execute) =>
      openai.tool({ name, description: name, parameters: z.object({ text: z.string() }), execute });
    const expert = new openai.Agent({
      name: 'expert',
      model: 'small',
      tools: [tool('reply', ({ text }) => text)],
      toolUseBehavior: 'stop_on_first_tool',
      outputGuardrails: [{ name: 'secrets', execute: judge }],
    });
    const consulting = (_, ctx) => {
      const consult = tool(
        'consult',
        async ({ text }) => (await durableRun(ctx, expert, text, { runner })).finalOutput,
      );
      return new openai.Agent({ name: 'support', model: 'small', tools: [consult] });
    };
    const support = kind.endsWith('sub-agent')
      ? chatAgent('support', consulting, { runner, toolSteps: { consult: false } })
      : chatAgent('support', expert, { runner });
    const { page, request, history } = site(
      await opened(fleet({ name: 'shop', agents: [support] })),
    );
    const stopped = (await page()).sendMessage({ text: 'the margin?' });
    await asked.promise;
    await request('a', '/main/stop', {});
    await stopped;
    const resumed = await (await request('a', '/main/stream')).text();
    const chat = await page();
    await chat.sendMessage({ text: 'hello' });
    expect(lines(chat.messages).at(-1)).toBe('Hello');
    expect(JSON.stringify([resumed, await history(), requests.at(-1)])).not.toContain('ZX81');
    if (kind.endsWith('tool')) {
      expect(JSON.stringify(requests.at(-1))).toContain('The tool call reply');
    }
  },
);
