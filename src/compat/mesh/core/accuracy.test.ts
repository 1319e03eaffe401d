import { expect, test } from 'vitest';
import { AccuracyCounts } from './accuracy.ts';

const AGENTS = 1_000;

/** Each agent is told once, so early that 97 of 100 should be ready; so many of 100 are. */
function round(accuracy: AccuracyCounts, seen: number, ready: number): void {
  for (let agent = 0; agent < AGENTS; agent++) accuracy.recordPrediction(seen, 970, agent % 100 < ready);
  accuracy.endOperation(AGENTS);
}

test('reports the accuracy of lead-time predictions as unknown when there are too few observations', () => {
  const accuracy = new AccuracyCounts();
  for (let agent = 0; agent < 100; agent++) {
    accuracy.recordPrediction(0, 970, false);
    accuracy.recordPrecision(false);
  }
  accuracy.endOperation(AGENTS);
  expect(accuracy.read()).toEqual({ near: null, coldStart: null, recovery: null });
});

test('a cold start ends once 95 % of the agents are ready on time', () => {
  const accuracy = new AccuracyCounts();
  for (const [seen, ready] of [50, 70, 85, 97, 98, 93, 99].entries()) round(accuracy, seen, ready);
  expect(accuracy.read().coldStart).toBe(3); // the dip after it is outweighed
});

test('measures recovery as the longest streak of operations with too many late agents', () => {
  const accuracy = new AccuracyCounts();
  for (const ready of [97, 96, 80, 97, 70, 85, 90, 97]) round(accuracy, 20, ready);
  expect(accuracy.read().recovery).toBe(3);
  const steady = new AccuracyCounts();
  for (let i = 0; i < 5; i++) round(steady, 20, 97);
  expect(steady.read().recovery).toBe(0);
});

test('combines operations with few agents into one sample when it measures how fast lead-time predictions recover', () => {
  const accuracy = new AccuracyCounts();
  for (let i = 0; i < 40; i++) {
    for (let agent = 0; agent < 10; agent++) accuracy.recordPrediction(20, 970, false);
    accuracy.endOperation(AGENTS);
  }
  expect(accuracy.read().recovery).toBeNull();
  for (let agent = 0; agent < 200; agent++) accuracy.recordPrediction(20, 970, true);
  accuracy.endOperation(AGENTS);
  expect(accuracy.read().recovery).toBe(1);
});
