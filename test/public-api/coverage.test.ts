import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import * as skein from '../../src/entry/index.ts';
import { FUNCTIONS, OPENERS } from './subjects.ts';

const functions = Object.entries(skein).filter(([, value]) => typeof value === 'function');
const isErrorClass = (value: unknown) =>
  (value as { prototype?: unknown }).prototype instanceof Error;

it('every public function has a valid call in subjects.ts, from which hostile ones are derived', () => {
  const names = functions.filter(([, value]) => !isErrorClass(value)).map(([name]) => name);
  expect(Object.keys({ ...FUNCTIONS, ...OPENERS }).toSorted()).toEqual(names.toSorted());
});

it('every public error class is in the guide to errors', () => {
  const guide = readFileSync(new URL('../../docs/reference/errors.md', import.meta.url), 'utf8');
  expect(
    functions.filter(([name, value]) => isErrorClass(value) && !guide.includes(`\`${name}\``)),
  ).toEqual([]);
});
