import { describe, expect, it } from 'vitest';
import { readTests } from './tests.ts';

const OLD = `test_a (test_a.A) ... test_b (test_a.A)
Has a docstring. ... ok
test_c (test_a.A) ... skipped 'later'
test_d (test_a.A) ... noise
ok
test_e (test_a.A) ... ERROR
ERROR: test_e (test_a.A)
FAIL: test_a (test_a.A) (i=0)
FAIL: test_a (test_a.A) (i=1)
Ran 5 tests in 0.001s
FAILED (failures=2, errors=1, skipped=1)`;
const NEW = `test_a (test_a.A.test_a) ... 
  test_a (test_a.A.test_a) (i=0) ... FAIL
${OLD.replace('test_a (test_a.A) ... ', '').replaceAll(/(\w+) \(test_a\.A\)/g, '$1 (test_a.A.$1)')}`;

describe("unittest's output", () => {
  it.each([OLD, NEW])(
    'names every test, with subtests, docstrings and output in between',
    (text) => {
      const states = Object.entries({ a: 'fail', b: 'pass', c: 'skip', d: 'pass', e: 'fail' });
      expect(readTests(text)).toEqual({
        tests: Object.fromEntries(states.map(([name, state]) => [`test_a.A.test_${name}`, state])),
        counts: { passed: 2, failed: 2, skipped: 1 },
      });
    },
  );

  it.each([
    'F.\nFAIL: test_a (test_a.A)\nRan 2 tests in 0.001s\nFAILED (failures=1)',
    'test_a (unittest.loader._FailedTest) ... ERROR\nERROR: test_a (unittest.loader._FailedTest)\nRan 1 test in 0.000s',
    'test_a (test_a.A) ... ok\nERROR\nERROR: setUpClass (test_a.B)\nRan 1 test in 0.000s',
  ])('yields no list of test names if that list would be incomplete', (text) => {
    expect(readTests(text)).toEqual({ tests: null, counts: null });
  });
});
