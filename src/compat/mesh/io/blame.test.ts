import { expect, test } from 'vitest';
import { findCulprit } from './blame.ts';

const blamed = (...agents) => findCulprit(agents.map((agent) => (agent === null ? null : { agent, textHash: 0 })))?.agent;

test('a blocked worker thread is blamed on an agent only if repeated samples find that agent running', () => {
  expect(blamed(1, 2, 0, 0, 0, 0)).toBe(0);
  expect(blamed(7, 8, 7, 8, 7, 8)).toBe(7);
  expect(blamed(1, 2, 3, 4, 5, 6)).toBeUndefined();
  expect(blamed(null, null, null, 1)).toBeUndefined();
  expect(blamed()).toBeUndefined();
});
