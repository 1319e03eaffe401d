import { describe, expect, it } from 'vitest';
import { VersionCache } from './version-cache.ts';

const LATER_MS = 60_000;

/** 500 items that were changed at time 0. The first 100 wait for the last. */
function setUp() {
  const items = Array.from({ length: 500 }, (_, number) => ({
    number,
    updated_at: new Date(0).toISOString(),
  }));
  const state = { reads: [] as number[], failing: -1 };
  const cache = new VersionCache(
    () => null,
    async ({ number }) => {
      if (number === state.failing) throw new Error('unavailable');
      state.reads.push(number);
      return { content: number, isWaiting: number < 100, dependsOn: number < 100 ? [499] : [] };
    },
  );
  const poll = async (listed = items, nowMs = LATER_MS): Promise<number[]> => {
    expect(await cache.poll(listed, nowMs)).toHaveLength(listed.length);
    return state.reads.splice(0);
  };
  return { items, state, poll };
}

describe('the cache of polled forge tickets', () => {
  it('rereads 30 of 500 unchanged tickets per poll: each blocked ticket within 5 polls, and all within 40', async () => {
    const { poll } = setUp();
    expect(await poll()).toHaveLength(500);
    const polls: number[][] = [];
    for (let i = 0; i < 40; i++) polls.push(await poll());
    expect(new Set(polls.map((reads) => reads.length))).toEqual(new Set([30]));
    expect(
      new Set(polls.slice(0, 5).flatMap((reads) => reads.filter((number) => number < 100))).size,
    ).toBe(100);
    expect(new Set(polls.flat()).size).toBe(500);
  });

  it('rereads a ticket at once if it changed or its blocker is no longer listed', async () => {
    const { items, poll } = setUp();
    await poll();
    items[400].updated_at = new Date(1000).toISOString();
    expect(await poll(items.slice(0, -1))).toEqual(
      expect.arrayContaining([400, ...Array(100).keys()]),
    );
  });

  it('rereads a ticket that was cached in the same second as its last update', async () => {
    const { items, poll } = setUp();
    await poll(items, 0);
    expect((await poll()).length).toBe(500);
    expect((await poll()).length).toBe(30);
  });

  it('keeps the tickets that it read before a poll failed', async () => {
    const { state, poll } = setUp();
    state.failing = 400;
    await expect(poll()).rejects.toThrow('unavailable');
    Object.assign(state, { failing: -1, reads: [] });
    expect((await poll()).length).toBeLessThanOrEqual(130);
  });
});
