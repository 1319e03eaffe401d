// The scenarios that need no restart. They share one fleet, in which each has agents of its own.
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  Type,
} from '../../../../src/entry/fleet.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';

const HOUR = 3_600_000;
const FIELDS = Type.Object({ key: Type.Optional(Type.String()), n: Type.Optional(Type.Unknown()) });
const range = (length) => Array.from({ length }, (_, i) => i);

/**
 * `open` resolves with the open fleet, a handle that is as far from it as possible, and the home
 * for the HTTP API.
 */
export function sharedFleetScenarios(open) {
  const agents = [];
  let app, other, api;
  /** Adds an agent, and returns the contract that it offers. */
  const offer = (name, handler, options = {}) => {
    const contract = defineContract(`apps.intent.${name}.v1`, FIELDS, { orderingKey: 'key' });
    agents.push(agent(name, { offers: [contract], ...options }, handler));
    return contract;
  };
  const stateOf = (id) => expect.poll(async () => (await other.describe(id)).state);
  const waitsOf = (id) => expect.poll(async () => (await other.describe(id)).waitsFor);
  /** Declares the agents now, and runs the test that `declare` returns later. */
  const scenario = (name, declare) => it(name, declare());

  beforeAll(async () => {
    [app, other] = await open(fleet({ name: 'apps', agents }));
    api = await startApi({ home: app.home });
  }, 120_000);
  afterAll(async () => {
    await api?.close();
    await app?.close();
  }, 120_000);

  scenario('saga: a failure undoes the finished steps in reverse order', () => {
    const done = [];
    const Trip = offer('trip', async (_, ctx) => {
      const booked = [];
      try {
        for (const part of ['flight', 'hotel', 'car']) {
          await ctx.step(`book ${part}`, () => {
            if (part === 'car') throw new NonRetryableError('no cars left');
            done.push(`book ${part}`);
          });
          booked.push(part);
          await ctx.sleep(1);
        }
        return 'booked';
      } catch (error) {
        for (const part of booked.toReversed()) {
          await ctx.step(`undo ${part}`, () => done.push(`undo ${part}`));
        }
        return error.message;
      }
    });
    return async () => {
      expect(await other.call(Trip, {})).toBe('no cars left');
      expect(done).toEqual(['book flight', 'book hotel', 'undo hotel', 'undo flight']);
    };
  });

  scenario('child calls run in parallel', () => {
    const all = Promise.withResolvers();
    let started = 0;
    const Square = offer('square', async ({ n }) => {
      if ((started += 1) === 5) all.resolve();
      await all.promise;
      return n * n;
    });
    const Squares = offer('squares', (_, ctx) =>
      Promise.all(range(5).map((n) => ctx.call(Square, { key: `k${n}`, n }))),
    );
    return async () => expect(await other.call(Squares, {})).toEqual([0, 1, 4, 9, 16]);
  });

  const Child = offer('child', ({ key }, ctx) => {
    ctx.setAttributes({ child: key });
    return ctx.waitForSignal('go');
  });
  const Parent = offer('parent', ({ key }, ctx) =>
    ctx.callAll(Child, [{ key: `${key}-1` }, { key: `${key}-2` }]),
  );
  const waitingChild = async (child) => {
    const find = async () =>
      (await other.find({ attributes: { child }, state: 'waiting' })).messages;
    await expect.poll(find).toHaveLength(1);
    return (await find())[0].id;
  };

  it('cancelling a parent cancels its children', async () => {
    const { id } = await app.send(Parent, { key: 'cancelled' });
    const children = [await waitingChild('cancelled-1'), await waitingChild('cancelled-2')];
    expect(await other.cancel(id)).toBe(true);
    await expect(other.result(id)).rejects.toMatchObject({ code: 'cancelled' });
    for (const child of children) await stateOf(child).toBe('cancelled');
  });

  it('a signal reaches only the child that it addresses', async () => {
    const { id } = await app.send(Parent, { key: 'signalled' });
    const [first, second] = [await waitingChild('signalled-1'), await waitingChild('signalled-2')];
    await other.signal(second, 'go', 'second');
    await stateOf(second).toBe('completed');
    await stateOf(first).toBe('waiting');
    await other.signal(first, 'go', 'first');
    expect(await other.result(id)).toEqual(['first', 'second']);
  });

  scenario('callAll keeps a sliding window of concurrent calls', () => {
    const running = new Map();
    const Item = offer('item', async ({ n }) => {
      await new Promise((resolve) => running.set(n, resolve));
      return n;
    });
    const items = range(8).map((n) => ({ key: `k${n}`, n }));
    const Batch = offer('batch', (_, ctx) => ctx.callAll(Item, items, { concurrency: 3 }));
    return async () => {
      const result = other.call(Batch, {});
      // The first is slow, and the window moves past it.
      for (const n of [...range(8).slice(1), 0]) {
        const expected = n === 0 ? [0] : [0, n, n + 1].filter((one) => one < 8);
        await expect.poll(() => [...running.keys()].toSorted((a, b) => a - b)).toEqual(expected);
        running.get(n)();
        running.delete(n);
      }
      expect(await result).toEqual(range(8));
    };
  });

  scenario('an ordering key acts as a mutex', () => {
    const log = [];
    const Locked = offer('locked', async (_, ctx) => {
      await ctx.step('enter', () => log.push('enter'));
      await ctx.sleep(10);
      await ctx.step('leave', () => log.push('leave'));
    });
    const User = offer('user', (_, ctx) => ctx.call(Locked, { key: 'printer' }));
    return async () => {
      await Promise.all(range(5).map((n) => other.call(User, { key: `k${n}` })));
      expect(log).toEqual(range(5).flatMap(() => ['enter', 'leave']));
    };
  });

  scenario('a signal sent before its wait is delivered', () => {
    const gate = Promise.withResolvers();
    const Early = offer('early', async (_, ctx) => {
      await ctx.step('slow', () => gate.promise);
      return ctx.waitForSignal('go');
    });
    return async () => {
      const { id } = await app.send(Early, {});
      expect(await other.signal(id, 'go', 'early')).toBe(true);
      gate.resolve();
      expect(await other.result(id)).toBe('early');
    };
  });

  scenario('50 signals arrive in order', () => {
    const Collect = offer('collect', async (_, ctx) => {
      const got = [];
      while (got.length < 50) got.push(await ctx.waitForSignal('item'));
      return got;
    });
    return async () => {
      const { id } = await app.send(Collect, {});
      await Promise.all(range(50).map((n) => app.signal(id, 'item', n)));
      expect(await other.result(id)).toEqual(range(50));
    };
  });

  scenario('a handler runs 5,000 steps once each', () => {
    let runs = 0;
    const Long = offer('long', async (_, ctx) => {
      let sum = 0;
      for (const round of range(500)) {
        const results = await Promise.all(
          range(10).map((n) => ctx.step('add', () => ((runs += 1), round * 10 + n))),
        );
        sum += results.reduce((a, b) => a + b);
      }
      await ctx.sleep(1);
      return sum;
    });
    return async () => {
      expect(await other.call(Long, {})).toEqual((4999 * 5000) / 2);
      expect(runs).toBe(5000);
    };
  });

  scenario('messages can be listed by state over HTTP', () => {
    const Listed = offer('listed', ({ n }, ctx) => {
      if (n === 'failed') throw new NonRetryableError('as asked');
      return n === 'waiting' ? ctx.waitForSignal('go') : n;
    });
    return async () => {
      const sent = [];
      for (const n of ['waiting', 'completed', 'failed']) {
        sent.push([n, (await app.send(Listed, { n })).id]);
      }
      for (const [state, id] of sent) {
        await expect
          .poll(
            async () =>
              (await api.get(`/fleets/apps/messages?agent=listed&state=${state}`)).body.items,
          )
          .toMatchObject([{ id }]);
      }
    };
  });

  scenario('a delayed message starts only after its delay', () => {
    const Remind = offer('remind', (_, ctx) => ctx.now);
    return async () => {
      const far = await other.send(Remind, { key: 'k' }, { delayMs: HOUR });
      const from = Date.now();
      expect(await other.call(Remind, { key: 'k' }, { delayMs: 300 })).toBeGreaterThanOrEqual(
        from + 300,
      );
      await stateOf(far.id).toBe('delayed');
    };
  });

  scenario('a step is aborted at its timeout on each attempt', () => {
    const signals = [];
    const hang = ({ signal }) => (signals.push(signal), sleep(HOUR, null, { signal }));
    const Slow = offer('slow', (_, ctx) =>
      ctx.step('hang', hang, { timeoutMs: 30, maxAttempts: 2 }).catch(({ name }) => name),
    );
    return async () => {
      expect(await other.call(Slow, {})).toBe('TimeoutError');
      expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
    };
  });

  scenario('a handler can continue as a new message', () => {
    const rounds = [];
    const Round = offer('round', async ({ key, n }, ctx) => {
      await ctx.step('work', () => rounds.push(n));
      return n < 4 ? ctx.start(Round, { key, n: n + 1 }) : 'finished';
    });
    return async () => {
      let next = await other.send(Round, { key: 'k', n: 0 });
      while (next !== 'finished') next = await other.result(next.id);
      expect(rounds).toEqual(range(5));
    };
  });

  scenario("cancellation runs the child's cleanup before the parent's", () => {
    const log = [];
    const Worker = offer('worker', async (_, ctx) => {
      ctx.onAbort('stop', () => log.push('child stopped'));
      await ctx.step(
        'work',
        ({ signal }) => (log.push('child working'), sleep(HOUR, null, { signal })),
      );
    });
    const Rent = offer('rent', async (_, ctx) => {
      const machine = await ctx.step('rent', () => 'm-1');
      ctx.onAbort('release', () => log.push(`released ${machine}`));
      await ctx.call(Worker, {});
    });
    return async () => {
      const { id } = await app.send(Rent, {});
      await expect.poll(() => log).toHaveLength(1);
      await other.cancel(id);
      await expect(other.result(id)).rejects.toMatchObject({ code: 'cancelled' });
      expect(log).toEqual(['child working', 'child stopped', 'released m-1']);
    };
  });

  scenario('a webhook callback resumes its handler once', () => {
    const submitted = Promise.withResolvers();
    const Render = offer('render', async (_, ctx) => {
      const { url, result } = await ctx.callback({ timeoutMs: HOUR });
      await ctx.step('submit', () => submitted.resolve(url));
      return result;
    });
    return async () => {
      vi.stubEnv('SKEIN_PUBLIC_URL', api.origin);
      onTestFinished(() => void vi.unstubAllEnvs());
      const { id } = await app.send(Render, {});
      const post = async () =>
        (
          await fetch(await submitted.promise, {
            method: 'POST',
            body: '{"frames":3}',
            headers: { 'content-type': 'application/json' },
          })
        ).status;
      expect(await post()).toBe(200);
      expect(await post()).toBe(404);
      expect(await other.result(id)).toEqual({ frames: 3 });
    };
  });

  scenario('debounce handles only the last message of a burst', () => {
    const searched = [];
    const Search = offer('search', ({ n }) => void searched.push(n), { debounce: { ms: 1000 } });
    return async () => {
      const burst = await Promise.all(
        ['s', 'sk', 'skein'].map((n) => app.send(Search, { key: 'ada', n })),
      );
      await other.result(burst[2].id);
      expect(searched).toEqual(['skein']);
    };
  });

  scenario('Date, Map, bytes and Error values survive steps, signals and state', () => {
    const values = () => ({
      date: new Date(5),
      map: new Map([[1, 2n]]),
      bytes: Uint8Array.of(0, 255),
      error: new Error('kept'),
    });
    const seen = [];
    const Values = offer('values', async (_, ctx) => {
      const stored = await ctx.step('read', values);
      const signalled = await ctx.waitForSignal('go');
      await ctx.step('check', () => void seen.push(stored, signalled, ctx.state));
      ctx.setState(stored);
    });
    return async () => {
      for (const id of ['values-1', 'values-2']) {
        await app.send(Values, { key: 'k' }, { id });
        await stateOf(id).toBe('waiting');
        await other.signal(id, 'go', values());
        await other.result(id);
      }
      expect(seen).toEqual([values(), values(), null, values(), values(), values()]);
    };
  });

  scenario('a long polling loop is not replayed after each wait', () => {
    let operations = 0;
    const Poll = offer('poll', async (_, ctx) => {
      for (let round = 1; ; round += 1) {
        operations += 2;
        if (await ctx.step('poll', () => round === 250)) return round;
        await ctx.sleep(1);
      }
    });
    return async () => {
      expect(await other.call(Poll, {})).toBe(250);
      expect(operations).toBeLessThan(1500); // a replay after each wait would make it 62,750
    };
  });

  scenario("a running workflow's status can be queried", () => {
    const gate = Promise.withResolvers();
    const Order = offer('order', async (_, ctx) => {
      ctx.setStatus({ stage: 'packing' });
      await ctx.step('pack', () => gate.promise);
      ctx.setStatus({ stage: 'shipped' });
      await ctx.waitForSignal('delivered');
    });
    return async () => {
      const { id } = await app.send(Order, { key: 'k' });
      await expect
        .poll(() => other.describe(id))
        .toMatchObject({ state: 'running', status: { stage: 'packing' } });
      gate.resolve();
      await expect
        .poll(() => other.describe(id))
        .toMatchObject({ state: 'waiting', status: { stage: 'shipped' } });
      await waitsOf(id).toMatchObject([{ kind: 'signal', name: 'delivered' }]);
    };
  });

  scenario('a handler streams its progress to a client', () => {
    const Import = offer('import', async (_, ctx) => {
      for (const percent of [0, 50, 100]) {
        await ctx.write({ percent });
        await ctx.waitForSignal('seen');
      }
    });
    return async () => {
      const { id } = await app.send(Import, {});
      const seen = [];
      for await (const event of other.stream(id)) {
        seen.push(event.data?.percent ?? event.state);
        if (event.type === 'chunk') await other.signal(id, 'seen');
      }
      expect(seen).toEqual([0, 50, 100, 'completed']);
    };
  });

  scenario('a detached child outlives its parent', () => {
    const Signup = offer('signup', (_, ctx) => ctx.start(Child, { key: 'detached' }));
    return async () => {
      const { id } = await other.call(Signup, {});
      expect(await waitingChild('detached')).toBe(id);
      await other.signal(id, 'go', 'outlived');
      expect(await other.result(id)).toBe('outlived');
    };
  });

  scenario("a step's retries follow its backoff policy", () => {
    const times = [];
    const flaky = () => {
      if (times.push(Date.now()) < 4) throw new Error('unavailable');
      return 'sent';
    };
    const Mail = offer(
      'mail',
      (_, ctx) =>
        ctx.step('mail', flaky, { maxAttempts: 4, backoff: { initialMs: 100, maxMs: 400 } }),
      {
        maxAttempts: 1,
      },
    );
    return async () => {
      expect(await other.call(Mail, {})).toBe('sent');
      // A pause is shortened at random by up to half.
      for (const [i, least] of [50, 100, 200].entries()) {
        expect(times[i + 1] - times[i]).toBeGreaterThanOrEqual(least - 1);
      }
    };
  });

  scenario('a dead letter can be retried from an earlier step', () => {
    const ran = [];
    let price = -1;
    const Bill = offer('bill', async (_, ctx) => {
      await ctx.step('reserve', () => ran.push('reserve'));
      const amount = await ctx.step('price', () => (ran.push('price'), price));
      return ctx.step('charge', () =>
        amount < 0 ? Promise.reject(new NonRetryableError('a wrong price')) : amount,
      );
    });
    return async () => {
      const { id } = await app.send(Bill, {});
      await expect(other.result(id)).rejects.toThrow('a wrong price');
      price = 12;
      const letter = (await app.deadLetters()).find((one) => JSON.stringify(one).includes(id));
      await app.retry(letter.key, { from: 'price' });
      await stateOf(id).toBe('completed');
      expect(await other.result(id)).toBe(12);
      expect(ran).toEqual(['reserve', 'price', 'price']);
    };
  });

  it('a signal can address a message by its business id', async () => {
    await app.send(Child, { key: 'business' }, { id: 'invoice-2031' });
    expect(await other.signal('invoice-2031', 'go', 'paid')).toBe(true);
    expect(await other.result('invoice-2031')).toBe('paid');
  });

  it('messages can be filtered by a custom attribute', async () => {
    for (const n of range(4)) {
      await app.send(
        Child,
        { key: `f${n}` },
        { id: `f${n}`, attributes: { plan: n % 2 ? 'pro' : 'free' } },
      );
    }
    const names = async () =>
      (await other.find({ attributes: { plan: 'pro' } })).messages
        .map(({ name }) => name)
        .toSorted();
    await expect.poll(names).toEqual(['f1', 'f3']);
  });

  scenario('a reminder loop ends when a signal arrives', () => {
    const Invoice = offer('invoice', async (_, ctx) => {
      for (const [reminders, ms] of [5, 5, 5, HOUR].entries()) {
        if (await Promise.race([ctx.waitForSignal('paid'), ctx.sleep(ms)])) {
          return `paid after ${reminders} reminders`;
        }
        await ctx.step('remind', () => null);
        ctx.setStatus(reminders + 1);
      }
      return 'collections';
    });
    return async () => {
      const { id } = await app.send(Invoice, {});
      await expect.poll(() => other.describe(id)).toMatchObject({ status: 3, state: 'waiting' });
      await other.signal(id, 'paid', true);
      expect(await other.result(id)).toBe('paid after 3 reminders');
    };
  });

  scenario('a step that returns a Date does not trigger its error fallback', () => {
    const paid = [];
    const Refund = offer('refund', async (_, ctx) => {
      const pay = (how) => ctx.step(how, () => (paid.push(how), { createdAt: new Date(7) }));
      const { createdAt } = await pay('card').catch(() => pay('transfer'));
      await ctx.sleep(5);
      return createdAt.getTime();
    });
    return async () => {
      expect(await other.call(Refund, {})).toBe(7);
      expect(paid).toEqual(['card']);
    };
  });

  scenario("a signal can move a timer's deadline", () => {
    const Timer = offer('timer', async (_, ctx) => {
      for (let deadline = ctx.now + HOUR; ;) {
        const timeoutMs = Math.max(0, deadline - (await ctx.currentTime()));
        const moved = await ctx.waitForSignal('move', { timeoutMs });
        if (moved === null) return ctx.currentTime();
        deadline = moved;
      }
    });
    return async () => {
      const { id } = await app.send(Timer, {});
      await stateOf(id).toBe('waiting');
      await sleep(300);
      const far = Date.now() + 2 * HOUR;
      const sent = Date.now();
      await other.signal(id, 'move', far);
      await waitsOf(id).toSatisfy(([wait]) => wait?.until >= far);
      // Only the time between reading the clock and waiting is added, not the time since the start.
      expect((await other.describe(id)).waitsFor[0].until - far).toBeLessThanOrEqual(
        Date.now() - sent,
      );
      const soon = Date.now() + 200;
      await other.signal(id, 'move', soon);
      expect(await other.result(id)).toBeGreaterThanOrEqual(soon);
    };
  });

  scenario(
    'parallel steps with a key keep their results when I/O reorders them in a replay',
    () => {
      let runs = 0;
      const fetched = [];
      const Lookup = offer('lookup', async (_, ctx) => {
        const isFirst = (runs += 1) === 1;
        const lookup = async (n) => {
          await ctx.busy(sleep(20 * (isFirst ? n : 2 - n)));
          return ctx.step('fetch', () => (fetched.push(n), `row ${n}`), { key: n });
        };
        const rows = await Promise.all(range(3).map(lookup));
        await ctx.waitForSignal('go');
        return rows;
      });
      return async () => {
        const { id } = await app.send(Lookup, {});
        await stateOf(id).toBe('waiting');
        await other.signal(id, 'go');
        expect(await other.result(id)).toEqual(['row 0', 'row 1', 'row 2']);
        expect(runs > 1).toBe(true);
        expect(fetched.length).toBe(3);
      };
    },
  );
}
