import { describe, expect, it } from 'vitest';
import type { inference } from '../contracts/index.ts';
import { hashPromptBlocks, Router, type RouterOptions } from './index.ts';

const OPTIONS: RouterOptions = { servers: 3, atOnce: 4, cacheBlocks: 100, waitingMax: 10 };

function routing(options: Partial<RouterOptions> = {}): Router<inference.InferenceRequest> {
  const router = new Router<inference.InferenceRequest>({ ...OPTIONS, ...options });
  for (let server = 0; server < (options.servers ?? 3); server++) router.recordHealthCheck(server, true, null, 0);
  return router;
}

let fresh = 1e6;
const prompt = (shared: number, own: number): number[] => [
  ...Array.from({ length: shared }, (_, i) => i),
  ...Array.from({ length: own }, () => fresh++),
];
const asking = (blocks: readonly number[], more: Partial<inference.InferenceRequest> = {}): inference.InferenceRequest => ({
  caller: 'a',
  model: 'm',
  isStream: true,
  blocks,
  ...more,
});

/** Where everything goes that can go now. */
function sent(router: Router<inference.InferenceRequest>, now: number): (number | string)[] {
  const all: (number | string)[] = [];
  for (let step; (step = router.next(now)) !== null;) all.push(step.kind === 'send' ? step.server : step.kind);
  return all;
}

describe('a router', () => {
  it('does not send everybody to one server because all prompts begin alike', () => {
    const router = routing({ atOnce: 100, waitingMax: 100 });
    const count = [0, 0, 0];
    for (let i = 0; i < 60; i++) {
      router.enqueue(asking(prompt(1, 10)));
      for (const server of sent(router, i)) count[server as number]! += 1;
    }
    expect(Math.min(...count)).toBeGreaterThan(15);
  });

  it('waits in the queue of the server that knows the prompt as long as that is shorter than reading it elsewhere', () => {
    const router = routing();
    const first = asking(prompt(50, 1));
    router.enqueue(first);
    const [home] = sent(router, 0);
    for (let i = 0; i < 2; i++) router.enqueue(asking(prompt(50, 1)));
    expect(sent(router, 20)).toEqual([home, home]);
    router.enqueue(asking(prompt(0, 50)));
    expect(sent(router, 20)).not.toEqual([home]);
  });

  it('learns how fast each server reads', () => {
    const router = routing({ servers: 2 });
    for (let i = 0; i < 40; i++) {
      const ask = asking(prompt(0, 20));
      router.enqueue(ask);
      const [server] = sent(router, i * 1000);
      const took = server === 0 ? 40 : 400;
      router.begun(ask, i * 1000 + took);
      router.ended(ask, 'done', i * 1000 + took);
    }
    const [fast, slow] = router.snapshot(40_000);
    expect(fast!.blockMs).toBeCloseTo(40 / 21);
    expect(slow!.blockMs).toBeGreaterThan(5 * fast!.blockMs);
    router.enqueue(asking(prompt(0, 20)));
    expect(sent(router, 50_000)).toEqual([0]);
  });

  it('floods no server, and lets callers take turns by the work they ask for', () => {
    const router = routing({ servers: 1, atOnce: 1, waitingMax: 100 });
    const asks = [
      ...Array.from({ length: 6 }, () => asking(prompt(0, 9), { caller: 'flood' })),
      ...Array.from({ length: 3 }, () => asking(prompt(0, 9), { caller: 'one' })),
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

  it('lets nobody wait behind somebody whose server is full', () => {
    const router = routing({ servers: 2, atOnce: 1 });
    router.recordHealthCheck(0, true, ['small'], 0);
    router.recordHealthCheck(1, true, ['large'], 0);
    for (const model of ['small', 'small', 'large']) router.enqueue(asking([1], { model }));
    expect(sent(router, 0)).toEqual([0, 1]);
    expect(router.waiting).toBe(1);
  });

  it('refuses whoever has most in a full line, not who comes last', () => {
    const router = routing({ servers: 1, atOnce: 1, waitingMax: 3 });
    router.enqueue(asking([1]));
    sent(router, 0);
    const flood = [1, 2, 3].map((block) => asking([block], { caller: 'flood' }));
    for (const ask of flood) router.enqueue(ask);
    router.enqueue(asking([4], { caller: 'late' }));
    expect(router.next(0)).toEqual({ kind: 'refuse', ask: flood[2], why: 'full' });
    expect(router.waiting).toBe(3);
  });
});

describe('a server that fails', () => {
  it('has its requests done by others, three in all: a request may be what brings them down', () => {
    const router = routing({ servers: 5 });
    const ask = asking([1]);
    router.enqueue(ask);
    const tried = [1, 2, 3].map((now) => {
      const [server] = sent(router, now);
      expect(router.ended(ask, 'failed', now)).toBe(now < 3);
      return server;
    });
    expect(new Set(tried).size).toBe(3);
    expect(sent(router, 4)).toEqual([]);
  });

  it('is not replaced once its answer began', () => {
    const router = routing();
    const ask = asking([1]);
    router.enqueue(ask);
    sent(router, 0);
    router.begun(ask, 1);
    expect(router.ended(ask, 'failed', 2)).toBe(false);
  });

  it('gets nothing while half of its answers are errors, though one caller alone cannot bring that about among many', () => {
    const router = routing({ servers: 1 });
    const end = (how: inference.End, now: number): void => {
      const ask = asking([1]);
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

  it('that is gone gets nothing at once, and has forgotten everything when it is back', () => {
    const router = routing({ servers: 2 });
    const known = prompt(0, 30);
    const ask = (now: number): readonly [inference.InferenceRequest, inference.Step<inference.InferenceRequest> | null] => {
      const one = asking(known);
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

  it('does not look idle because it says nothing', () => {
    const router = routing({ servers: 2 });
    const hung = asking(prompt(0, 10));
    router.enqueue(hung);
    expect(sent(router, 0)).toEqual([0]);
    for (let now = 1000; now < 9000; now += 1000) {
      const ask = asking(prompt(0, 20));
      router.enqueue(ask);
      expect(sent(router, now)).toEqual([1]);
      router.begun(ask, now + 300);
      router.ended(ask, 'done', now + 300);
    }
  });

  it('loses what it did not begin when it is silent three times, and keeps what it is saying', () => {
    const router = routing({ servers: 1 });
    const [begun, waiting] = [asking([1]), asking([2])];
    for (const ask of [begun, waiting]) router.enqueue(ask);
    sent(router, 0);
    router.begun(begun, 1);
    for (let i = 0; i < 3; i++) router.recordHealthCheck(0, false, null, 10);
    expect(router.next(10)).toEqual({ kind: 'cut', ask: waiting, server: 0 });
    expect(router.next(10)).toBeNull();
  });

  it('that is busy rests as long as it asked to, while the others work', () => {
    const router = routing({ servers: 2 });
    const ask = asking([1]);
    router.enqueue(ask);
    const [busy] = sent(router, 0);
    expect(router.ended(ask, 'busy', 0, 5000)).toBe(true);
    expect(sent(router, 0)).toEqual([1 - (busy as number)]);
    router.ended(ask, 'busy', 0, 2000);
    router.enqueue(asking([2]));
    expect(sent(router, 1999)).toEqual([]);
    expect(sent(router, 2000)).toEqual([1 - (busy as number)]);
  });

  it('leaves those who wait an answer when it was the last one', () => {
    const router = routing({ servers: 1, atOnce: 1 });
    for (const block of [1, 2]) router.enqueue(asking([block]));
    sent(router, 0);
    for (let i = 0; i < 3; i++) router.recordHealthCheck(0, false, null, 10);
    expect(sent(router, 10)).toEqual(['cut', 'refuse']);
  });
});

describe('the blocks of a prompt', () => {
  it('are equal as far as the prompts are, whatever pieces they come in', () => {
    const text = Array.from({ length: 900 }, (_, i) => `line ${i}`).join('\n');
    const blocks = hashPromptBlocks([text]);
    expect(hashPromptBlocks([text.slice(0, 1500), text.slice(1500)])).toEqual(blocks);
    expect(hashPromptBlocks([text, 'more']).slice(0, -1)).toEqual(blocks.slice(0, -1));
    const changed = hashPromptBlocks([`${text.slice(0, 2000)}!${text.slice(2001)}`]);
    expect(changed.slice(0, 3)).toEqual(blocks.slice(0, 3));
    expect(changed.slice(3).filter((block) => blocks.includes(block))).toEqual([]);
  });
});
