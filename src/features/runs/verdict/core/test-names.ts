/**
 * Pairs the tests of two runs of a check. Two names denote the same test if they differ only in
 * numbers (lines, timings, ports), ids, temporary paths, parameters or the containing file. Pairing
 * is one to one, so the removal of one of several similar tests is still detected.
 */
import type { work } from '../../contracts/index.ts';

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
type Results = Pick<work.CheckVerdict, 'tests' | 'files'>;
type MatchKey = (test: NamedTest) => string;

/**
 * Returns a pair for each test of `before`, in order, followed by a pair for each new test. Runs in
 * linear time.
 */
export function pairTests(before: Tests, after: Tests): TestPair[] {
  return pairByKeys(toNamedTests(before), toNamedTests(after), MATCH_KEYS);
}

/**
 * Like `pairTests`, but tests with equal names stay paired with those of their own file, also when
 * a namesake is added.
 */
export function pairVerdicts(before: Results, after: Results): TestPair[] {
  if (before.files === undefined && after.files === undefined) {
    return pairTests(before.tests, after.tests);
  }
  const earlier = toNamedTests(before.tests);
  const later = toNamedTests(after.tests);
  if (before.files === undefined || after.files === undefined) {
    return pairByKeys(earlier, later, keysAgainstText(later));
  }
  const places = new Map([...locate(earlier, before.files), ...locate(later, after.files)]);
  const group: MatchKey = (test) => places.get(test)!.group;
  // Within a file, only the position tells namesakes apart, and only while their number is the
  // same.
  const position: MatchKey = (test) =>
    `${group(test)} ${places.get(test)!.size} ${/\(\d+\)$/.exec(test.name)?.[0]}`;
  return pairByKeys(earlier, later, [
    position,
    (test) => `${test.state} ${group(test)}`,
    group,
    ...MATCH_KEYS,
  ]);
}

/** Gives each test the group of its namesakes in the same file. */
function locate(
  tests: NamedTest[],
  files: Readonly<Record<string, string>>,
): [NamedTest, { group: string; size: number }][] {
  const groups = new Map<string, { group: string; size: number }>();
  return tests.map((test) => {
    const group = `${files[test.name]} ${withoutSuffix(test.name)}`;
    const place = groups.get(group) ?? { group, size: 0 };
    place.size += 1;
    groups.set(group, place);
    return [test, place];
  });
}

/** Text orders namesakes by result, and joins AVA's message to a failing test's name. */
function keysAgainstText(later: readonly NamedTest[]): MatchKey[] {
  const failing = later.filter(({ state }) => state === 'fail');
  return [
    ({ name, state }) => `${state} ${withoutSuffix(name)}`,
    ...MATCH_KEYS,
    ({ name, state }) =>
      (state === 'fail' &&
        failing.findLast((test) => `${name} `.startsWith(`${test.name} `))?.name) ||
      name,
  ];
}

function pairByKeys(
  earlier: readonly NamedTest[],
  later: readonly NamedTest[],
  keys: readonly MatchKey[],
): TestPair[] {
  const partners = new Map<NamedTest, NamedTest>();
  let unpaired = later;
  for (const matchKey of keys) {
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

/**
 * Returns the name of a test as written in its source, without its file, package, class, suites and
 * parameters.
 */
export function testTitle(name: string): string {
  return withoutSuffix(name)
    .split(/ > | › |::/)
    .at(-1)!
    .replaceAll(/^\S+ (?=Test)|^(?:[\w$]+\.)+[A-Z][\w$]*[.#](?=\w)|(?:\(\))?\[.*\]$|\(\)$/g, '');
}

/**
 * Keys by which tests are matched, from strictest to loosest. Among similar names, tests in the
 * same state are paired first.
 */
const MATCH_KEYS: readonly MatchKey[] = [
  ({ name }) => name,
  ({ name, state }) => `${state} ${normalizeTestName(name)}`,
  ({ name }) => normalizeTestName(name),
  ({ name }) => normalizeTestName(withoutFile(name)),
  // A runner may print the duration only of slow tests. For a fast one, the end of its name can be
  // taken for that.
  ({ name }) => name.replace(/ \(?[\d.]+ ?m?s\)?$/, ''),
];

export const withoutSuffix = (name: string): string => name.replace(NAMESAKE_SUFFIX, '');

function toNamedTests(tests: Tests): NamedTest[] {
  return Object.entries(tests ?? {}).map(([name, state]) => ({ name, state }));
}

/**
 * Masks the parts of a test name that vary between runs: duplicate counters, parameters, temporary
 * paths, ids and numbers.
 */
function normalizeTestName(name: string): string {
  return withoutSuffix(name)
    .replace(/(?<=::\w+)\[.*\]$/, '[]')
    .replaceAll(/\b(?:pytest-of-|tmp[./-]?|temp[./-])[\w./-]{4,}/gi, '#')
    .replaceAll(/\b(?:0x[0-9a-f]+|[0-9a-f]{8}[0-9a-f-]*)\b|\d+(?:\.\d+)?/gi, '#');
}

/**
 * Strips the location from names such as `a.test.js > name`, `a.py::name`, `src/a.rs - name` and
 * `module::tests::name`.
 */
function withoutFile(name: string): string {
  return name.replace(/^\S+\.\w+(?: > |::| - )|^(?:\w+::)+/, '');
}
