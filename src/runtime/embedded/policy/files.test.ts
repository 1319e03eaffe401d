import { expect, it, onTestFinished, vi } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { PolicyFiles } from './files.ts';

it('logs every decision of a short burst, but only a sample of a flood', () => {
  const home = temporaryDirectory('policy');
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => {
    vi.useRealTimers();
  });
  const files = new PolicyFiles(home);
  const logged = (batches, isRoutine = true) => {
    const before = files.decisions(1000).length;
    for (let batch = 0; batch < batches; batch++) {
      for (let i = 0; i < 16; i++) files.recordDecision({ input: 'x'.repeat(20_000) }, isRoutine);
      vi.advanceTimersByTime(20);
    }
    return files.decisions(1000).length - before;
  };
  expect(logged(1)).toBe(16);
  expect(logged(10)).toBeLessThan(64);
  expect(logged(1, false)).toBe(16);
  vi.advanceTimersByTime(1000);
  expect(logged(1)).toBe(16);
});

it('logs at most 64 routine decisions a second, however small they are', () => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => {
    vi.useRealTimers();
  });
  const files = new PolicyFiles(temporaryDirectory('policy'));
  for (let i = 0; i < 500; i++) {
    files.recordDecision({ input: i }, true);
    vi.advanceTimersByTime(1);
  }
  expect(files.decided).toBe(64);
});
