import { fleet } from 'skein/fleet';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SqliteStore } from '../../../../src/runtime/embedded/store/sqlite-store.ts';
import { opened } from '../running-fleets.ts';
import { site } from './chat-client.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';

async function setUp() {
  const { url } = await modelServer();
  const app = await opened(fleet({ name: 'shop', agents: [SDKS[0].chatAgent(url, {})] }));
  const { request } = site(app);
  const say = async (user, text) => {
    const message = { id: crypto.randomUUID(), role: 'user', parts: [{ type: 'text', text }] };
    await (await request(user, '', { id: 'main', message })).text();
    await app.settled();
  };
  return { request, say };
}

/** The queries to the store during `work`, and the records that they returned. */
async function countReads(work) {
  const counts = { queries: 0, records: 0 };
  const readRecords = Reflect.get(SqliteStore.prototype, 'readRecords');
  const spy = vi
    .spyOn(SqliteStore.prototype, 'readRecords')
    .mockImplementation(function (queries, done) {
      counts.queries += queries.length;
      readRecords.call(this, queries, (error, results) => {
        counts.records += results.flat().length;
        done(error, results);
      });
    });
  onTestFinished(() => spy.mockRestore());
  await work();
  spy.mockRestore();
  return counts;
}

it('loads a page with three queries for each turn, and checks for an open answer with none', async () => {
  const { request, say } = await setUp();
  const queriesAfter = async (turns) => {
    for (let i = 0; i < turns; i++) await say('a', `question ${i}`);
    const messages = await countReads(async () => (await request('a', '/main/messages')).json());
    const stream = await countReads(async () => (await request('a', '/main/stream')).text());
    return { messages: messages.queries, stream: stream.queries };
  };

  const short = await queriesAfter(2);
  const long = await queriesAfter(10);
  expect(await (await request('a', '/main/messages')).json()).toHaveLength(24);
  expect(long.messages - short.messages).toBe(3 * 10);
  expect(long.stream).toBe(short.stream);
});

it("reads no more records for a chat after other users' chats of the same name", async () => {
  const { request, say } = await setUp();
  const readsOfChat = (user) =>
    countReads(async () => {
      await say(user, 'first');
      await say(user, 'second');
      await (await request(user, '/main/messages')).json();
    });

  await say('early', 'hello');
  const before = await readsOfChat('a');
  for (let i = 0; i < 20; i++) await say(`user ${i}`, 'hello');
  const after = await readsOfChat('b');
  expect(before.records).toBeGreaterThan(0);
  // How a stream is cut into records depends on timing.
  expect(after.records).toBeLessThan(before.records + 20);
});
