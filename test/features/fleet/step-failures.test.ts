import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../src/entry/index.ts';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const Job = defineContract('job', Type.Object({ key: Type.String() }), { orderingKey: 'key' });
const Part = defineContract('part', Type.Object({ n: Type.Integer() }));
const job = { key: 'a' };
const work = (handler, options = {}) => agent('work', { offers: [Job], ...options }, handler);
const run = async (agents, scenario, options = { faults: false }) =>
  (await simulateFleet(fleet({ name: 'test', agents: [agents].flat() }), options, scenario))[0]
    .value;
const call = (agents) => run(agents, (app) => app.call(Job, job));
const fails = (message = 'down', fields = {}) => {
  throw Object.assign(new Error(message), fields);
};
const letterOf = async (app, id) => {
  await expect(app.result(id)).rejects.toMatchObject({ code: 'message-failed' });
  return (await app.deadLetters()).at(-1);
};

describe('retrying a failed step', () => {
  it("stops after the step's own maxAttempts in total, and names the step in the dead letter", async () => {
    let tries = 0;
    const handler = (_, ctx) =>
      ctx
        .step('mail', () => fails(`try ${++tries}`), { maxAttempts: 3 })
        .catch((cause) => fails('wrapped', { cause }));
    const letter = await run(work(handler), async (app) =>
      letterOf(app, (await app.send(Job, job)).id),
    );
    expect(tries).toBe(3);
    expect(letter).toMatchObject({
      resume: { step: 'mail' },
      error: { message: 'wrapped', cause: { message: 'try 3' } },
    });
  });

  it.each(['step', 'agent'])(
    'outlasts an outage of a minute with the backoff of the %s',
    async (level) => {
      const retries = { maxAttempts: 8, backoff: { initialMs: 1000, maxMs: MINUTE } };
      let isUp;
      const handler = (_, ctx) =>
        ctx.step('mail', () => isUp() || fails(), level === 'step' ? retries : undefined);
      const scenario = (app) => {
        const end = app.now + MINUTE;
        isUp = () => app.now >= end;
        return app.call(Job, job);
      };
      await run(work(handler, level === 'agent' ? retries : {}), scenario, {
        seeds: 10,
        faults: false,
      });
    },
  );

  it.each([
    ['retryAfterMs', { retryAfterMs: 90_000 }, { maxAttempts: 2 }],
    [
      'the headers of a fetch response',
      { headers: new Headers({ 'Retry-After': '90' }) },
      undefined,
    ],
    [
      'the response headers of a cause',
      {
        cause: Object.assign(new Error('429'), { responseHeaders: { 'retry-after-ms': '90000' } }),
      },
      undefined,
    ],
  ])('waits for the retry delay that the error gives in %s', async (_, fields, options) => {
    const times = [];
    let app;
    const handler = (__, ctx) =>
      ctx.step('model', () => times.push(app.now) > 1 || fails('429', fields), options);
    await run(work(handler), (simulated) => (app = simulated).call(Job, job));
    expect(times[1] - times[0]).toBeGreaterThanOrEqual(90_000);
  });

  it("resets the handler's count of attempts each time a step finishes", async () => {
    const failed = new Set();
    const handler = async (_, ctx) => {
      for (let i = 0; i < 12; i++) {
        await ctx.step('turn', () => failed.has(i) || (failed.add(i) && fails()));
      }
      return 'done';
    };
    expect(await call(work(handler, { maxAttempts: 2 }))).toBe('done');
  });

  it('keeps the class name, the stack and the cause of what a step threw', async () => {
    class PaymentError extends Error {}
    let seen;
    const pay = () =>
      Promise.reject(
        new PaymentError('fetch failed', {
          cause: Object.assign(new TypeError('refused'), { code: 'ECONNREFUSED' }),
        }),
      );
    const handler = (_, ctx) =>
      ctx.step('pay', pay).catch((error) => Promise.reject((seen = error)));
    const { error } = await run(work(handler), async (app) =>
      letterOf(app, (await app.send(Job, job)).id),
    );
    expect(seen.cause).toMatchObject({ name: 'TypeError', code: 'ECONNREFUSED' });
    expect(error).toMatchObject({
      name: 'PaymentError',
      cause: { name: 'TypeError', message: 'refused' },
    });
    expect(error.stack).toMatch(/step-failures\.test\.ts\S*:\d+/);
  });
});

describe('a retried dead letter', () => {
  const checkout = (keys, isDown) =>
    work(async (_, ctx) => {
      for (const name of ['reserve', 'charge']) {
        await ctx.step(name, ({ idempotencyKey }) => void keys.push([name, idempotencyKey]));
      }
      await ctx.step(
        'mail',
        ({ idempotencyKey }) => keys.push(['mail', idempotencyKey]) && isDown() && fails(),
        {
          maxAttempts: 2,
        },
      );
      return ctx.message.id;
    });

  it.each([
    [undefined, { reserve: 1, charge: 1, mail: 1 }, 5],
    [{ from: 'charge' }, { reserve: 1, charge: 2, mail: 2 }, 6],
    [{ restart: true }, { reserve: 2, charge: 2, mail: 2 }, 7],
  ])(
    'with the retry options %j gives its steps these numbers of distinct idempotency keys: %j',
    async (options, expected, runs) => {
      const keys = [];
      let isDown = true;
      await run(
        checkout(keys, () => isDown),
        async (app) => {
          const { id } = await app.send(Job, job);
          const { key } = await letterOf(app, id);
          isDown = false;
          app.crash();
          await app.retry(key, options);
          await app.settled();
          expect(await app.result(id)).toBe(id);
          expect(await app.deadLetters()).toEqual([]);
        },
      );
      const counts = Object.entries(Object.groupBy(keys, ([name]) => name)).map(([name, own]) => [
        name,
        new Set(own.map(([, key]) => key)).size,
      ]);
      expect(Object.fromEntries(counts)).toEqual(expected);
      expect(keys).toHaveLength(runs);
    },
  );

  it('stays a dead letter with its steps if the step to start from does not exist', async () => {
    const keys = [];
    let isDown = true;
    await run(
      checkout(keys, () => isDown),
      async (app) => {
        const { id } = await app.send(Job, job);
        await app.retry((await letterOf(app, id)).key, { from: 'chrage' });
        await app.settled();
        const { key, detail } = await letterOf(app, id);
        expect(detail).toContain('no such step');
        isDown = false;
        await app.retry(key);
        await app.settled();
      },
    );
    expect(keys.filter(([name]) => name === 'charge')).toHaveLength(1);
  });

  it.each([
    [true, ['a', 'b']],
    [false, ['a', 'new', 'a', 'b']],
  ])(
    'that failed on changed code resumes if the code was rolled back, and otherwise starts over (rolled back: %s)',
    async (isRolledBack, expected) => {
      const ran = [];
      let isChanged = false;
      const handler = async (_, ctx) => {
        if (isChanged) await ctx.step('new', () => ran.push('new'));
        await ctx.step('a', () => ran.push('a'));
        await ctx.sleep(HOUR);
        await ctx.step('b', () => ran.push('b'));
      };
      await run(work(handler), async (app) => {
        const { id } = await app.send(Job, job);
        await app.idle();
        isChanged = true;
        const { key, resume } = await letterOf(app, id);
        expect(resume.isMismatch).toBe(true);
        isChanged = !isRolledBack;
        await app.retry(key);
        await app.settled();
      });
      expect(ran).toEqual(expected);
    },
  );

  it.each(['the caller', 'the callee, then the caller', 'both at once'])(
    'continues the calls of a failed callAll after a retry of %s',
    async (how) => {
      const charged = [];
      let isDown = true;
      const part = agent('part', { offers: [Part] }, async ({ n }, ctx) => {
        await ctx.step('charge', () => charged.push(n));
        await ctx.sleep(n * MINUTE);
        if (n === 2 && isDown) throw new NonRetryableError('down');
        return n;
      });
      await run(
        [
          work((_, ctx) =>
            ctx.callAll(
              Part,
              [1, 2, 3, 4, 5].map((n) => ({ n })),
              { concurrency: 3 },
            ),
          ),
          part,
        ],
        async (app) => {
          const { id } = await app.send(Job, job);
          await letterOf(app, id);
          const [callee, caller] = await app.deadLetters();
          isDown = false;
          if (how !== 'the caller') await app.retry(callee.key);
          if (how === 'the callee, then the caller') await app.settled();
          await app.retry(caller.key);
          await app.settled();
          expect(await app.result(id)).toEqual([1, 2, 3, 4, 5]);
          expect(await app.deadLetters()).toEqual([]);
        },
      );
      expect(charged).toEqual([1, 2, 3, 4, 5]);
    },
  );

  it('keeps its early signals and the deadline of its sleep', async () => {
    let isDown = true;
    const handler = async (_, ctx) => {
      await Promise.all([
        ctx.sleep(10 * HOUR),
        ctx.sleep(HOUR).then(() => ctx.step('mail', () => isDown && fails())),
      ]);
      return [
        await ctx.waitForSignal('paid'),
        Math.round(((await ctx.currentTime()) - ctx.now) / HOUR),
      ];
    };
    await run(work(handler), async (app) => {
      const { id } = await app.send(Job, job);
      await app.signal(id, 'paid', 7);
      const { key } = await letterOf(app, id);
      await app.advance(5 * HOUR);
      isDown = false;
      await app.retry(key);
      await app.settled();
      expect(await app.result(id)).toEqual([7, 10]);
    });
  });
});

describe('the circuit breaker', () => {
  const chat = (options, calls = []) =>
    work(
      ({ key }, ctx) =>
        ctx.step('model', () => (calls.push(key) && key.startsWith('bad') ? fails('400') : 'ok')),
      options,
    );
  const sendBad = (app, count) =>
    Promise.all(Array.from({ length: count }, (_, n) => app.send(Job, { key: `bad-${n}` })));

  it.each([5, 12, 100])('does not delay a healthy message behind %i bad ones', async (count) => {
    await run(chat(), async (app) => {
      await sendBad(app, count);
      for (const pauseMs of [0, 1500, 20_000]) {
        await app.advance(pauseMs);
        const start = app.now;
        await app.call(Job, job);
        expect(app.now - start).toBeLessThan(300);
      }
    });
  });

  it('keeps messages waiting during an outage instead of using up their attempts, and shows in the status', async () => {
    let isDown = true;
    await run(
      work((_, ctx) => ctx.step('model', () => isDown && fails('503'))),
      async (app) => {
        await sendBad(app, 50);
        await app.advance(5 * MINUTE);
        expect((await app.status()).agents[0]).toMatchObject({
          waiting: 50,
          given_up: 0,
          breaker: { error: '503' },
        });
        isDown = false;
        await app.settled();
        expect((await app.status()).agents[0]).toMatchObject({ done: 50, given_up: 0 });
        expect((await app.status()).agents[0]).not.toHaveProperty('breaker');
      },
    );
  });

  it.each([false, { failures: 1000 }])('stays closed with the option %j', async (breaker) => {
    await run(chat({ breaker }), async (app) => {
      await sendBad(app, 30);
      await app.advance(5000);
      expect(await app.deadLetters()).toHaveLength(30);
    });
  });
});

describe('a budget', () => {
  const spend = (ctx, spent, options) =>
    ctx.step('model', () => ctx.spend({ usd: 1 }) ?? spent.push(1), options);

  it('suspends a loop at its limit, and continues it in the next window', async () => {
    const spent = [];
    const handler = async (_, ctx) => {
      for (let i = 0; i < 12; i++) await spend(ctx, spent);
    };
    await run(work(handler, { budget: { usd: 5, perMs: DAY } }), async (app) => {
      await app.send(Job, job);
      await app.advance(HOUR);
      app.crash();
      expect((await app.status()).agents[0]).toMatchObject({
        suspended: 1,
        awaitingBudget: 1,
        failed: 0,
      });
      expect(spent).toHaveLength(5);
      await app.advance(DAY);
      expect(spent).toHaveLength(10);
      await app.settled();
    });
    expect(spent).toHaveLength(12);
  });

  it("that is exhausted delays a handler's call to another agent until the next window", async () => {
    let called = 0;
    const handler = async (_, ctx) => [await spend(ctx, []), await ctx.call(Part, { n: 1 })];
    await run(
      [
        work(handler, { budget: { usd: 1, perMs: DAY } }),
        agent('part', { offers: [Part] }, () => ++called),
      ],
      async (app) => {
        const { id } = await app.send(Job, job);
        await app.advance(HOUR);
        expect(called).toBe(0);
        expect(await app.result(id)).toEqual([1, 1]);
      },
    );
  });

  it('is not overshot by concurrent steps that reserve, and frees what they did not spend', async () => {
    const spent = [];
    const handler = (_, ctx) =>
      Promise.all([1, 2, 3].map(() => spend(ctx, spent, { reserve: { usd: 2 } })));
    await run(work(handler, { budget: { usd: 5 }, concurrency: 50 }), async (app) => {
      await Promise.all(Array.from({ length: 20 }, (_, n) => app.send(Job, { key: `${n}` })));
      await app.advance(HOUR);
    });
    expect(spent).toHaveLength(4);
  });
});

describe('values that a handler stores', () => {
  const sample = () => ({
    at: new Date(5),
    byId: new Map([[1n, new Set(['a', new Date(6)])]]),
    bytes: [
      Buffer.from('hi'),
      Uint8Array.of(0, 255),
      Float32Array.of(1.5),
      Uint8Array.of(7).buffer,
    ],
    error: Object.assign(new RangeError('far', { cause: new Error('why') }), { code: 'E1' }),
    'a.b': [undefined, Number.NaN],
  });
  const expectSample = ({ error, ...others }) => {
    const { error: _, ...expected } = sample();
    expect(others).toStrictEqual(expected);
    expect(error).toBeInstanceOf(Error);
    expect(error).toMatchObject({
      name: 'RangeError',
      message: 'far',
      code: 'E1',
      cause: { message: 'why' },
    });
  };

  it.each([0, 100_000])(
    'keep their types through steps, signals and state, when padded with %i characters',
    async (chars) => {
      const seen = [];
      const padded = () => ({ sample: sample(), pad: 'x'.repeat(chars) });
      const handler = async (_, ctx) => {
        const values = [ctx.state, await ctx.step('load', padded), await ctx.waitForSignal('go')];
        seen.push(...values.map((one) => one.sample));
        ctx.setState(padded());
      };
      await run(work(handler, { state: { sample: sample() } }), async (app) => {
        for (let i = 0; i < 2; i++) {
          const { id } = await app.send(Job, job);
          await app.idle();
          await app.signal(id, 'go', padded());
          await app.result(id);
        }
      });
      expect(seen).toHaveLength(6);
      for (const one of seen) expectSample(one);
    },
  );

  it('keep plain JSON unchanged, even if it resembles the encoding of non-JSON types', async () => {
    const json = { '$skein:superjson': { values: ['Date'] }, value: '2027-01-01T00:00:00.000Z' };
    expect(await call(work((_, ctx) => ctx.step('load', () => json)))).toEqual(json);
  });

  const circular = () => ((list) => list.push(list) && list)([]);
  it.each([
    ['it is a function', () => () => {}],
    ['/0 is an instance of Response', () => [new Response('')]],
    ['is a circular reference', circular],
    ['exceeds the limit', () => Buffer.alloc(17 * 2 ** 20)],
  ])('fail the message with an uncatchable error if %s', async (problem, value) => {
    const ran = [];
    const handler = (_, ctx) =>
      ctx
        .step('card', () => ran.push('card') && value())
        .catch(() => ctx.step('transfer', () => ran.push('transfer')));
    await expect(call(work(handler))).rejects.toThrow(problem);
    expect(ran).toEqual(['card']);
  });

  it.each(['result', 'state'])('fail once if the %s is too large', async (what) => {
    let runs = 0;
    const handler = (_, ctx) =>
      (what === 'state' ? ctx.setState : (text) => text)('x'.repeat(17 * 2 ** 20 + runs++));
    await expect(call(work(handler))).rejects.toThrow('exceeds the limit');
    expect(runs).toBe(1);
  });
});

describe("a handler's durable waits", () => {
  it("keep a message's idempotency key deduplicating for many days, until the message has finished", async () => {
    await run(
      work((_, ctx) => ctx.sleep(14 * DAY)),
      async (app) => {
        const { id } = await app.send(Job, job, 'trial');
        for (const days of [3, 8]) {
          await app.advance(days * DAY);
          app.crash();
          expect(await app.send(Job, job, 'trial')).toEqual({ id });
        }
        await app.advance(5 * DAY);
        expect((await app.send(Job, job, 'trial')).id).not.toBe(id);
      },
    );
  });

  it('give parallel steps their own results and keys when I/O reorders them', async () => {
    let runs = 0;
    const keys = new Set();
    const handler = async (_, ctx) => {
      runs += 1;
      const load = async (n) => {
        for (let turn = 0; turn < 5 * (runs % 2 === 0 ? 4 - n : n); turn++) await nextTurn();
        const first = await ctx.step(
          'load',
          ({ idempotencyKey }) => keys.add(idempotencyKey) && n,
          { key: n },
        );
        return [
          first,
          await ctx.step('load', ({ idempotencyKey }) => keys.add(idempotencyKey) && -n),
        ];
      };
      const loaded = await Promise.all([1, 2, 3].map(load));
      await ctx.sleep(HOUR);
      return loaded;
    };
    expect(await call(work(handler))).toEqual([
      [1, -1],
      [2, -2],
      [3, -3],
    ]);
    expect(runs).toBe(2);
    expect(keys.size).toBe(6);
  });

  it('do not make a handler with 200 sleeps replay from the top after every sleep', async () => {
    let rounds = 0;
    const handler = async (_, ctx) => {
      for (let i = 0; i < 200; i++, rounds++) await ctx.sleep(MINUTE);
    };
    await call(work(handler));
    expect(rounds).toBeLessThan(400);
  });
});

describe('cancellation', () => {
  const book = (ctx, log, name) =>
    ctx
      .step(name, () => log.push(name))
      .then(() => ctx.onAbort(`undo ${name}`, () => log.push(`undo ${name}`)));

  it('runs the compensations in reverse order, after those of the callees', async () => {
    let log;
    const part = agent('part', { offers: [Part] }, async (_, ctx) => {
      await book(ctx, log, 'car');
      await ctx.sleep(DAY);
    });
    const trip = work(async (_, ctx) => {
      await book(ctx, log, 'flight');
      await book(ctx, log, 'hotel');
      await ctx.call(Part, { n: 1 });
      await book(ctx, log, 'dinner');
    });
    const scenario = async (app) => {
      log = [];
      const { id } = await app.send(Job, job);
      await app.advance(HOUR);
      await app.cancel(id);
      await expect(app.result(id)).rejects.toMatchObject({ code: 'cancelled' });
      expect([...new Set(log)]).toEqual([
        'flight',
        'hotel',
        'car',
        'undo car',
        'undo hotel',
        'undo flight',
      ]);
      expect((await app.status()).open).toBe(0);
    };
    await run([trip, part], scenario, { seeds: 15 });
  });

  it("frees the caller's concurrency slot while its callee compensates", async () => {
    const log = [];
    let refunds = 0;
    const refund = () =>
      ++refunds === 1 ? fails('busy', { retryAfterMs: 10 * MINUTE }) : log.push('refund');
    const part = agent('part', { offers: [Part] }, async (_, ctx) => {
      ctx.onAbort('refund', refund, { maxAttempts: 2 });
      await ctx.sleep(DAY);
    });
    const trip = async ({ key }, ctx) => {
      await book(ctx, log, key);
      if (key === 'a') await ctx.call(Part, { n: 1 });
    };
    await run([work(trip, { concurrency: 1 }), part], async (app) => {
      const { id } = await app.send(Job, job);
      await app.advance(HOUR);
      await app.cancel(id);
      await app.advance(MINUTE);
      await app.send(Job, { key: 'b' });
      await app.advance(HOUR);
      expect(log).toEqual(['a', 'b', 'refund', 'undo a']);
    });
  });

  it('dead-letters a failed compensation, whose retry resumes it', async () => {
    const log = [];
    let isDown = true;
    const handler = async (_, ctx) => {
      ctx.onAbort('refund', () => (isDown ? fails() : log.push('refund')), { maxAttempts: 2 });
      await book(ctx, log, 'hotel');
      await ctx.waitForSignal('never');
    };
    await run(work(handler), async (app) => {
      const { id } = await app.send(Job, job);
      await app.idle();
      await app.cancel(id);
      const { key, resume } = await letterOf(app, id);
      expect(resume).toMatchObject({ step: 'refund', isCompensating: true });
      isDown = false;
      await app.retry(key);
      await app.settled();
    });
    expect(log).toEqual(['hotel', 'undo hotel', 'refund']);
  });
});

it('runs patched code for new messages only, without changing the idempotency keys of later steps', async () => {
  const ran = [];
  let isDeployed = false;
  const handler = async ({ key }, ctx) => {
    if (isDeployed && ctx.patched('fraud')) await ctx.step('fraud', () => ran.push(`fraud ${key}`));
    await ctx.step('charge', ({ idempotencyKey }) =>
      ran.push(`charge ${key} ${idempotencyKey.split('/').at(-1)}`),
    );
    await ctx.sleep(DAY);
    await ctx.sleep(DAY);
  };
  await run(work(handler), async (app) => {
    await app.send(Job, { key: 'old' });
    await app.idle();
    isDeployed = true;
    await app.send(Job, { key: 'new' });
    await app.settled();
    expect(await app.deadLetters()).toEqual([]);
  });
  expect(ran).toEqual(['charge old 0-charge', 'fraud new', 'charge new 0-charge']);
});
