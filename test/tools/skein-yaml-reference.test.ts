/** The reference page of `skein.yaml` has every key of the schema, at any depth. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SkeinFile } from '../../src/features/runs/config/index.ts';

const PAGE = readFileSync(new URL('../../docs/reference/skein-yaml.md', import.meta.url), 'utf8');

/** Lists, variants and names that the user chooses add nothing to a path. */
function keyPaths(schema, parent: string[] = []): string[][] {
  const unnamed = [
    schema.items,
    ...(schema.anyOf ?? []),
    ...Object.values(schema.patternProperties ?? {}),
  ];
  return [
    ...Object.entries(schema.properties ?? {}).flatMap(([key, value]) => [
      [...parent, key],
      ...keyPaths(value, [...parent, key]),
    ]),
    ...unnamed.flatMap((each) => (each === undefined ? [] : keyPaths(each, parent))),
  ];
}

function isDocumented(path: string[]): boolean {
  const [heading, key] =
    path.length === 1 ? ['Top-level keys', path[0]] : [path[0], path.slice(1).join('.')];
  const section = PAGE.split('\n## ').find((each) => each.startsWith(`${heading}\n`)) ?? '';
  const items = [...section.matchAll(/^- `([^`]+)` \((.+?)\): (.+)$/gm)].filter(
    ([, name]) => name === key,
  );
  const hasDefault = ([, , type, text]) =>
    text.includes(' Default: ') || /^(?:list|mapping)|, required$/.test(type);
  return items.length > 0 && items.every(hasDefault);
}

test('every key of skein.yaml is in its section, with a type, a description and a default', () => {
  const paths = keyPaths(SkeinFile);
  expect(paths.map((path) => path.join('.'))).toEqual(
    expect.arrayContaining([
      'checks.junit',
      'agents.context.cache',
      'prices.input',
      'limits.each.cost',
    ]),
  );
  expect(paths.filter((path) => !isDocumented(path))).toEqual([]);
});
