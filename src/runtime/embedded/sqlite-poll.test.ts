import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { pollSqliteFile } from './sqlite-poll.ts';

let [directory, path, polls, hasChanged, stop] = ['', '', 0, false, () => {}];
beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  directory = temporaryDirectory('poll');
  [path, hasChanged] = [join(directory, 'halt.db'), false];
  writeFileSync(`${path}-wal`, '');
  stop = pollSqliteFile(path, 25, () => (polls++, hasChanged));
});
afterEach(() => {
  stop();
  vi.useRealTimers();
});

function pollsIn(ms: number) {
  polls = 0;
  vi.advanceTimersByTime(ms);
  return polls;
}

it.for(['-wal', '-pending'])(
  'polls an idle database twice a second, and every 25 ms again after a write to its %s file',
  async (suffix) => {
    expect(pollsIn(4000)).toBe(160);
    expect(pollsIn(10_000)).toBe(20);
    appendFileSync(path + suffix, 'x');
    // At most one quiet poll fits into 50 ms, so two polls show that the event has arrived.
    while (pollsIn(50) < 2) await sleep(5);
    expect(pollsIn(1000)).toBe(40);
  },
);

it('notices a database change by slow polling if no file event arrives, and then polls every 25 ms', () => {
  pollsIn(4000);
  hasChanged = true;
  expect(pollsIn(500)).toBe(1);
  expect(pollsIn(10_000)).toBe(400);
});

it("keeps polling every 25 ms if the database's write-ahead log cannot be watched", () => {
  rmSync(`${path}-wal`);
  expect(pollsIn(20_000)).toBe(800);
});

it.for([100, 5000])('leaves no timer behind when polling is stopped after %i ms', (ms) => {
  pollsIn(ms);
  stop();
  expect(vi.getTimerCount()).toBe(0);
});
