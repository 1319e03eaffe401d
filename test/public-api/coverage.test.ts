import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import * as deprecated from '../../src/compat/deprecated/index.ts';
import * as skein from '../../src/entry/index.ts';
import { FUNCTIONS, OMITTED, OPENERS } from './subjects.ts';

const functions = Object.entries(skein).filter(([name, value]) => typeof value === 'function' && !(name in deprecated));
const isErrorClass = (value: unknown) => (value as { prototype?: unknown }).prototype instanceof Error;

it('every public function has a valid call in subjects.ts, from which hostile ones are derived', () => {
  const names = functions.filter(([, value]) => !isErrorClass(value)).map(([name]) => name);
  expect(Object.keys({ ...FUNCTIONS, ...OPENERS }).toSorted()).toEqual(names.toSorted());
  expect(Object.keys(OMITTED).filter((name) => !(name in deprecated))).toEqual([]);
});

it('every public error class is in the guide to errors', () => {
  const guide = readFileSync(new URL('../../docs/reference/errors.md', import.meta.url), 'utf8');
  expect(functions.filter(([name, value]) => isErrorClass(value) && !guide.includes(`\`${name}\``))).toEqual([]);
});
