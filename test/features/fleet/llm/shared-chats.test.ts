import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { chatStore } from 'skein/ai-sdk';
import { describe, expect, it } from 'vitest';
import { newHome, opened } from '../running-fleets.ts';
import { lines, site } from './chat-client.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';
import { exchanges, TOOLS } from './stored-chats.ts';

const FRUIT = /apple|banana|cherry/g;

/**
 * Opens one state directory again and again. A group's chat is stored as 0.7.0 stored the chats of
 * plain calls.
 */
async function reopening(sdk) {
  const { url, requests } = await modelServer();
  const home = newHome();
  let app;
  return async (options = {}, fleetOptions = {}) => {
    await app?.close();
    const support = sdk.chatAgent(url, TOOLS, options);
    app = await opened(fleet({ name: 'shop', agents: [support], ...fleetOptions }), { home });
    const message = (user, text) => ({ chat: 'main', text, ...(user && { user }) });
    const prompt = () => JSON.stringify(requests.at(-1).messages);
    /** Resolves with the fruits that the prompt has. */
    const say = async (user, text) => (
      await app.call(support.contract, message(user, text)),
      [...new Set(prompt().match(FRUIT))]
    );
    const send = (user, text) => app.send(support.contract, message(user, text));
    return { app, say, send, prompt, chats: chatStore(app, support), ...site(app) };
  };
}

describe.each(SDKS)('a chat of $name', (sdk) => {
  it('belongs to the user that its data names, and is the one that forUser and the page reach', async () => {
    const { say, history, app } = await (await reopening(sdk))();
    await say('a', 'apple');
    expect(await say('b', 'banana')).toEqual(['banana']);
    expect(await say(undefined, 'cherry')).toEqual(['cherry']);
    expect(await say(undefined, 'more')).toEqual(['cherry']);
    expect(await say('a', 'again')).toEqual(['apple']);
    expect(lines(await history())).toEqual(exchanges('apple', 'again'));
    expect((await app.forgetUser('a')).unreached).toEqual([]);
  });

  it('that is stored with one user moves to that user', async () => {
    const open = await reopening(sdk);
    await (await open({ group: true })).say('a', 'apple');
    const { say, history, app } = await open();
    expect(await say('b', 'banana')).toEqual(['banana']);
    await expect(say(undefined, 'cherry')).rejects.toThrow(/"main".*has turns of another user/);
    expect(await say('a', 'again')).toEqual(['apple']);
    expect(lines(await history())).toEqual(exchanges('apple', 'again'));
    expect((await app.forgetUser('a')).unreached).toEqual([]);
    expect(await say(undefined, 'cherry')).toEqual(['cherry']);
  });

  it.each([
    [true, ['apple', 'banana']],
    [false, ['banana']],
  ])(
    'that is stored with several users is refused until it says group: %s',
    async (group, seen) => {
      const open = await reopening(sdk);
      const before = await open({ group: true });
      await before.say('a', 'apple');
      await before.say('b', 'banana');
      const unstated = await open();
      for (const user of ['b', 'c', undefined]) {
        await expect(unstated.say(user, 'cherry')).rejects.toThrow(
          /"main".*several users.*group: true.*group: false/,
        );
      }
      expect(await (await open({ group })).say('b', 'again')).toEqual(seen);
    },
  );
});

describe('a stored chat with several users', () => {
  it('finishes the turn that had begun, and still serves each page', async () => {
    const open = await reopening(SDKS[0]);
    const before = await open({ group: true });
    await before.say('a', 'apple');
    const { id } = await before.send('b', 'refund B');
    await expect.poll(() => before.app.approvals()).toHaveLength(1);
    const { app, page, prompt } = await open();
    await app.approve((await app.approvals())[0].id);
    expect(await app.result(id)).toBe('The tool said: done');
    await (await page()).sendMessage({ text: 'hi' });
    expect(prompt()).toContain('apple');
    expect(prompt()).not.toContain('refund B');
  });

  it("gives no user the summary of the others' turns", async () => {
    const compact = (turns) => [
      [
        { role: 'user', content: `Summary: ${JSON.stringify(turns).match(/apple/)?.[0] ?? null}` },
        ...turns.at(-1),
      ],
    ];
    const open = await reopening(SDKS[0]);
    const before = await open({ group: true, compact, maxHistoryTokens: 300 });
    await before.say('a', `apple ${'x'.repeat(900)}`);
    await before.say('b', 'banana');
    expect(before.prompt()).toContain('Summary: apple');
    expect(
      await (await open({ group: false, compact, maxHistoryTokens: 300 })).say('b', 'hi'),
    ).toEqual(['banana']);
  });
});

it("a handler without a user reaches the chat of the user that it names, whose settings see the message's user", async () => {
  const { url, requests } = await modelServer();
  const users = [];
  const support = SDKS[0].chatAgent(
    url,
    {},
    { messageMetadata: ({ message }) => void users.push(message.user) },
  );
  const Relay = defineContract('relay', Type.Object({ to: Type.String(), text: Type.String() }));
  const relay = agent('relay', { offers: [Relay] }, ({ to, text }, ctx) =>
    ctx.call(support.contract, { chat: 'main', user: to, text }),
  );
  const app = await opened(fleet({ name: 'shop', agents: [support, relay] }));
  await app.call(Relay, { to: 'a', text: 'apple' });
  await app.call(Relay, { to: 'b', text: 'banana' });
  await app.forUser('b').call(support.contract, { chat: 'main', text: 'again' });
  expect(JSON.stringify(requests.at(-1).messages).match(FRUIT)).toEqual(['banana', 'banana']);
  expect(users).toEqual(['a', 'b', 'b']);
});
