import { expect, it } from 'vitest';
import { speller, withRenames } from './respelled-paths.ts';

const COMPOSED = 'caf\u00E9.txt';
const DECOMPOSED = COMPOSED.normalize('NFD');

function changes({ tracked, onDisk, listing = [], keepsForm = true }) {
  const list = (folder) =>
    onDisk
      .filter((path) => path.startsWith(folder))
      .map((path) => path.slice(folder.length).split('/')[0]);
  return withRenames(listing, tracked, speller(list, tracked, keepsForm));
}

it.each([
  [
    'the case of an edited file',
    { tracked: ['a.js'], onDisk: ['A.js'], listing: ['C a.js'] },
    ['R a.js', '? A.js'],
  ],
  ['the case of a folder', { tracked: ['ui/a', 'b'], onDisk: ['UI/a', 'b'] }, ['R ui/a', '? UI/a']],
  [
    'the Unicode form',
    { tracked: [DECOMPOSED], onDisk: [COMPOSED] },
    [`R ${DECOMPOSED}`, `? ${COMPOSED}`],
  ],
  [
    'the case, on a disk that decomposes',
    { tracked: [COMPOSED], onDisk: [DECOMPOSED.replace('c', 'C')], keepsForm: false },
    [`R ${COMPOSED}`, `? ${COMPOSED.replace('c', 'C')}`],
  ],
])('finds a rename of %s', (_, disk, listing) => {
  expect(changes(disk)).toEqual(listing);
});

it.each([
  [
    'a disk that decomposes every name',
    { tracked: [COMPOSED], onDisk: [DECOMPOSED], keepsForm: false },
  ],
  [
    'two tracked folders that the disk joins',
    { tracked: ['Docs/a', 'docs/b'], onDisk: ['Docs/a', 'Docs/b'] },
  ],
  [
    'two tracked files of which the disk holds one',
    { tracked: ['README', 'readme'], onDisk: ['readme'], listing: ['C README'] },
  ],
])('takes %s for no change', (_, disk) => {
  expect(changes(disk)).toEqual([]);
});
