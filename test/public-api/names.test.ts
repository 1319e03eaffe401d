import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { addNames, NAMES_FILE, readNames } from '../../tools/public-names/list.ts';
import { offeredNames } from '../../tools/public-names/offered.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const listed = new Set(readNames(NAMES_FILE));
const offered = new Set(await offeredNames());

it('the package still offers every export, command, flag and route in the list of public names', () => {
  expect([...listed.difference(offered)], `restore these names of ${NAMES_FILE}, and deprecate them instead`).toEqual([]);
});

it('the list of public names has every current export, command, flag and route (npm run generate)', () => {
  expect([...offered.difference(listed)]).toEqual([]);
});

it('regenerating the list of public names keeps a name that the code no longer offers', () => {
  const directory = temporaryDirectory('names');
  const file = join(directory, 'names.txt');
  writeFileSync(file, 'flag run --gone\nflag run --kept\n');

  addNames(file, ['flag run --kept', 'flag run --added']);

  expect(readNames(file)).toEqual(['flag run --added', 'flag run --gone', 'flag run --kept']);
});
