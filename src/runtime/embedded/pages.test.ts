import { expect, it } from 'vitest';
import { readAllPages, recordPages } from './pages.ts';

it.each([0, 1, 3, 4, 6])(
  'reads %i records in pages of three, the empty key included',
  async (length) => {
    const records = Array.from({ length }, (_, i) => ({ key: 'k'.repeat(i) }));
    let reads = 0;
    const read = async ({ after, limit }) => {
      reads += 1;
      return records.filter(({ key }) => after === undefined || key > after).slice(0, limit);
    };
    expect((await Array.fromAsync(recordPages(3, read))).flat()).toEqual(records);
    expect(reads).toBe(Math.floor(length / 3) + 1);
  },
);

it('keeps reading until a page is empty if the page size is unknown', async () => {
  const after = { start: ['a', 'b'], b: ['c'], c: ['d', 'e'], e: [] };
  expect(await readAllPages(async (last = 'start') => after[last])).toEqual([
    'a',
    'b',
    'c',
    'd',
    'e',
  ]);
});
