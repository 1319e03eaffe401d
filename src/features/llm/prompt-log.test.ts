import { expect, it } from 'vitest';
import { PromptLog } from './prompt-log.ts';

const user = (content) => ({ role: 'user', content });

it('records only the messages after the last answer, and no file contents', () => {
  const history = Array.from({ length: 100 }, () => [user('old'), { role: 'assistant', content: 'old' }]).flat();
  const { model, messages } = new PromptLog({}).next('small', [
    ...history,
    user([
      { type: 'text', text: 'new' },
      { type: 'file', data: 'AAAA' },
    ]),
  ]);
  expect(model.earlier).toBe(200);
  expect(messages()).toEqual([
    {
      role: 'user',
      parts: [
        { type: 'text', text: 'new' },
        { type: 'omitted', text: 'Content of the type file is not shown.' },
      ],
    },
  ]);
});

it('says what it leaves out of a long prompt', () => {
  const prompt = Array.from({ length: 50 }, () => user('x'.repeat(20_000)));
  const text = JSON.stringify(new PromptLog({}).next('small', prompt).messages());
  expect(text.length).toBeLessThan(50_000);
  expect(text).toMatch(/48 of the messages.*4000 more characters/);
});

it('records changed instructions wherever they are, and does not count them as earlier messages', () => {
  const log = new PromptLog({});
  const system = (content) => ({ role: 'system', content });
  const history = [system('first'), user('old'), system('second'), { role: 'assistant', content: 'old' }];
  const record = (prompt) => {
    const { model, messages } = log.next('small', prompt);
    return [model.earlier, ...messages().map(({ parts }) => parts[0].text)];
  };
  expect(record([...history, user('new'), system('third')])).toEqual([2, 'first', 'second', 'third', 'new']);
  expect(record([...history, user('new'), system('third')])).toEqual([2, 'new']);
});
