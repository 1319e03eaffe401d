import { expect, it } from 'vitest';
import type { memory } from '../../../../core/contracts/index.ts';
import { redact } from './redact.ts';

const entry = (more: Partial<memory.SharedEngram>): memory.SharedEngram => ({
  id: '0123456789abcdef.0',
  scope: 'agent/ann',
  type: 'semantic',
  text: 'text',
  subject: null,
  relation: null,
  object: null,
  tags: [],
  author: 'agent:test/ann',
  status: 'observed',
  confidence: 1000,
  authority: 1000,
  ...more,
});
const cleaned = (text: string, words: string[], personal = false) =>
  redact(entry({ text }), { redact: words, personal }).text;

it.each([
  ['Zorblax', 'ZORBLAX'],
  ['Zorblax', 'Ｚｏｒｂｌａｘ'],
  ['Zorblax', 'Zor\u200Bbl\u00ADax'],
  ['Zorblax', '𝐙𝐨𝐫𝐛𝐥𝐚𝐱'],
  ['José', 'Jose\u0301'],
  ['Jose\u0301', 'JOSÉ'],
  ['Strauß', 'STRAUSS'],
  ['strauss', 'STRAUẞ'],
  ['Οδυσσεύς', 'ΟΔΥΣΣΕΥΣ'],
  ['istanbul', 'İSTANBUL'],
  ['Griffin', 'Griﬃn'],
  ["O'Neil-Ray", 'O’Neil‑Ray'],
  ['Ann Lee', 'ann \n\u00A0lee'],
  ['한국', '한국'.normalize('NFD')],
  ['a.b(', 'A.B('],
])('redacting %s removes %s and nothing else', (word, written) => {
  expect(cleaned(`1 😀 ${written}, 2`, [word])).toBe('1 😀 [redacted], 2');
});

it('redacts listed words that overlap, and a whole address that contains a listed word', () => {
  expect(cleaned('annabel acts', ['ann', 'annabel', 'act'])).toBe('[redacted] [redacted]s');
  expect(cleaned('mail zorblax@example.com or ＋４９ ３０ １２３４５６', ['zorblax'], true)).toBe(
    'mail [redacted] or [redacted]',
  );
});

it('uses a one-character redaction mark instead of truncating a text that the usual marks would make too long', () => {
  const text = cleaned(`${'ab '.repeat(5000)}end`, ['ab']);
  expect(text).toBe(`${'█ '.repeat(5000)}end`);
});

it('redacts a listed word from every field of a memory, and drops the attached document', () => {
  const word = 'Zorblax';
  const copy = redact(
    entry({
      scope: 'collective/zorblax~0123456789abcdef',
      author: 'agent:test/zorblax',
      text: word,
      subject: word,
      relation: word,
      object: word,
      tags: [word],
      links: [{ kind: word, to: '0123456789abcdef.1' }],
      events: [{ id: word, at: 1, text: word, author: word }],
      document: btoa(word),
    }),
    { redact: [word] },
  );
  expect(JSON.stringify(copy)).not.toMatch(/zorblax/i);
  expect(copy).not.toHaveProperty('document');
});
