import * as openai from '@openai/agents';
import * as ai from 'ai';
import * as aiSdk from 'skein/ai-sdk';
import { agent as defineAgent, defineContract, fleet, Type } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { replayFlow } from '../../../../src/features/fleet/engine/index.ts';
import { newHome, opened } from '../running-fleets.ts';
import { pendingApprovalId, lines, site } from './chat-client.ts';
import { CASES, deployed, leaveWaiting, RELEASE_CASES } from './deploys.ts';
import * as inline from './inline-tools.ts';
import { modelServer } from './model-server.ts';
import { aiModel, openaiRunner, QUICK, SDKS } from './sdks.ts';
import { unpackHome } from './stored-homes.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const results = ({ messages }) =>
  messages.filter(({ role }) => role === 'tool').map(({ content }) => content);
const shop = (agent, home) => opened(fleet({ name: 'shop', agents: [agent] }), home && { home });

/**
 * Its last call fails once, so that the turn is replayed a second time. The AI SDK gets the same id
 * for every call.
 */
function desk() {
  const refused = new Set();
  return (body) => {
    const offered = (body.tools ?? []).map((tool) => tool.function.name);
    if (offered.includes('transfer_to_desk')) return { calls: [['transfer_to_desk', {}]] };
    const question = JSON.stringify(body.messages.find(({ role }) => role === 'user').content);
    const told = results(body).filter((text) => !text.includes('assistant'));
    const next = ['lookup', 'refund'][told.length];
    if (next !== undefined) {
      return { calls: [[next, { order: 'A' }, question.includes('"ai-') ? 'same' : undefined]] };
    }
    if (refused.has(question)) return { text: JSON.stringify({ told, offered }) };
    refused.add(question);
    return { status: 429 };
  };
}

async function expectContinued(start, cases) {
  const { url } = await modelServer(desk());
  const home = newHome();
  const ids = await start(home, url, cases);
  const ran = [];
  const { app, agents } = await deployed(home, url, 'after', ran);
  onTestFinished(() => app.close());
  expect.soft((await replayFlow({ home, name: 'shop', agents })).failing).toBeUndefined();
  for (const { id } of await app.approvals()) await app.approve(id);
  for (const { name, before, after, input, told, lookups = 1 } of cases) {
    const answer = await app
      .result(ids[name], { timeoutMs: 30_000 })
      .then(JSON.parse, (error) => error.message);
    expect.soft(answer, name).toEqual({
      told: [
        expect.stringContaining(lookups === 1 ? 'lookup done' : 'not'),
        expect.stringContaining(told ?? 'refund done'),
      ],
      offered:
        after?.activeTools ??
        ['lookup', 'refund', ...(after?.repay ? ['repay'] : [])].filter(
          (tool) => after?.[tool] !== null,
        ),
    });
    const steps = (after?.steps ?? [])
      .filter((step) => !before?.steps.includes(step))
      .map((step) => [name, step]);
    const refunds = told === undefined ? [[name, 'refund', { order: 'A', ...input }]] : [];
    expect
      .soft(
        ran.filter(([agent]) => agent === name),
        name,
      )
      .toEqual([...steps, ...refunds]);
    const chunks = (await Array.fromAsync(app.stream(ids[name]))).flatMap(({ data }) => data ?? []);
    const request = chunks.findIndex(
      ({ type, isAutomatic }) => type === 'tool-approval-request' && !isAutomatic,
    );
    expect
      .soft(
        chunks.slice(request + 1).filter(({ type }) => type?.startsWith('tool-')),
        name,
      )
      .toMatchObject([
        { approvalId: chunks[request].approvalId, approved: true },
        { type: expect.stringContaining('tool-output-') },
      ]);
  }
}

it('a turn that waits for approval continues after each kind of deploy', () =>
  expectContinued(leaveWaiting, CASES));

// The fixture is what `leaveWaiting` left under release 0.4.0.
it('a turn that waits under release 0.4.0 continues after each kind of deploy', () =>
  expectContinued((home) => unpackHome('deploys-0.4.0', home), RELEASE_CASES));

async function expectInlineContinued(start, skippedResult) {
  const call = (...names) => ({ calls: names.map((name) => [name, { order: 'A' }]) });
  const { url } = await modelServer((body) => {
    const told = results(body);
    if (body.messages[0].content === 'inner') {
      return told.length === 0 ? call('file') : { text: 'clerk done' };
    }
    return (
      { 0: call('clerk', 'lookup'), 2: call('refund') }[told.length] ?? {
        text: JSON.stringify(told),
      }
    );
  });
  const home = newHome();
  const { ids, keys } = await start(home, url);
  // The first round replays the new code, and the second also what that has stored.
  for (const round of [1, 2]) {
    const { app, agents } = await inline.deployed(home, url, true, keys);
    onTestFinished(() => app.close());
    expect.soft((await replayFlow({ home, name: 'shop', agents })).failing).toBeUndefined();
    for (const { id, data } of await app.approvals()) {
      if (round === 2 || data.tool === 'file') await app.approve(id);
    }
    const refunds = async () =>
      (await app.approvals()).filter(({ data }) => data.tool === 'refund');
    if (round === 1) {
      await expect
        .poll(async () => [(await refunds()).length, await app.deadLetters()], POLLING)
        .toEqual([ids.length, []]);
    }
    for (const [i, { name, waits, deploy }] of round === 2 ? inline.CASES.entries() : []) {
      const isStopped = waits === 'inside' && deploy !== 'kept';
      const shown = isStopped ? 'did not finish' : 'clerk done';
      const told = isStopped || deploy === 'kept' ? shown : skippedResult;
      const answer = await app
        .result(ids[i], { timeoutMs: 10_000 })
        .then(JSON.parse, (error) => error.message);
      expect
        .soft(answer, name)
        .toEqual([expect.stringContaining(told), 'lookup done', 'refund done']);
      if (!Array.isArray(answer)) continue;
      const chunks = (await Array.fromAsync(app.stream(ids[i]))).flatMap(({ data }) => data ?? []);
      const { toolCallId } = chunks.find(({ toolName }) => toolName === 'clerk');
      const outputs = chunks.filter(
        (chunk) => chunk.toolCallId === toolCallId && chunk.type.startsWith('tool-output'),
      );
      expect.soft(outputs, name).toMatchObject([{ output: expect.stringContaining(shown) }]);
    }
    await app.close();
  }
  expect(keys.filter((key, i) => keys.indexOf(key) !== i)).toEqual([]);
  expect(keys).toHaveLength(3.5 * ids.length);
}

it('a turn continues after a deploy changes a tool with inner steps', () =>
  expectInlineContinued(inline.leaveWaiting, 'clerk done'));

// The fixture is what `inline.leaveWaiting` left under release 0.4.0, without maps: it stored
// nothing that tells whose a map is.
it('a turn that waits under release 0.4.0 continues after a deploy changes a tool with inner steps', () =>
  expectInlineContinued((home) => unpackHome('inline-tools-0.4.0', home), 'has run, but'));

describe.each(SDKS)('with $name', ({ chatAgent }) => {
  it('a tool call refused because a deploy changed its schema stays refused in later replays, with toolSteps off for the tool', async () => {
    const replies = [
      { calls: [['refund', { order: 'A' }]] },
      { calls: [['repay', { order: 'A' }]] },
    ];
    const { url } = await modelServer(
      (body, number) => replies[number - 1] ?? { text: results(body).join() },
    );
    const repay = { needsApproval: true, execute: () => 'done' };
    const define = (schema) =>
      chatAgent(
        url,
        { repay, refund: { ...repay, inputSchema: schema, parameters: schema } },
        { toolSteps: { refund: false } },
      );
    const home = newHome();
    const support = define(z.object({ order: z.string() }));
    let app = await shop(support, home);
    const { id } = await app.send(support.contract, { chat: 'a', text: 'go' });
    for (const tool of ['refund', 'repay']) {
      await expect.poll(() => app.approvals(), POLLING).toMatchObject([{ data: { tool } }]);
      await app.close();
      app = await shop(define(z.object({ order: z.number() })), home);
      await app.approve((await app.approvals())[0].id);
    }
    expect(await app.result(id)).toMatch(/did not run, because it has changed.*,done/);
  });

  it('a finished tool call keeps its input after a deploy, and is not parsed again', async () => {
    const { url, requests } = await modelServer((_, number) =>
      number < 3
        ? { calls: [[number === 1 ? 'lookup' : 'refund', { order: 'A' }]] }
        : { text: 'Done' },
    );
    const parsed = new Set();
    const define = (unit) => {
      const schema = z.object({
        order: z.string().refine(() => parsed.add(unit)),
        unit: z.string().default(unit),
      });
      const execute = () => 'done';
      return chatAgent(url, {
        lookup: { inputSchema: schema, parameters: schema, execute },
        refund: { needsApproval: true, execute },
      });
    };
    const home = newHome();
    const old = await shop(define('usd'), home);
    const { id } = await old.send(define('usd').contract, { chat: 'a', text: 'go' });
    await expect.poll(() => old.approvals(), POLLING).toHaveLength(1);
    await old.close();
    const app = await shop(define('eur'), home);
    await app.approve((await app.approvals())[0].id);
    await app.result(id);
    expect([...parsed]).toEqual(['usd']);
    expect(requests[2].messages.slice(0, -2)).toEqual(requests[1].messages);
  });

  it.each([
    [
      'no longer need approval',
      { refund: { execute: ({ order }) => order }, repay: { execute: ({ order }) => order } },
      /^A,B$/,
    ],
    ['are gone', {}, /did not run.*,.*repay/],
  ])(
    'two tool calls of one model response continue when their tools %s',
    async (_, after, answer) => {
      const calls = [
        ['refund', { order: 'A' }],
        ['repay', { order: 'B' }],
      ];
      const { url } = await modelServer((body, number) =>
        number === 1
          ? { calls }
          : {
              text: results(body)
                .toSorted((a, b) => a.includes('repay') - b.includes('repay'))
                .join(),
            },
      );
      const home = newHome();
      const tool = { needsApproval: true, execute: () => 'old' };
      const support = chatAgent(url, { refund: tool, repay: tool });
      const old = await shop(support, home);
      const { id } = await old.send(support.contract, { chat: 'a', text: 'both' });
      await expect.poll(() => old.approvals(), POLLING).toHaveLength(1);
      await old.close();
      const app = await shop(chatAgent(url, after), home);
      await expect
        .poll(async () => {
          for (const request of await app.approvals()) await app.approve(request.id);
          return await app.result(id, { timeoutMs: 200 });
        }, POLLING)
        .toMatch(answer);
    },
  );

  it('a chat continues after a deploy removes a browser-side tool that it has run', async () => {
    const { url } = await modelServer((body, number) =>
      number < 3
        ? { calls: [[number === 1 ? 'locate' : 'refund', { order: 'A' }]] }
        : { text: results(body).join() },
    );
    const home = newHome();
    const refund = { needsApproval: true, execute: () => 'refunded' };
    const old = await shop(chatAgent(url, { locate: { isClient: true }, refund }), home);
    const first = await site(old).page('a', {
      onToolCall: ({ toolCall: { toolName: tool, toolCallId } }) =>
        void (tool === 'locate' && first.addToolOutput({ tool, toolCallId, output: 'Leeds' })),
    });
    await first.sendMessage({ text: 'refund A' });
    await expect
      .poll(() => [first.status, lines(first.messages)[1]], POLLING)
      .toEqual(['ready', '<output-available><approval-requested>']);
    await old.close();
    const chat = await site(await shop(chatAgent(url, { refund }), home)).page('a', {
      messages: first.messages,
    });
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: true });
    await expect
      .poll(() => lines(chat.messages)[1], POLLING)
      .toBe('<output-available><output-available>Leeds,refunded');
  });

  it('an approved call runs although the model has added a field that the tool never had', async () => {
    const calls = [['refund', { order: 'A', mood: 'calm' }]];
    const { url } = await modelServer((body, number) =>
      number === 1 ? { calls } : { text: results(body).join() },
    );
    const support = chatAgent(url, { refund: { needsApproval: true, execute: () => 'refunded' } });
    const home = newHome();
    const old = await shop(support, home);
    const { id } = await old.send(support.contract, { chat: 'a', text: 'refund' });
    await expect.poll(() => old.approvals(), POLLING).toHaveLength(1);
    await old.close();
    const app = await shop(support, home);
    await app.approve((await app.approvals())[0].id);
    expect(await app.result(id)).toBe('refunded');
  });

  it('the browser gets no stream reset for a call that failed before its first token', async () => {
    const { url } = await modelServer((_, number) =>
      number === 1 ? { status: 429 } : { text: 'Friday' },
    );
    const { request } = site(await shop(chatAgent(url, {}, { modelStep: QUICK })));
    const response = await request('a', '', {
      id: 'main',
      message: { id: 'm', role: 'user', parts: [{ type: 'text', text: 'When?' }] },
    });
    expect((await response.text()).match(/\w+-step|Friday/g)).toEqual([
      'start-step',
      'Friday',
      'finish-step',
    ]);
  });
});

it('a waiting streamText continues after a deploy removes a sub-agent tool whose call had already finished', async () => {
  const call = (...names) => ({ calls: names.map((name) => [name, {}]) });
  const replies = [call('clerk', 'lookup'), { text: 'filed' }, call('refund')];
  const { url } = await modelServer(
    (body, number) => replies[number - 1] ?? { text: results(body).toSorted().join() },
  );
  const Ask = defineContract('ask', Type.String(), { result: Type.String() });
  const define = (hasClerk) =>
    defineAgent('desk', { offers: [Ask] }, async (prompt, ctx) => {
      const settings = { model: aiModel(url), prompt, stopWhen: ai.stepCountIs(5) };
      const tool = (execute, needsApproval) => ({
        inputSchema: z.object({}),
        execute,
        needsApproval,
      });
      const clerk = tool(async () => await ai.streamText(aiSdk.durable(ctx, settings)).text);
      const tools = {
        ...(hasClerk && { clerk }),
        lookup: tool(() => 'found'),
        refund: tool(() => 'refunded', true),
      };
      return await ai.streamText(
        aiSdk.durable(ctx, { ...settings, tools }, { toolSteps: hasClerk ? { clerk: false } : {} }),
      ).text;
    });
  const home = newHome();
  const old = await shop(define(true), home);
  const { id } = await old.send(Ask, 'go');
  await expect.poll(() => old.approvals(), POLLING).toHaveLength(1);
  await old.close();
  const app = await shop(define(false), home);
  await app.approve((await app.approvals())[0].id);
  expect(await app.result(id)).toBe('filed,found,refunded');
});

it('two tool calls with one id in one response keep their own inputs across a deploy', async () => {
  const calls = ['A', 'B'].map((order) => ['refund', { order }, 'same']);
  const { url } = await modelServer((_, number) => (number === 1 ? { calls } : { text: 'Done' }));
  const ran = [];
  const define = (unit) => {
    const inputSchema = z.object({ order: z.string(), unit: z.string().default(unit) });
    return aiSdk.chatAgent('support', {
      model: aiModel(url),
      tools: { refund: { inputSchema, needsApproval: true, execute: (input) => ran.push(input) } },
    });
  };
  const home = newHome();
  const old = await shop(define('usd'), home);
  const { id } = await old.send(define('usd').contract, { chat: 'a', text: 'both' });
  await expect.poll(() => old.approvals(), POLLING).toHaveLength(1);
  await old.close();
  const app = await shop(define('eur'), home);
  const seen = [
    { order: 'A', unit: 'usd' },
    { order: 'B', unit: 'eur' },
  ];
  for (const input of seen) {
    await expect.poll(() => app.approvals(), POLLING).toMatchObject([{ data: { input } }]);
    await app.approve((await app.approvals())[0].id);
  }
  await app.result(id);
  expect(new Set(ran)).toEqual(new Set(seen));
});

it.each(['a counter', 'ctx.step'])(
  "the next agent's instructions keep what onHandoff took from %s, across a 429",
  async (source) => {
    const replies = [{ calls: [['transfer_to_billing', {}]] }, { status: 429 }];
    const { url } = await modelServer(
      ({ messages }, number) => replies[number - 1] ?? { text: messages[0].content },
    );
    let tickets = 0;
    const billing = new openai.Agent({
      name: 'billing',
      model: 'small',
      instructions: ({ context }) => `Ticket ${context.ticket}`,
    });
    const triage = (_, ctx) => {
      const onHandoff = async ({ context }) =>
        (context.ticket =
          source === 'ctx.step' ? await ctx.step('ticket', () => ++tickets) : ++tickets);
      return new openai.Agent({
        name: 'triage',
        model: 'small',
        handoffs: [openai.handoff(billing, { onHandoff })],
      });
    };
    const support = openaiAgents.chatAgent('support', triage, { runner: openaiRunner(url) });
    expect(await (await shop(support)).call(support.contract, { chat: 'a', text: 'hello' })).toBe(
      'Ticket 1',
    );
    expect(tickets).toBe(1);
  },
);
