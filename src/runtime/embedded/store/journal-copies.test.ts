import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { withCopies, withoutCopies } from './journal-copies.ts';
import { packWrites } from './packing.ts';

const random = (seed) => createHash('shake256', { outputLength: 4500 }).update(seed).digest('base64');
const [A, B] = [random('a'), random('b')];
const pack = (values) => packWrites(values.map((value, n) => ({ room: 'flow', table: 't', key: `${n}`, version: 1, value })));

it('restores the writes of any row byte for byte', () => {
  const part = fc.tuple(fc.constantFrom(A, B, 'x'.repeat(9000), 'é😀'.repeat(1500), '"'), fc.nat(2), fc.nat(3000));
  const text = fc.array(part, { maxLength: 4 }).map((all) => all.map(([one, n, cut]) => one.slice(n === 0 ? cut : 0)).join(''));
  fc.assert(
    fc.property(text, fc.array(fc.option(text), { maxLength: 4 }), (inputText, values) => {
      const [inputs, writes] = [Buffer.from(inputText), pack(values)];
      const stored = withoutCopies(inputs, writes);
      return stored.length <= writes.length && Buffer.compare(withCopies(inputs, stored), writes) === 0;
    }),
    { seed: 1, numRuns: 150 },
  );
});

it('keeps no payload of the inputs, in whichever order, and returns a damaged column as it is', () => {
  const inputs = Buffer.from(JSON.stringify([A, B]));
  const stored = withoutCopies(inputs, pack([B, A, { B, A }].map((value) => JSON.stringify({ value }))));
  expect(stored.length).toBeLessThan(250);
  expect(withCopies(inputs.subarray(0, 100), stored)).toBe(stored);
  expect(withCopies(inputs, stored.subarray(0, 20))).toEqual(stored.subarray(0, 20));
});
