import fc from 'fast-check';
import { expect, it } from 'vitest';
import { canonicalJson } from '../../../../core/kernel/index.ts';
import { isSharedResult, SharedValues } from './shared-values.ts';

const [A, B] = ['a'.repeat(2000), String.raw`"]}\\",:\ `.repeat(200) + '\ud800😀\\'];
const LIST = Array.from({ length: 200 }, (_, n) => ({ n, tag: '{[' }));
const ended = (value, kind = 'step') => ({ is: 'ended', at: 0, kind, name: '', value }) as never;

/** The stored entries of steps with these results. */
function store(results) {
  const writer = new SharedValues();
  return results.map((result, index) => {
    const entry = JSON.parse(canonicalJson(ended(writer.share(JSON.stringify(result)))));
    writer.restore(index, entry);
    return entry;
  });
}

it('restores any results exactly, and stores each large string once', () => {
  const lookalike = { '$skein.shared.v1': [[0, 0, 2002, 0, 2002]], text: 'null' };
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom<unknown>(null, 1, 'null', A, B, LIST, lookalike, { ['k'.repeat(2000)]: 1 }, 'k'.repeat(2000)),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(fc.constantFrom('z', 'text', '"', '\\'), tie('value')),
    ),
  }));
  fc.assert(
    fc.property(fc.array(value, { maxLength: 6 }), (results) => {
      const [entries, reader] = [store(results), new SharedValues()];
      expect(entries.map((entry, index) => reader.restore(index, entry))).toEqual(
        results.map((one) => ended(JSON.stringify(one))),
      );
      const texts = entries.map(({ value: stored }) => stored.text ?? stored);
      for (const text of texts) expect(() => JSON.parse(text)).not.toThrow();
      expect(texts.filter((text) => text.includes(A)).length).toBeLessThanOrEqual(1);
    }),
    { seed: 1, numRuns: 100 },
  );
});

it('shares an array of small values as a whole', () => {
  expect(store([LIST, { list: LIST, n: 1 }])[1].value.text).toBe('{"list":null,"n":1}');
});

it('leaves a reference to a missing or replaced entry unresolved', () => {
  const [first, second] = store([A, [A]]);
  for (const earlier of [[], [first, ended(`"${A}b"`)], [first, { is: 'due', at: 0 }]]) {
    const reader = new SharedValues();
    for (const entry of earlier) reader.restore(0, entry);
    expect(reader.restore(1, second)).toBe(second);
  }
  expect(isSharedResult(second.value)).toBe(true);
});

it('marks only the values of missing entries for display', () => {
  const [, second, third] = store([A, B, { a: A, b: B, n: 1 }]);
  const reader = new SharedValues();
  reader.restore(1, second);
  expect(reader.restoreReadably(2, third)).toEqual(ended(JSON.stringify({ a: '[pruned]', b: B, n: 1 })));
});

it('does not mistake a signal for a reference, and never references an earlier run', () => {
  const [first, second] = store([A, [A]]);
  const values = new SharedValues();
  values.restore(0, first);
  expect(values.restore(1, ended(second.value, 'signal'))).toEqual(ended(second.value, 'signal'));
  values.beginRun();
  expect(values.share(`"${A}"`)).toBe(`"${A}"`);
});

it('stores a value whole in a new run, although the previous run has shared it', () => {
  const values = new SharedValues();
  values.restore(0, ended(`"${A}"`));
  expect(isSharedResult(values.share(`["${A}"]`))).toBe(true);
  values.beginRun();
  expect(values.share(`["${A}"]`)).toBe(`["${A}"]`);
});
