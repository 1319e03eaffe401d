/** Four servers in seeded storms, and the same checkers on routers that are wrong in one place. SKEIN_SEEDS=10000 goes further. */
import { describe, expect, it } from 'vitest';
import { type Routing, storm } from './storm.ts';

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 30);

type Real = Parameters<NonNullable<Parameters<typeof storm>[1]>>[0];

/** The router with some of its methods replaced. */
function but(router: Real, wrong: Partial<Routing>): Routing {
  return {
    enqueue: (call) => router.enqueue(call),
    next: (now) => router.next(now),
    begun: (call, now) => router.begun(call, now),
    ended: (call, end, now, restMs) => router.ended(call, end, now, restMs),
    recordHealthCheck: (server, answered, models, now) => router.recordHealthCheck(server, answered, models, now),
    snapshot: (now) => router.snapshot(now),
    get waiting() {
      return router.waiting;
    },
    ...wrong,
  };
}

/** Says again what was to be done a while ago. */
function late(router: Real): Routing {
  const cuts: (readonly [at: number, step: NonNullable<ReturnType<Real['next']>>])[] = [];
  return but(router, {
    next(now) {
      if ((cuts[0]?.[0] ?? Infinity) < now) return cuts.shift()![1];
      const step = router.next(now);
      if (step?.kind === 'cut') cuts.push([now + 100, step]);
      return step;
    },
  });
}

const PLANTED: readonly (readonly [bug: string, rule: string, plant: (router: Real) => Routing])[] = [
  ['does not hear that an answer began', 'twice', (router) => but(router, { begun: () => {} })],
  [
    'forgets who went away',
    'leaked',
    (router) => but(router, { ended: (call, end, now, restMs) => end !== 'left' && router.ended(call, end, now, restMs) }),
  ],
  ['lets nobody rest', 'no rest', (router) => but(router, { ended: (call, end, now) => router.ended(call, end, now, 0) })],
  ['cuts who is with another server by now', 'miscut', late],
  [
    'never hears that a server is back',
    'needless',
    (router) =>
      but(router, {
        recordHealthCheck: (server, answered, models, now) =>
          void (answered && now > 0 ? null : router.recordHealthCheck(server, answered, models, now)),
      }),
  ],
];

describe('a router in a storm', () => {
  it('brings each request to one end, floods nobody, and refuses nobody while a server is well', { timeout: 600_000 }, () => {
    const all: Record<string, number> = {};
    for (let seed = 0; seed < SEEDS; seed++) {
      const { broken, ended } = storm(String(seed));
      expect(broken, `seed ${seed}`).toEqual([]);
      for (const [how, count] of Object.entries(ended)) all[how] = (all[how] ?? 0) + count;
    }
    expect(all.done).toBeGreaterThan(180 * SEEDS);
    expect(Object.keys(all).toSorted()).toEqual(expect.arrayContaining(['done', 'failed', 'left']));
  });

  it.each(PLANTED)('is found out when it %s', (_, rule, plant) => {
    expect(['0', '1', '2'].flatMap((seed) => storm(seed, plant).broken).join('\n')).toContain(`${rule}: `);
  });
});
