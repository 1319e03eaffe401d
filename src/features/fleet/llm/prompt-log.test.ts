import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { PromptLog } from './prompt-log.ts';

const [system, user, assistant] = ['system', 'user', 'assistant'].map((role) => (content) => ({
  role,
  content,
}));
const texts = ({ messages }) => messages.map(({ parts }) => parts[0].text);
const record = (prompt, chat) => new PromptLog({}).next('small', prompt, chat)(true);
const own = { isOneUser: true, isRewritten: false };
const history = Array.from({ length: 100 }, (_, i) => [
  user(`question ${i}`),
  assistant(`answer ${i}`),
]).flat();

it('logs a long chat history only from the last model answer on, linked to the call that gave it, without file contents', () => {
  const file = { type: 'file', data: 'AAAA' };
  const { model, messages } = record(
    [...history, user([{ type: 'text', text: 'new' }, file])],
    own,
  );
  expect(model).toMatchObject({
    earlier: 200,
    link: { from: 199, before: record(history.slice(0, -1)).model.link.after },
  });
  expect(messages.map(({ parts }) => parts.map(({ text }) => text))).toEqual([
    ['answer 99'],
    ['new', 'Content of the type file is not shown.'],
  ]);
  expect(record([user('other'), ...history.slice(1), user('new')]).model.link.before).not.toBe(
    model.link.before,
  );
});

it('hashes a prompt as its JSON with sorted keys, by which stored calls are linked', () => {
  const call = { type: 'tool-call', toolName: 'find', input: { b: 1, a: 2 } };
  const { model } = record([
    user('"hi"'),
    assistant([{ type: 'reasoning', text: 'hm' }]),
    assistant([call]),
  ]);
  const sorted = [
    { parts: [{ text: '"hi"', type: 'text' }], role: 'user' },
    { parts: [{ text: 'hm', type: 'reasoning' }], role: 'assistant' },
    { parts: [{ name: 'find', type: 'tool-call', value: { a: 2, b: 1 } }], role: 'assistant' },
  ];
  expect(model.link.after).toBe(
    createHash('sha256').update(JSON.stringify(sorted)).digest('base64url').slice(0, 22),
  );
});

it("logs a user's whole chat history again if it was compacted, or rewritten between two model calls", () => {
  const short = [user('example'), assistant('reply'), user('new')];
  expect(texts(record(short, own))).toEqual(['reply', 'new']);
  expect(record([...history, user('new')], { ...own, isRewritten: true }).messages).toHaveLength(
    201,
  );
  const log = new PromptLog({});
  log.next('small', short, own);
  expect(
    texts(log.next('small', [...short.slice(1), assistant('a'), user('b')], own)(true)),
  ).toEqual(['reply', 'new', 'a', 'b']);
});

it.each([undefined, { isOneUser: false, isRewritten: true }])(
  'logs no earlier chat messages if they may belong to another user (chat: %j)',
  (chat) => {
    const shared = [
      user('bob 1'),
      assistant('bob 2'),
      user('bob 3'),
      assistant('bob 4'),
      assistant('bob 5'),
      user('new'),
    ];
    for (const before of [null, shared.slice(0, 1), shared.slice(2)]) {
      const log = new PromptLog({});
      if (before !== null) log.next('small', before, chat);
      expect(log.next('small', shared, chat)(true).messages).toEqual([
        { role: 'assistant', parts: [], answerHash: expect.any(String) },
        { role: 'user', parts: [{ type: 'text', text: 'new' }] },
      ]);
    }
  },
);

it('truncates the log of a long prompt, and says how many messages and characters are left out', () => {
  expect(texts(record([system('x'.repeat(40_000))]))[0]).toHaveLength(40_000);
  const text = JSON.stringify(
    record(Array.from({ length: 50 }, () => user('x'.repeat(20_000)))).messages,
  );
  expect(text.length).toBeLessThan(50_000);
  expect(text).toMatch(/48 of the messages.*4000 more characters/);
});

it('logs system messages with their positions in the prompt, and logs them again only when they change', () => {
  const log = new PromptLog({});
  const prompt = [system('first'), user('old'), system('second')];
  const next = (...items) => log.next('small', (prompt.push(...items), prompt))(true);
  expect(next().messages.map(({ at }) => at)).toEqual([0, 1, undefined]);
  expect(texts(next(assistant('a'), user('b')))).toEqual(['a', 'b']);
  expect(texts(next(assistant('c'), system('third')))).toEqual(['first', 'second', 'third', 'c']);
});

it('stores neither the text nor a hash of a prompt when prompt logging is off', () => {
  expect(new PromptLog({}).next('small', [user('secret')])(false)).toEqual({
    model: { name: 'small', thread: 1, earlier: 0 },
  });
});
