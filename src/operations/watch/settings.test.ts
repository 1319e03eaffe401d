import { expect, it, vi } from 'vitest';
import { fleetSettings } from './settings.ts';

it('after the daily budget changes, no new agent session starts, and the fleet reopens once the running ones end', async () => {
  const source = {
    current: { fleet: { dailyBudgetUsd: 20 } },
    refresh: async () => source.current,
  };
  const reopen = vi.fn();
  const settings = fleetSettings(source, source.current.fleet, reopen);
  const started = Promise.withResolvers();
  const session = Promise.withResolvers();
  const running = settings.admit(() => (started.resolve(), session.promise));
  await started.promise;

  source.current = { fleet: { dailyBudgetUsd: 1 } };
  expect(await settings.admit(async () => 'started')).toEqual(expect.any(Number));
  expect(reopen).not.toHaveBeenCalled();
  session.resolve('done');
  expect(await running).toBe('done');
  expect(reopen).toHaveBeenCalledOnce();
});
