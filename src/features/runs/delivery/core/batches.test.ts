import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { work } from '../../contracts/index.ts';
import { type BatchEntry, nextCheck, rejectionRiskEstimator } from './batches.ts';

const link = (risk: number, change: Partial<BatchEntry> = {}): BatchEntry => ({
  stage: 'composed',
  red: false,
  risk,
  alone: false,
  ...change,
});
const links = (n: number, risk: number): BatchEntry[] =>
  Array.from({ length: n }, () => link(risk));

describe('the size of a landing batch', () => {
  it('is 1 for an unknown agent, about 4 at a 10 % failure rate, 12 at 5 % and at most 32', () => {
    expect(nextCheck(links(50, 1 / 3))).toBe(0);
    expect(nextCheck(links(50, 0.26))).toBe(0);
    expect(nextCheck(links(50, 0.1))).toBe(4);
    expect(nextCheck(links(50, 0.05))).toBe(10);
    expect(nextCheck(links(50, 0.001))).toBe(31);
  });

  it('covers the queued changes once they are merged, without waiting for more', () => {
    expect(nextCheck([])).toBeNull();
    expect(nextCheck(links(3, 0.05))).toBe(2);
    expect(nextCheck([...links(2, 0.05), link(0.05, { stage: 'composing' })])).toBeNull();
    expect(
      nextCheck([
        ...links(2, 0.05),
        link(0.05, { stage: 'conflicted' }),
        link(0.05, { stage: 'waiting' }),
      ]),
    ).toBe(1);
  });

  it('is 1 for a change that needs its own verdict', () => {
    expect(nextCheck([...links(2, 0.05), link(0.05, { alone: true }), link(0.05)])).toBe(1);
    expect(nextCheck([link(0.05, { alone: true }), ...links(3, 0.05)])).toBe(0);
  });

  it('ends at a change from an agent without history', () => {
    expect(nextCheck([...links(4, 0.1), link(1 / 3), ...links(4, 0.1)])).toBe(3);
  });
});

describe('a second concurrent check in the landing queue', () => {
  it('takes the next batch if the current one is likely to pass, and otherwise bisects the current one', () => {
    const flying = (n: number, risk: number, at: number): BatchEntry[] =>
      links(n, risk).map((one, i) => (i === at ? { ...one, stage: 'checking' } : one));
    expect(nextCheck(flying(30, 0.05, 10))).toBe(21);
    expect(nextCheck(flying(30, 0.2, 5))).toBe(2);
    expect(nextCheck(flying(11, 0.05, 10))).toBe(4);
    expect(nextCheck(flying(1, 0.05, 0))).toBeNull();
  });
});

it('bisecting the landing queue finds the first bad change, checks nothing twice, and lands all the good ones', () => {
  const run = (bad: readonly boolean[], risk: number): number => {
    let chain = bad.map((is, i) => ({ id: i, is, red: false }));
    const ready: number[] = [];
    let checks = 0;
    while (chain.length > 0) {
      const at = nextCheck(
        chain.map(({ red }) => link(risk, { red, stage: red ? 'checked' : 'composed' })),
      );
      if (at === null) {
        expect(chain[0]).toMatchObject({ red: true, is: true });
        chain = chain.slice(1).map((one) => ({ ...one, red: false }));
        continue;
      }
      expect(chain[at]!.red).toBe(false);
      checks += 1;
      if (chain.slice(0, at + 1).some(({ is }) => is)) {
        chain = chain.map((one, i) => (i === at ? { ...one, red: true } : one));
      } else {
        ready.push(...chain.splice(0, at + 1).map(({ id }) => id));
      }
    }
    expect(ready).toEqual(bad.flatMap((is, i) => (is ? [] : [i])));
    return checks;
  };
  fc.assert(
    fc.property(
      fc.array(fc.boolean(), { maxLength: 60 }),
      fc.double({ min: 0.01, max: 0.9, noNaN: true }),
      (bad, risk) => {
        const reds = bad.filter(Boolean).length;
        // Each bad one costs its batch and a search in it; the good ones at most one check each.
        expect(run(bad, risk)).toBeLessThanOrEqual(bad.length - reds + reds * 7);
      },
    ),
  );
});

it("estimates an agent's failure rate from its own changes only", () => {
  const task = (
    agent: string,
    outcomes: readonly work.AttemptRecord['outcome'][],
    violations: work.Violation[] = [],
  ): unknown => ({
    landing: null,
    attempts: outcomes.map((outcome) => ({ agent, outcome, vet: { violations } })),
  });
  const tasks = [
    task(
      'good',
      Array.from({ length: 40 }, () => 'landed' as const),
    ),
    task('bad', ['refused', 'refused', 'landed']),
    task('vetted away', ['refused', 'refused'], [{ rule: 'refused-by-judge', detail: 'untrue' }]),
  ] as work.TaskRecord[];
  const risk = rejectionRiskEstimator(tasks);
  expect(risk('good')).toBeLessThan(0.01);
  expect(risk('bad')).toBeGreaterThan(0.4);
  expect(risk('newcomer')).toBeCloseTo(1 / 3);
  expect(risk('vetted away')).toBeCloseTo(1 / 3);
});
