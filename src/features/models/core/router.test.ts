import { describe, expect, it } from 'vitest';
import type { inference } from '../contracts/index.ts';
import { hashPromptBlocks, Router, type RouterOptions } from './index.ts';

const OPTIONS: RouterOptions = { servers: 3, atOnce: 4, cacheBlocks: 100, waitingMax: 10 };

function createRouter(options: Partial<RouterOptions> = {}): Router<inference.InferenceRequest> {
  const router = new Router<inference.InferenceRequest>({ ...OPTIONS, ...options });
  for (let server = 0; server < (options.servers ?? 3); server++) {
    router.recordHealthCheck(server, true, null, 0);
  }
  return router;
}

let fresh = 1e6;
const prompt = (shared: number, own: number): number[] => [
  ...Array.from({ length: shared }, (_, i) => i),
  ...Array.from({ length: own }, () => fresh++),
];
const requestFor = (
  blocks: readonly number[],
  more: Partial<inference.InferenceRequest> = {},
): inference.InferenceRequest => ({
  caller: 'a',
  model: 'm',
  isStream: true,
  blocks,
  ...more,
});

/** Where everything goes that can go now. */
function sent(router: Router<inference.InferenceRequest>, now: number): (number | string)[] {
  const all: (number | string)[] = [];
  for (let step; (step = router.next(now)) !== null;) {
    all.push(step.kind === 'send' ? step.server : step.kind);
  }
  return all;
}

describe('a router', () => {
  it('does not send all requests to one server because of a common prompt prefix', () => {
    const router = createRouter({ atOnce: 100, waitingMax: 100 });
    const count = [0, 0, 0];
    for (let i = 0; i < 60; i++) {
      router.enqueue(requestFor(prompt(1, 10)));
      for (const server of sent(router, i)) count[server as number]! += 1;
    }
    expect(Math.min(...count)).toBeGreaterThan(15);
  });

  it('queues at the server that has the prompt cached while that is faster than a prefill elsewhere', () => {
    const router = createRouter();
    const first = requestFor(prompt(50, 1));
    router.enqueue(first);
    const [home] = sent(router, 0);
    for (let i = 0; i < 2; i++) router.enqueue(requestFor(prompt(50, 1)));
    expect(sent(router, 20)).toEqual([home, home]);
    router.enqueue(requestFor(prompt(0, 50)));
    expect(sent(router, 20)).not.toEqual([home]);
  });

  it("learns each server's prefill speed", () => {
    const router = createRouter({ servers: 2 });
    for (let i = 0; i < 40; i++) {
      const ask = requestFor(prompt(0, 20));
      router.enqueue(ask);
      const [server] = sent(router, i * 1000);
      const took = server === 0 ? 40 : 400;
      router.begun(ask, i * 1000 + took);
      router.ended(ask, 'done', i * 1000 + took);
    }
    const [fast, slow] = router.snapshot(40_000);
    expect(fast!.blockMs).toBeCloseTo(40 / 21);
    expect(slow!.blockMs).toBeGreaterThan(5 * fast!.blockMs);
    router.enqueue(requestFor(prompt(0, 20)));
    expect(sent(router, 50_000)).toEqual([0]);
  });

  it('overloads no server, and schedules callers fairly by request size', () => {
    const router = createRouter({ servers: 1, atOnce: 1, waitingMax: 100 });
    const asks = [
      ...Array.from({ length: 6 }, () => requestFor(prompt(0, 9), { caller: 'flood' })),
      ...Array.from({ length: 3 }, () => requestFor(prompt(0, 9), { caller: 'one' })),
    ];
    for (const ask of asks) router.enqueue(ask);
    const order: string[] = [];
    for (let now = 0; order.length < asks.length; now++) {
      const step = router.next(now);
      if (step?.kind !== 'send') throw new Error('nobody was sent');
      expect(router.next(now)).toBeNull();
      order.push(step.ask.caller);
      router.ended(step.ask, 'done', now);
    }
    expect(order.join(' ')).toBe('flood one flood one flood one flood flood flood');
  });

  it('does not block a request behind one whose server is full', () => {
    const router = createRouter({ servers: 2, atOnce: 1 });
    router.recordHealthCheck(0, true, ['small'], 0);
    router.recordHealthCheck(1, true, ['large'], 0);
    for (const model of ['small', 'small', 'large']) router.enqueue(requestFor([1], { model }));
    expect(sent(router, 0)).toEqual([0, 1]);
    expect(router.waiting).toBe(1);
  });

  it('rejects the heaviest caller when the queue is full, not the latest', () => {
    const router = createRouter({ servers: 1, atOnce: 1, waitingMax: 3 });
    router.enqueue(requestFor([1]));
    sent(router, 0);
    const flood = [1, 2, 3].map((block) => requestFor([block], { caller: 'flood' }));
    for (const ask of flood) router.enqueue(ask);
    router.enqueue(requestFor([4], { caller: 'late' }));
    expect(router.next(0)).toEqual({ kind: 'refuse', ask: flood[2], why: 'full' });
    expect(router.waiting).toBe(3);
  });
});

describe('a failing server', () => {
  it('has its requests retried elsewhere, on at most three servers in total', () => {
    const router = createRouter({ servers: 5 });
    const ask = requestFor([1]);
    router.enqueue(ask);
    const tried = [1, 2, 3].map((now) => {
      const [server] = sent(router, now);
      expect(router.ended(ask, 'failed', now)).toBe(now < 3);
      return server;
    });
    expect(new Set(tried).size).toBe(3);
    expect(sent(router, 4)).toEqual([]);
  });

  it('is not failed over once its response has started', () => {
    const router = createRouter();
    const ask = requestFor([1]);
    router.enqueue(ask);
    sent(router, 0);
    router.begun(ask, 1);
    expect(router.ended(ask, 'failed', 2)).toBe(false);
  });

  it('gets no requests at a 50 % error rate, unless one caller among many causes the errors', () => {
    const router = createRouter({ servers: 1 });
    const end = (how: inference.End, now: number): void => {
      const ask = requestFor([1]);
      router.enqueue(ask);
      expect(sent(router, now)).toEqual([0]);
      router.ended(ask, how, now);
    };
    for (let i = 0; i < 30; i++) end(i % 3 === 0 ? 'failed' : 'done', i);
    for (let i = 0; i < 9; i++) end('failed', 31);
    expect(router.snapshot(31)[0]!.state).toBe('up');
    end('failed', 31);
    expect(router.snapshot(31)[0]!.state).toBe('down');
    router.recordHealthCheck(0, true, null, 1000); // too early: it is left alone for two seconds
    expect(router.snapshot(1000)[0]!.state).toBe('down');
    router.recordHealthCheck(0, true, null, 3000);
    expect(router.snapshot(3000)[0]!.state).toBe('up');
  });

  it('gets no requests once it is down, and is assumed to have an empty cache on return', () => {
    const router = createRouter({ servers: 2 });
    const known = prompt(0, 30);
    const ask = (
      now: number,
    ): readonly [inference.InferenceRequest, inference.Step<inference.InferenceRequest> | null] => {
      const one = requestFor(known);
      router.enqueue(one);
      return [one, router.next(now)];
    };
    const [first, step] = ask(0);
    expect(step).toMatchObject({ server: 0, held: 0 });
    router.ended(first, 'done', 400);
    const [second, again] = ask(400);
    expect(again).toMatchObject({ server: 0, held: 30 });
    expect(router.ended(second, 'gone', 400)).toBe(true);
    expect(router.next(400)).toMatchObject({ server: 1, held: 0 });
    router.ended(second, 'done', 401);
    router.recordHealthCheck(0, true, null, 5000);
    expect(ask(5000)[1]).toMatchObject({ server: 1, held: 30 });
  });

  it('is not considered idle because it is unresponsive', () => {
    const router = createRouter({ servers: 2 });
    const hung = requestFor(prompt(0, 10));
    router.enqueue(hung);
    expect(sent(router, 0)).toEqual([0]);
    for (let now = 1000; now < 9000; now += 1000) {
      const ask = requestFor(prompt(0, 20));
      router.enqueue(ask);
      expect(sent(router, now)).toEqual([1]);
      router.begun(ask, now + 300);
      router.ended(ask, 'done', now + 300);
    }
  });

  it('loses its unstarted requests after three missed health checks, but keeps streaming ones', () => {
    const router = createRouter({ servers: 1 });
    const [begun, waiting] = [requestFor([1]), requestFor([2])];
    for (const ask of [begun, waiting]) router.enqueue(ask);
    sent(router, 0);
    router.begun(begun, 1);
    for (let i = 0; i < 3; i++) router.recordHealthCheck(0, false, null, 10);
    expect(router.next(10)).toEqual({ kind: 'cut', ask: waiting, server: 0 });
    expect(router.next(10)).toBeNull();
  });

  it('is paused for as long as its busy response asks, while the others continue', () => {
    const router = createRouter({ servers: 2 });
    const ask = requestFor([1]);
    router.enqueue(ask);
    const [busy] = sent(router, 0);
    expect(router.ended(ask, 'busy', 0, 5000)).toBe(true);
    expect(sent(router, 0)).toEqual([1 - (busy as number)]);
    router.ended(ask, 'busy', 0, 2000);
    router.enqueue(requestFor([2]));
    expect(sent(router, 1999)).toEqual([]);
    expect(sent(router, 2000)).toEqual([1 - (busy as number)]);
  });

  it('causes queued requests to be refused if it was the last server', () => {
    const router = createRouter({ servers: 1, atOnce: 1 });
    for (const block of [1, 2]) router.enqueue(requestFor([block]));
    sent(router, 0);
    for (let i = 0; i < 3; i++) router.recordHealthCheck(0, false, null, 10);
    expect(sent(router, 10)).toEqual(['cut', 'refuse']);
  });
});

describe('the cache block hashes of a prompt', () => {
  it('match for a common prefix, however the prompts are chunked', () => {
    const text = Array.from({ length: 900 }, (_, i) => `line ${i}`).join('\n');
    const blocks = hashPromptBlocks([text]);
    expect(hashPromptBlocks([text.slice(0, 1500), text.slice(1500)])).toEqual(blocks);
    expect(hashPromptBlocks([text, 'more']).slice(0, -1)).toEqual(blocks.slice(0, -1));
    const changed = hashPromptBlocks([`${text.slice(0, 2000)}!${text.slice(2001)}`]);
    expect(changed.slice(0, 3)).toEqual(blocks.slice(0, 3));
    expect(changed.slice(3).filter((block) => blocks.includes(block))).toEqual([]);
  });
});
