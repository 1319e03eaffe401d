import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { METRIC_HELP } from '../../src/core/protocol/metric-help.ts';
import { LIMITS, SCHEMAS } from '../../src/surfaces/shared/index.ts';
import { INTERNAL, REMOVED, SECTIONS } from '../../tools/reference/environment.ts';
import { generatedFiles } from '../../tools/reference/files.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const read = (path) => readFileSync(join(ROOT, path), 'utf8');

/** The distinct matches in the source files below a directory, tests aside. */
function matchesIn(directory, pattern) {
  const sources = globSync(`${directory}/**/*.ts`, { cwd: ROOT }).filter(
    (path) => !path.endsWith('.test.ts'),
  );
  return new Set(sources.flatMap((path) => read(path).match(pattern) ?? []));
}

test.each(Object.entries(generatedFiles()))('%s is up to date', (path, text) => {
  const content = path.endsWith('.json') ? JSON.parse : String; // the formatter lays out the JSON
  expect(content(read(path)), 'run: npm run generate').toEqual(content(text));
});

test('schema/ holds only generated files', () => {
  expect(readdirSync(join(ROOT, 'schema')).toSorted()).toEqual(
    [...Object.keys(SCHEMAS), 'http-api.d.ts'].toSorted(),
  );
});

test('every metric in the source has a help text', () => {
  const areas = new Set(Object.keys(METRIC_HELP).map((name) => name.split('_')[0]));
  const used = [...matchesIn('src', /(?<=['`]skein_)[a-z_]*[a-z](?=['`{])/g)].filter((name) =>
    areas.has(name.split('_')[0]),
  );
  expect(used.length).toBeGreaterThan(50);
  expect(used.filter((name) => !Object.hasOwn(METRIC_HELP, name))).toEqual([]);
});

test('the SKEIN_ variables in the source are exactly the documented, the internal and the removed ones', () => {
  // config.ts derives a variable from each.
  const limitFlags = Object.keys(LIMITS).filter((flag) => flag.startsWith('max-'));
  const used = new Set([
    ...matchesIn('src', /\bSKEIN_[A-Z0-9_]*[A-Z0-9]\b/g),
    ...limitFlags.map((flag) => `SKEIN_${flag.replaceAll('-', '_').toUpperCase()}`),
  ]);
  const documented = SECTIONS.flatMap(({ variables }) =>
    variables.flatMap(([names]) => names.split(' ')),
  );
  expect([...used].toSorted(), 'edit tools/reference/environment.ts').toEqual(
    [...documented.filter((name) => /^SKEIN_\w+$/.test(name)), ...INTERNAL, ...REMOVED].toSorted(),
  );
});

test('json-output.md names every document that a command prints', () => {
  const page = read('docs/reference/json-output.md');
  const names = ['src/surfaces/cli', 'src/surfaces/shared', 'src/operations'].flatMap(
    (directory) => [...matchesIn(directory, /(?<=\bskein\.)[a-z0-9-]+(?=\.v1\b)/g)],
  );
  expect(names).toContain('status');
  expect(names.filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
});
