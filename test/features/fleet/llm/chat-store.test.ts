import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import { validateUIMessages } from 'ai';
import { chatStore } from 'skein/ai-sdk';
import { connectFleet, fleet } from 'skein/fleet';
import { simulateFleet } from 'skein/testing';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { userView } from '../../../../src/features/fleet/engine/index.ts';
import { owningPartition, privateKey } from '../../../../src/features/fleet/engine/core/index.ts';
import { openPartitions } from '../partition/partitions.ts';
import { runCli } from '../places.ts';
import { newHome, opened } from '../running-fleets.ts';
import { lines, site } from './chat-client.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';
import { exchanges, textMessage, storedChatTests, TOOLS } from './stored-chats.ts';

const POLLING = { timeout: 60_000, interval: 10 };

/**
 * The state directory that Skein 0.4.0 left for each SDK. With expired results, the user a said
 * "old" with an image on the page `main`, and a and b said "apple" and "banana" to `room` through
 * `forUser`. Then a said "pear" to `room`, and "recent" and "refund A" on the page, and b "refund
 * B" to `room`. Both refunds wait for approval.
 */
function releasedHome(sdk) {
  const homes = JSON.parse(
    brotliDecompressSync(
      readFileSync(new URL('../../../fixtures/chats-0.4.0.json.br', import.meta.url)),
    ).toString(),
  );
  const home = newHome();
  for (const [path, content] of Object.entries(homes[sdk.name])) {
    mkdirSync(dirname(join(home, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(home, path), Buffer.from(content, 'base64'), { mode: 0o600 });
  }
  return home;
}

describe.each(SDKS)('with $name', { timeout: 120_000 }, (sdk) => {
  storedChatTests(sdk, opened);

  it('the chats of 0.4.0 keep all that is stored, and their waiting turns continue', async () => {
    const { url, requests } = await modelServer();
    const home = releasedHome(sdk);
    const support = sdk.chatAgent(url, TOOLS, {
      group: false,
      maxHistoryTokens: 3_000,
      onMessage: () => {},
    });
    const app = await opened(fleet({ name: 'shop', agents: [support], keepResultsMs: 200 }), {
      home,
    });
    const chats = chatStore(app, support);
    expect((await chats.list('a')).chats.map(({ title }) => title)).toEqual(['old', 'apple']);
    for (const { id, correlation } of await app.approvals()) {
      await app.approve(id);
      await app.stream(correlation).text();
    }
    await app.forUser('b').call(support.contract, { chat: 'room', text: 'hi' });
    expect(JSON.stringify(requests.at(-1).messages).match(/apple|banana|refund B/g)).toEqual([
      'banana',
      'banana',
      'refund B',
    ]);
    const room = await chats.messages('a', 'room');
    expect(lines(room)).toEqual(exchanges('apple', 'pear'));
    expect(room[2].metadata).toEqual({ n: 2 });

    const long = 'x'.repeat(11_900);
    await (await site(app).page()).sendMessage({ text: long });
    expect(JSON.stringify(requests.at(-1).messages)).not.toContain('said: old');
    const messages = await validateUIMessages({ messages: await chats.messages('a', 'main') });
    expect(lines(messages)).toEqual([
      ...exchanges('old', 'recent'),
      'refund A',
      '<output-available>The tool said: done',
      ...exchanges(long),
    ]);
    expect(messages[0].parts[0].url).toBe('data:image/png;base64,AAAA');
    expect(messages[2].metadata).toEqual({ n: 1 });
    await chats.delete('a', 'main');
    expect(
      JSON.stringify(await app.exportUser('a')).match(/.{99}(said: old|recent|refund A)/g),
    ).toBeNull();
    await app.close();
    expect(await runCli(['verify', 'shop', '--home', home])).toMatchObject({ code: 0 });
  });
});

it(
  'a client imports, reads and deletes a chat that is larger than a state can be',
  { timeout: 120_000 },
  async () => {
    const home = newHome();
    await opened(
      fleet({ name: 'shop', agents: [SDKS[0].chatAgent((await modelServer()).url, {}, {})] }),
      { home },
    );
    const client = await connectFleet({ home, name: 'shop' });
    const chats = chatStore(client, 'support');
    const messages = Array.from({ length: 18 }, (_, i) =>
      textMessage(`m${i}`, i % 2 === 0 ? 'user' : 'assistant', 'x'.repeat(2 ** 20)),
    );
    await chats.import('a', 'main', messages);
    expect(isDeepStrictEqual(await chats.messages('a', 'main'), messages)).toBe(true);
    expect(await chats.delete('a', 'main')).toBe(true);
    expect((await chats.list('a')).chats).toEqual([]);
  },
);

it(
  'a chat whose history was pruned is still shown and exported',
  { timeout: 120_000 },
  async () => {
    const support = SDKS[0].chatAgent((await modelServer()).url, {}, {});
    const definition = fleet({
      name: 'shop',
      agents: [support],
      keepResultsMs: 200,
      retention: { maxAgeMs: 1_000 },
    });
    const app = await opened(definition);
    const text = 'x'.repeat(70_000);
    await app.forUser('a').call(support.contract, { chat: 'main', text });
    await expect.poll(async () => (await app.exportUser('a')).messages.length, POLLING).toBe(0);
    expect((await app.exportUser('a')).report.messages[0].stream).toContainEqual({
      type: 'user',
      text,
    });
    expect(lines(await site(app).history())).toEqual(exchanges(text));
  },
);

describe('a stored chat', { timeout: 120_000 }, () => {
  async function define(options = {}, chatOptions = {}) {
    const { url, requests } = await modelServer();
    const support = SDKS[0].chatAgent(url, TOOLS, chatOptions);
    const definition = fleet({ name: 'shop', agents: [support], ...options });
    return {
      contract: support.contract,
      definition,
      prompt: () => JSON.stringify(requests.at(-1).messages),
    };
  }

  it('stays private to its user if it was started while the fleet was down, and its name is exported and erased', async () => {
    const { contract, definition, prompt } = await define();
    const home = newHome();
    const client = await connectFleet({ home, name: 'shop', queueWhenDown: true });
    const { id, queued } = await client
      .forUser('a')
      .send(contract, { chat: 'ZX81-chat', user: 'a', text: 'secret' });
    const app = await opened(definition, { home });
    expect(queued).toBe(true);
    expect(await client.result(id)).toBe('You said: secret');
    await app.call(contract, { chat: 'ZX81-chat', text: 'shared' });
    expect(prompt()).not.toContain('secret');
    expect(JSON.stringify((await app.exportUser('a')).records.view)).toContain('ZX81-chat');
    await app.forgetUser('a');
    expect(await app.host.read('flow', { table: 'attribute', prefix: '', limit: 10 })).toEqual([]);
  });

  it('of a user with a long id is listed and deleted', async () => {
    const { contract, definition } = await define();
    const app = await opened(definition);
    const user = 'u'.repeat(600);
    await app.forUser(user).call(contract, { chat: 'main', text: 'hi' });
    const chats = chatStore(app, 'support');
    expect((await chats.list(user)).chats.length).toBe(1);
    expect(await chats.delete(user, 'main')).toBe(true);
  });

  it("with group: true accepts other users' messages after one user has sent a message with a messageId", async () => {
    const { contract, definition } = await define({}, { group: true });
    const app = await opened(definition);
    await app.forUser('a').call(contract, { chat: 'room', text: 'one', messageId: 'm' });
    expect(await app.forUser('b').call(contract, { chat: 'room', text: 'two' })).toBe(
      'You said: two',
    );
  });

  it("that is shared keeps its turn when a user's private chat that had copied the turn expires", async () => {
    const { contract, definition } = await define(
      { retention: { maxAgeMs: 86_400_000, idleStateMs: 1_000 } },
      { group: true },
    );
    const app = await opened(definition);
    const { id } = await app.send(contract, { chat: 'main', user: 'a', text: 'shared' });
    await app.send(contract, { chat: 'main', user: 'b', text: 'refund B' });
    await app.result(id);
    await (await site(app).page()).sendMessage({ text: 'own' });
    await expect
      .poll(async () => lines(await site(app).history()), POLLING)
      .toEqual(exchanges('shared'));
  });

  it('routes messages to its own partition, where a reused id overwrites no turn', async () => {
    const { contract, definition } = await define();
    const app = await openPartitions(definition);
    const users = ['a', 'b', 'c', 'd'];
    const send = (user, text, options) =>
      userView(app, user).send(contract, { chat: 'main', text }, options);
    const { now } = Date;
    onTestFinished(() => vi.restoreAllMocks());
    for (const [round, text] of ['one', 'two', 'three'].entries()) {
      const ids = [];
      for (const user of users) {
        const { id } = await send(user, text, { id: 'daily' });
        ids.push(id);
        expect(await userView(app, user).result('daily')).toBe(`You said: ${text}`);
        expect(await send(user, text, { id: 'daily' })).toEqual({ id });
        expect(
          await app.describe('daily').then(
            (found) => found.id,
            ({ code }) => code,
          ),
        ).toBe(user === 'a' ? id : 'ambiguous');
      }
      await Promise.all([0, 1, 2].map(app.stop));
      vi.spyOn(Date, 'now').mockImplementation(() => now() + (round + 1) * 2 * 86_400_000);
      await Promise.all([0, 1, 2].map((number) => app.start(number)));
      for (const id of ids) {
        await expect
          .poll(() => app.result(id).catch(({ code }) => code), POLLING)
          .toBe('not-found');
      }
    }
    for (const user of users) {
      expect(lines(await chatStore(app, 'support').messages(user, 'main'))).toEqual(
        exchanges('one', 'two', 'three'),
      );
      const key = JSON.stringify(privateKey(contract.type, user, 'main'));
      const partition = Number.parseInt((await send(user, 'last')).id.slice(-2), 16);
      expect(partition).toBe(owningPartition(app.layout, { name: 'support', order: 'key' }, key));
    }
  });

  it("accepts a custom id again after two days, but not a browser's duplicate message", async () => {
    const { contract, definition } = await define();
    await simulateFleet(definition, { seeds: 1 }, async (app) => {
      const post = async () =>
        (
          await site(app).request('a', '', {
            id: 'main',
            messages: [textMessage('1', 'user', 'page')],
          })
        ).text();
      const call = () =>
        app.call(contract, { chat: 'main', user: 'a', text: 'daily' }, { id: 'daily' });
      await post();
      await (await site(app).page()).sendMessage({ text: 'next' });
      await call();
      await app.advance(2 * 86_400_000);
      await post();
      await call();
      await call();
      expect(lines(await site(app).history())).toEqual(exchanges('page', 'next', 'daily', 'daily'));
    });
  });
});

it(
  "a deleted chat's messages, imports and tool calls leave the policy log",
  { timeout: 120_000 },
  async () => {
    const home = newHome();
    const support = SDKS[0].chatAgent((await modelServer()).url, TOOLS, {});
    const app = await opened(fleet({ name: 'shop', agents: [support] }), { home });
    const chats = chatStore(app, support);
    const log = () => readFileSync(join(home, 'policy/decisions.jsonl'), 'utf8');
    await app.forUser('a').call(support.contract, { chat: 'other', text: 'stays' });
    await chats.import('a', 'main', [textMessage('1', 'user', 'old ZX81')]);
    await (await site(app).page()).sendMessage({ text: 'refund ZX81' });
    await expect.poll(log, POLLING).toMatch(/old ZX81.*refund ZX81.*"order":"ZX81"/s);
    await chats.delete('a', 'main');
    expect(log().match(/stays|ZX81/g)).toEqual(['stays']);
  },
);
