// A sub-agent is part of its caller's turn: on the page, in its approvals, and when the user stops
// it.
import { once } from 'node:events';
import { agentTool, chatStore } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { newHome, opened } from '../running-fleets.ts';
import { pendingApprovalId, site } from './chat-client.ts';
import { modelServer } from './model-server.ts';
import { QUICK } from './sdks.ts';
import { Billing, billingAgent, billingChat, team, TEAMS, textOf } from './supervisor.ts';

const POLLING = { timeout: 10_000, interval: 10 };

const texts = ({ parts }) => parts.flatMap((part) => part.text ?? []);
const refunds = ({ parts }) => parts.filter(({ type }) => type === 'tool-refund');
const question = (id, text) => ({
  id: 'main',
  message: { id, role: 'user', parts: [{ type: 'text', text }] },
});

async function desk(
  sdk,
  { script = team, execute, tool, options, billingOptions, openOptions } = {},
) {
  const { url, requests } = await modelServer(script);
  const paid = [];
  const billing = billingAgent(
    sdk,
    url,
    execute ?? (({ order }) => paid.push(order) && `${order} is paid`),
    billingOptions,
  );
  const support = sdk.supervisor(url, { billing: [billing, tool] }, options);
  const shop = fleet({ name: 'shop', agents: [support, billing] });
  const app = await opened(shop, openOptions);
  return { shop, app, support, paid, requests, ...site(app) };
}

/** Decides the open request as `useChat` does, and waits for the response that follows. */
async function decide(chat, approved = true) {
  const id = pendingApprovalId(chat);
  await chat.addToolApprovalResponse({ id, approved });
  await expect.poll(() => chat.status, { ...POLLING, interval: 1 }).not.toBe('ready');
  await expect.poll(() => chat.status, POLLING).toBe('ready');
}

/** A refund of two steps, which waits between them. */
function slowRefund() {
  const gate = Promise.withResolvers();
  const done = [];
  const execute = async (_, ctx) => {
    await ctx.step('book', () => void done.push('booked'));
    await ctx.step('wait', ({ signal }) =>
      Promise.race([gate.promise, once(signal, 'abort').then(() => signal.throwIfAborted())]),
    );
    await ctx.sleep(10);
    await ctx.step('pay', () => void done.push('paid'));
    return 'refunded';
  };
  return {
    done,
    execute,
    open: gate.resolve,
    booked: () => expect.poll(() => done, POLLING).toContain('booked'),
  };
}

const stop = async ({ request }) => (await request('a', '/main/stop', {})).json();

describe.each(TEAMS)('a sub-agent of $name', (sdk) => {
  it('shows its text and its approval request on the page, which approves it', async () => {
    const { page, paid, history } = await desk(sdk);
    const chat = await page();
    await chat.sendMessage({ text: 'refund A' });
    expect(texts(chat.lastMessage)).toEqual(['I will check A now.']);
    expect(refunds(chat.lastMessage)).toMatchObject([
      { state: 'approval-requested', input: { order: 'A' } },
    ]);
    expect(paid).toEqual([]);

    await decide(chat);
    const answer = [
      'I will check A now.',
      'Billing reports: A is paid',
      'Lead reports: Billing reports: A is paid',
    ];
    expect(texts(chat.lastMessage)).toEqual(answer);
    expect(paid).toEqual(['A']);
    const [, stored] = await history();
    expect(texts(stored)).toEqual(answer);
    expect(stored.parts.find(({ type }) => type === 'text').providerMetadata.skein.agent).toBe(
      'billing',
    );
    expect(refunds(stored)).toMatchObject([{ state: 'output-available', output: 'A is paid' }]);
  });

  it('asks for parallel approvals one at a time, and applies each decision to its own call, across a reload', async () => {
    const { app, page, paid } = await desk(sdk);
    const first = await page();
    await first.sendMessage({ text: 'refund A; refund B; refund C' });
    await expect.poll(() => app.approvals(), POLLING).toHaveLength(3);
    await decide(first, false);

    const chat = await page();
    await chat.resumeStream();
    expect(refunds(chat.lastMessage).map(({ state }) => state)).toEqual([
      'approval-responded',
      'approval-requested',
    ]);
    await decide(chat);
    await decide(chat);
    const [rejected, ...approved] = refunds(chat.lastMessage);
    expect(rejected.state).toBe('output-denied');
    expect(paid).toEqual(approved.map(({ input }) => input.order));
    expect(texts(chat.lastMessage).at(-1)).toMatch(/^Lead reports: /);
  });

  it('has its retried text taken back, while that of another stays', async () => {
    const gate = Promise.withResolvers();
    let tries = 0;
    const script = (body) =>
      body.tools[0].function.name === 'refund' &&
      textOf(body.messages.at(-1)) === 'one' &&
      ++tries === 1
        ? { text: 'Discard these words', hold: gate.promise, cut: 'destroy' }
        : team(body);
    const { page, history } = await desk(sdk, { script, billingOptions: { modelStep: QUICK } });
    const chat = await page();
    const sent = chat.sendMessage({ text: 'one; two' });
    await expect
      .poll(() => texts(chat.lastMessage).toSorted(), POLLING)
      .toEqual(['Billing has read: two', 'Discard these ']);
    gate.resolve();
    await sent;
    const answer = [
      'Billing has read: two',
      'Billing has read: one',
      expect.stringMatching(/^Lead reports/),
    ];
    expect(texts(chat.lastMessage)).toEqual(answer);
    expect(texts((await history())[1])).toEqual(answer);
  });

  it('finishes its approved tool when a new message arrives, and the model is told that it has run', async () => {
    const refund = slowRefund();
    const { app, page, request, requests } = await desk(sdk, {
      ...refund,
      billingOptions: { toolSteps: { refund: false } },
    });
    const chat = await page();
    await chat.sendMessage({ text: 'refund A' });
    await request('a', '/main/approvals', { id: pendingApprovalId(chat), approved: true });
    await refund.booked();
    const answered = request('a', '', question('m2', 'thanks'));
    await expect.poll(() => app.cancel(chat.lastMessage.id), POLLING).toBe(false);
    refund.open();

    expect(await (await answered).text()).toContain('welcome');
    expect(refund.done).toEqual(['booked', 'paid']);
    expect(requests).toHaveLength(3);
    expect(textOf(requests[2].messages.at(-2))).toContain(
      '[The tool call refund {"order":"A"} has run.]',
    );
    expect(await app.deadLetters()).toEqual([]);
  });
});

describe.each(TEAMS)('the stop of a chat of $name', (sdk) => {
  it('lets its own approved tool finish, with a signal that is not aborted, and calls the model no more', async () => {
    const { url, requests } = await modelServer();
    const started = Promise.withResolvers();
    const gate = Promise.withResolvers();
    const execute = async (_, { abortSignal }, details) => {
      started.resolve();
      await gate.promise;
      return (abortSignal ?? details.signal).aborted ? 'aborted' : 'refunded';
    };
    const app = await opened(
      fleet({
        name: 'shop',
        agents: [sdk.chatAgent(url, { refund: { needsApproval: true, execute } })],
      }),
    );
    const web = site(app);
    const chat = await web.page();
    await chat.sendMessage({ text: 'refund A' });
    await web.request('a', '/main/approvals', { id: pendingApprovalId(chat), approved: true });
    await started.promise;
    expect(await stop(web)).toEqual({ stopped: true });
    await stop(web);
    gate.resolve();

    await expect(app.result(chat.lastMessage.id)).rejects.toThrow('cancelled');
    await expect.poll(() => web.history(), POLLING).toHaveLength(2);
    expect(refunds((await web.history())[1])).toMatchObject([
      { state: 'output-available', output: 'refunded' },
    ]);
    expect(requests).toHaveLength(1);
  });
});

describe('a sub-agent', () => {
  const [sdk, openaiSdk] = TEAMS;
  const inline = { toolSteps: { refund: false } };

  async function approvedAndStopped(refund, more) {
    const web = await desk(sdk, { ...refund, billingOptions: inline, ...more });
    const chat = await web.page();
    await chat.sendMessage({ text: 'refund A' });
    await web.request('a', '/main/approvals', { id: pendingApprovalId(chat), approved: true });
    await refund.booked();
    await stop(web);
    return { ...web, turnId: chat.lastMessage.id };
  }

  it('finishes its approved tool after a stop and a restart', async () => {
    const refund = slowRefund();
    const openOptions = { home: newHome() };
    const { app, shop, turnId, requests } = await approvedAndStopped(refund, { openOptions });
    await app.close();
    refund.open();
    const reopened = await opened(shop, openOptions);
    await expect(reopened.result(turnId)).rejects.toThrow('cancelled');
    expect(refund.done).toEqual(['booked', 'paid']);
    expect(requests).toHaveLength(2);
  });

  it('does not delay the deletion of a stopped chat', async () => {
    const refund = slowRefund();
    const { app, support, history } = await approvedAndStopped(refund);
    expect(await chatStore(app, support).delete('a', 'main')).toBe(true);
    refund.open();
    await app.settled();
    expect(await history()).toEqual([]);
    expect(refund.done).toEqual(['booked']);
  });

  it('is cancelled by a stop while it waits for approval', async () => {
    const web = await desk(sdk);
    const chat = await web.page();
    await chat.sendMessage({ text: 'refund A' });
    await stop(web);
    await web.app.settled();
    expect(await web.app.approvals()).toEqual([]);
    expect(refunds((await web.history())[1])).toMatchObject([{ state: 'output-error' }]);
  });

  it('that was approved as a whole has its own request rejected by a new message', async () => {
    const { page, request, paid } = await desk(sdk, { tool: { needsApproval: true } });
    const chat = await page();
    await chat.sendMessage({ text: 'refund A' });
    await decide(chat);
    expect(refunds(chat.lastMessage)).toMatchObject([{ state: 'approval-requested' }]);
    expect(await (await request('a', '', question('m2', 'thanks'))).text()).toContain('welcome');
    expect(paid).toEqual([]);
  });

  it("cannot be approved from another user's chat, nor by the number of its call alone", async () => {
    const { page, request, paid } = await desk(sdk);
    const [ada, bo] = [await page('a'), await page('b')];
    await ada.sendMessage({ text: 'refund A' });
    await bo.sendMessage({ text: 'refund B' });
    const approve = async (id) =>
      (await request('b', '/main/approvals', { id, approved: true })).status;
    expect(await approve(pendingApprovalId(ada))).toBe(404);
    expect(
      await approve(pendingApprovalId(ada).replace(ada.lastMessage.id, bo.lastMessage.id)),
    ).toBe(409);
    expect(await approve(`${bo.lastMessage.id}-1`)).toBe(409);
    expect(paid).toEqual([]);
  });

  it("tells the page when it waits for its caller's budget", async () => {
    const { url } = await modelServer(team);
    const billing = agent('billing', { offers: [Billing] }, async (_, ctx) => {
      for (const name of ['first', 'second']) {
        await ctx.step(name, () => ctx.spend({ usd: 2 }), { reserve: { usd: 0.5 } });
      }
      return 'done';
    });
    const support = sdk.supervisor(url, { billing: [billing] }, { perKey: { budget: { usd: 1 } } });
    const web = site(await opened(fleet({ name: 'shop', agents: [support, billing] })));
    const notices = [];
    const sent = (await web.page('a', { onData: ({ data }) => notices.push(data) })).sendMessage({
      text: 'refund A',
    });
    await expect.poll(() => notices, POLLING).toMatchObject([{ reason: 'budget' }]);
    await stop(web);
    await sent;
  });

  it('asks on the page although it writes no text, with stream: false', async () => {
    const { page, paid } = await desk(sdk, { billingOptions: { stream: false } });
    const chat = await page();
    await chat.sendMessage({ text: 'refund A' });
    await decide(chat);
    expect(texts(chat.lastMessage)).toEqual(['Lead reports: Billing reports: A is paid']);
    expect(paid).toEqual(['A']);
  });

  it("shows no text while a guardrail can block its caller's answer", async () => {
    const outputGuardrails = [
      { name: 'polite', execute: async () => ({ tripwireTriggered: false, outputInfo: null }) },
    ];
    const { page } = await desk(openaiSdk, { options: { outputGuardrails } });
    const chat = await page();
    await chat.sendMessage({ text: 'refund A' });
    await decide(chat);
    expect(texts(chat.lastMessage)).toEqual(['Lead reports: Billing reports: A is paid']);
  });

  it('reaches the page through another sub-agent, and may be a chat agent', async () => {
    const { url } = await modelServer(team);
    const billing = billingChat(url, ({ order }) => `${order} is paid`);
    const finance = openaiSdk.supervisor(url, { billing: [billing] }, {}, 'finance');
    const support = sdk.supervisor(url, { finance: [finance] });
    const chat = await site(
      await opened(fleet({ name: 'shop', agents: [support, finance, billing] })),
    ).page();
    await chat.sendMessage({ text: 'refund A' });
    await decide(chat);
    const writers = chat.lastMessage.parts
      .filter(({ text }) => text)
      .map((part) => part.providerMetadata?.skein.agent);
    expect(writers).toEqual(['billing', 'billing', 'finance', undefined]);
  });

  it.each(TEAMS)(
    "works for the caller's user whoever the model names, and invalid input goes back to a model of $name",
    async (own) => {
      const Lookup = defineContract(
        'lookup',
        Type.Object({ order: Type.String(), from: Type.String() }),
        { user: 'from' },
      );
      const calls = [{ order: 'A', from: 'bo' }, { order: 7 }].map((input) => ['lookup', input]);
      const { url, requests } = await modelServer((body, number) =>
        number === 1 ? { calls } : team(body),
      );
      const lookup = agent(
        'lookup',
        { offers: [Lookup] },
        ({ from }, ctx) => `${from} as ${ctx.message.user}`,
      );
      const support = own.supervisor(url, { lookup: [Lookup] });
      const app = await opened(fleet({ name: 'shop', agents: [support, lookup] }));
      expect(await app.forUser('ada').call(support.contract, { chat: 'c', text: 'look' })).toMatch(
        /ada as ada \+ .*order.*string/s,
      );
      expect(Object.keys(requests[0].tools[0].function.parameters.properties)).toEqual(['order']);
    },
  );

  it('is refused if it offers no single contract, or has no description', () => {
    const listener = agent('listener', { inputs: [Billing] }, () => {});
    expect(() => agentTool(listener, { description: 'Listens' })).toThrow(
      'the agent listener offers 0 contracts',
    );
    expect(() => agentTool(Billing, {})).toThrow('description');
  });
});
