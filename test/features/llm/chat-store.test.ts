import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import { validateUIMessages } from 'ai';
import { chatStore } from 'skein/ai-sdk';
import { connectFleet, fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { runCli } from '../fleet/places.ts';
import { newHome, opened } from '../fleet/running-fleets.ts';
import { eventually, lines, site } from './chat-client.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';
import { exchanges, said, storedChatTests, TOOLS } from './stored-chats.ts';

/**
 * The state directory that Skein 0.4.0 left for each SDK. With expired results, the user a said "old" with an image on the page
 * `main`, and a and b said "apple" and "banana" to `room` through `forUser`. Then a said "pear" to `room`,
 * and "recent" and "refund A" on the page, and b
 * "refund B" to `room`. Both refunds wait for approval.
 */
function releasedHome(sdk) {
  const homes = JSON.parse(
    brotliDecompressSync(readFileSync(new URL('../../fixtures/chats-0.4.0.json.br', import.meta.url))).toString(),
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
    const support = sdk.chatAgent(url, TOOLS, { maxHistoryTokens: 3_000, onMessage: () => {} });
    const app = await opened(fleet({ name: 'shop', agents: [support], keepResultsMs: 200 }), { home });
    const chats = chatStore(app, support);
    expect((await chats.list('a')).chats.map(({ title }) => title)).toEqual(['old', 'apple']);
    for (const { id, correlation } of await app.approvals()) {
      await app.approve(id);
      await app.stream(correlation).text();
    }
    await app.forUser('b').call(support.contract, { chat: 'room', text: 'hi' });
    expect(JSON.stringify(requests.at(-1).messages).match(/apple|banana|refund B/g)).toEqual(['banana', 'banana', 'refund B']);
    const room = await chats.messages('a', 'room');
    expect([lines(room), room[2].metadata]).toEqual([exchanges('apple', 'pear'), { n: 2 }]);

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
    expect([messages[0].parts[0].url, messages[2].metadata]).toEqual(['data:image/png;base64,AAAA', { n: 1 }]);
    await chats.delete('a', 'main');
    expect(JSON.stringify(await app.exportUser('a')).match(/.{99}(said: old|recent|refund A)/g)).toBeNull();
    await app.close();
    expect(await runCli(['verify', 'shop', '--home', home])).toMatchObject({ code: 0 });
  });
});

it('a client imports, reads and deletes a chat that is larger than a state can be', { timeout: 120_000 }, async () => {
  const home = newHome();
  await opened(fleet({ name: 'shop', agents: [SDKS[0].chatAgent((await modelServer()).url, {}, {})] }), { home });
  const client = await connectFleet({ home, name: 'shop' });
  const chats = chatStore(client, 'support');
  const messages = Array.from({ length: 18 }, (_, i) => said(`m${i}`, i % 2 === 0 ? 'user' : 'assistant', 'x'.repeat(2 ** 20)));
  await chats.import('a', 'main', messages);
  expect(isDeepStrictEqual(await chats.messages('a', 'main'), messages)).toBe(true);
  expect([await chats.delete('a', 'main'), (await chats.list('a')).chats]).toEqual([true, []]);
});

it('a chat whose history was pruned is still shown and exported', { timeout: 120_000 }, async () => {
  const support = SDKS[0].chatAgent((await modelServer()).url, {}, {});
  const definition = fleet({ name: 'shop', agents: [support], keepResultsMs: 200, retention: { maxAgeMs: 1_000 } });
  const app = await opened(definition);
  const text = 'x'.repeat(70_000);
  await app.forUser('a').call(support.contract, { chat: 'main', text });
  await eventually(async () => (await app.exportUser('a')).messages.length).toBe(0);
  expect((await app.exportUser('a')).report.messages[0].stream).toContainEqual({ type: 'user', text });
  expect(lines(await site(app).history())).toEqual(exchanges(text));
});
