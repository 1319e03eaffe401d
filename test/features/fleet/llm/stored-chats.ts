/** What holds for stored chats wherever the fleet runs. `open` takes a fleet's definition. */
import { validateUIMessages } from 'ai';
import { agent, defineContract } from 'skein';
import { chatStore } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { privateKey } from '../../../../src/features/fleet/engine/core/index.ts';
import { pendingApprovalId, lines, site } from './chat-client.ts';
import { modelServer, shop } from './model-server.ts';

const POLLING = { timeout: 60_000, interval: 10 };

export const textMessage = (id, role, text) => ({ id, role, parts: [{ type: 'text', text }] });
export const exchanges = (...texts) => texts.flatMap((text) => [text, `You said: ${text}`]);
export const TOOLS = { refund: { needsApproval: true, execute: () => 'done' } };
const Relay = defineContract('relay', z.object({ text: z.string() }), { result: z.string() });

export function storedChatTests(sdk, open) {
  async function setUp(options = {}, fleetOptions = {}) {
    const { url, requests } = await modelServer((body) =>
      JSON.stringify(body.messages.at(-1)).includes('broken') ? { status: 422 } : shop(body),
    );
    const support = sdk.chatAgent(url, TOOLS, options);
    const relay = agent('relay', { offers: [Relay] }, ({ text }, ctx) =>
      ctx.call(support.contract, { chat: 'main', text }),
    );
    const app = await open(fleet({ name: 'shop', agents: [support, relay], ...fleetOptions }));
    const say = (user, text, chat = 'main') =>
      app.forUser(user).call(support.contract, { chat, text });
    const plain = (user, text) => app.call(support.contract, { chat: 'main', user, text });
    const prompt = () => JSON.stringify(requests.at(-1).messages);
    return { app, support, say, plain, prompt, chats: chatStore(app, support), ...site(app) };
  }

  it('every kind of turn survives result expiry and compaction, and reaches onMessage as displayed', async () => {
    const saved = new Map();
    const onMessage = (finished) => void saved.set(finished.message.id, finished);
    const options = { onMessage, maxHistoryTokens: 60, messageMetadata: () => ({ rated: false }) };
    const { app, page, history, prompt } = await setUp(options, { keepResultsMs: 200 });
    const chat = await page();
    await chat.sendMessage({
      text: 'first',
      metadata: { n: 1 },
      files: [{ type: 'file', mediaType: 'image/png', url: 'data:image/png;base64,AAAA' }],
    });
    await chat.sendMessage({ text: 'refund A' });
    await chat.sendMessage({ text: 'broken' });
    await chat.sendMessage({ text: 'typo' });
    saved.delete(chat.lastMessage.id);
    await chat.sendMessage({ text: 'last', messageId: chat.messages.at(-2).id });
    await expect
      .poll(() => app.result(chat.lastMessage.id).catch(({ code }) => code), POLLING)
      .toBe('not-found');
    const messages = await history();
    expect(lines(messages)).toEqual([
      ...exchanges('first'),
      'refund A',
      '<output-error>',
      'broken',
      ...exchanges('last'),
    ]);
    expect(prompt()).not.toContain('AAAA');
    expect(Array.from(saved.values(), ({ message }) => message)).toEqual(messages);
    expect(saved.get(messages[3].id)).toMatchObject({
      chat: 'main',
      user: 'a',
      state: 'cancelled',
    });
    expect(saved.get(messages.at(-2).id).replaces).toBe(true);
    expect(messages.at(-1).id).toEqual(chat.lastMessage.id);
  });

  it.each([
    ['text', []],
    [
      'a large file',
      [
        {
          type: 'file',
          mediaType: 'image/png',
          url: `data:image/png;base64,${'A'.repeat(200_000)}`,
        },
      ],
    ],
  ])(
    'a message with %s that is stopped before its turn began stays in the history, but in no prompt',
    async (_, files) => {
      const isBusy = Promise.withResolvers();
      const isFree = Promise.withResolvers();
      const onMessage = ({ chat }) => chat === 'other' && (isBusy.resolve(), isFree.promise);
      const { app, say, request, history, page, prompt, chats } = await setUp({
        perKey: { concurrency: 1 },
        onMessage,
      });
      await (await page()).sendMessage({ text: 'first' });
      const other = say('a', 'hello', 'other');
      await isBusy.promise;
      const message = {
        id: 'm2',
        role: 'user',
        parts: [...files, { type: 'text', text: 'Quixobar' }],
      };
      const { body } = await request('a', '', { id: 'main', message });
      expect(await (await request('a', '/main/stop', {})).json()).toEqual({ stopped: true });
      await body.cancel();
      const [stopped] = (await app.find({ attributes: { messageId: 'm2' } })).messages;
      expect(
        await app
          .stream(stopped.id)
          .chunks()
          .catch(() => []),
      ).toEqual([]);
      expect((await history()).at(-1)).toEqual(message);

      isFree.resolve();
      await other;
      await (await page()).sendMessage({ text: 'last' });
      expect(lines(await history())).toEqual([
        ...exchanges('first'),
        'Quixobar',
        ...exchanges('last'),
      ]);
      expect(prompt()).not.toContain('Quixobar');
      await chats.delete('a', 'main');
      expect(JSON.stringify(await app.exportUser('a'))).not.toContain('Quixobar');
    },
  );

  it.each(['stop', 'new message'])(
    'a message that the policy holds does not reach the model after a %s',
    async (ending) => {
      const policy = `@approval("a person reads this first")
      forbid (principal, action == Action::"app.event.support.v1", resource) when { context.input.text like "*Quixobar*" };`;
      const { app, request, history, page, prompt } = await setUp({}, { policy });
      const { body } = await request('a', '', {
        id: 'main',
        message: textMessage('m1', 'user', 'Quixobar'),
      });
      await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
      if (ending === 'stop') await request('a', '/main/stop', {});
      await body.cancel();

      await (await page()).sendMessage({ text: 'last' });
      expect(lines(await history())).toEqual(['Quixobar', ...exchanges('last')]);
      expect(prompt()).not.toContain('Quixobar');
    },
  );

  it.each([
    ['unfinished', [{ id: 'x', exchange: { text: 'Quixobar', answer: 'Yes' } }]],
    [
      'skeinChange',
      { add: [{ id: 'x', messageId: 'x', messages: [textMessage('x', 'user', 'Quixobar')] }] },
    ],
  ])(
    'a user cannot write earlier turns, which no rule on the text reads, through the field %s',
    async (field, value) => {
      const { app, support, say, prompt } = await setUp();
      const sent = app
        .forUser('a')
        .call(support.contract, { chat: 'main', text: 'hi', [field]: value });
      await expect(sent).rejects.toThrow(`a user cannot set its field "${field}"`);
      await say('a', 'last');
      expect(prompt()).not.toContain('Quixobar');
    },
  );

  it('users with the same chat id neither see nor wait for each other, also through another agent', async () => {
    const { app, support, say, prompt, history, chats } = await setUp();
    await say('a', `secret ${'x'.repeat(70_000)}`);
    await app.forUser('a').call(Relay, { text: 'relayed secret' });
    await app.forUser('a').send(support.contract, { chat: 'main', text: 'refund A' });
    await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
    expect(prompt()).toMatch(/secret xx.*relayed/);
    await app.forUser('b').call(Relay, { text: 'one' });
    await say('b', 'two');
    expect(prompt()).not.toContain('secret');
    expect(JSON.stringify((await app.exportUser('a')).report)).toContain(
      'You said: relayed secret',
    );
    expect((await app.forgetUser('a')).unreached).toEqual([]);
    expect(await history()).toEqual([]);
    expect((await chats.list('a')).chats).toEqual([]);
    expect(lines(await history('b'))).toEqual(exchanges('one', 'two'));
  });

  it("a group chat shares its history among its users, but gives no access to a user's private chat", async () => {
    const { app, say, prompt, page } = await setUp({ group: true });
    await say('a', 'hello all');
    await say('b', 'hi');
    expect(prompt()).toContain('hello all');
    const chat = await page();
    await chat.sendMessage({ text: 'secret' });
    await expect(
      say('b', 'hi', (await app.describe(chat.lastMessage.id)).attributes.chat),
    ).rejects.toThrow("not this user's");
  });

  it('a message that names its user in its data reaches only the chat of that user', async () => {
    const { say, plain, prompt } = await setUp();
    await plain('a', 'apple');
    await plain('b', 'banana');
    await say('b', 'again');
    expect(prompt().match(/apple|banana/g)).toEqual(['banana', 'banana']);
  });

  it('in a group, each user can read and delete only their own turns', async () => {
    const { page, plain, prompt, chats } = await setUp({ group: true });
    await plain('a', 'apple');
    await plain('b', 'banana');
    expect(prompt()).toContain('apple');
    const chat = await page('b');
    await chat.sendMessage({ text: 'one' });
    await chat.sendMessage({ text: 'two' });
    expect(prompt().match(/apple|banana/g)).toEqual(['banana', 'banana']);
    expect(lines(await chats.messages('b', 'main'))).toEqual(exchanges('banana', 'one', 'two'));
    expect(await chats.delete('c', 'main')).toBe(false);
    expect(await chats.delete('b', 'main')).toBe(true);
    await plain('a', 'again');
    expect(prompt().match(/apple|banana/g)).toEqual(['apple', 'apple']);
    expect((await chats.list('b')).chats).toEqual([]);
  });

  it.each([false, true])(
    "a user cannot reach another user's chat by its key or ids, with group: %s",
    async (group) => {
      const { app, support, say, page, request, chats, prompt, history } = await setUp({ group });
      const key = privateKey(support.contract.type, 'a', 'main');
      const asOther = (data) => app.forUser('b').call(support.contract, { text: 'hi', ...data });
      await say('b', 'planted', key);
      const chat = await page();
      await chat.sendMessage({ text: 'secret' });
      expect(prompt()).not.toContain('planted');
      const named = await asOther({ chat: key, skeinThread: 'main' }).then(prompt, String);
      expect(named).toMatch(group ? "not this user's" : 'planted');
      await (
        await request('b', '', { id: key, messages: [textMessage('1', 'user', 'posted')] })
      ).text();
      expect(prompt()).toContain('posted');
      expect(
        JSON.stringify([named, prompt(), await chats.messages('b', key), await chats.list('b')]),
      ).not.toContain('secret');
      const unfinished = [{ id: chat.lastMessage.id, exchange: { text: 'x', answer: 'y' } }];
      await app.call(support.contract, { chat: 'own', user: 'b', text: 'hi', unfinished });
      await chats.delete('b', 'own');
      await chats.delete('b', key);
      await chat.sendMessage({ text: 'again' });
      expect(prompt()).toContain('secret');
      expect(lines(await history())).toEqual(exchanges('secret', 'again'));
    },
  );

  it('a deleted chat is in no result, dead letter, approval, export or prompt', async () => {
    const { app, page, say, chats, prompt, history } = await setUp();
    await say('a', 'stays', 'other');
    const chat = await page();
    await chat.sendMessage({ text: `ZX81 ${'x'.repeat(70_000)}` });
    const { id } = chat.lastMessage;
    await chat.sendMessage({ text: 'broken ZX81' });
    await chat.sendMessage({ text: 'refund ZX81' });
    expect(pendingApprovalId(chat)).toBeDefined();
    expect(await chats.delete('b', 'main')).toBe(false);
    expect(await chats.delete('a', 'main')).toBe(true);
    expect(await chats.delete('a', 'main')).toBe(false);
    expect(await history()).toEqual([]);
    expect(await app.deadLetters()).toEqual([]);
    expect(await app.approvals()).toEqual([]);
    await expect(app.result(id)).rejects.toMatchObject({ code: 'not-found' });
    expect(JSON.stringify(await app.exportUser('a')).match(/.{200}ZX81/g)).toBeNull();
    expect((await chats.list('a')).chats).toMatchObject([{ id: 'other', title: 'stays' }]);
    await say('a', 'anew');
    expect(prompt()).not.toContain('ZX81');
  });

  it('an imported chat keeps its ids, is listed, and can be continued and edited', async () => {
    const { page, chats, prompt, history, say } = await setUp();
    const call = {
      type: 'tool-refund',
      toolCallId: 'c',
      state: 'output-available',
      input: { order: 'A' },
      output: 'paid',
    };
    const old = [
      textMessage('1', 'user', 'old'),
      { id: '2', role: 'assistant', parts: [call], metadata: { n: 1 } },
      textMessage('3', 'user', 'typo'),
      textMessage('4', 'assistant', 'eh'),
    ];
    await chats.import('a', 'main', old.slice(0, 2));
    await chats.import('a', 'main', old);
    await chats.import('a', 'main', old);
    expect(await validateUIMessages({ messages: await history() })).toEqual(old);
    await expect(chats.import('a', 'main', old.slice(2))).rejects.toThrow('has other messages');
    await expect(
      chats.import('a', 'bad', [old[0], textMessage('2', 'system', '')]),
    ).rejects.toThrow('message 2 needs the "role"');
    await (await page()).sendMessage({ text: 'fixed', messageId: '3' });
    expect(prompt().match(/old|paid|typo|fixed/g)).toEqual(['old', 'paid', 'fixed']);
    expect(lines(await history())).toEqual(['old', '<output-available>', ...exchanges('fixed')]);
    await say('a', 'newer', 'second');
    const first = await chats.list('a', { limit: 1 });
    expect(await chats.list('a', { cursor: first.next })).toMatchObject({
      chats: [{ id: 'main', title: 'old' }],
      next: null,
    });
    expect(first).toMatchObject({ chats: [{ id: 'second' }] });
  });

  it('idleStateMs removes a chat whole, also one whose only turn was stopped', async () => {
    const { page, request, chats, prompt, say } = await setUp(
      {},
      { retention: { maxAgeMs: 86_400_000, idleStateMs: 1_000 } },
    );
    await (await page()).sendMessage({ text: 'refund A' });
    await request('a', '/main/stop', {});
    await say('a', 'early', 'other');
    await expect.poll(async () => (await chats.list('a')).chats, POLLING).toEqual([]);
    await say('a', 'late', 'other');
    expect(prompt()).not.toContain('early');
  });
}
