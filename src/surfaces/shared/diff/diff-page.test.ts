import fc from 'fast-check';
import { expect, it } from 'vitest';
import { diffPage } from './diff-page.ts';

function allRows(lines) {
  const patch = `@@ -1 +1 @@\n${lines.join('\n')}\n`;
  const pages = [diffPage(patch)];
  while (pages.at(-1).next !== null) pages.push(diffPage(patch, pages.at(-1).next));
  return pages.flatMap(({ hunks }) => hunks.flatMap(({ rows }) => rows));
}
const many = (length, line) => Array.from({ length }, (_, n) => line(n));
const marked = ({ parts }) => parts.filter(({ differs }) => differs).map(({ text }) => text);

it.each([0, 3, 40])(
  'pairs a one-character edit of 1,000 lines across pages, with %i lines inserted among them',
  (inserted) => {
    const price = (mark, fee) =>
      many(1000, (n) => `${mark}export function price${n}(n) { return n * ${n}0 + ${fee}; }`);
    const rows = allRows([
      ...price('-', 1),
      ...price('+', 2).toSpliced(240, 0, ...many(inserted, () => '+// new')),
    ]);
    expect(
      rows
        .filter(({ before }) => before !== null)
        .map(({ before, after }) => [marked(before), after && marked(after)]),
    ).toEqual(many(1000, () => [['1'], ['2']]));
  },
);

it('marks each changed word, and not the words between them', () => {
  expect(
    marked(allRows(['-let total = price * 2;', '+const total = price * 3;'])[0].after),
  ).toEqual(['const', '3']);
});

it('has every line of any patch once, in order and with its number', () => {
  const block = fc.tuple(
    fc.constantFrom(' ', '-', '+'),
    fc.constantFrom(1, 7, 249, 500, 560),
    fc.constantFrom('a b ', 'x'),
  );
  const property = fc.property(fc.array(block, { maxLength: 6 }), (blocks) => {
    const lines = blocks.flatMap(([mark, count, text]) => many(count, (n) => `${mark}${text}${n}`));
    const rows = allRows(lines);
    for (const [side, other] of [
      ['before', '+'],
      ['after', '-'],
    ]) {
      expect(
        rows
          .flatMap((row) => row[side] ?? [])
          .map(({ number, parts }) => `${number} ${parts.map(({ text }) => text).join('')}`),
      ).toEqual(
        lines.filter((line) => line[0] !== other).map((line, n) => `${n + 1} ${line.slice(1)}`),
      );
    }
  });
  fc.assert(property, { numRuns: 40, seed: 1 });
});
