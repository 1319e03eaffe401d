import { expect, it, onTestFinished, vi } from 'vitest';
import { UsageReports } from './usage-reports.ts';

it('sends a higher cost at once, and more tokens alone after the interval', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const sent: unknown[] = [];
  const reports = new UsageReports(async ({ cost, tokens }) => void sent.push([cost, tokens].join()));
  for (const [tokens, cost] of [1, 2, 2].entries()) {
    reports.update({ cost, tokens, session: null });
    await vi.advanceTimersByTimeAsync(1);
  }
  expect(sent).toEqual(['1,0', '2,1']);
  await vi.advanceTimersByTimeAsync(1000);
  expect(sent).toEqual(['1,0', '2,1', '2,2']);
});
