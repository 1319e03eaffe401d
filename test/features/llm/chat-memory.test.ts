import * as openai from '@openai/agents';
import { fleet } from 'skein/fleet';
import { chatAgent } from 'skein/openai-agents';
import { describe, expect, it } from 'vitest';
import { scriptedModel } from '../../../examples/chat/scripted-model.ts';
import { newHome, opened } from '../fleet/running-fleets.ts';
import { eventually, site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { openaiRunner, SDKS } from './sdks.ts';

const isExtraction = (body) => JSON.stringify(body.messages[0]).includes('lasting facts');
const FACTS = { text: JSON.stringify({ facts: [{ text: 'Is vegetarian', subject: null, value: null, since: null }] }) };

async function setUp(define, extraction = FACTS) {
  const { url, requests } = await modelServer((body) => (isExtraction(body) ? extraction : shop(body)));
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
    requests,
    say,
    stored,
    lastPrompt: () => JSON.stringify(requests.findLast((one) => !isExtraction(one)).messages),
  };
}

describe.each(SDKS)('$name', (sdk) => {
  it("learns from a turn, and shows it once in that user's later prompts", async () => {
    const { app, say, stored, lastPrompt, requests } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }));
    const { id, text } = await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    expect([text, await stored()]).toEqual(['You said: no meat for me', ['Is vegetarian']]);
    expect((await app.status()).budget.total.tokens).toBe(240);
    expect(JSON.stringify(await Array.fromAsync(app.stream(id)))).not.toContain('vegetarian');
    for (const message of ['what to cook?', 'and tomorrow?']) await say({ chat: 'b', user: 'ann', text: message });
    expect([lastPrompt().match(/vegetarian/g), await stored()]).toEqual([['vegetarian'], ['Is vegetarian']]);
    await say({ chat: 'c', user: 'bob', text: 'vegan or not?' });
    expect(lastPrompt()).not.toContain('vegetarian');
    const before = requests.length;
    await say({ chat: 'd', text: 'no meat for me' });
    expect(requests.length - before).toBe(1);
  });

  it.each([true, { instructions: 'List the lasting facts about food.' }])('states the format with memory: %j', async (memory) => {
    const { say, requests } = await setUp((url) => sdk.chatAgent(url, {}, { memory }));
    await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    expect(requests.find(isExtraction).messages[0].content).toMatch(/JSON[^]*\{"facts":\[\{"text":/);
  });

  it("learns and recalls with the starter's scripted model", async () => {
    const url = await scriptedModel();
    const { say, stored } = await setUp(() => sdk.chatAgent(url, {}, { memory: true }));
    await say({ chat: 'a', user: 'ann', text: 'I am vegetarian' });
    const { text } = await say({ chat: 'b', user: 'ann', text: 'What should I cook?' });
    expect([text, await stored()]).toEqual([expect.stringMatching(/message 1 .*I remember:\s.*vegetarian/), ['I am vegetarian']]);
  });

  it("a user's report has all that an erasure counts, and no HTTP headers", async () => {
    const { app, say } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true }));
    await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
    const { report, messages } = await app.exportUser('ann');
    expect(report).toMatchObject({
      messages: [{ steps: [{ name: 'model' }, { name: 'model' }] }],
      memories: [{ text: 'Is vegetarian' }],
    });
    expect(JSON.stringify(report.messages[0].steps)).toContain('You said: no meat for me');
    expect(JSON.stringify(report)).not.toMatch(/headers|content-type/);
    expect(messages.map(({ type }) => type)).toEqual(['app.event.support.v1', 'skein.intent.learn.v1']);
    expect(await app.forgetUser('ann')).toMatchObject({ messages: 2, memories: 1 });
  });

  it('a turn that began without the option continues without memory', async () => {
    const { url, requests } = await modelServer();
    const tools = { refund: { needsApproval: true, execute: () => 'done' } };
    const [home, support] = [newHome(), sdk.chatAgent(url, tools, {})];
    const before = await opened(fleet({ name: 'shop', agents: [support] }), { home });
    const { id } = await before.send(support.contract, { chat: 'a', user: 'ann', text: 'refund A' });
    await eventually(() => before.approvals()).toHaveLength(1);
    await before.close();
    const app = await opened(fleet({ name: 'shop', agents: [sdk.chatAgent(url, tools, { memory: true })] }), { home });
    await app.approve((await app.approvals())[0].id);
    expect([await app.result(id), requests.length]).toEqual([expect.stringContaining('done'), 2]);
  });

  it.each([
    ['is rejected', { status: 400 }, {}],
    ['returns no JSON', { text: 'Sorry.' }, {}],
    ['has no budget left', FACTS, { budget: { tokens: 100 } }],
    ["has none of the chat's budget left", FACTS, { perKey: { budget: { tokens: 100 } } }],
  ])('the answer stands if the extraction %s', async (_, extraction, options) => {
    const { app, say, stored } = await setUp((url) => sdk.chatAgent(url, {}, { memory: true, ...options }), extraction);
    const { id, text } = await say({ chat: 'a', user: 'ann', text: 'hello' });
    expect([text, await stored()]).toEqual(['You said: hello', []]);
    expect(await app.describe(id)).toMatchObject({ state: 'completed', attributes: { memory: 'not-learned' } });
  });
});

it.each(['inputGuardrails', 'outputGuardrails'])('a turn that %s refuse teaches nothing', async (kind) => {
  const guardrail = { name: 'never', execute: async () => ({ tripwireTriggered: true, outputInfo: null }) };
  const agent = new openai.Agent({ name: 'support', model: 'small', [kind]: [guardrail] });
  const { say, stored, requests } = await setUp((url) =>
    chatAgent('support', agent, { runner: openaiRunner(url), memory: true }),
  );
  const { text } = await say({ chat: 'a', user: 'ann', text: 'no meat for me' });
  expect([text, await stored(), requests.filter(isExtraction)]).toEqual(['This request was refused.', [], []]);
});

it.each([
  ['was erased', {}, (app) => app.forgetUser('a')],
  ['has expired', { keepResultsMs: 500 }, () => {}],
])('a repeated message whose turn %s gets 410', async (_, options, remove) => {
  const { url, requests } = await modelServer();
  const app = await opened(fleet({ name: 'shop', agents: [SDKS[0].chatAgent(url, {}, {})], ...options }));
  const post = async (id) => {
    const message = { id, role: 'user', parts: [{ type: 'text', text: 'hello' }] };
    const response = await site(app).request('a', '', { id: 'main', message });
    return [response.status, await response.text().catch(() => '')]; // the turn may expire while it is read
  };
  await post('m1');
  await remove(app);
  await eventually(() => post('m1')).toEqual([410, expect.stringContaining('erased or has expired')]);
  expect(requests).toHaveLength(1);
  await post('m2');
  expect(requests).toHaveLength(2);
});
