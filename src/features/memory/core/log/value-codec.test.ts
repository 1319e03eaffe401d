import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteReader, ByteWriter } from './byte-codec.ts';
import { readValue, skipValue, type Value, valueProblem, writeValue } from './value-codec.ts';

const written = (value: Value): Uint8Array => {
  const to = new ByteWriter();
  writeValue(to, value);
  return to.toBytes();
};

const values = fc.letrec<{ value: Value }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constant(null),
    fc.boolean(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.maxSafeInteger(),
    fc.integer({ min: -100_000, max: 100_000 }).map((each) => each / 1000),
    fc.string({ unit: 'grapheme', maxLength: 200 }),
    fc.uint8Array({ maxLength: 20 }),
    fc.array(tie('value'), { maxLength: 4 }),
  ),
})).value;

describe('the value codec', () => {
  it('round-trips a value, and skips it by the same length', () => {
    fc.assert(
      fc.property(values, (value) => {
        const bytes = written(value);
        const [read, skipped] = [new ByteReader(bytes), new ByteReader(bytes)];
        expect(readValue(read)).toEqual(value);
        skipValue(skipped);
        expect(read.at).toEqual(bytes.length);
        expect(skipped.at).toEqual(bytes.length);
        expect(skipped.failed).toBe(false);
        expect(written(readValue(new ByteReader(bytes)))).toEqual(bytes);
      }),
      { seed: 7, numRuns: 500 },
    );
  });

  it('decodes or rejects arbitrary bytes without throwing', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        const from = new ByteReader(bytes);
        skipValue(from);
        if (!from.failed) expect(() => readValue(new ByteReader(bytes))).not.toThrow();
      }),
      { seed: 8, numRuns: 2000 },
    );
  });

  it('encodes short decimals, short strings and integers compactly', () => {
    expect(
      [0.87, 'twelve chars', 1_800_000_000_000, null].map((each) => written(each).length),
    ).toEqual([4, 13, 7, 1]);
  });

  it('explains why a value cannot be encoded', () => {
    expect(
      [NaN, Infinity, {}, undefined, [[[[[[[[[1]]]]]]]]]].map((each) => valueProblem(each)),
    ).toEqual([
      'NaN is not a finite number',
      'Infinity is not a finite number',
      'a value of type object cannot be stored',
      'a value of type undefined cannot be stored',
      'lists may be nested at most 8 deep',
    ]);
  });
});
