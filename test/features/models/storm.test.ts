/**
 * Four servers in seeded storms, and the same checkers on routers that are wrong in one place.
 * SKEIN_SEEDS=10000 goes further.
 */
import { describe, expect, it } from 'vitest';
import { type Routing, storm } from './storm.ts';

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 30);

type RealRouter = Parameters<NonNullable<Parameters<typeof storm>[1]>>[0];

/** The router with some of its methods replaced. */
function withOverrides(router: RealRouter, wrong: Partial<Routing>): Routing {
  return {
    enqueue: (call) => router.enqueue(call),
    next: (now) => router.next(now),
    begun: (call, now) => router.begun(call, now),
    ended: (call, end, now, restMs) => router.ended(call, end, now, restMs),
    recordHealthCheck: (server, answered, models, now) =>
      router.recordHealthCheck(server, answered, models, now),
    snapshot: (now) => router.snapshot(now),
    get waiting() {
      return router.waiting;
    },
    ...wrong,
  };
}

/** Says again what was to be done a while ago. */
function withStaleActions(router: RealRouter): Routing {
  const cuts: (readonly [at: number, step: NonNullable<ReturnType<RealRouter['next']>>])[] = [];
  return withOverrides(router, {
    next(now) {
      if ((cuts[0]?.[0] ?? Infinity) < now) return cuts.shift()![1];
      const step = router.next(now);
      if (step?.kind === 'cut') cuts.push([now + 100, step]);
      return step;
    },
  });
}

const PLANTED: readonly (readonly [
  bug: string,
  rule: string,
  plant: (router: RealRouter) => Routing,
])[] = [
  [
    'ignores the start of a response',
    'twice',
    (router) => withOverrides(router, { begun: () => {} }),
  ],
  [
    'ignores a caller that disconnects',
    'leaked',
    (router) =>
      withOverrides(router, {
        ended: (call, end, now, restMs) => end !== 'left' && router.ended(call, end, now, restMs),
      }),
  ],
  [
    'gives a failed server no cooldown',
    'no rest',
    (router) =>
      withOverrides(router, { ended: (call, end, now) => router.ended(call, end, now, 0) }),
  ],
  ['aborts a request that has moved to another server', 'miscut', withStaleActions],
  [
    'ignores that a server has recovered',
    'needless',
    (router) =>
      withOverrides(router, {
        recordHealthCheck: (server, answered, models, now) =>
          void (answered && now > 0
            ? null
            : router.recordHealthCheck(server, answered, models, now)),
      }),
  ],
];

describe('a router under random faults', () => {
  it(
    'ends each request once, without overloading a server or refusing while one is healthy',
    { timeout: 600_000 },
    () => {
      const all: Record<string, number> = {};
      for (let seed = 0; seed < SEEDS; seed++) {
        const { broken, ended } = storm(String(seed));
        expect(broken, `seed ${seed}`).toEqual([]);
        for (const [how, count] of Object.entries(ended)) all[how] = (all[how] ?? 0) + count;
      }
      expect(all.done).toBeGreaterThan(180 * SEEDS);
      expect(Object.keys(all).toSorted()).toEqual(
        expect.arrayContaining(['done', 'failed', 'left']),
      );
    },
  );

  it.each(PLANTED)("fails the test's checker when, by an injected bug, it %s", (_, rule, plant) => {
    expect(['0', '1', '2'].flatMap((seed) => storm(seed, plant).broken).join('\n')).toContain(
      `${rule}: `,
    );
  });
});
