// What a fleet does with the messages that were running when its process was killed.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { newHome } from './running-fleets.ts';

const TIMEOUT = { timeout: 240_000 };

/** Runs `crashing-fleet.ts` once. Returns its report, or null if it was killed. */
function runFleet(home, mode) {
  const args = [
    '--disable-warning=ExperimentalWarning',
    join(import.meta.dirname, 'crashing-fleet.ts'),
    home,
    mode,
  ];
  const { signal, stdout, stderr } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    timeout: 60_000,
  });
  expect(stderr).toBe('');
  return signal === 'SIGKILL' ? null : JSON.parse(stdout);
}

it('resumes all interrupted messages together after one crash', TIMEOUT, () => {
  const home = newHome();
  expect(runFleet(home, 'kill')).toBeNull();
  expect(runFleet(home, 'meet')).toMatchObject({ done: 8, letters: [] });
});

it(
  'runs half of the messages at first after two crashes, and clears each at its first stored step',
  TIMEOUT,
  () => {
    const home = newHome();
    expect(runFleet(home, 'kill')).toBeNull();
    expect(runFleet(home, 'kill')).toBeNull();
    expect(runFleet(home, 'meet later')).toEqual({ done: 8, letters: [], mostInFirstStep: 4 });
  },
);

it('dead-letters each poison message, and none of the others, with maxAttempts: 1', TIMEOUT, () => {
  const home = newHome();
  let report = null;
  for (let starts = 0; report === null && starts < 14; starts++) report = runFleet(home, 'poison');
  expect(report).toMatchObject({ done: 6, letters: [2, 7] });
});
