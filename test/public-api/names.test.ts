import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { addNames, NAMES_FILE, readNames } from '../../tools/public-names/list.ts';
import { offeredNames } from '../../tools/public-names/offered.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const listed = new Set(readNames(NAMES_FILE));
const offered = new Set(await offeredNames());

it('offers every listed export, command, flag and route', () => {
  expect([...listed.difference(offered)], `restore these names of ${NAMES_FILE}, and deprecate them instead`).toEqual([]);
});

it('lists every export, command, flag and route (npm run generate)', () => {
  expect([...offered.difference(listed)]).toEqual([]);
});

it('keeps a name that is gone when the list is regenerated', () => {
  const directory = temporaryDirectory('names');
  const file = join(directory, 'names.txt');
  writeFileSync(file, 'flag run --gone\nflag run --kept\n');

  addNames(file, ['flag run --kept', 'flag run --added']);

  expect(readNames(file)).toEqual(['flag run --added', 'flag run --gone', 'flag run --kept']);
});
