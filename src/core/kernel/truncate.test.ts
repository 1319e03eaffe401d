import { describe, expect, it } from 'vitest';
import { truncate, truncateAfter } from './truncate.ts';

describe('truncate', () => {
  it.each([
    ['leaves a text that fits', 'abcde', '…', 'abcde'],
    ['counts the marker towards the limit', 'abcdef', '...', 'ab...'],
    ['cuts without a marker', 'abcdef', '', 'abcde'],
    ['does not split a surrogate pair', 'abc😀ef', '…', 'abc…'],
    ['returns only a marker that exceeds the limit', 'abcdefghij', '[omitted]', '[omitted]'],
  ])('%s', (_, text, marker, expected) => {
    expect(truncate(text, 5, marker)).toBe(expected);
  });
});

describe('truncateAfter', () => {
  it.each([
    ['leaves a text that fits', 'abcde', 'abcde'],
    ['adds the marker to the kept text', 'abcdef', 'abcde…'],
    ['does not split a surrogate pair', 'abcd😀f', 'abcd…'],
  ])('%s', (_, text, expected) => {
    expect(truncateAfter(text, 5)).toBe(expected);
  });
});
