import fc from 'fast-check';
import { expect, it } from 'vitest';
import { canonicalJson } from '../../../../../core/kernel/index.ts';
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

it("restores a handler's step results exactly, while storing a large string that they repeat only once", () => {
  const lookalike = { '$skein.shared.v1': [[0, 0, 2002, 0, 2002]], text: 'null' };
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom<unknown>(
        null,
        1,
        'null',
        A,
        B,
        LIST,
        lookalike,
        { ['k'.repeat(2000)]: 1 },
        'k'.repeat(2000),
      ),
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

it('stores a large array of small values once if two step results contain it', () => {
  expect(store([LIST, { list: LIST, n: 1 }])[1].value.text).toBe('{"list":null,"n":1}');
});

it('leaves a deduplicated step result unresolved if the earlier result that it references is missing or replaced', () => {
  const [first, second] = store([A, [A]]);
  for (const earlier of [[], [first, ended(`"${A}b"`)], [first, { is: 'due', at: 0 }]]) {
    const reader = new SharedValues();
    for (const entry of earlier) reader.restore(0, entry);
    expect(reader.restore(1, second)).toBe(second);
  }
  expect(isSharedResult(second.value)).toBe(true);
});

it('displays a step result with "[pruned]" only in place of values whose referenced result is missing', () => {
  const [, second, third] = store([A, B, { a: A, b: B, n: 1 }]);
  const reader = new SharedValues();
  reader.restore(1, second);
  expect(reader.restoreReadably(2, third)).toEqual(
    ended(JSON.stringify({ a: '[pruned]', b: B, n: 1 })),
  );
});

it('does not resolve signal data that looks like a reference, nor deduplicate against an earlier handler run', () => {
  const [first, second] = store([A, [A]]);
  const values = new SharedValues();
  values.restore(0, first);
  expect(values.restore(1, ended(second.value, 'signal'))).toEqual(ended(second.value, 'signal'));
  values.beginRun();
  expect(values.share(`"${A}"`)).toBe(`"${A}"`);
});

it('stores a step result in full in a new handler run, although the previous run stored it as a reference', () => {
  const values = new SharedValues();
  values.restore(0, ended(`"${A}"`));
  expect(isSharedResult(values.share(`["${A}"]`))).toBe(true);
  values.beginRun();
  expect(values.share(`["${A}"]`)).toBe(`["${A}"]`);
});
