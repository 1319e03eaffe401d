import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { work } from '../../contracts/index.ts';
import { findRegressions } from './landing-rule.ts';

function verdict(change: Partial<work.CheckVerdict> = {}): work.CheckVerdict {
  return {
    check: 'npm test',
    status: 'green',
    cause: '',
    exitCode: change.status === 'red' ? 1 : 0,
    tests: null,
    counts: null,
    findings: [],
    durationMs: 10,
    cached: false,
    tail: '',
    output: null,
    ...change,
  };
}

const rules = (violations: readonly work.Violation[]): string[] => [
  ...new Set(violations.map((v) => v.rule)),
];
const red = verdict({ status: 'red' });

it('records whether an existing test, a new test or the count of tests failed', () => {
  const subjects = (before, after) =>
    findRegressions([{ ...red, ...before }], [{ ...red, ...after }], []).map(
      ({ subject }) => subject,
    );
  const tests = { 'opens (new)': 'fail', closes: 'fail' };
  expect(
    subjects({ tests: { 'opens (new)': 'pass' } }, { tests }).toSorted((a, b) =>
      a.localeCompare(b),
    ),
  ).toEqual(['existing-test', 'new-test']);
  const counts = (failed) => ({ counts: { passed: 1, failed, skipped: 0 } });
  expect(subjects(counts(1), counts(2))).toEqual(['test-count']);
});

describe('judging by test counts when the runner gives no names', () => {
  const counted = (passed: number, failed: number, skipped: number): work.CheckVerdict =>
    verdict({ counts: { passed, failed, skipped }, status: failed > 0 ? 'red' : 'green' });
  const refusals = (
    before: work.CheckVerdict,
    after: work.CheckVerdict,
    unstable: string[] = [],
  ): string[] =>
    findRegressions([before], [after], unstable).map(({ rule, detail }) => `${rule} ${detail}`);

  it.each([
    ['none missing, none skipped, more passing', counted(5, 0, 1), counted(7, 0, 1), []],
    ['one gone', counted(5, 0, 1), counted(4, 0, 1), []],
    ['one skipped instead of run', counted(5, 0, 0), counted(4, 0, 1), []],
    [
      'one more failing where some failed',
      counted(3, 2, 0),
      counted(2, 3, 0),
      ['test-failed npm test: the number of failing tests rose from 2 to 3'],
    ],
    ['no counts any more', counted(5, 0, 0), verdict({ counts: null }), []],
  ])('rejects a change only if more tests fail: %s', (_, before, after, expected) => {
    expect(refusals(before, after)).toEqual(expected);
  });
});

describe('judging a change against the baseline', () => {
  const stories: readonly [string, work.CheckVerdict[], work.CheckVerdict[], string[], string[]][] =
    [
      ['all stays green', [verdict()], [verdict()], [], []],
      ['a green check turns red', [verdict()], [red], [], ['green-turned-red']],
      [
        'a green check hangs',
        [verdict()],
        [verdict({ status: 'timed-out', exitCode: null })],
        [],
        ['green-turned-red'],
      ],
      ['a check that was red stays red', [red], [red], [], []],
      ['a check that was red becomes green', [red], [verdict()], [], []],
      [
        'a check cannot run any more',
        [verdict()],
        [verdict({ status: 'unavailable', cause: 'no vitest' })],
        [],
        ['check-could-not-run'],
      ],
      ['a check was left out', [verdict()], [], [], ['check-could-not-run']],
      [
        'a check never could run',
        [verdict({ status: 'unavailable' })],
        [verdict({ status: 'unavailable' })],
        [],
        [],
      ],
      [
        'a new check is red',
        [verdict()],
        [verdict(), verdict({ check: 'new', status: 'red' })],
        [],
        [],
      ],
      [
        'a test fails',
        [verdict({ tests: { a: 'pass', b: 'pass' } })],
        [verdict({ status: 'red', tests: { a: 'pass', b: 'fail' } })],
        [],
        ['test-failed', 'green-turned-red'],
      ],
      [
        'a test disappears while all is green',
        [verdict({ tests: { a: 'pass', b: 'pass' } })],
        [verdict({ tests: { a: 'pass' } })],
        [],
        [],
      ],
      [
        'a test is skipped while all is green',
        [verdict({ tests: { a: 'pass' } })],
        [verdict({ tests: { a: 'skip' } })],
        [],
        [],
      ],
      [
        'a new test is skipped',
        [verdict({ tests: {} })],
        [verdict({ tests: { a: 'skip' } })],
        [],
        [],
      ],
      [
        'a new test passes',
        [verdict({ tests: { a: 'pass' } })],
        [verdict({ tests: { a: 'pass', b: 'pass' } })],
        [],
        [],
      ],
      [
        'a failing test is skipped to look better',
        [verdict({ status: 'red', tests: { a: 'fail' } })],
        [verdict({ tests: { a: 'skip' } })],
        [],
        [],
      ],
      [
        'a failing test is deleted to look better',
        [verdict({ status: 'red', tests: { a: 'fail' } })],
        [verdict({ tests: {} })],
        [],
        [],
      ],
      [
        'a failing test is repaired',
        [verdict({ status: 'red', tests: { a: 'fail' } })],
        [verdict({ tests: { a: 'pass' } })],
        [],
        [],
      ],
      [
        'a skipped test is enabled and passes',
        [verdict({ tests: { a: 'skip' } })],
        [verdict({ tests: { a: 'pass' } })],
        [],
        [],
      ],
      [
        'red stays red but one more test fails',
        [verdict({ status: 'red', tests: { a: 'fail', b: 'pass' } })],
        [verdict({ status: 'red', tests: { a: 'fail', b: 'fail' } })],
        [],
        ['test-failed'],
      ],
      [
        'the runner names no tests any more',
        [verdict({ tests: { a: 'pass' } })],
        [verdict()],
        [],
        [],
      ],
      [
        'a red check with tests now hangs',
        [verdict({ status: 'red', tests: { a: 'pass' } })],
        [verdict({ status: 'timed-out' })],
        [],
        ['check-could-not-run'],
      ],
      [
        'an unstable test fails, alone',
        [verdict({ tests: { a: 'pass', b: 'pass' } })],
        [verdict({ status: 'red', tests: { a: 'fail', b: 'pass' } })],
        ['npm test: a'],
        [],
      ],
      [
        'an unstable test fails and a stable one with it',
        [verdict({ tests: { a: 'pass', b: 'pass' } })],
        [verdict({ status: 'red', tests: { a: 'fail', b: 'fail' } })],
        ['a', 'npm test'],
        ['test-failed', 'green-turned-red'],
      ],
      [
        'an unstable test is removed',
        [verdict({ tests: { a: 'pass' } })],
        [verdict({ tests: {} })],
        ['a'],
        [],
      ],
      ['an unstable check without named tests', [verdict()], [red], ['npm test'], []],
      [
        'red without any failing test is not excused by unstable ones',
        [verdict({ tests: { a: 'pass' } })],
        [verdict({ status: 'red', tests: { a: 'pass' } })],
        ['a'],
        ['green-turned-red'],
      ],
      [
        'a finding is added to a check that was red',
        [verdict({ status: 'red', findings: ['x: y'] })],
        [verdict({ status: 'red', findings: ['x: y', 'x: y'] })],
        [],
        ['finding-added'],
      ],
      [
        'a finding is repaired',
        [verdict({ status: 'red', findings: ['x: y', 'x: y'] })],
        [verdict({ status: 'red', findings: ['x: y'] })],
        [],
        [],
      ],
      [
        'one finding is traded for another',
        [verdict({ status: 'red', findings: ['a: 1'] })],
        [verdict({ status: 'red', findings: ['b: 1'] })],
        [],
        ['finding-added'],
      ],
      [
        'a check that passes prints a new warning',
        [verdict()],
        [verdict({ findings: ['b: 1'] })],
        [],
        [],
      ],
      [
        'a failing test has a timing in its name',
        [verdict({ status: 'red', tests: { 'took 12 ms': 'fail' } })],
        [verdict({ status: 'red', tests: { 'took 340 ms': 'fail' } })],
        [],
        [],
      ],
      [
        'one more package of a red check does not compile',
        [verdict({ status: 'red', tests: { a: 'fail', b: 'pass', c: 'pass' } })],
        [
          verdict({
            status: 'red',
            tests: { a: 'fail', b: 'pass' },
            findings: ['c: its tests did not compile or load'],
          }),
        ],
        [],
        ['check-could-not-run'],
      ],
      [
        'a test named __proto__ disappears',
        [verdict({ tests: JSON.parse('{"__proto__":"pass"}') })],
        [verdict({ tests: {} })],
        [],
        [],
      ],
    ];
  it.each(stories)(
    'finds exactly the expected regressions: %s',
    (_story, baseline, candidate, unstable, expected) => {
      expect(rules(findRegressions(baseline, candidate, unstable))).toEqual(expected);
    },
  );

  it('names the check and the test of each regression, and lists at most 64', () => {
    const tests = Object.fromEntries(
      Array.from({ length: 500 }, (_, i) => [`t${i}`, 'pass' as const]),
    );
    const found = findRegressions(
      [verdict({ tests })],
      [verdict({ tests: Object.fromEntries(Object.keys(tests).map((name) => [name, 'fail'])) })],
      [],
    );
    expect(found).toHaveLength(64);
    expect(found[0]).toEqual({
      rule: 'test-failed',
      detail: 'npm test: t0',
      subject: 'existing-test',
    });
    expect(found.at(-1)!.detail).toBe('npm test: t63 (and 436 more)');
  });

  it('accepts a tree that is its own baseline, whatever the verdicts', () => {
    const state = fc.constantFrom('pass' as const, 'fail' as const, 'skip' as const);
    const verdicts = fc.record({
      status: fc.constantFrom('green' as const, 'red' as const, 'unavailable' as const),
      tests: fc.option(fc.dictionary(fc.string(), state)),
      findings: fc.array(fc.string()),
    });
    fc.assert(
      fc.property(verdicts, (change) => {
        expect(findRegressions([verdict(change)], [verdict(change)], [])).toEqual([]);
      }),
    );
  });
});

describe('a check that a task must repair', () => {
  const mended = (
    before: Partial<work.CheckVerdict>,
    after: Partial<work.CheckVerdict>,
    unstable: string[] = [],
  ): boolean =>
    !findRegressions([verdict(before)], [verdict(after)], unstable, [verdict(before).check]).some(
      ({ rule }) => rule === 'not-mended',
    );
  const bad = { status: 'red', exitCode: 1 } as const;

  it('counts as repaired if it passes, or has fewer failing tests or findings', () => {
    expect(mended(bad, { status: 'green' })).toBe(true);
    expect(
      mended(
        { ...bad, tests: { a: 'fail', b: 'fail' } },
        { ...bad, tests: { a: 'pass', b: 'fail' } },
      ),
    ).toBe(true);
    expect(mended({ ...bad, findings: ['x', 'y'] }, { ...bad, findings: ['x'] })).toBe(true);
    expect(mended({ ...bad, findings: ['x'] }, { ...bad, findings: ['x'] })).toBe(false);
    expect(mended({ ...bad, tests: { a: 'fail' } }, { ...bad, tests: { a: 'fail' } })).toBe(false);
  });

  it('is not repaired by a flaky test, a timeout or its own absence', () => {
    expect(
      mended(
        { ...bad, tests: { a: 'fail', b: 'fail' } },
        { ...bad, tests: { a: 'pass', b: 'fail' } },
        ['a'],
      ),
    ).toBe(false);
    expect(mended(bad, { status: 'timed-out' })).toBe(false);
    expect(findRegressions([], [], [], ['npm test']).map(({ rule }) => rule)).toEqual([
      'not-mended',
    ]);
  });
});
