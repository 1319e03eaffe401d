import { expect, it, onTestFinished, vi } from 'vitest';
import { UsageReports } from './usage-reports.ts';

it("reports a running agent's cost increase at once, but delays an update that only adds tokens", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const sent: unknown[] = [];
  const reports = new UsageReports(
    async ({ cost, tokens }) => void sent.push([cost, tokens].join()),
  );
  for (const [tokens, cost] of [1, 2, 2].entries()) {
    reports.update({ cost, tokens, session: null });
    await vi.advanceTimersByTimeAsync(1);
  }
  expect(sent).toEqual(['1,0', '2,1']);
  await vi.advanceTimersByTimeAsync(1000);
  expect(sent).toEqual(['1,0', '2,1', '2,2']);
});
