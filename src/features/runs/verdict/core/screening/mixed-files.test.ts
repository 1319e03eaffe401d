import { expect, it } from 'vitest';
import { mixerForPath } from './mixed-files.ts';

const mix = (path: string, code: string, other: string): string =>
  mixerForPath(path, true)!.mix(code, other);

it('restoring the previous test setup in package.json takes the old scripts and keeps the new dependencies', () => {
  const manifest = (test: string, sum: string) =>
    JSON.stringify({ scripts: { test }, dependencies: { sum } });
  expect(mix('package.json', manifest('new', '2'), manifest('old', '1'))).toBe(
    `${manifest('old', '2')}\n`,
  );
  expect(mix('package.json', '{', manifest('old', '1'))).toBe('{');
});

it('restoring the previous test setup in pyproject.toml takes the old tool settings and keeps the new dependencies', () => {
  const file = (needs: string, options: string) =>
    `[project]\ndependencies = ["${needs}"]\n\n[tool.pytest.ini_options]\naddopts = "${options}"\n`;
  expect(mix('pyproject.toml', file('b', '-k no'), file('a', ''))).toBe(file('b', ''));
});

it('restores the previous inline tests of a Rust file and keeps the new code, despite brackets in strings and comments', () => {
  const file = (code: string, test: string) =>
    `//! Sums.\n#![no_std]\nfn f<'a>(x: &'a str) { ${code} }\nmod inner {\n  /// Checks.\n  #[cfg(all(unix, test))]\n  mod tests { /* } /* } */ */ fn t() { ('}', r#"}"#, "\\"}", ${test}); } }\n}\n#[cfg(not(test))]\nfn g() { ${code} }\n`;
  expect(mix('lib.rs', file('new', 'weak'), file('old', 'strong'))).toBe(file('new', 'strong'));
  expect(mix('lib.rs', file('new', 'same'), file('old', 'same'))).toBe(file('new', 'same'));
  expect(mix('lib.rs', 'fn f() {}\n#[test]\nfn added() {}\n', 'fn f() {}\n')).toBe('fn f() {}\n');
});

it('restores a previous Rust doctest under a name that still matches a test filter for its function', () => {
  const file = (value: number) =>
    `/// \`\`\`\n/// assert_eq!(two(), ${value});\n/// \`\`\`\npub fn two() -> u8 { ${value} }\n`;
  expect(mix('lib.rs', file(4), file(2))).toMatch(/two\(\), 2[^]*struct \w+two;/);
});

it('restores the previous in-source Vitest block of a file and keeps the new code', () => {
  const file = (code: string, test: string) =>
    `export const a = ${code};\n\nif (import.meta.vitest) {\n  ${test}\n}\n`;
  expect(mix('a.ts', file('2', 'weak'), file('1', 'strong'))).toBe(file('2', 'strong'));
});
