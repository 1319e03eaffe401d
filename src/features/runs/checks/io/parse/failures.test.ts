import { expect, it } from 'vitest';
import { readFailures } from './failures.ts';

it.each([
  ['FAILED tests/test_a.py::test_adds - assert 1 == 2', 'tests/test_a.py::test_adds'],
  [' FAIL  a.test.js > sums > adds', 'a.test.js > sums > adds'],
  ['  ● Console\n  ● sums › adds\n  ● sums › adds', 'sums › adds'],
  ['✖ failing tests:\n✖ adds (1.5ms)', 'adds'],
  ['---- tests::adds stdout ----', 'tests::adds'],
  [
    '  1) early\n  1 failing\n\n  1) sums\n       adds:\n     AssertionError: 1 == 2',
    'sums > adds',
  ],
])('reads the failing test of %j', (text, name) => {
  expect(readFailures(text)).toEqual([name]);
});
