/**
 * Pairs the tests of two runs of a check. Two names denote the same test if they differ only in numbers (lines, timings, ports),
 * ids, temporary paths, parameters or the containing file. Pairing is one to one, so the removal of one of several similar tests
 * is still detected.
 */
import type { work } from '../../../../core/contracts/index.ts';

export interface NamedTest {
  readonly name: string;
  readonly state: work.TestState;
}

/** `before` is null for a new test, and `after` for a missing one. */
export interface TestPair {
  readonly before: NamedTest | null;
  readonly after: NamedTest | null;
}

/** What tells tests with equal names apart: their file, and their position in it. */
const NAMESAKE_SUFFIX = /(?: \(in (?:(?! \(in ).)+\.\w+\))?(?: \(\d+\))?$/;

type Tests = work.CheckVerdict['tests'];

/** Returns a pair for each test of `before`, in order, followed by a pair for each new test. Runs in linear time. */
export function pairTests(before: Tests, after: Tests): TestPair[] {
  const earlier = toNamedTests(before);
  const partners = new Map<NamedTest, NamedTest>();
  let unpaired = toNamedTests(after);
  for (const matchKey of MATCH_KEYS) {
    if (unpaired.length === 0 || partners.size === earlier.length) break;
    const waiting = new Map<string, NamedTest[]>();
    for (const test of earlier.toReversed()) {
      if (partners.has(test)) continue;
      const key = matchKey(test);
      const alike = waiting.get(key);
      if (alike === undefined) waiting.set(key, [test]);
      else alike.push(test);
    }
    unpaired = unpaired.filter((test) => {
      const partner = waiting.get(matchKey(test))?.pop();
      if (partner !== undefined) partners.set(partner, test);
      return partner === undefined;
    });
  }
  return [
    ...earlier.map((test) => ({ before: test, after: partners.get(test) ?? null })),
    ...unpaired.map((test) => ({ before: null, after: test })),
  ];
}

/** Returns the name of a test as written in its source, without its file, package, class, suites and parameters. */
export function testTitle(name: string): string {
  return name
    .replace(NAMESAKE_SUFFIX, '')
    .split(/ > | › |::/)
    .at(-1)!
    .replaceAll(/^\S+ (?=Test)|^(?:[\w$]+\.)+[A-Z][\w$]*[.#](?=\w)|(?:\(\))?\[.*\]$|\(\)$/g, '');
}

/** Keys by which tests are matched, from strictest to loosest. Among similar names, tests in the same state are paired first. */
const MATCH_KEYS: readonly ((test: NamedTest) => string)[] = [
  ({ name }) => name,
  ({ name, state }) => `${state} ${normalizeTestName(name)}`,
  ({ name }) => normalizeTestName(name),
  ({ name }) => normalizeTestName(withoutFile(name)),
];

function toNamedTests(tests: Tests): NamedTest[] {
  return Object.entries(tests ?? {}).map(([name, state]) => ({ name, state }));
}

/** Masks the parts of a test name that vary between runs: duplicate counters, parameters, temporary paths, ids and numbers. */
function normalizeTestName(name: string): string {
  return name
    .replace(NAMESAKE_SUFFIX, '')
    .replace(/(?<=::\w+)\[.*\]$/, '[]')
    .replaceAll(/\b(?:pytest-of-|tmp[./-]?|temp[./-])[\w./-]{4,}/gi, '#')
    .replaceAll(/\b(?:0x[0-9a-f]+|[0-9a-f]{8}[0-9a-f-]*)\b|\d+(?:\.\d+)?/gi, '#');
}

/** Strips the location from names such as `a.test.js > name`, `a.py::name`, `src/a.rs - name` and `module::tests::name`. */
function withoutFile(name: string): string {
  return name.replace(/^\S+\.\w+(?: > |::| - )|^(?:\w+::)+/, '');
}
