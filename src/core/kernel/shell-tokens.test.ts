import fc from 'fast-check';
import { expect, it } from 'vitest';
import { shellTokens } from './shell-tokens.ts';
import { singleQuoted } from './shell-quote.ts';

const ofKind = (kind, ...args) =>
  shellTokens(...args).flatMap((token) => (token.kind === kind ? token.source : []));
const unquoted = (text) => shellTokens(text).reduce((word, { value }) => word + value, '');
const shellText = fc.string({ unit: fc.constantFrom(...'a2 \n\\\'"$()`#;&|<>'.split('')) });

it('covers any text with its tokens', () => {
  const sources = (text) => shellTokens(text).map(({ source }) => source);
  fc.assert(
    fc.property(shellText, (text) => sources(text).join('') === text),
    { seed: 1 },
  );
});

it('reads back what singleQuoted writes', () => {
  fc.assert(
    fc.property(shellText, (text) => unquoted(singleQuoted(text)) === text),
    { seed: 1 },
  );
});

it('removes a backslash between double quotes only before a special character', () => {
  expect(unquoted(String.raw`\a"\a\$\""`)).toBe(String.raw`a\a$"`);
});

it('finds operators only outside quotes', () => {
  expect(ofKind('operator', `a 2>&1 | b '&&' "|" \\; && c`)).toEqual(['2>&', '|', '&&']);
});

it('starts quoting anew inside a substitution', () => {
  const texts = shellTokens('"a$(b "c")d"').filter(({ kind }) => kind === 'text');
  expect(texts.map(({ source, quote }) => quote + source)).toEqual(['"a', 'b', '"c', '"d']);
  expect(ofKind('operator', '"$(b)"', { quotedSubstitutions: false })).toEqual([]);
});

it('starts a comment only at the start of a word', () => {
  expect(ofKind('comment', `a#b $# '#' # it's\nc`)).toEqual(["# it's"]);
  expect(ofKind('comment', 'a # b', { comments: false })).toEqual([]);
});

it('continues after a quote that is never closed', () => {
  expect(ofKind('stray', "don't; a")).toEqual(["'"]);
  expect(ofKind('operator', "don't; a")).toEqual([';']);
});
