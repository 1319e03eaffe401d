import { validateUIMessages } from 'ai';
import { connectFleet, fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { hasCluster, useCluster } from '../../../cluster/cluster.ts';
import { newHome, opened } from '../running-fleets.ts';
import { pendingApprovalId, lines, site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { QUICK, SDKS } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const toolRule = (annotation, tool) =>
  `${annotation} forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "${tool}" };`;
const NEVER = new Promise(() => {});
const userMessage = (id, text) => ({
  id: 'main',
  message: { id, role: 'user', parts: [{ type: 'text', text }] },
});

async function setUp(
  sdk,
  { script = shop, options = {}, needsApproval = true, policy, open = opened } = {},
) {
  const server = await modelServer(script);
  const refunds = [];
  const refund = {
    needsApproval,
    execute: ({ order }) => (refunds.push(order), `refunded ${order}`),
  };
  const support = sdk.chatAgent(
    server.url,
    { refund, erase: refund },
    { modelStep: QUICK, ...options },
  );
  const app = await open(fleet({ name: 'shop', agents: [support], ...(policy && { policy }) }));
  return { app, support, refunds, requests: server.requests, ...site(app) };
}

describe.each(SDKS)('a chat with $name', (sdk) => {
  it('keeps its history byte-identical, across an approval, a rejection and a reload', async () => {
    const { app, page, history, refunds, requests } = await setUp(sdk);
    const first = await page();
    await first.sendMessage({ text: 'hello <b>' });
    await first.sendMessage({ text: 'refund A' });
    expect(first.status).toBe('ready');
    expect(lines(first.messages).at(-1)).toBe('<approval-requested>');
    expect(refunds).toEqual([]);
    expect(await app.approvals()).toMatchObject([
      { data: { tool: 'refund', input: { order: 'A' } } },
    ]);

    const chat = await page();
    await chat.resumeStream();
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: true });
    await expect
      .poll(() => [chat.status, lines(chat.messages).at(-1)], POLLING)
      .toEqual(['ready', '<output-available>The tool said: refunded A']);
    await chat.sendMessage({ text: 'refund B' });
    await chat.addToolApprovalResponse({
      id: pendingApprovalId(chat),
      approved: false,
      reason: 'too late',
    });
    await expect
      .poll(() => `${chat.status} ${lines(chat.messages).at(-1)}`, POLLING)
      .toMatch(/^ready <output-denied>The tool said: .*too late/);

    expect(await app.deadLetters()).toEqual([]);
    expect(requests.length).toBe(5);
    expect(refunds).toEqual(['A']);
    for (const [i, { messages }] of requests.slice(0, -1).entries()) {
      expect(JSON.stringify(requests[i + 1].messages.slice(0, messages.length))).toBe(
        JSON.stringify(messages),
      );
    }
    expect(requests.at(-1).messages).toHaveLength(10);
    expect(lines(await validateUIMessages({ messages: await history() }))).toEqual(
      lines(chat.messages),
    );
  });

  it('removes the text of a model call that is repeated', async () => {
    const script = (body, number) =>
      number === 2
        ? { text: 'Not this text', cut: 'destroy' }
        : { ...shop(body), ...(number === 1 && { text: 'One moment. ' }) };
    const { app, page } = await setUp(sdk, { script, needsApproval: false });
    const chat = await page();
    await chat.sendMessage({ text: 'refund A' });
    expect(lines(chat.messages)).toEqual([
      'refund A',
      'One moment. <output-available>The tool said: refunded A',
    ]);
    expect(await app.stream(chat.lastMessage.id).text()).toBe(
      'One moment. The tool said: refunded A',
    );
  });

  it("requests approval for one step's tool calls one at a time", async () => {
    const script = (body, number) =>
      number === 1
        ? { calls: ['free', 'A', 'B'].map((order) => ['refund', { order }]) }
        : { text: 'Done' };
    const needsApproval = async (...args) => args.some((one) => ['A', 'B'].includes(one?.order));
    const { page, refunds } = await setUp(sdk, { script, needsApproval });
    const chat = await page();
    await chat.sendMessage({ text: 'all three' });
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: false });
    await expect
      .poll(() => `${chat.status} ${lines(chat.messages)[1]}`, POLLING)
      .toMatch(/^ready .*denied><approval-requested>$/);
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: true });
    await expect
      .poll(() => lines(chat.messages)[1], POLLING)
      .toBe('<output-available><output-denied><output-available>Done');
    expect(refunds.length).toBe(2);
    expect(new Set(refunds)).toEqual(new Set(['B', 'free']));
  });

  it('tells the model what a stopped answer had done', async () => {
    const script = (body, number) => ({ ...shop(body), hold: number === 2 ? NEVER : undefined });
    const { app, page, request, requests } = await setUp(sdk, { script, needsApproval: false });
    const chat = await page();
    const answered = chat.sendMessage({ text: 'refund A' });
    await expect.poll(() => lines(chat.messages)[1], POLLING).toBe('<output-available>The tool ');
    expect(await (await request('a', '/main/stop', {})).json()).toEqual({ stopped: true });
    await answered;
    await expect
      .poll(async () => (await app.status()).budget.total.tokens, POLLING)
      .toBeGreaterThan(120);
    await chat.sendMessage({ text: 'and now?' });
    await chat.sendMessage({ text: 'again' });
    const prompt = JSON.stringify(requests.at(-1).messages);
    expect(prompt.match(/refund A|has run|stopped this answer|and now\?"/g)).toEqual([
      'refund A',
      'has run',
      'stopped this answer',
      'and now?"',
      'and now?"',
    ]);
  });
});

describe('the HTTP routes of a chat', () => {
  const [sdk] = SDKS;

  it("isolate each user's messages, approvals and stop requests, also through a client", async () => {
    const { app, refunds, requests } = await setUp(sdk);
    const { page, request, history } = site(await connectFleet({ home: app.home }));
    const [mine, theirs] = [await page('a'), await page('b')];
    await mine.sendMessage({ text: 'refund A' });
    const decision = { id: pendingApprovalId(mine), approved: true };
    expect(await history('b')).toEqual([]);
    expect((await request('b', '/main/stream')).status).toBe(204);
    expect(await (await request('b', '/main/stop', {})).json()).toEqual({ stopped: false });
    await theirs.sendMessage({ text: 'refund B' });
    expect(JSON.stringify(requests.at(-1))).not.toContain('refund A');
    expect((await request('b', '/main/approvals', decision)).status).toBe(404);
    expect((await request('', '/main/approvals', decision)).status).toBe(401);
    expect(await app.approvals()).toHaveLength(2);
    expect((await request('a', '/main/approvals', decision)).status).toBe(200);
    expect((await request('a', '/main/approvals', decision)).status).toBe(409);
    await mine.resumeStream();
    expect(lines(mine.messages)[1]).toBe('<output-available>The tool said: refunded A');
    expect(refunds).toEqual(['A']);
  });

  it('do not let the user approve a call that a policy denies or holds', async () => {
    const policy = toolRule('', 'erase') + toolRule('@approval("a manager decides")', 'refund');
    const script = (body, number) =>
      number === 1 ? { calls: [['erase', { order: 'X' }]] } : shop(body);
    const { app, page, request, refunds } = await setUp(sdk, { policy, script });
    const chat = await page();
    await chat.sendMessage({ text: 'erase X' });
    expect(lines(chat.messages)[1]).toMatch(/^<output-denied>The tool said: /);
    const answered = chat.sendMessage({ text: 'refund M' });
    await expect
      .poll(() => app.approvals(), POLLING)
      .toMatchObject([{ reason: expect.stringContaining('a manager decides') }]);
    const decision = { id: `${chat.lastMessage.id}-1`, approved: true };
    expect((await request('a', '/main/approvals', decision)).status).toBe(409);
    expect(refunds).toEqual([]);
    await app.approve((await app.approvals())[0].id);
    await answered;
    expect(lines(chat.messages)[3]).toBe('<output-available>The tool said: refunded M');
    expect(refunds).toEqual(['M']);
  });

  it.each(['a', 'x'.repeat(95)])(
    "let no user's approval satisfy a policy that came after the request (%#)",
    async (user) => {
      const home = newHome();
      const before = await setUp(sdk, { open: (definition) => opened(definition, { home }) });
      const chat = await before.page(user);
      await chat.sendMessage({ text: 'refund A' });
      await before.app.close();
      const policy = toolRule('@approval("a manager decides")', 'refund');
      const { app, request, refunds } = await setUp(sdk, {
        policy,
        open: (definition) => opened(definition, { home }),
      });
      expect(
        (await request(user, '/main/approvals', { id: pendingApprovalId(chat), approved: true }))
          .status,
      ).toBe(200);
      expect(await app.result(chat.lastMessage.id)).toEqual(
        expect.stringContaining("an operator's approval"),
      );
      expect(refunds).toEqual([]);
    },
  );

  it('drop a repeated message, and withdraw an approval when the user writes again', async () => {
    const { app, request, requests, history } = await setUp(sdk);
    for (const [id, text] of [
      ['1', 'hello'],
      ['1', 'hello'],
      ['2', 'refund A'],
      ['2', 'refund A'],
      ['1', 'hello'],
    ]) {
      await (await request('a', '', userMessage(id, text))).text();
    }
    expect(requests.length).toBe(2);
    expect((await app.approvals()).length).toBe(1);
    await (await request('a', '', userMessage('3', 'never mind'))).text();
    expect(await app.approvals()).toEqual([]);
    expect(lines(await validateUIMessages({ messages: await history() })).slice(2)).toEqual([
      'refund A',
      '<output-error>',
      'never mind',
      'You said: never mind',
    ]);
  });

  it('support regenerating and editing, and recover from a failure without revealing its cause', async () => {
    const script = (body) =>
      JSON.stringify(body).includes('too long') ? { status: 400 } : shop(body);
    const { page, history, requests } = await setUp(sdk, { script });
    const chat = await page();
    await chat.sendMessage({ text: 'one' });
    await chat.sendMessage({ text: 'too long' });
    expect(chat.error.message).toBe('The answer failed.');
    await chat.sendMessage({ text: 'three' });
    await chat.regenerate();
    expect(requests.slice(-2).map(({ messages }) => messages.length)).toEqual([4, 4]);
    await chat.sendMessage({ text: 'two', messageId: chat.messages[2].id });
    expect(requests.at(-1).messages.map(({ content }) => content)).toEqual([
      'Be brief.',
      'one',
      'You said: one',
      'two',
    ]);
    expect(lines(await history())).toEqual(['one', 'You said: one', 'two', 'You said: two']);
  });

  it('reject an invalid request with the cause', async () => {
    const { handler, request, requests } = await setUp(sdk);
    const message = (fields) => ({
      id: 'main',
      message: { ...userMessage('1', 'hi').message, ...fields },
    });
    for (const [path, body, status, problem] of [
      ['', '{', 400, 'not valid JSON'],
      ['', 'null', 400, 'the id of the chat'],
      ['', { id: 'main', messages: [] }, 400, '"parts"'],
      ['', message({ id: 7 }), 400, 'the id of the message'],
      ['', message({ role: 'system' }), 400, "the user's"],
      ['', message({ parts: [{ type: 'data-x', data: 1 }] }), 400, '"text"'],
      ['', userMessage('1', ' '), 400, 'empty'],
      ['', userMessage('1', 'x'.repeat(100_001)), 413, '100000 characters'],
      ['', ' '.repeat(2 ** 26 + 1), 413, 'only the last message'],
      ['/main/approvals', { id: 'x', approved: 'no' }, 400, 'true or false'],
      ['/%ff/stream', undefined, 400, 'not valid in a URL'],
      ['/main/stop', undefined, 405, 'GET'],
      ['/main', undefined, 404, 'no such route'],
    ]) {
      const response = await request('a', path, body);
      expect(response.status).toEqual(status);
      expect((await response.json()).error).toEqual(expect.stringContaining(problem));
    }
    const form = { method: 'POST', headers: { 'x-user': 'a' }, body: JSON.stringify(message({})) };
    expect((await handler(new Request('http://localhost/api/chat', form))).status).toBe(415);
    expect(requests).toEqual([]);
  });
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS', () => {
  const servers = useCluster();

  it('a chat is approved, read and continued on any node', async () => {
    const cluster = await servers.create({ partitions: 2 });
    const nodes = [];
    const open = async (definition) => {
      for (const node of ['a', 'b']) nodes.push(await cluster.open(definition, { node }));
      await cluster.balanced(2);
      return nodes[0];
    };
    const { page, refunds, requests } = await setUp(SDKS[0], { open });
    await (await page()).sendMessage({ text: 'refund A' });
    const chat = await site(nodes[1]).page();
    await chat.resumeStream();
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: true });
    await expect
      .poll(() => [chat.status, lines(chat.messages)[1]], POLLING)
      .toEqual(['ready', '<output-available>The tool said: refunded A']);
    await (await page()).sendMessage({ text: 'thanks' });
    expect(requests.map(({ messages }) => messages.length)).toEqual([2, 4, 6]);
    expect(refunds).toEqual(['A']);
  });
});
