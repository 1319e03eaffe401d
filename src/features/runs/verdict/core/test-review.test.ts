import { describe, expect, it } from 'vitest';
import type { work } from '../../contracts/index.ts';
import { lostTests, previousFailures } from './test-review.ts';

function verdict(change: Partial<work.CheckVerdict>): work.CheckVerdict {
  const nothing = {
    cause: '',
    tests: null,
    counts: null,
    findings: [],
    durationMs: 1,
    cached: false,
    tail: '',
    output: null,
  };
  return { ...nothing, check: 'unit', status: 'green', exitCode: 0, ...change };
}
const passing = (...names: string[]) =>
  verdict({ tests: Object.fromEntries(names.map((name) => [name, 'pass'])) });
const counted = (passed: number, skipped = 0) =>
  verdict({ counts: { passed, failed: 0, skipped } });
const lost = (before: work.CheckVerdict, after: work.CheckVerdict) =>
  lostTests({ before, after, previous: null }, () => false).map(
    ({ kind, detail }) => `${kind} ${detail}`,
  );

describe('the tests reported as removed by a change', () => {
  it.each([
    ['src/lib.rs:12 parses', 'src/lib.rs:140 parses'],
    ['answers in 1.5 ms', 'answers in 20 ms'],
    ['reads /tmp/a8Xk2p/in.txt', 'reads /tmp/Qm3zzz/in.txt'],
    ['user 0b5e1c9a-77aa-4f00-8abc-0123456789ab', 'user ffe21c9a-1bcd-4f00-9abc-a123456789ab'],
    ['test_a.py::test_f[<object at 0x7f3a>]', 'test_a.py::test_f[other]'],
    ['test/a.test.js > sum > adds', 'test/b.test.js > sum > adds'],
    ['math::tests::adds', 'sum::tests::adds'],
  ])('do not include "%s" when its name changes to "%s"', (before, after) => {
    expect(lost(passing(before), passing(after))).toEqual([]);
  });

  it('include one of several similar tests, and one named like an Object.prototype property', () => {
    expect(lost(passing('case 1', 'case 2'), passing('case 2'))).toEqual([
      'removed-test unit: case 1',
    ]);
    expect(lost(passing('a', '__proto__'), passing('a'))).toEqual(['removed-test unit: __proto__']);
  });

  it('are derived from the test counts if the runner prints no names', () => {
    expect(lost(counted(5), counted(4))).toEqual(['removed-test unit: 1 fewer tests ran']);
    expect(lost(counted(5), counted(4, 1))).toEqual([
      'skipped-test unit: 1 more tests are skipped',
    ]);
    expect(lost(passing('a'), verdict({}))).toEqual(['removed-test unit: it reports no tests']);
  });
});

describe('the previous versions of edited tests, run on the new code,', () => {
  it('may miss a coverage threshold, unless the settings changed', () => {
    const tail = 'ERROR: Coverage for lines (98%) does not meet global threshold (100%)';
    const history = {
      before: passing('a'),
      after: passing('a', 'b'),
      previous: { ...passing('a'), status: 'red' as const, tail },
    };
    expect(previousFailures(history, [], true)).toEqual([]);
    expect(previousFailures(history, [], false)).toEqual([
      'unit: its previous version fails on the new code',
    ]);
  });

  it("may miss the coverage threshold that pytest's hook reports, but have no other error", () => {
    const failures = (...findings: string[]) => {
      const previous = { ...passing('a'), status: 'red' as const, findings };
      return previousFailures(
        { before: passing('a'), after: passing('a', 'b'), previous },
        [],
        true,
      );
    };
    const threshold = 'a pytest plugin failed the run, as for a coverage threshold';
    expect(failures(threshold)).toEqual([]);
    expect(failures(threshold, 'pytest ended early')).toHaveLength(1);
  });

  it('give one reason for review per check, whose text is unique to the set of failing tests', () => {
    const broken = (...names: string[]) => {
      const previous = verdict({
        status: 'red',
        tests: Object.fromEntries(names.map((name) => [name, 'fail'])),
      });
      return previousFailures(
        { before: passing(...names), after: passing(...names), previous },
        [],
        true,
      );
    };
    expect(broken('b', 'a')).toEqual([
      'unit: the previous version of "a", "b" fails on the new code',
    ]);
    const long = 'a'.repeat(600);
    expect(broken(long, 'b')).toEqual([
      expect.stringMatching(/^unit: .{0,250} and 1 more \([0-9a-f]{12}\) fails on the new code$/),
    ]);
    expect(broken(long, 'b')).not.toEqual(broken(long, 'c'));
  });

  it('give a reason for review if one of them does not run', () => {
    expect(
      previousFailures(
        { before: passing('a', 'b'), after: passing('a', 'b'), previous: passing('a') },
        [],
        true,
      ),
    ).toEqual(['unit: the previous version of "b" does not run on the new code']);
  });
});
