// The tests are synchronous and use a fake clock, so a view synchronizes only in `poll`, and the
// order of events is exact.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { tryLock } from '../directory-lock.ts';
import { collectErrors, StateView } from './state-view.ts';

const HOUR_MS = 3_600_000;
const poll = (times = 1) => vi.advanceTimersByTime(250 * times);
const lock = (view: string) =>
  collectErrors(() => fs.mkdirSync(join(view, 'refresh.lock'))).length === 0;
const unlock = (view: string) => fs.rmdirSync(join(view, 'refresh.lock'));
const token = (view: string) =>
  JSON.parse(fs.readFileSync(join(view, 'auth.json'), 'utf8')).account.refreshToken;

function save(directory: string, refreshToken: string, validMs: number) {
  fs.writeFileSync(
    join(directory, 'next'),
    JSON.stringify({ account: { refreshToken, expiresAt: Date.now() + validMs } }),
  );
  fs.renameSync(join(directory, 'next'), join(directory, 'auth.json'));
}

/**
 * All programs try to lock between two synchronizations. Returns those that succeeded, and releases
 * their locks.
 */
function contend(views: string[]) {
  const winners = views.filter(lock);
  winners.forEach(unlock);
  return winners;
}

function machine(validMs: number) {
  // The fake clock starts in the past, so that a new directory's mtime never looks stale.
  vi.useFakeTimers({
    now: Date.now() - HOUR_MS,
    toFake: ['setInterval', 'clearInterval', 'Date', 'performance'],
  });
  const top = temporaryDirectory('gate');
  const real = join(top, 'real');
  const sharedLock = join(top, 'shared');
  const agents: StateView[] = [];
  fs.mkdirSync(real);
  save(real, 'old', validMs);
  onTestFinished(() => {
    for (const agent of agents) agent.close();
    vi.useRealTimers();
  });
  const start = (holdsSharedLock = false) => {
    const login = {
      file: join(real, 'auth.json'),
      programLock: 'refresh.lock',
      sharedLock,
      holdsSharedLock,
    };
    const agent = new StateView(real, join(top, String(agents.length)), new Set(), real, [login]);
    agent.populate();
    agent.follow();
    agents.push(agent);
    return agent.view;
  };
  return { real, sharedLock, agents, start };
}

test('when a shared login token expires, at most one agent at a time can take the refresh lock, and each gets a turn', () => {
  const { real, start } = machine(HOUR_MS);
  const views = [start(), start(), start()];
  save(real, 'old', 0);
  const rounds = Array.from({ length: 30 }, () => {
    poll();
    return contend(views);
  });
  expect(Math.max(...rounds.map((winners) => winners.length))).toBe(1);
  expect(new Set(rounds.flat())).toEqual(new Set(views));
});

test('shortly before a login token is due for refresh, only one agent at a time can take the refresh lock', () => {
  const { start } = machine(6 * 60_000 + 500);
  const views = [start(), start()];
  expect(contend(views)).toEqual(views);
  poll(3);
  expect(contend(views)).toHaveLength(1);
});

test('an agent keeps the lock during a slow login refresh, and the next agent gets it only with the new token', () => {
  const { sharedLock, start } = machine(0);
  const first = start();
  const second = start();
  poll();
  expect(lock(first)).toBe(true);
  for (let round = 0; round < 60; round += 1) {
    expect(lock(second)).toBe(false);
    poll();
    expect(tryLock(sharedLock)).toBe(false);
  }
  save(first, 'new', HOUR_MS);
  unlock(first);
  poll();
  expect(lock(second)).toBe(true);
  expect(token(second)).toBe('new');
});

test('an agent that is started holding the machine-wide refresh lock is the only one that can refresh the login', () => {
  const { sharedLock, start } = machine(0);
  const running = start();
  expect(tryLock(sharedLock)).toBe(true);
  const starting = start(true);
  poll(8);
  expect(contend([running, starting])).toEqual([starting]);
});

test("while the user's own CLI holds the lock for refreshing a shared login, no agent can acquire it", () => {
  const { real, start } = machine(0);
  const views = [start(), start()];
  poll(2);
  expect(lock(real)).toBe(true);
  for (let round = 0; round < 12; round += 1) {
    poll();
    expect(contend(views)).toEqual([]);
  }
});

test('the login refresh lock passes to the next agent when its holder is killed', () => {
  const { agents, start } = machine(0);
  const first = start();
  const second = start();
  poll();
  expect(lock(first)).toBe(true);
  poll();
  agents.shift()!.close();
  poll();
  expect(lock(second)).toBe(true);
});
