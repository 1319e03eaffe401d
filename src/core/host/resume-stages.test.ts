import { describe, expect, it } from 'vitest';
import { stageConcurrency, ResumeStage } from './resume-stages.ts';

describe('a stage of the gradual ramp-up after a halt', () => {
  it('advances after as many successes as its concurrency limit', () => {
    const stage = new ResumeStage({ places: 3, p95MsMax: null });
    expect([1, 2, 3].map(() => stage.ended(true, 10))).toEqual(['stay', 'stay', 'next']);
  });

  it('halts again at an error rate of 1 %, not below it', () => {
    expect(new ResumeStage({ places: 3, p95MsMax: null }).ended(false, 10)).toBe('halt');
    const large = new ResumeStage({ places: 1000, p95MsMax: null });
    expect(
      Array.from({ length: 9 }, () => large.ended(false, 10)).every((answer) => answer === 'stay'),
    ).toBe(true);
    expect(large.ended(false, 10)).toBe('halt');
  });

  it('halts again when latency exceeds its limit', () => {
    const stage = new ResumeStage({ places: 2, p95MsMax: 100 });
    expect(stage.ended(true, 50)).toBe('stay');
    expect(stage.ended(true, 101)).toBe('halt');
  });

  it('has a concurrency of at least one', () => {
    expect(stageConcurrency(10, 4)).toBe(1);
    expect(stageConcurrency(10, 100)).toBe(10);
    expect(stageConcurrency(50, 5)).toBe(2);
    expect(stageConcurrency(100, 7)).toBe(7);
  });
});
