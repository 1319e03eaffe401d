import { globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';

test('only tables.ts imports the raw Effects interface, so that no other flow code can write to an undeclared table', () => {
  const importsEffects = /\b(?:Cold)?Effects\b[^}]*\} from '[./]*core\/ports\//;
  const files = globSync(join(import.meta.dirname, '**/*.ts')).filter(
    (file) => !file.endsWith('.test.ts'),
  );
  const importers = files.filter((file) => importsEffects.test(readFileSync(file, 'utf8')));
  expect(importers.map((file) => basename(file))).toEqual(['tables.ts']);
});
