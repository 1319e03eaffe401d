import { expect, it } from 'vitest';
import { findInconclusive, remainingFailures } from './reproduction-rules.ts';

const verdict = (fields) => ({
  check: 't',
  status: 'red',
  tests: null,
  counts: null,
  findings: [],
  ...fields,
});
const counted = (passed, failed) =>
  verdict({ counts: { passed, failed, skipped: 0 }, status: failed > 0 ? 'red' : 'green' });
const named = (tests, unreached = []) =>
  verdict({ tests: { a: 'pass', known: 'fail', ...tests }, report: { unreached, gaps: [] } });
const UNLOADED = { ...named({}), findings: ['r.test.js: its tests did not compile or load'] };

it.each([
  ['only the count of failures falls', 'inconclusive', counted(1, 1), counted(1, 2), counted(2, 1)],
  ['a check without names exits with 0', 'passes', counted(1, 1), counted(1, 2), counted(3, 0)],
  [
    'its test passes beside a known failure',
    'passes',
    named({}),
    named({ r: 'fail' }),
    named({ r: 'pass' }),
  ],
  [
    'its test still fails',
    'fails',
    named({}),
    named({ r: 'fail' }),
    named({ r: 'fail', known: 'pass' }),
  ],
  [
    'its second test is never reached',
    'inconclusive',
    named({}),
    named({ r: 'fail' }, ['s']),
    named({ r: 'pass' }, ['s']),
  ],
  [
    'only old tests are never reached',
    'passes',
    named({}, ['z']),
    named({ r: 'fail' }, ['z']),
    named({ r: 'pass' }, ['z']),
  ],
  ['it loads and passes', 'passes', named({}), UNLOADED, named({ r: 'pass' })],
  ['it loads and is skipped', 'inconclusive', named({}), UNLOADED, named({ r: 'skip' })],
  ['it loads and runs no test', 'inconclusive', named({}), UNLOADED, named({})],
])(
  'when a reproduction runs on a change and %s, the result is "%s"',
  (_, expected, base, without, withChange) => {
    const before = { baseline: [base], verdicts: [without], unstable: [] };
    const withoutFailures =
      findInconclusive(before, [withChange]) === undefined ? 'passes' : 'inconclusive';
    expect(remainingFailures(before, [withChange]).length > 0 ? 'fails' : withoutFailures).toBe(
      expected,
    );
  },
);
