import { expect, it } from 'vitest';
import { parseJson, parseJsonObject } from './parse-json.ts';

it('returns the fallback for invalid text, but not for null', () => {
  expect(parseJson('{', 'fallback')).toBe('fallback');
  expect(parseJson('null', 'fallback')).toBeNull();
  expect(parseJson('')).toBeUndefined();
});

it('returns only objects as objects', () => {
  expect(['{"a":1}', '[]', 'null', '"a"', '{'].map((text) => parseJsonObject(text))).toEqual([
    { a: 1 },
    null,
    null,
    null,
    null,
  ]);
});
