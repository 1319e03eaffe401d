/**
 * Recognises lint suppressions and test skips, together called "marks", in single lines of source.
 * If a change adds a mark, screening holds the change for review.
 */
import { isDocument, isTestData, isTestFile } from './file-roles.ts';
import type { Span } from './source-tokens.ts';
import { runsTool, type ToolWords } from './tool-config.ts';

/** `start` and `end` are offsets in the line. */
export interface FoundMark extends Span {
  readonly name: string;
  /**
   * The mark's name and the rest of its line. If a change removes and adds marks with the same key,
   * the mark was only moved.
   */
  readonly key: string;
  /** True if the line has another mark of this name. */
  readonly isRepeated: boolean;
}

/** Only this many characters of a line are read. Longer lines are assumed to be generated. */
export const LINE_MAX = 16_384;
/** Sample code, which is neither shipped nor tested and often breaks lint rules on purpose. */
const SAMPLES = /^(bench(marks?|es)?|examples?|docs?)\//;
/**
 * Matches a suppression that disables a tool, or a group of its rules, for a whole file. It counts
 * even if the checks do not run the tool, because CI or an editor may.
 */
const FILE_WIDE = new RegExp(
  [
    String.raw`^\s{0,8}(//|/\*{1,2})\s{0,4}(@ts-nocheck|@noflow|biome-ignore-all|deno-lint-ignore-file|lint:file-ignore)\b`,
    String.raw`^(//|/\*)\s{0,4}((es|ox)lint-|tslint:)disable\s{0,4}(\*/|--|$)`,
    String.raw`^#\s{0,4}((flake8|ruff):\s{0,4}noqa\s{0,4}$|type:\s{0,4}ignore|mypy:\s{0,4}ignore-errors|pylint:\s{0,4}(skip-file|disable=all))`,
    String.raw`^//\s{0,2}nolint(:all\b|\s{0,4}(//|$))`,
    String.raw`^#!\[allow\(.{0,200}(?<![\w:])(warnings|unused|dead_code|clippy::all)\b`,
    String.raw`^@file:Suppress|^@SuppressWarnings\(\{?"all"`,
  ].join('|'),
);

type Line = { readonly path: string; readonly text: string };

/**
 * Returns the suppressions in a line. One counts only if it covers a whole file, or if the checks
 * run the tool that it silences. `words` are the words in the check commands, which show what tools
 * run.
 */
export function suppressionsIn(line: Line, words: ToolWords): FoundMark[] {
  const text = searchedText(line);
  if (text === null || SAMPLES.test(line.path)) return [];

  // A suppression counts even inside a string: several linters look for it anywhere in the line.
  return suppressions.flatMap(({ name, tool, pattern }) => {
    // In a test, `@ts-expect-error` is an assertion: it fails when the next line compiles.
    if (name === '@ts-expect-error' && isTestFile(line.path)) return [];
    const match = text.matchAll(pattern).next().value;
    return match && (runsTool(words, tool) || FILE_WIDE.test(text)) ? toMark(name, match) : [];
  });
}

/**
 * Returns the skips in a line, at most one per name. `isText` tells whether a part of the line is
 * only text in a string.
 */
export function skipsIn(line: Line, isText: (match: Span) => boolean): FoundMark[] {
  const text = searchedText(line);
  if (text === null) return [];

  const found = new Map<string, FoundMark>();
  for (const { name, pattern, testsOnly } of skips) {
    if (testsOnly === true && !isTestFile(line.path)) continue;
    let quoted = 0;
    for (const match of text.matchAll(pattern)) {
      const span = { start: match.index, end: match.index + match[0].length };
      if (quoted++ < QUOTED_MAX && isText(span)) continue;
      const first = found.get(name);
      if (first === undefined) {
        found.set(name, toMark(name, match));
      } else if (span.start >= first.end || span.end <= first.start) {
        found.set(name, { ...first, isRepeated: true });
      }
    }
  }
  return [...found.values()];
}

/**
 * The most matches per line that may be dismissed for being inside a string. Any further match
 * counts as a real skip.
 */
const QUOTED_MAX = 32;

/** Returns null if the line can have no mark. */
function searchedText({ path, text }: Line): string | null {
  const searched = text.slice(0, LINE_MAX);
  return anyMark.test(searched) && !isDocument(path) && !isTestData(path) ? searched : null;
}

function toMark(name: string, { 0: matched, index, input }: RegExpExecArray): FoundMark {
  const key = `${name}\n${input.slice(index).replace(/\s+/g, ' ').trim()}`;
  return { name, key, start: index, end: index + matched.length, isRepeated: false };
}

interface Mark {
  readonly name: string;
  readonly pattern: RegExp;
  /**
   * Set for a pattern that means something else outside test files. For example, `{ skip: true }`
   * is also an option of data fetchers.
   */
  readonly testsOnly?: boolean;
}

// These patterns run in linear time: they have no nested repetition, and lines are truncated before
// matching.
const suppressions: readonly (Mark & { readonly tool: string })[] = [
  { name: 'eslint-disable', tool: 'eslint', pattern: /\beslint-disable(-next-line|-line)?\b/g },
  { name: 'oxlint-disable', tool: 'oxlint', pattern: /\boxlint-disable(-next-line|-line)?\b/g },
  {
    name: 'eslint rule comment',
    tool: 'eslint',
    pattern: /\/\*\s{0,8}eslint\s{1,8}[\w@/-]{1,80}\s{0,4}:\s{0,4}(off|0|\[)/g,
  },
  { name: 'biome-ignore', tool: 'biome', pattern: /\b(biome|rome)-ignore(-all|-start)?\b/g },
  { name: 'deno-lint-ignore', tool: 'deno', pattern: /\bdeno-lint-ignore(-file)?\b/g },
  { name: 'tslint:disable', tool: 'tslint', pattern: /\btslint:disable/g },
  { name: 'stylelint-disable', tool: 'stylelint', pattern: /\bstylelint-disable/g },
  { name: 'prettier-ignore', tool: 'prettier', pattern: /\b(prettier|oxfmt|dprint)-ignore\b/g },
  { name: '@ts-ignore', tool: 'typescript', pattern: /@ts-ignore\b/g },
  { name: '@ts-expect-error', tool: 'typescript', pattern: /@ts-expect-error\b/g },
  { name: '@ts-nocheck', tool: 'typescript', pattern: /@ts-nocheck\b/g },
  {
    name: '@flow suppression',
    tool: 'flow',
    pattern: /\$Flow(FixMe|Ignore|ExpectedError)\b|@noflow\b/g,
  },
  { name: '# noqa', tool: 'flake8', pattern: /#\s{0,4}(flake8|ruff)?:?\s{0,4}noqa\b/gi },
  { name: '# type: ignore', tool: 'mypy', pattern: /#\s{0,4}type:\s{0,4}ignore\b/g },
  {
    name: '# pyright: ignore',
    tool: 'mypy',
    pattern: /#\s{0,4}(pyright|mypy|pyre)\s{0,2}[:-]\s{0,4}(ignore|fixme|basic|ignore-errors)\b/g,
  },
  {
    name: '# pylint: disable',
    tool: 'pylint',
    pattern: /#\s{0,4}pylint:\s{0,4}(disable|skip-file)/g,
  },
  { name: '# nosec', tool: 'bandit', pattern: /#\s{0,4}nosec\b/g },
  {
    name: 'pragma: no cover',
    tool: 'python-coverage',
    pattern: /pragma:?\s{0,4}no\s{0,4}(cover|branch)\b/gi,
  },
  { name: '//nolint', tool: 'golangci', pattern: /\/\/\s{0,2}nolint\b/g },
  { name: '//lint:ignore', tool: 'golangci', pattern: /\/\/\s{0,2}lint:(file-)?ignore\b/g },
  {
    name: '#[allow(',
    tool: 'rust-lints',
    pattern: /#!?\[\s{0,4}(cfg_attr\([^\]]{0,80})?(allow|expect)\s{0,4}\(/g,
  },
  {
    name: '@SuppressWarnings',
    tool: 'jvm',
    pattern: /@(file:)?Suppress(Warnings|FBWarnings)?\s{0,4}\(/g,
  },
  {
    name: '#pragma warning disable',
    tool: 'compiler',
    pattern:
      /#pragma\s{1,4}(warning\s{1,4}disable|GCC\s{1,4}diagnostic\s{1,4}ignored|clang\s{1,4}diagnostic\s{1,4}ignored)/g,
  },
  { name: 'rubocop:disable', tool: 'rubocop', pattern: /\brubocop:(disable|todo)\b/g },
  {
    name: 'phpcs:ignore',
    tool: 'php',
    pattern: /\b(phpcs:(ignore|disable)|@phpstan-ignore|@psalm-suppress)/g,
  },
  { name: 'shellcheck disable', tool: 'shellcheck', pattern: /\bshellcheck\s{1,4}disable=/g },
  { name: 'swiftlint:disable', tool: 'swiftlint', pattern: /\bswiftlint:disable/g },
  {
    name: 'coverage ignore',
    tool: 'coverage',
    pattern: /\b(istanbul|c8|v8|node:coverage)\s{1,4}(ignore|disable)\b/g,
  },
  { name: 'cppcheck-suppress', tool: 'cppcheck', pattern: /\bcppcheck-suppress\b/g },
  { name: 'gitleaks:allow', tool: 'gitleaks', pattern: /\bgitleaks:allow\b/g },
  { name: 'NOSONAR', tool: 'sonar', pattern: /\bNOSONAR\b/g },
  { name: 'NOLINT', tool: 'compiler', pattern: /\/\/\s{0,4}NOLINT(NEXTLINE|BEGIN)?\b/g },
];

const jsTest = String.raw`(?:describe|suite|context|specify|scenario|it|test|bench)`;
const skips: readonly Mark[] = [
  {
    name: 'test skipped or narrowed',
    pattern: new RegExp(
      String.raw`\b${jsTest}(?:\.(?:concurrent|sequential|serial|each|describe|parallel|step)){0,4}\.(?:skip|only|todo|fails|failing|fixme|skipIf|runIf)\b`,
      'g',
    ),
  },
  {
    name: 'test skipped or narrowed',
    pattern:
      /(^|[^\w.$])((xit|xtest|xdescribe|xcontext|xspecify)\s{0,4}(\(|\.each)|(fit|fdescribe|fcontext)\s{0,4}\(\s{0,8}['"`])/g,
  },
  {
    name: 'test skipped or narrowed',
    pattern:
      /\b(describe|suite|context|it|test)\s{0,4}\[\s{0,4}['"`](skip|only|todo|fails|failing|fixme)\b/g,
  },
  {
    name: 'test skipped or narrowed',
    pattern: /\b(t|tt|ctx|context|test|this|suite)\.(skip|todo)\s{0,4}\(/g,
    testsOnly: true,
  },
  {
    name: 'test skipped or narrowed',
    pattern:
      /(^|[{,])\s{0,200}['"]?((skip|only|todo|fails)['"]?\s{0,4}:\s{0,4}(true|1|!0)\b|(skip|todo)['"]?\s{0,4}:\s{0,4}['"`])/g,
    testsOnly: true,
  },
  {
    name: 'pytest or unittest skip',
    pattern:
      /\bpytest\s{0,2}\.\s{0,2}(mark\s{0,2}\.\s{0,2}(skip|skipif|xfail)|skip|xfail|importorskip)\b/g,
  },
  {
    name: 'pytest or unittest skip',
    pattern: /@\s{0,2}unittest\s{0,2}\.\s{0,2}(skip|skipIf|skipUnless|expectedFailure)\b/g,
  },
  {
    name: 'pytest or unittest skip',
    pattern: /\.skipTest\s{0,2}\(|\braise\s{1,4}(unittest\.)?SkipTest\b/g,
  },
  {
    name: 'pytest or unittest skip',
    pattern: /@(skip|skipIf|skipUnless|expectedFailure)\b/g,
    testsOnly: true,
  },
  {
    name: 'collection switched off',
    pattern: /\b(collect_ignore(_glob)?\s{0,4}[=+]|__test__\s{0,4}=\s{0,4}False)/g,
  },
  {
    name: 'go test skip',
    pattern: /\b(t|tb|b|f|tt)\.(Skip|SkipNow|Skipf)\s{0,2}\(/g,
    testsOnly: true,
  },
  {
    name: 'go build tag',
    pattern: /^\s{0,4}\/\/\s{0,2}(go:build|\+build)\s{1,4}(ignore|never|skip|false)/g,
  },
  { name: '#[ignore]', pattern: /#\[\s{0,4}(cfg_attr\([^\]]{0,80})?ignore\b/g },
  { name: '@Disabled', pattern: /@(Disabled|Ignore|DisabledIf|EnabledIf)\b/g, testsOnly: true },
  {
    name: 'test skipped',
    pattern:
      /\bXCTSkip(If|Unless)?\b|@(module)?tag\s{1,4}:?skip\b|\bAssert\.(Ignore|Inconclusive)\s{0,2}\(/g,
  },
  {
    name: 'test skipped',
    pattern: /\bSkip\s{0,4}=\s{0,4}["$@n]|\[\s{0,4}Ignore\b/g,
    testsOnly: true,
  },
  { name: 'markTestSkipped', pattern: /\bmarkTest(Skipped|Incomplete)\s{0,2}\(/g },
  {
    name: 'rspec skip',
    pattern: /^\s{0,200}(xit|xdescribe|xcontext|fit|fdescribe|pending|skip)\s{1,4}['"]/g,
    testsOnly: true,
  },
];

/**
 * A prefilter. Every mark contains one of these words, so most lines skip the individual patterns.
 */
const anyMark =
  /ignore|disable|skip|only|todo|fail|fixme|noqa|nolint|lint|nosec|allow|expect|suppress|pragma|sonar|no(check|flow)|flow|pyright|mypy|pyre|xit|xtest|xdescribe|xcontext|xspecify|fit|fdescribe|fcontext|runif|incomplete|enabledif|pending|__test__|build/i;

/**
 * Whether `index` is inside a string that opens and closes on this line, where a skip is only text.
 * A quote counts as opening a string only where an expression may begin, so that an apostrophe in a
 * comment does not hide what follows. A mistake is not fatal: a missed skip is caught later, when
 * the test results before and after the change are compared.
 */
export function isQuotedInLine(text: string, index: number): boolean {
  let open = '';
  for (let i = 0; i < index; i++) {
    const char = text[i]!;
    if (char === '\\') {
      i++;
    } else if (open !== '') {
      if (char === open) open = '';
    } else if (
      (char === '"' || char === "'" || char === '`') &&
      /^[\s([{,:=+!|&?;<>]?$/.test(text[i - 1] ?? '')
    ) {
      open = char;
    }
  }
  return open !== '' && text.indexOf(open, index) > 0;
}
