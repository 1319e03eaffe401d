import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { withoutLintIgnored } from './lint-ignores.ts';

const FILES = ['src/a.js', 'src/gen/b.js', 'pkg/x.js', 'pkg/gen/y.js'];

function repository(files: Readonly<Record<string, string>>): string {
  const top = temporaryDirectory('linted');
  for (const [path, text] of Object.entries({
    ...Object.fromEntries(FILES.map((each) => [each, ''])),
    ...files,
  })) {
    mkdirSync(dirname(join(top, path)), { recursive: true });
    writeFileSync(join(top, path), text);
  }
  return top;
}

describe('skipping files that a linter ignores', () => {
  it.each([
    [
      'oxlint',
      { '.oxlintrc.json': '{ /* ours */ "ignorePatterns": ["**/gen/**", "!pkg/gen/y.js",] }' },
      ['src/a.js', 'pkg/x.js', 'pkg/gen/y.js'],
    ],
    [
      'Biome 2',
      { 'biome.json': '{ "files": { "includes": ["**", "!**/gen"] } }' },
      ['src/a.js', 'pkg/x.js'],
    ],
    [
      'Biome 1',
      { 'biome.jsonc': '{ "files": { "ignore": ["src"] } } // all' },
      ['pkg/x.js', 'pkg/gen/y.js'],
    ],
    [
      'an .eslintignore',
      { '.eslintignore': '# ours\n/src/gen\n' },
      ['src/a.js', 'pkg/x.js', 'pkg/gen/y.js'],
    ],
    ['nobody', {}, FILES],
    ['settings that cannot be read', { '.oxlintrc.json': '{', 'biome.json': '[]' }, FILES],
  ])('handles %s', async (_, files, left) => {
    expect(await withoutLintIgnored(repository(files), '', FILES)).toEqual(left);
  });

  it("applies a package's settings to that package only", async () => {
    const top = repository({ 'pkg/.oxlintrc.json': '{ "ignorePatterns": ["gen"] }' });
    expect(await withoutLintIgnored(top, 'pkg', FILES)).toEqual([
      'src/a.js',
      'src/gen/b.js',
      'pkg/x.js',
    ]);
  });

  it('asks ESLint which files it ignores', async () => {
    const top = repository({
      'eslint.config.mjs': "export default [{ ignores: ['**/gen/'] }];",
      'package.json': '{}',
    });
    symlinkSync(
      resolve(import.meta.dirname, '../../../../../node_modules'),
      join(top, 'node_modules'),
    );
    expect(await withoutLintIgnored(top, '', FILES)).toEqual(['src/a.js', 'pkg/x.js']);
  });
});
