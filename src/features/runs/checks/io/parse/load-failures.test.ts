import { expect, it } from 'vitest';
import { readLoadFailures } from './crashes.ts';

const INTERRUPTED = '!!!! Interrupted: 1 error during collection !!!!';

it.each([
  [
    `____ ERROR collecting test session ____\nERROR  - ValueError: x\n${INTERRUPTED}`,
    'test session',
  ],
  ['____ ERROR collecting my tests/test_a.py ____', 'my tests/test_a.py'],
  [`ERROR my tests/test_a.py - ValueError: a - b\n${INTERRUPTED}`, 'my tests/test_a.py'],
  [`ERROR  - ValueError: x\n${INTERRUPTED}`, 'test session'],
  [' FAIL  my tests/a.test.ts [ my tests/a.test.ts ]', 'my tests/a.test.ts'],
  [' FAIL  |unit| my tests/a.test.ts [ my tests/a.test.ts ]', 'my tests/a.test.ts'],
  ['✖ my tests/a.test.js (41.2ms)', 'my tests/a.test.js'],
  [INTERRUPTED, 'unnamed file 1'],
  ['✖ my app/test-a.js (1ms)', 'my app/test-a.js'],
  ['✖ my app/test.js (1ms)', 'my app/test.js'],
  ['✖ my app/test/a.js (1ms)', 'my app/test/a.js'],
  ['not ok 1 - test/my cart.js', 'test/my cart.js'],
])('finds the load failure in %j', (output, name) => {
  expect(readLoadFailures(output)).toEqual([`${name}: its tests did not compile or load`]);
});

it.each(['✖ reads config.js (1.2ms)', 'ERROR test_a.py::test_one - ValueError: x'])(
  'treats %j as a test that ran',
  (output) => {
    expect(readLoadFailures(output)).toEqual([]);
  },
);
