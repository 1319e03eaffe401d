import { expect, it } from 'vitest';
import { droppedObjects, schemaDifferences } from './schema-differences.ts';

const base = ['items\ttable', 'items\tcolumn title'];
const fresh = [...base, 'items\tcolumn price'];

it('names what an upgrade lacks, and what only it has', () => {
  expect(
    schemaDifferences({ base, copy: base, fresh, upgraded: [...base, 'items\tcolumn cost'] }),
  ).toEqual([
    'only a new database has items: column price',
    'only the upgraded database has items: column cost',
  ]);
});

it("ignores what the base's later steps created, even if the migration alters it", () => {
  const copy = [...base, 'items\tindex of a test', 'tenant.items\ttable'];
  expect(
    schemaDifferences({
      base,
      copy,
      fresh,
      upgraded: [...copy, ...fresh, 'tenant.items\tcolumn price'],
    }),
  ).toEqual([]);
});

it("names the objects that the base's later steps dropped", () => {
  expect(droppedObjects({ base: [...base, 'applied\ttable'], copy: ['applied\ttable'] })).toEqual([
    'items',
  ]);
});
