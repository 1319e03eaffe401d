import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InvariantError } from './assert.ts';
import { assertCanonical, canonicalJson } from './canonical.ts';

const json = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(null, true, false),
    fc.maxSafeInteger(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.string({ unit: 'binary' }),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(fc.string({ unit: 'binary', maxLength: 4 }), tie('value'), { maxKeys: 4 }),
  ),
})).value;

/** The same value with every object's keys written in the opposite order. */
function reversed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(reversed);
  if (value === null || typeof value !== 'object') return value;
  const entries = Object.entries(value).toReversed();
  return Object.fromEntries(entries.map(([key, each]) => [key, reversed(each)]));
}

describe('canonical JSON', () => {
  it('is the same text in whatever order the keys were written', () => {
    fc.assert(
      fc.property(json, (value) => canonicalJson(reversed(value)) === canonicalJson(value)),
    );
  });

  it('escapes special characters in a long string exactly as JSON.stringify does', () => {
    for (const char of [
      'a',
      '"',
      '\\',
      '\0',
      '\n',
      '\u001f',
      '\u007f',
      'ä',
      '\u2028',
      '\uffff',
      '😀',
      '\ud83d',
      '\ude00',
    ]) {
      expect(canonicalJson('x'.repeat(2000) + char)).toBe(JSON.stringify('x'.repeat(2000) + char));
    }
  });

  it('is JSON that reads back as the same value', () => {
    fc.assert(
      fc.property(json, (value) => {
        const text = canonicalJson(value);
        expect(JSON.parse(text)).toEqual(JSON.parse(JSON.stringify(value)));
        expect(canonicalJson(JSON.parse(text))).toBe(text);
      }),
    );
  });

  it('sorts by code units and leaves out fields that are undefined', () => {
    expect(canonicalJson({ b: 1, a: [true, null], é: 'x', B: undefined, _: -0 })).toBe(
      '{"_":0,"a":[true,null],"b":1,"é":"x"}',
    );
  });

  it('writes numbers as ECMAScript does, which RFC 8785 requires', () => {
    const numbers = [
      -0,
      19.99,
      0.1 + 0.2,
      2 ** 53,
      1e20,
      1e21,
      1e-6,
      1e-7,
      Number.MIN_VALUE,
      -Number.MAX_VALUE,
    ];
    expect(canonicalJson(numbers)).toBe(
      '[0,19.99,0.30000000000000004,9007199254740992,100000000000000000000,1e+21,0.000001,1e-7,5e-324,-1.7976931348623157e+308]',
    );
  });

  it('sorts keys by UTF-16 code units, not by code points or as numbers, and escapes only what it must', () => {
    expect(
      canonicalJson({ '\uff01': 1, '😀': 2, 10: 3, 9: 4, '': '\u001f\n"\\/\u007f€\ud800' }),
    ).toBe('{"":"\\u001f\\n\\"\\\\/\u007f€\\ud800","10":3,"9":4,"😀":2,"\uff01":1}');
  });

  it.each([
    ['infinity', Infinity],
    ['not a number', Number.NaN],
    ['undefined', undefined],
    ['undefined in an array', [undefined]],
    ['a hole in an array', Array.from({ length: 3 }).fill(1, 1, 2)],
    ['a function', () => 1],
    ['a symbol', Symbol('x')],
    ['a big integer', 1n],
    ['a date, which would become {}', new Date(0)],
    ['a map, which would become {}', new Map([[1, 2]])],
    ['bytes, which would become an object of indices', new Uint8Array(2)],
  ])('refuses %s', (_name, value) => {
    expect(() => canonicalJson(value)).toThrow(InvariantError);
    expect(() => canonicalJson({ nested: [value] })).toThrow(InvariantError);
    expect(() => assertCanonical(value)).toThrow(InvariantError);
    expect(() => assertCanonical({ nested: [value] })).toThrow(InvariantError);
  });

  it('refuses a cycle and a depth above 512', () => {
    const cycle: Record<string, unknown> = {};
    cycle.self = cycle;
    expect(() => canonicalJson(cycle)).toThrow('depth of 512');
    const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)]);
    expect(canonicalJson(nested(512))).toContain('[1]');
    expect(() => canonicalJson(nested(513))).toThrow('depth of 512');
    expect(() => assertCanonical(nested(512))).not.toThrow();
    expect(() => assertCanonical(nested(513))).toThrow('depth of 512');
    expect(() => assertCanonical(cycle)).toThrow('depth of 512');
  });
});
