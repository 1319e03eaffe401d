import { expect, it } from 'vitest';
import { comparePictures } from './compare-pictures.ts';

const image = (sha256) => ({ sha256, bytes: 1 });
const verdict = (images, leftOut = []) => ({
  check: 'e2e',
  pictures: {
    kept: Object.entries(images).map(([path, content]) => ({ path, image: image(content) })),
    leftOut: leftOut.map((path) => ({ path, why: '' })),
    leftOutTotal: leftOut.length,
  },
});
const rows = ({ changed }) =>
  changed.map(({ path, before, after }) => [path, before?.sha256, after?.sha256]);

it('finds changed, new and removed pictures, and counts the others', () => {
  const after = [verdict({ same: 'a', edited: 'b2', added: 'c' })];
  const found = comparePictures({
    base: [verdict({ same: 'a', edited: 'b', gone: 'd' })],
    tests: { before: [], after },
  });
  expect(rows(found)).toEqual([
    ['edited', 'b', 'b2'],
    ['added', undefined, 'c'],
    ['gone', 'd', undefined],
  ]);
  expect(found.unchanged).toBe(1);
});

it('does not call a picture removed that was only left out', () => {
  const found = comparePictures({
    base: [verdict({ big: 'a' })],
    tests: { before: [], after: [verdict({}, ['big'])] },
  });
  expect(found.changed).toEqual([]);
});

it("pairs Playwright's screenshot of a failing test with that of the passing test", () => {
  const tests = {
    before: [verdict({ 'r/test-failed-1.png': 'a' })],
    after: [verdict({ 'r/test-finished-1.png': 'b' })],
  };
  expect(comparePictures({ base: [], tests }).changed).toMatchObject([
    { before: image('a'), isFromNewTests: true },
  ]);
});
