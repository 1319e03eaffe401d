import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';

it('repairs a slow API although the planner is killed, rebalances a role, and reuses the fix from memory the next time', async ({
  annotate,
}) => {
  await annotate('puts a real service under load, and kills a shard, twice');
  const home = temporaryDirectory('incident-memory');
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const run = () => {
    const { status, stdout, stderr } = spawnSync(process.execPath, [main, home], {
      encoding: 'utf8',
      env: { ...process.env, TMPDIR: home },
    });
    expect(status, stderr).toBe(0);
    expect(stderr).toMatch(
      /Result: resolved [\d.]+ s after detection.* 0 rejected requests\.\nQueued requests went from [1-5] to 0,/,
    );
    return JSON.parse(stdout);
  };
  const { events, known } = run();
  const steps = events.flatMap(({ what }) => (/^\d \w+:/.test(what) ? Number(what[0]) : []));
  expect(steps).toEqual([1, 2, 3, 3, 4, 5, 6, 7]);
  const progress = events.flatMap(({ what }) => /^(?:worker \d|killed)/.exec(what) ?? []);
  expect(progress).toEqual(['worker 3', 'worker 4', 'killed', 'worker 5', 'worker 6', 'worker 7']);
  const forecasts = events.filter(({ what }) => what.startsWith('forecasts'));
  expect(forecasts).toHaveLength(6);
  expect(
    new Set(forecasts.map(({ who, what }) => `${who} ${what.endsWith('in its rebalanced role')}`)),
  ).toEqual(new Set(['infrastructure-1 false', 'infrastructure-2 true']));
  expect(known.status).toBe('healthy');
  expect(known.workers).toBe(7);

  const next = run();
  expect(next.known.status).toBe('healthy');
  expect(next.events.find(({ what }) => what.includes('plans')).what).toContain(
    `plans ${known.workers} workers as last time`,
  );
});
