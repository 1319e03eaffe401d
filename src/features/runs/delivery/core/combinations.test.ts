import { expect, it } from 'vitest';
import { findLostTests, isProse } from './combinations.ts';

const named = (names) => ({
  check: 'tests',
  counts: null,
  tests: Object.fromEntries(
    names.map((name) => [name.replace('!', ''), name.endsWith('!') ? 'fail' : 'pass']),
  ),
});
const counted = (passed) => ({
  check: 'tests',
  tests: null,
  counts: passed === null ? null : { passed, failed: 0, skipped: 0 },
});
const lost = ([base, own, other, result]) => findLostTests({ base, own, other, result });

it.each([
  ['both tests pass', [['old'], ['old', 'a'], ['old', 'b'], ['old', 'a', 'b']], [], []],
  ['one test shadows another of its name', [[], ['same'], ['same'], ['same']], ['same'], []],
  [
    'the runner reports both tests of one name',
    [[], ['same'], ['same'], ['same', 'same (2)']],
    [],
    [],
  ],
  ["the other side's test is gone", [[], ['a'], ['b'], ['a']], [], ['b']],
  ['a repaired test fails again', [['old!'], ['old'], ['old!', 'b'], ['old!', 'b']], ['old'], []],
  ['both sides repair the same test', [['old!'], ['old'], ['old'], ['old']], [], []],
  [
    'the base has a failing test',
    [['old!'], ['old!', 'a'], ['old!', 'b'], ['old!', 'a', 'b']],
    [],
    [],
  ],
])(
  'finds which passing tests, if any, are lost by combining two changes when %s',
  (_, sides, own, other) => {
    expect(lost(sides.map(named))).toMatchObject({ own, other });
  },
);

it('detects tests lost by combining two changes from the test counts if the runner prints no names', () => {
  expect(lost([5, 6, 7, 8].map(counted)).own).toEqual([]);
  expect(lost([5, 6, 7, 7].map(counted)).own).toEqual(['1 of the tests of tests']);
  expect(lost([null, null, null, null].map(counted))).toBeNull();
});

it('classifies changelogs as prose files, but not requirements.txt, build files or expected test output', () => {
  const paths = [
    'CHANGES.rst',
    'NEWS',
    'requirements.txt',
    'tests/expected.txt',
    'CMakeLists.txt',
    'index.js',
  ];
  expect(paths.filter(isProse)).toEqual(['CHANGES.rst', 'NEWS']);
});
