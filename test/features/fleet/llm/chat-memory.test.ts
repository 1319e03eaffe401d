import * as openai from '@openai/agents';
import { chatStore } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { chatAgent } from 'skein/openai-agents';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { scriptedModel } from '../../../../examples/chat/scripted-model.ts';
import { newHome, opened } from '../running-fleets.ts';
import { site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { openaiRunner, SDKS } from './sdks.ts';

const isExtraction = (body) => JSON.stringify(body.messages[0]).includes('lasting facts');
const FACTS = {
  text: JSON.stringify({
    facts: [{ text: 'Is vegetarian', subject: null, value: null, since: null }],
  }),
};

/** A chat whose extraction answers what the test passes to `tell`. */
async function scripted(sdk) {
  const extraction = {};
  const chat = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }), extraction);
  const memory = await chat.app.memory();
  const tell = async (text, answer, message) => {
    extraction.text = JSON.stringify({ facts: [], ...answer });
    await chat.say({ chat: 'a', user: 'ann', text, ...message });
    return JSON.parse(chat.requests.at(-1).messages.at(-1).content);
  };
  return {
    ...chat,
    memory,
    tell,
    findId: (word) => memory.engrams().find(({ text }) => text.includes(word)).id,
  };
}

function captureWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.filter(([, type]) => type === 'SkeinWarning');
}

async function setUp(define, extraction = FACTS) {
  const { url, requests } = await modelServer((body) =>
    isExtraction(body) ? extraction : shop(body),
  );
  const support = define(url);
  const app = await opened(fleet({ name: 'shop', agents: [support] }));
  const say = async (message) => {
    const { id } = await app.send(support.contract, message);
    const text = await app.result(id);
    await app.settled();
    return { id, text };
  };
  const stored = async () => (await app.memory()).engrams().map(({ text }) => text);
  return {
    app,
    support,
    requests,
    say,
    stored,
    lastPrompt: () => JSON.stringify(requests.findLast((one) => !isExtraction(one)).messages),
  };
}

describe.each(SDKS)('a chat with memory on $name', (sdk) => {
  it("learns a fact from a turn, and includes it once in that user's later prompts", async () => {
    const { app, say, stored, lastPrompt, requests } = await setUp((url) =>
      sdk.chatAgent(url, {}, { memory: true }),
    );
    const { id, text } = await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    expect(text).toBe('You said: no meat for me');
    expect(await stored()).toEqual(['Is vegetarian']);
    expect((await app.status()).budget.total.tokens).toBe(240);
    expect(JSON.stringify(await Array.fromAsync(app.stream(id)))).not.toContain('vegetarian');
    for (const message of ['what to cook?', 'and tomorrow?']) {
      await say({ chat: 'b', user: 'ann', text: message });
    }
    expect(lastPrompt().match(/vegetarian/g)).toEqual(['vegetarian']);
    expect(await stored()).toEqual(['Is vegetarian']);
    await say({ chat: 'c', user: 'bob', text: 'vegan or not?' });
    expect(lastPrompt()).not.toContain('vegetarian');
    const before = requests.length;
    await say({ chat: 'd', text: 'no meat for me' });
    expect(requests.length - before).toBe(1);
  });

  it('learns facts even if the extraction model puts them in a code fence after its reasoning', async () => {
    const text = `<think>Perhaps {"facts":[]}</think>\n\`\`\`json\n${FACTS.text}\n\`\`\``;
    const { say, stored } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }), {
      text,
    });
    await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    expect(await stored()).toEqual(['Is vegetarian']);
  });

  it('stores a future-dated fact as a plan, which can be cancelled and does not replace the current fact', async () => {
    const { tell, memory, findId, lastPrompt } = await scripted(sdk);
    await tell('hello', {
      facts: [{ text: 'Lives in Leeds', subject: 'city', value: 'Leeds', since: '2020-03-01' }],
    });
    const move = {
      text: 'Lives in Bristol',
      subject: 'city',
      value: 'Bristol',
      since: '2999-04-20',
    };
    await tell('we will move', { facts: [{ ...move, replaces: [findId('Leeds')] }] });
    const { found } = await memory.recall({ validAt: Date.UTC(3000, 0) }, { user: 'ann' });
    expect(found.map(({ text }) => text)).toEqual([
      'Plan for 2999-04-20: Lives in Bristol',
      'Lives in Leeds',
    ]);
    await tell('it is off', {
      facts: [{ text: 'The move is off', replaces: [findId('Bristol')] }],
    });
    expect(lastPrompt()).toMatch(
      /Leeds\\" \(\d{4}-\d\d-\d\d, true since 2020-03-01\).*Plan for 2999/,
    );
    await tell('where do I live?');
    expect(lastPrompt().match(/Leeds|Bristol/g)).toEqual(['Leeds']);
  });

  it("forgets a fact with its history, and only the user's own", async () => {
    const { tell, memory, findId, stored } = await scripted(sdk);
    const drug = (value, since) => ({
      text: `Takes ${value}`,
      subject: 'medication',
      value,
      since,
    });
    const others = [
      await memory.learn({ text: 'We sell pills', scope: 'universal' }),
      await memory.learn({ text: 'Bob takes pills' }, { user: 'bob' }),
    ];
    await tell('first', { facts: [{ text: 'Takes something' }, { text: 'Has a dog' }] });
    await tell('second', {
      facts: [{ ...drug('aspirin', '2020-01-01'), replaces: [findId('something')] }],
    });
    await tell('third', { facts: [drug('warfarin', '2021-01-01')] });
    const facts = [{ ...drug('warfarin'), text: 'Is on warfarin' }];
    await tell('forget my warfarin pills', { facts, forget: [findId('warfarin'), ...others] });
    expect((await stored()).toSorted()).toEqual(['Bob takes pills', 'Has a dog', 'We sell pills']);
    expect(JSON.stringify(await tell('thanks'))).not.toContain('warfarin');
  });

  it("gives fact extraction the previous turn, unless it is another user's or its fact was forgotten", async () => {
    const { tell, findId } = await scripted(sdk);
    await tell('tea or coffee?', { facts: [{ text: 'Is thirsty' }] });
    const { previous } = await tell('the latter', { facts: [{ text: 'Prefers coffee' }] });
    expect(previous).toBe('user: tea or coffee?\nassistant: You said: tea or coffee?');
    await tell('forget my drink', { forget: [findId('coffee')] }, { chat: 'b' });
    expect(await tell('hello')).not.toHaveProperty('previous');
    expect(await tell('me too', {}, { user: 'bob' })).not.toHaveProperty('previous');
  });

  it.each([true, { instructions: 'List the lasting facts about food.' }])(
    'includes the output format in the extraction prompt with memory: %j',
    async (memory) => {
      const { say, requests } = await setUp((url) => sdk.chatAgent(url, {}, { memory }));
      await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
      expect(requests.find(isExtraction).messages[0].content).toMatch(
        /JSON[^]*\{"facts":\[\{"text":/,
      );
    },
  );

  it("learns and recalls with the starter's scripted model", async () => {
    const url = await scriptedModel();
    const { say, stored } = await setUp(() => sdk.chatAgent(url, {}, { memory: true }));
    await say({ chat: 'a', user: 'ann', text: 'I am vegetarian' });
    const { text } = await say({ chat: 'b', user: 'ann', text: 'What should I cook?' });
    expect(text).toMatch(/message 1 .*I remember:\s.*vegetarian/);
    expect(await stored()).toEqual(['I am vegetarian']);
  });

  it("a user's export has everything that an erasure counts, but no HTTP headers", async () => {
    const { app, say } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }));
    await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    const { report, messages } = await app.exportUser('ann');
    expect(report).toMatchObject({
      messages: [{ steps: [{ name: 'model' }, { name: 'model' }] }],
      memories: [{ text: 'Is vegetarian' }],
    });
    expect(JSON.stringify(report.messages[0].steps)).toContain('You said: no meat for me');
    expect(JSON.stringify(report)).not.toMatch(/headers|content-type/);
    expect(messages.map(({ type }) => type)).toEqual([
      'app.event.support.v1',
      'skein.intent.learn.v1',
    ]);
    expect(await app.forgetUser('ann')).toMatchObject({ messages: 2, memories: 1 });
  });

  it('a turn that began before memory was enabled continues without it', async () => {
    const { url, requests } = await modelServer();
    const tools = { refund: { needsApproval: true, execute: () => 'done' } };
    const [home, support] = [newHome(), sdk.chatAgent(url, tools, {})];
    const before = await opened(fleet({ name: 'shop', agents: [support] }), { home });
    const { id } = await before.send(support.contract, {
      chat: 'a',
      user: 'ann',
      text: 'refund A',
    });
    await expect.poll(() => before.approvals(), { timeout: 60_000, interval: 10 }).toHaveLength(1);
    await before.close();
    const app = await opened(
      fleet({ name: 'shop', agents: [sdk.chatAgent(url, tools, { memory: true })] }),
      { home },
    );
    await app.approve((await app.approvals())[0].id);
    expect(await app.result(id)).toEqual(expect.stringContaining('done'));
    expect(requests.length).toBe(2);
  });

  it.each([
    ['is rejected', { status: 400 }, {}],
    ['returns no JSON', { text: 'Sorry.' }, {}],
    ['has no budget left', FACTS, { budget: { tokens: 100 } }],
    ["has none of the chat's budget left", FACTS, { perKey: { budget: { tokens: 100 } } }],
  ])('the answer is kept if fact extraction %s', async (_, extraction, options) => {
    const warnings = captureWarnings();
    const { app, say, stored } = await setUp(
      (url) => sdk.chatAgent(url, {}, { memory: true, ...options }),
      extraction,
    );
    const { id, text } = await say({ chat: 'a', user: 'ann', text: 'hello' });
    expect(text).toBe('You said: hello');
    expect(await stored()).toEqual([]);
    const attributes = {
      memory: 'not-learned',
      memoryReason: expect.stringMatching(/^the extraction failed with \w*Error/),
    };
    expect(await app.describe(id)).toMatchObject({ state: 'completed', attributes });
    expect(warnings()).toEqual([]);
  });

  it.each([
    ['has no text', {}, 'a fact was left out because it has no text'],
    [
      'is too long',
      { text: 'x'.repeat(20_000) },
      'a fact was left out because its text has 20000 characters, and the limit is 16384',
    ],
  ])('a turn shows that it has left out a fact that %s', async (_, fact, memoryReason) => {
    const warnings = captureWarnings();
    const text = JSON.stringify({ facts: [fact, { text: 'Has a dog' }] });
    const { app, say, stored } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }), {
      text,
    });
    const { id } = await say({ chat: 'a', user: 'ann', text: 'hello' });
    expect(await stored()).toEqual(['Has a dog']);
    const { messages } = await app.find({ attributes: { memory: 'partly-learned' } });
    expect(messages).toMatchObject([{ id, state: 'completed', attributes: { memoryReason } }]);
    expect(warnings()).toEqual([]);
  });

  it('a value that a later one of the same turn replaces is no loss', async () => {
    const facts = ['Lyon', 'Ghent'].map((value) => ({
      text: `In ${value}`,
      subject: 'city',
      value,
    }));
    const { app, say } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }), {
      text: JSON.stringify({ facts }),
    });
    const { id } = await say({ chat: 'a', user: 'ann', text: 'hello' });
    expect((await app.describe(id)).attributes).not.toHaveProperty('memory');
  });
});

describe('after a failed extraction', () => {
  async function missed() {
    const extraction = { text: FACTS.text };
    const chat = await setUp(
      (url) => SDKS[0].chatAgent(url, {}, { memory: true, group: true }),
      extraction,
    );
    const tell = async (text, answer, user = 'ann') => {
      extraction.text = answer;
      await chat.say({ chat: 'a', user, text });
      return JSON.parse(chat.requests.at(-1).messages.at(-1).content).conversation;
    };
    await tell('I am vegetarian', FACTS.text);
    await tell('I live in Oslo', 'Sorry.');
    return { ...chat, tell };
  }

  it('the next turn of the same user makes up for it, once', async () => {
    const { tell } = await missed();
    expect(await tell('hello', FACTS.text, 'bo')).not.toContain('Oslo');
    expect(await tell('thanks', FACTS.text)).toContain('user: I live in Oslo');
    expect(await tell('bye', FACTS.text)).not.toContain('Oslo');
  });

  it('the turn teaches nothing once a memory has been erased, which it may repeat', async () => {
    const { app, tell } = await missed();
    const memory = await app.memory();
    await memory.forget([memory.engrams()[0].id]);
    expect(await tell('thanks', FACTS.text)).not.toContain('Oslo');
  });
});

it("if a user's memories do not all fit in the prompt, it keeps the relevant, important, oldest and newest ones", async () => {
  const { tell, memory, lastPrompt } = await scripted(SDKS[0]);
  for (let i = 0; i < 120; i++) {
    await memory.learn({ text: `hobby${i} `.padEnd(150, 'x') }, { user: 'ann' });
    if (i === 60) {
      await tell('hello', {
        facts: [{ text: 'Her son must not eat sesame '.padEnd(200, 'x'), important: true }],
      });
    }
  }
  await tell('hobby50?', {}, { chat: 'b' });
  expect(lastPrompt().match(/hobby(0|50|70|119) |sesame/g)).toEqual([
    'hobby0 ',
    'hobby50 ',
    'sesame',
    'hobby119 ',
  ]);
  expect(lastPrompt().match(/hobby\d+ /g)).toHaveLength(46);
});

it.each(['inputGuardrails', 'outputGuardrails'])(
  'no memory is learned from a turn that %s refuse',
  async (kind) => {
    const guardrail = {
      name: 'never',
      execute: async () => ({ tripwireTriggered: true, outputInfo: null }),
    };
    const agent = new openai.Agent({ name: 'support', model: 'small', [kind]: [guardrail] });
    const { say, stored, requests } = await setUp((url) =>
      chatAgent('support', agent, { runner: openaiRunner(url), memory: true }),
    );
    const { text } = await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    expect(text).toBe('This request was refused.');
    expect(await stored()).toEqual([]);
    expect(requests.filter(isExtraction)).toEqual([]);
  },
);

it.each([
  ['was erased', (app) => app.forgetUser('a')],
  ['was deleted', (app) => chatStore(app, 'support').delete('a', 'main')],
])(
  'resending a chat message whose turn %s gets HTTP 410 and does not call the model',
  async (_, remove) => {
    const { url, requests } = await modelServer();
    const app = await opened(fleet({ name: 'shop', agents: [SDKS[0].chatAgent(url, {}, {})] }));
    const post = async (id) => {
      const message = { id, role: 'user', parts: [{ type: 'text', text: 'hello' }] };
      const response = await site(app).request('a', '', { id: 'main', message });
      return [response.status, await response.text()];
    };
    await post('m1');
    await remove(app);
    await expect
      .poll(() => post('m1'), { timeout: 60_000, interval: 10 })
      .toEqual([410, expect.stringContaining('erased or has expired')]);
    expect(requests).toHaveLength(1);
    await post('m2');
    expect(requests).toHaveLength(2);
  },
);

it('a chat remembers for the user of forUser, and marks what another agent has refuted', async () => {
  const { app, support, lastPrompt } = await setUp((url) =>
    SDKS[0].chatAgent(url, {}, { memory: true }),
  );
  const say = (user, chat) =>
    app
      .forUser(user)
      .call(support.contract, { chat, text: 'hello' })
      .then(() => app.settled());
  await say('ann', 'a');
  await say('bob', 'b');
  expect(lastPrompt()).not.toContain('vegetarian');
  await say('ann', 'b');
  expect(lastPrompt()).toContain('vegetarian');
  expect(lastPrompt()).not.toContain('refuted');
  const memory = await app.memory();
  for (const { id } of memory.engrams({ user: 'ann' })) {
    await memory.verify(id, false, 'ordered a steak', { user: 'ann' });
  }
  await say('ann', 'c');
  expect(lastPrompt()).toMatch(/Is vegetarian[^a-z]*refuted/);
});
