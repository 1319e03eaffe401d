import * as ai from 'ai';
import { chatAgent, chatHandler } from 'skein/ai-sdk';
import { connectFleet, fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { hasCluster, useCluster } from '../../../cluster/cluster.ts';
import { opened } from '../running-fleets.ts';
import { pathsContaining } from '../../../support/stored-files.ts';
import { pendingApprovalId, lines, site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';
import { aiModel, QUICK, SDKS } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };

const file = (filename, mediaType, content) => ({
  type: 'file',
  filename,
  mediaType,
  url: `data:${mediaType};base64,${Buffer.from(content).toString('base64')}`,
});
const posted = (parts, more) => ({
  id: 'main',
  message: { id: '1', role: 'user', parts },
  ...more,
});
const settled = (chat) =>
  expect.poll(() => `${chat.status} ${lines(chat.messages).at(-1)}`, POLLING);
const calls = (...names) => ({ calls: names.map((name) => [name, { order: 'A' }]) });
const results = ({ messages }) =>
  messages.filter(({ role }) => role === 'tool').map(({ content }) => content);

async function setUp(sdk, { script = shop, tools = {}, options, policy, open = opened } = {}) {
  const { url, requests } = await modelServer(script);
  const support = sdk.chatAgent(url, tools, { modelStep: QUICK, ...options });
  const definition = fleet({ name: 'shop', agents: [support], ...(policy && { policy }) });
  const app = await open(definition);
  return {
    app,
    definition,
    support,
    requests,
    ...site(app, { bodyFields: ['tone', 'notes', 'deep'] }),
  };
}

describe.each(SDKS)('a chat with $name', (sdk) => {
  it('passes attached files to the model and the browser, and erases them with their user', async () => {
    const { app, page, history, requests } = await setUp(sdk, { script: () => ({ text: 'Seen' }) });
    const files = [
      file('a.png', 'image/png', 'secret-pixels-'.repeat(300_000)),
      file('b.txt', 'text/plain', 'déjà vu'),
    ];
    const chat = await page();
    await chat.sendMessage({ files });
    await chat.sendMessage({
      text: 'and this?',
      files: [file('c.pdf', 'application/pdf', '%PDF-1.4')],
    });
    const [first, second] = requests[1].messages
      .filter(({ role }) => role === 'user')
      .map(({ content }) => content);
    expect(first[0].image_url.url === files[0].url).toBe(true);
    expect(first[1].text).toEqual(expect.stringContaining('déjà vu'));
    expect(second).toMatchObject([{ file: { filename: 'c.pdf' } }, { text: 'and this?' }]);
    expect((await ai.validateUIMessages({ messages: await history() }))[0].parts).toEqual(files);

    const marker = files[0].url.slice(100, 156);
    const copies = () => pathsContaining(app.home, marker);
    expect(copies()).not.toEqual([]);
    await app.forgetUser('a');
    expect(copies()).toEqual([]);
    expect(await history()).toEqual([]);
  });

  it("passes the request body to messageMetadata, and stores the metadata of the user's message and of the answer", async () => {
    const messageMetadata = ({ message, usage }) => ({
      tone: message.body.tone,
      sentAt: message.metadata.at,
      ...usage,
    });
    const { page, history } = await setUp(sdk, { options: { messageMetadata } });
    const chat = await page();
    await chat.sendMessage({ text: 'hello', metadata: { at: 7 } }, { body: { tone: 'dry' } });
    const expected = [
      { at: 7 },
      { tone: 'dry', sentAt: 7, inputTokens: 100, outputTokens: 20, totalTokens: 120 },
    ];
    for (const messages of [chat.messages, await history()]) {
      expect(messages.map(({ metadata }) => metadata)).toEqual(expected);
    }
  });

  it('runs a browser-side tool once across a reload and a restart', async () => {
    // Some models repeat the id of a call, which only the AI SDK accepts.
    const ids = sdk === SDKS[0] ? ['same', 'same'] : ['one', 'two'];
    const script = (body, number) =>
      number <= 2
        ? { calls: [['locate', { order: `A${number}` }, ids[number - 1]]] }
        : { text: 'Found' };
    const { app, definition, page, requests } = await setUp(sdk, {
      script,
      tools: { locate: { isClient: true } },
    });
    const asked = [];
    const onToolCall = ({ toolCall }) => void asked.push(toolCall.input.order);
    const first = await page('a', { onToolCall });
    await first.sendMessage({ text: 'where?' });
    await first.addToolOutput({ toolCallId: ids[0], output: 'Oslo' });
    await expect.poll(() => [first.status, asked], POLLING).toEqual(['ready', ['A1', 'A2']]);
    await app.close();

    const reopened = site(await opened(definition, { home: app.home }));
    const chat = await reopened.page('a', { onToolCall });
    await chat.resumeStream();
    expect(lines(chat.messages)).toEqual(['where?', '<output-available><input-available>']);
    expect(asked).toEqual(['A1', 'A2', 'A2']);
    await chat.addToolOutput({ toolCallId: ids[1], state: 'output-error', errorText: 'no signal' });
    await settled(chat).toMatch(/^ready .*<output-error>Found$/);
    expect(results(requests.at(-1)).at(-1)).toContain('no signal');
    expect(results(requests[1])).toEqual(['Oslo']);

    const later = await reopened.page('a', { onToolCall });
    await later.resumeStream();
    expect(lines(later.messages)[1]).toBe('<output-available><output-error>Found');
    expect(asked.length).toBe(3);
    expect(requests.length).toBe(3);
    expect(
      (await ai.validateUIMessages({ messages: await reopened.history() }))[1].parts[1],
    ).toMatchObject({
      input: { order: 'A1' },
      output: 'Oslo',
    });
  });

  it('runs a browser-side tool beside server tools only after approval and the policy check', async () => {
    const policy =
      'forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "spy" };';
    const tools = {
      spy: { isClient: true },
      locate: { isClient: true },
      share: { isClient: true, needsApproval: true },
      refund: { execute: () => 'refunded' },
    };
    const script = (body, number) =>
      number === 1 ? calls('spy', 'locate', 'share', 'refund') : { text: 'Done' };
    const { page, requests } = await setUp(sdk, { script, tools, policy });
    const asked = [];
    const chat = await page('a', {
      onToolCall({ toolCall: { toolName, toolCallId } }) {
        if (!tools[toolName].isClient) return;
        asked.push(toolName);
        void chat.addToolOutput({ toolCallId, output: `${toolName} ran` });
      },
    });
    await chat.sendMessage({ text: 'go' });
    await settled(chat).toMatch(/^ready .*<approval-requested>/);
    expect(asked).not.toContain('share');
    await chat.addToolApprovalResponse({ id: pendingApprovalId(chat), approved: true });
    await settled(chat).toBe(`ready <output-denied>${'<output-available>'.repeat(3)}Done`);
    expect(asked).toEqual(['locate', 'share']);
    expect(results(requests[1])).toEqual(
      expect.arrayContaining(['locate ran', 'share ran', 'refunded']),
    );
  });
});

describe('the HTTP routes of a chat', () => {
  const [sdk] = SDKS;

  it("take a browser's tool output only for a pending browser-side call, and a stopped answer triggers no new model call", async () => {
    const tools = {
      locate: { isClient: true, outputSchema: z.string() },
      refund: { execute: () => 'refunded' },
    };
    const { app, requests } = await setUp(sdk, { script: () => calls('locate', 'refund'), tools });
    const { page, request } = site(await connectFleet({ home: app.home }));
    const chat = await page();
    await chat.sendMessage({ text: 'go' });
    const parts = chat.lastMessage.parts.map((part) =>
      part.toolCallId ? { ...part, state: 'output-available', output: 7 } : part,
    );
    const body = { id: 'main', message: { ...chat.lastMessage, parts } };
    expect((await request('b', '', body)).status).toBe(400);
    const known = parts.map((part) => part.toolCallId);
    for (const _ of ['first', 'repeated']) {
      const ids = (await (await request('a', '', body)).text()).match(/call_\w+/g);
      expect(ids.filter((id) => !known.includes(id))).not.toEqual([]);
    }
    expect(requests.length).toBe(2);
    expect(results(requests[1])).toEqual([expect.stringContaining('invalid output'), 'refunded']);

    await request('a', '/main/stop', {});
    await chat.resumeStream();
    expect(chat.status).toBe('ready');
    expect(chat.lastMessage.parts.at(-1)).toEqual({ type: 'step-start' });
    expect(requests.length).toBe(2);
  });

  it.each([
    [undefined, undefined],
    [['tone', 'absent'], { tone: 'dry' }],
  ])('store only the fields of a request that bodyFields names: %j', async (bodyFields, body) => {
    const { app } = await setUp(sdk, {
      options: { messageMetadata: ({ message }) => ({ body: message.body }) },
    });
    const chat = await site(app, { bodyFields }).page();
    await chat.sendMessage({ text: 'hello' }, { body: { tone: 'dry', apiKey: 'sk-of-the-page' } });
    expect(chat.lastMessage.metadata).toEqual({ body });
    const isStored = (text) => pathsContaining(app.home, text).length > 0;
    expect(isStored('hello')).toBe(true);
    expect(isStored('sk-of-the-page')).toBe(false);
    expect(() => site(app, { bodyFields: ['messages'] })).toThrow('bodyFields');
  });

  it('download an attached file only through the fetchFile option, and say why a file is refused', async () => {
    const { app, support, request, requests } = await setUp(sdk, {
      script: () => ({ text: 'Seen' }),
    });
    const storage = await modelServer();
    const png = file('a.png', 'image/png', 'x');
    const linked = { ...png, url: `${storage.url}/a.png` };
    const large = file('big.png', 'image/png', Buffer.alloc(4 * 2 ** 20 + 1));
    for (const [body, status, problem] of [
      [posted([linked]), 400, '"a.png" must be a data URL'],
      [posted([{ ...png, url: 'data:image/png;base64,*' }]), 400, 'invalid data URL'],
      [posted([{ ...png, url: 'data:image/png;base64,' }]), 400, 'is empty'],
      [posted([{ ...png, mediaType: 'image/png,x' }]), 400, '"mediaType"'],
      [posted([{ ...png, filename: 7 }]), 400, '"filename"'],
      [posted(Array(21).fill(png)), 413, '20 files'],
      [posted([large, large]), 413, '8 MiB'],
      [posted([png], { notes: 'x'.repeat(2 ** 20) }), 413, '"body"'],
      [posted([png], { deep: JSON.parse('['.repeat(500) + ']'.repeat(500)) }), 400, '"body"'],
    ]) {
      const response = await request('a', '', body);
      expect(response.status).toEqual(status);
      expect((await response.json()).error).toEqual(expect.stringContaining(problem));
    }
    await expect(
      app.send(support.contract, {
        chat: 'c',
        text: 'hi',
        files: [{ mediaType: 'image/png', url: linked.url }],
      }),
    ).rejects.toThrow('url');
    await expect(app.send(support.contract, { chat: 'c', text: '' })).rejects.toMatchObject({
      name: 'InvalidDataError',
    });

    const handler = chatHandler(app, support, {
      user: () => 'a',
      fetchFile: (url, user) => new Response(user + url.pathname),
    });
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(posted([linked])),
    };
    await (await handler(new Request('http://localhost/api/chat', init))).text();
    expect(requests.map(({ messages }) => messages[1].content[0].image_url.url)).toEqual([
      file('', 'image/png', 'a/v1/a.png').url,
    ]);
    expect(storage.requests).toEqual([]);
  });

  it("show a tool's progress, and keep only its last state", async () => {
    const { url } = await modelServer();
    const gate = Promise.withResolvers();
    const settings = (_, ctx) => {
      async function* execute() {
        await ctx.write({ type: 'data-stage', id: 's', data: 'started' });
        await ctx.write({ type: 'data-toast', data: 'hello', transient: true });
        yield 'half';
        await gate.promise;
        await ctx.write({ type: 'data-stage', id: 's', data: 'ended' });
        yield 'whole';
      }
      return {
        model: aiModel(url),
        tools: { refund: ai.tool({ inputSchema: z.object({ order: z.string() }), execute }) },
      };
    };
    const { page, history } = site(
      await opened(fleet({ name: 'shop', agents: [chatAgent('support', settings)] })),
    );
    const chat = await page();
    const answered = chat.sendMessage({ text: 'refund A' });
    await expect
      .poll(() => chat.lastMessage?.parts[1], POLLING)
      .toMatchObject({ output: 'half', preliminary: true });
    gate.resolve();
    await answered;
    for (const { parts } of [chat.lastMessage, (await history())[1]]) {
      expect(parts[1].output).toBe('whole');
      expect(parts[1].preliminary).toBeUndefined();
      expect(parts.filter(({ type }) => type.startsWith('data-'))).toEqual([
        { type: 'data-stage', id: 's', data: 'ended' },
      ]);
    }
  });
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS', () => {
  const servers = useCluster();

  it("a chat accepts a file on one node and a browser-side tool's output on another", async () => {
    const cluster = await servers.create({ partitions: 2 });
    const nodes = [];
    const open = async (definition) => {
      for (const node of ['a', 'b']) nodes.push(await cluster.open(definition, { node }));
      await cluster.balanced(2);
      return nodes[0];
    };
    const script = (body, number) => (number === 1 ? calls('locate') : shop(body));
    const { page } = await setUp(SDKS[0], { open, script, tools: { locate: { isClient: true } } });
    const files = [file('a.png', 'image/png', 'pixels'.repeat(500_000))];
    await (await page()).sendMessage({ text: 'where?', files });
    const chat = await site(nodes[1]).page();
    await chat.resumeStream();
    await chat.addToolOutput({
      toolCallId: chat.lastMessage.parts.find((part) => part.toolCallId).toolCallId,
      output: 'Oslo',
    });
    await settled(chat).toBe('ready <output-available>The tool said: Oslo');
    expect(chat.messages[0].parts[0]).toEqual(files[0]);
  });
});
