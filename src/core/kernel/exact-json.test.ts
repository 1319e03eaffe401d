import { expect, test } from 'vitest';
import { findInexactNumber, parseExactJson } from './exact-json.ts';

// 2^60 is a double, but is printed as 1152921504606847000.
test.each([
  '1800000000000000101',
  '[-9007199254740993]',
  '1800000000000000101.0',
  '1152921504606846976',
  '1e999',
])('refuses the JSON text %s, whose number JavaScript cannot round-trip exactly', (text) => {
  expect(() => parseExactJson(text)).toThrow(RangeError);
  expect(findInexactNumber(text)).toContain('send it as a string');
});

test('accepts whatever JSON.stringify writes', () => {
  const numbers = Array.from({ length: 400 }, (_, i) => (-1.37) ** i);
  expect(parseExactJson(JSON.stringify(numbers))).toEqual(numbers);
  expect(parseExactJson('[1000000000000000000000000, "1800000000000000101"]')).toEqual([
    1e24,
    '1800000000000000101',
  ]);
});
