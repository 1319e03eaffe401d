/**
 * Handles files that contain both product code and what tests it: manifests with scripts and tool
 * settings, and source files with inline tests. To run old tests against new code, or the reverse,
 * it combines the code of one version with the tests of another. It works on text alone and never
 * throws.
 */
import { parseJsonObject } from '../../../../../core/kernel/parse-json.ts';
import { baseName } from './file-roles.ts';
import { withRustTests } from './rust-tests.ts';

/** Combines two versions of one kind of file. */
export interface Mixer {
  /**
   * What the file has besides code: `settings` for scripts and tool settings in a manifest, or
   * `tests` for inline tests.
   */
  readonly holds: 'settings' | 'tests';
  /**
   * `code` and `other` are the texts of two versions of the file. Returns `code` with its tests or
   * settings replaced by those of `other`, or unchanged if they are the same.
   */
  mix(code: string, other: string): string;
}

/**
 * Returns the mixer for a file, or null if the file cannot contain tests. `namesTests` is true if
 * the test runner's output names this file, as it does for inline tests.
 */
export function mixerForPath(path: string, namesTests: boolean): Mixer | null {
  const name = baseName(path);
  if (name === 'package.json' || name === 'composer.json') {
    return { holds: 'settings', mix: withJsonSettings };
  }
  if (/^(?:pyproject\.toml|setup\.cfg|Cargo\.toml)$/.test(name)) {
    return { holds: 'settings', mix: withSections };
  }
  if (name.endsWith('.rs')) return { holds: 'tests', mix: withRustTests };
  if (namesTests && name.endsWith('.py')) return { holds: 'tests', mix: withDoctests };
  if (/\.[cm]?[jt]sx?$/.test(name)) return { holds: 'tests', mix: withVitestBlock };
  return null;
}

const JSON_SETTINGS: readonly string[] =
  'scripts wireit jest ava mocha tap c8 nyc tsd tstyche eslintConfig eslintIgnore prettier standard xo stylelint knip'.split(
    ' ',
  );

function withJsonSettings(code: string, other: string): string {
  const ours = parseJsonObject(code.replace(/^\uFEFF/, ''));
  const theirs = parseJsonObject(other.replace(/^\uFEFF/, ''));
  if (ours === null || theirs === null) return code;
  if (JSON_SETTINGS.every((key) => JSON.stringify(ours[key]) === JSON.stringify(theirs[key]))) {
    return code;
  }
  for (const key of JSON_SETTINGS) ours[key] = theirs[key];
  if (JSON.stringify(ours) === JSON.stringify(theirs)) return other;
  return `${JSON.stringify(ours, null, /^[ \t]+/m.exec(code)?.[0] ?? '')}\n`;
}

const SETTINGS_SECTION =
  /^\[\[?(?:tool[.:](?:pytest|mypy|ruff|coverage|pyright|black|isort|pylint|flake8|tox|poe|pdm\.scripts|hatch\.envs)|flake8|mypy|coverage|isort|pycodestyle|tox|testenv|test(?=\]\])|(?:workspace\.)?lints|profile\.(?:test|dev))\b/;

/**
 * Replaces the sections of a TOML or INI file that `SETTINGS_SECTION` matches with those of
 * `other`.
 */
function withSections(code: string, other: string): string {
  // Returns the settings sections of the text if `settings` is true, and otherwise all other
  // sections.
  const selectSections = (text: string, settings: boolean): string =>
    text
      .split(/^(?=\[\[?[\w"'][^\n,=]*\]\s*(?:#.*)?$)/m)
      .filter((section) => SETTINGS_SECTION.test(section) === settings)
      .map((section) => `${section.trimEnd()}\n`)
      .join('\n');
  const settings = selectSections(other, true);
  if (settings === selectSections(code, true)) return code;
  const rest = selectSections(code, false);
  return rest === selectSections(other, false) ? other : `${rest}\n${settings}`;
}

/**
 * Appends the Python doctests that only `other` has. They become entries of the module's `__test__`
 * dictionary, which doctest runs with the module's names in scope.
 */
function withDoctests(code: string, other: string): string {
  const changed = (other.match(/[rRuU]?("""|''')[^]*?\1/g) ?? []).filter(
    (text) => text.includes('>>> ') && !code.includes(text),
  );
  if (changed.length === 0) return code;
  const entries = changed.map((text, at) => `"other_version_${at + 1}": ${text}`);
  return `${code}\n__test__ = {**globals().get("__test__", {}), ${entries.join(', ')}}\n`;
}

/**
 * Matches a top-level `if (import.meta.vitest) { ... }` block, up to the next unindented closing
 * brace.
 */
const VITEST_BLOCK = /^if \(import\.meta\.vitest\) \{[^]*?^\}/gm;

function withVitestBlock(code: string, other: string): string {
  const [ours, theirs] = [code, other].map((text) => text.match(VITEST_BLOCK)?.join('\n') ?? '');
  return ours === theirs ? code : `${code.replaceAll(VITEST_BLOCK, '').trimEnd()}\n\n${theirs}\n`;
}
