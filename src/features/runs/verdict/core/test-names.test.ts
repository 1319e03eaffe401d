import { expect, it } from 'vitest';
import { pairTests } from './test-names.ts';

it.each([
  ['hashes (takes >= 100ms)', 'hashes (takes >='],
  ['waits 2s', 'waits'],
])('pairs "%s" with what remains of it when the runner prints no duration', (slow, fast) => {
  const pairs = pairTests({ [slow]: 'pass', removed: 'pass' }, { [fast]: 'pass' });
  expect(pairs.map(({ after }) => after?.name)).toEqual([fast, undefined]);
});
