import { expect, test } from 'vitest';
import { CircuitBreaker } from '../../../../core/structures/index.ts';
import { CLUSTER, isMeshOpen, recordOutcomes, SECTOR } from './breakers.ts';

const SECOND = 1_000;

test("a cluster's breaker opens at a fifth of failures, and retries after 30 s, then 60 s", () => {
  const breaker = new CircuitBreaker(CLUSTER);
  expect(recordOutcomes(breaker, 25, 5, 0)).toBe(false);
  expect(recordOutcomes(breaker, 0, 1, SECOND)).toBe(false); // 6 of 31 are less than a fifth
  expect(recordOutcomes(breaker, 0, 2, SECOND)).toBe(true);
  expect(breaker.state(30 * SECOND)).toBe('open');
  expect(breaker.state(31 * SECOND)).toBe('half-open');
  expect(recordOutcomes(breaker, 0, 1, 32 * SECOND)).toBe(false); // it was not closed
  expect(breaker.state(91 * SECOND)).toBe('open');
  expect(breaker.state(92 * SECOND)).toBe('half-open');
  recordOutcomes(breaker, 3, 0, 93 * SECOND);
  expect(breaker.state(93 * SECOND)).toBe('closed');
});

test("a cluster's breaker does not count failures of more than a minute ago", () => {
  const breaker = new CircuitBreaker(CLUSTER);
  for (let minute = 0; minute < 20; minute++) {
    expect(recordOutcomes(breaker, 25, 5, minute * 65 * SECOND)).toBe(false);
  }
});

test("a sector's breaker opens at 51 failures of 300", () => {
  expect(recordOutcomes(new CircuitBreaker(SECTOR), 250, 50, 0)).toBe(false);
  expect(recordOutcomes(new CircuitBreaker(SECTOR), 249, 51, 0)).toBe(true);
});

test("the mesh's breaker opens when over a tenth of its sectors are open, but never for just one", () => {
  expect(isMeshOpen(10, 100)).toBe(false);
  expect(isMeshOpen(11, 100)).toBe(true);
  expect(isMeshOpen(1, 3)).toBe(false);
  expect(isMeshOpen(2, 3)).toBe(true);
});
