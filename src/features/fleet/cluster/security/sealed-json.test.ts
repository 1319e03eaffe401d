import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fieldSealer, openSealed } from './sealed-json.ts';

const seal = fieldSealer(['card'], (text) => Buffer.from(text).toString('base64'));
const open = (json) => openSealed(json, (base64) => Buffer.from(base64, 'base64').toString());

const aText = fc.oneof(
  fc.string(),
  fc.constantFrom('card', '"card":', 'sealed.2.AAAA', 'x"sealed.2.AAAA', '\\', '"', '}', '\ud800'),
);
const { value: aValue } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.oneof(aText, fc.integer(), fc.constant(null)),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(aText, tie('value'), { maxKeys: 3 }),
    tie('value').map((other) => ({ other, card: [other, 'SECRET-VALUE'] })),
    fc
      .tuple(tie('value'), fc.constantFrom(0, 2))
      .map(([inner, indent]) => JSON.stringify(inner, null, indent)),
  ),
}));

describe('encrypting selected fields of JSON text', () => {
  it('hides every copy of a field, yields valid JSON, and decrypts to the original text', () => {
    const holds = fc.property(aValue, (value) => {
      const json = JSON.stringify(value);
      const sealed = seal(json);
      expect(sealed).not.toContain('SECRET-VALUE');
      JSON.parse(sealed);
      expect(open(sealed)).toBe(json);
    });
    fc.assert(holds, { seed: 1, numRuns: 1000 });
  });

  it('leaves the other fields readable, also in JSON inside a string', () => {
    const envelope = JSON.stringify({ data: { card: 4000, cents: 12 } });
    expect(JSON.parse(JSON.parse(seal(JSON.stringify(envelope))))).toEqual({
      data: { card: 'sealed.2.NDAwMA==', cents: 12 },
    });
  });

  it('encrypts the whole text at once if encrypting thousands of fields would inflate it', () => {
    const json = JSON.stringify(Array.from({ length: 20_000 }, () => ({ card: 1 })));
    expect(seal(json).length).toBeLessThan(1.4 * json.length);
    expect(open(seal(json))).toBe(json);
  });
});
