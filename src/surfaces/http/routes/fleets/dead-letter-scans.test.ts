import { expect, it, onTestFinished, vi } from 'vitest';
import { LetterScans } from './dead-letter-scans.ts';
import { readEntries } from './dead-letters.ts';

it('rescans a large set of dead letters only after it has changed', async () => {
  const [scans, context] = [new LetterScans(), {}];
  let [count, searches] = [5000, 0];
  const stores = [{ host: 'a', tally: async () => ({ count, version: String(count) }) }];
  const read = (filter = {}) => scans.read(context, stores, filter, async () => (searches += 1));
  expect(await read()).toBe(1);
  expect(await read()).toBe(1);
  expect(await read({ agent: 'other' })).toBe(2);
  count = 4999;
  expect(await read()).toBe(3);
  expect(await read()).toBe(3);
  count = 10;
  expect(await read()).toBe(4);
  expect(await read()).toBe(5);
});

it('a cached search of dead letters expires after a minute, even if the store reports no change', async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const [scans, context] = [new LetterScans(), {}];
  let searches = 0;
  const stores = [{ host: 'a', tally: async () => ({ count: 5000, version: 'same' }) }];
  const readAt = (time) => (
    clock.mockReturnValue(time),
    scans.read(context, stores, {}, async () => (searches += 1))
  );
  expect(await readAt(0)).toBe(1);
  expect(await readAt(59_000)).toBe(1);
  expect(await readAt(61_000)).toBe(2);
  expect(await readAt(62_000)).toBe(2);
});

it("listing dead letters asks each host's store for one page after the cursor, and breaks timestamp ties by host and key", async () => {
  const asked = [];
  const stores = ['a', 'a/1', 'b'].map((host) => ({
    host,
    oldest: async (...request) => (asked.push(request), []),
  }));
  await readEntries(stores, new Date(7).toISOString(), 'a/1 own/x', 3);
  expect(asked).toEqual([
    [{ at: 8, key: '' }, 4],
    [{ at: 7, key: 'own/x' }, 4],
    [{ at: 7, key: '' }, 4],
  ]);
});
