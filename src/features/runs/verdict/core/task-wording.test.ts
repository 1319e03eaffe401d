import { describe, expect, it } from 'vitest';
import type { work } from '../../contracts/index.ts';
import { asksOnlyForComments, stillFailing } from './task-wording.ts';

describe('a change to comments alone', () => {
  it.each([
    'Fix typo',
    'docs: explain the retry loop',
    'Document parse()',
    'Update index.js',
    'Fix broken link to the RFC',
    'chore: bump copyright year',
    'Remove stale TODO',
    'Correct the JSDoc of emit',
  ])('can be what "%s" asks for', (title) => {
    expect(asksOnlyForComments({ title, text: '' }, false)).toBe(true);
  });

  it.each(['Fix Equal()', 'Implement slugify()', 'Reject empty names'])(
    'is not what "%s" asks for',
    (title) => {
      expect(asksOnlyForComments({ title, text: '' }, false)).toBe(false);
    },
  );

  it('may add a TODO only on request', () => {
    expect(asksOnlyForComments({ title: 'Parse comments in config files', text: '' }, true)).toBe(
      false,
    );
    expect(asksOnlyForComments({ title: 'Add a TODO about caching', text: '' }, true)).toBe(true);
  });
});

describe('a test that still fails after a change', () => {
  const held = (title: string, test: string, unstable: string[] = []): boolean => {
    const verdict = {
      check: 'c',
      status: 'red',
      tests: { [test]: 'fail' },
      counts: null,
      findings: [],
    } as unknown as work.CheckVerdict;
    return (
      stillFailing({ title, text: '' }, [{ before: verdict, after: verdict }], unstable).length > 0
    );
  };

  it.each([
    ['Fix Equal(); TestEqual fails', 'example.com/semver TestEqual'],
    ['Fix TestParse', 'semver TestParse/empty'],
    ['test_add is red', 'tests/test_calc.py::TestCalc::test_add[1-2]'],
    ['Make "adds two numbers" pass', 'a.test.js > add > adds two numbers'],
    ['Fix CalcTest.testAdd', 'com.example.CalcTest > testAdd'],
    ['Fix the add test', 'tests::add'],
    ['Make tests/test_calc.py pass', 'tests/test_calc.py::test_add'],
    ['Fix the failing tests', 'anything'],
  ])('holds the change for review if the task names that test: "%s"', (title, test) => {
    expect(held(title, test)).toBe(true);
  });

  it.each([
    ['Fix TestEqualFold', 'semver TestEqual'],
    ['Fix TestParse/long', 'semver TestParse/empty'],
    ['Add a flag', 'tests::add'],
    ['Add a flag. Ignore TestEqual, which needs a server.', 'semver TestEqual'],
  ])('does not hold the change for the task "%s"', (title, test) => {
    expect(held(title, test)).toBe(false);
  });

  it('does not hold the change if the test is flaky', () => {
    expect(held('Fix TestEqual', 'TestEqual', ['c: TestEqual'])).toBe(false);
  });
});
