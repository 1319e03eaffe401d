/** Waits for a signal that have lost a race, however they entered it. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Scheduler } from '../../../../src/features/fleet/testing/scheduler.ts';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../../src/entry/index.ts';
import { flowHome } from './fixture.ts';

const DAY = 86_400_000;
const Job = defineContract('job', Type.Object({}));

// Virtual time normally stands still while a handler waits in memory, because it may be doing real
// I/O. These do none.
beforeEach(() => {
  // oxlint-disable-next-line typescript/unbound-method -- it is called with the object of the spy
  const { run } = Scheduler.prototype;
  const spy = vi.spyOn(Scheduler.prototype, 'run').mockImplementation(function (scenario) {
    this.requests += 1;
    return run.call(this, scenario);
  });
  return () => spy.mockRestore();
});

const wait = (ctx) => ctx.waitForSignal('paid');
const awaited = async (ctx) => (await wait(ctx)).trim();
const returned = async (ctx) => wait(ctx);
const afterStep = async (ctx) => (await ctx.step('ask', () => {}), wait(ctx));
const afterTick = async (ctx) => (await Promise.resolve(), await wait(ctx));
const deferred = () => {
  const result = {};
  result.promise = new Promise((resolve) => void (result.resolve = resolve));
  return result;
};

const wrappings = {
  'a wait': wait,
  'then, catch and finally': (ctx) =>
    wait(ctx)
      .then((value) => value.trim())
      .catch(() => null)
      .finally(() => {}),
  'a wait with clean-up beside it': (ctx) => {
    const promise = wait(ctx);
    void promise.finally(() => {});
    void promise.then(undefined, () => {});
    return promise;
  },
  'an async function that awaits it': awaited,
  'an async function that returns it': returned,
  'an async function with then': (ctx) => returned(ctx).then((value) => value.trim()),
  'an async function that begins with a step': afterStep,
  'an async function around one that awaits it': async (ctx) => (await awaited(ctx)).trim(),
  'an async function around one that returns it': async (ctx) => (await returned(ctx)).trim(),
  'an async function around one that begins with a step': async (ctx) =>
    (await afterStep(ctx)).trim(),
  'three async functions': async (ctx) => await (async () => afterTick(ctx))(),
  'an async function that continues with a step': async (ctx) => {
    const value = await afterTick(ctx);
    return ctx.step('book', () => value);
  },
  'an async function that imports': async (ctx) => (void import('node:os'), await wait(ctx)),
  'a recursive function': function again(ctx, depth = 3) {
    return (async () => await (depth === 0 ? wait(ctx) : again(ctx, depth - 1)))();
  },
  'an async generator': (ctx) =>
    (async function* () {
      yield await wait(ctx);
    })()
      .next()
      .then(({ value }) => value),
  'then after a step': (ctx) => ctx.step('ask', () => {}).then(async () => await wait(ctx)),
  'Promise.all': (ctx) => Promise.all([Promise.resolve(), wait(ctx)]).then(([, value]) => value),
  'another race': (ctx) => Promise.race([awaited(ctx), new Promise(() => {})]),
  'new Promise': (ctx) => new Promise((resolve, reject) => void wait(ctx).then(resolve, reject)),
  'new Promise that resolves with it': (ctx) => new Promise((resolve) => resolve(wait(ctx))),
  'new Promise with a step first': (ctx) =>
    new Promise(
      (resolve) => void ctx.step('ask', () => {}).then(() => void wait(ctx).then(resolve)),
    ),
  'a helper like p-limit': (ctx) =>
    new Promise((resolve) => {
      void Promise.resolve().then(async () => {
        const result = returned(ctx);
        resolve(result);
        await result;
      });
    }),
  'Promise.withResolvers': (ctx) => {
    const { promise, resolve } = Promise.withResolvers();
    void wait(ctx).then((value) => resolve(value));
    return promise;
  },
  'a thenable': (ctx) =>
    // oxlint-disable-next-line unicorn/no-thenable -- it is under test
    Promise.resolve({ then: (resolve) => void wait(ctx).then((value) => resolve(value)) }),
};

/** Each resolves with the value of the promise, or with undefined after a day. */
const timeouts = {
  'Promise.race': (ctx, promise) => Promise.race([promise, ctx.sleep(DAY)]),
  'Promise.any': (ctx, promise) => Promise.any([ctx.sleep(DAY).then(() => undefined), promise]),
  'new Promise': (ctx, promise) =>
    new Promise((resolve, reject) => {
      promise.then(resolve, reject);
      void ctx.sleep(DAY).then(resolve);
    }),
  'new Promise with a flag': (ctx, promise) =>
    new Promise((resolve) => {
      let isOver = false;
      void ctx.sleep(DAY).then(() => ((isOver = true), resolve()));
      promise.then((value) => isOver || resolve(value)).catch(() => {});
    }),
  'a helper like p-timeout': (ctx, promise) =>
    new Promise((resolve, reject) => {
      void ctx.sleep(DAY).then(() => reject(new Error('late')));
      void (async () => resolve(await promise))();
    })
      .finally(() => {})
      .catch(() => undefined),
  'Promise.withResolvers': (ctx, promise) => {
    const race = Promise.withResolvers();
    promise.then(race.resolve, race.reject);
    void ctx.sleep(DAY).then(race.resolve);
    return race.promise;
  },
  'a deferred': async (ctx, promise) => {
    const race = deferred();
    void (async () => race.resolve(await promise))();
    void (async () => race.resolve(await ctx.sleep(DAY)))();
    return await race.promise;
  },
};

/** Each runs a handler and sends it signals, each after a number of days. */
async function play(handler, signals, { options = {}, isCrashing = false, before = null } = {}) {
  const definition = fleet({
    name: 'test',
    agents: [agent('work', { offers: [Job], ...options }, handler)],
    keepResultsMs: Infinity,
  });
  const [{ value }] = await simulateFleet(definition, { faults: false }, async (app) => {
    await before?.(app);
    const { id } = await app.send(Job, {});
    for (const [days, data, name = 'paid'] of signals) {
      await app.advance(days * DAY);
      if (isCrashing && days > 0) app.crash();
      expect(await app.signal(id, name, data)).toBe(true);
    }
    return app.result(id);
  });
  return value;
}
const modes = {
  'after a suspension': play,
  'after a restart': (handler, signals) => play(handler, signals, { isCrashing: true }),
  'in a live run': (handler, signals) =>
    play((data, ctx) => (void ctx.busy(new Promise(() => {})), handler(data, ctx)), signals, {
      options: { timeoutMs: Infinity },
    }),
};
// The first arrives in a race. The others arrive between two, when several waits have lost.
const SIGNALS = [
  [2.5, 'a'],
  [7, 'b'],
  [0, 'c'],
  [0, 'd'],
];
const rounds = (wrap, timeout, isKept) => async (_, ctx) => {
  const got = [];
  for (let round = 0, next; round < 10; round++) {
    next ??= wrap(ctx);
    const value = await timeout(ctx, next);
    if (value) got.push(value);
    if (value || !isKept) next = undefined;
    await ctx.sleep(DAY);
  }
  return got.join('');
};
const REFUSED = 'may have lost a race inside an async function or a callback';
const orRefusal = (result) =>
  result.catch(({ message }) => (message.includes(REFUSED) ? REFUSED : message));

const VISIBLE_WRAPPINGS = ['a wait', 'then, catch and finally', 'a wait with clean-up beside it'];
const VISIBLE_TIMEOUTS = ['Promise.race', 'Promise.any', 'new Promise', 'Promise.withResolvers'];
const isVisible = ([wrap, timeout]) =>
  VISIBLE_WRAPPINGS.includes(wrap) && VISIBLE_TIMEOUTS.includes(timeout);
const shapes = [
  ...Object.keys(wrappings).map((name) => [name, 'Promise.race']),
  ...Object.keys(timeouts)
    .slice(1)
    .flatMap((name) =>
      ['a wait', 'an async function around one that begins with a step'].map((wrap) => [
        wrap,
        name,
      ]),
    ),
];

it.each(shapes.filter((shape) => !isVisible(shape)))(
  'fails rather than lose a signal to %s in %s',
  async (wrap, timeout) => {
    for (const isKept of [false, true]) {
      const result = await orRefusal(
        play(rounds(wrappings[wrap], timeouts[timeout], isKept), SIGNALS),
      );
      expect(['abcd', REFUSED], `kept: ${isKept}`).toContain(result);
    }
  },
);

it.each(shapes)(
  'gives each signal to %s in %s, if it arrives during a race',
  async (wrap, timeout) => {
    const signals = [
      [2.5, 'a'],
      [1.5, 'b'],
    ];
    // A function that is in several races, and responds with a step, looks like one that has lost.
    for (const isKept of wrap.includes('continues with a step') ? [false] : [false, true]) {
      expect(
        await play(rounds(wrappings[wrap], timeouts[timeout], isKept), signals),
        `kept: ${isKept}`,
      ).toBe('ab');
    }
  },
);

it('keeps a signal from a wait that an async function has beaten', async () => {
  const race = (ctx, promise) =>
    Promise.race([promise, (async () => void (await ctx.sleep(DAY)))()]);
  const received = String(await play(rounds(wait, race, false), SIGNALS));
  expect(received.split('').toSorted()).toEqual(['a', 'b', 'c', 'd']);
});

it('keeps a signal from a lost wait inside an item of ctx.map', async () => {
  const collect = rounds(wait, timeouts['Promise.race'], false);
  expect(await play((_, ctx) => ctx.map([1], { key: String }, collect), SIGNALS)).toEqual(['abcd']);
});

it('waits again for a signal that an async function has received beside other work', async () => {
  const handler = async (_, ctx) => {
    const work = async () => [await ctx.sleep(DAY), await ctx.sleep(DAY)];
    const round = async () => (await Promise.all([awaited(ctx), work()]))[0];
    return [await round(), await round()];
  };
  const signals = [
    [1.5, 'a'],
    [2, 'b'],
  ];
  expect(await play(handler, signals)).toEqual(['a', 'b']);
});

it('lets a listener in the background wait again after each signal', async () => {
  const handler = async (_, ctx) => {
    const heard = [];
    void (async () => {
      for (;;) {
        const value = await wait(ctx);
        heard.push(await ctx.step('note', () => value));
      }
    })();
    for (let day = 0; day < 12; day++) await ctx.sleep(DAY);
    return heard.join('');
  };
  expect(await play(handler, SIGNALS)).toBe('abcd');
});

describe.each(Object.entries(modes))('%s', (_, run) => {
  it.each(shapes.filter(isVisible))(
    'each signal is received once and in order by %s in %s',
    async (wrap, timeout) => {
      for (const isKept of [false, true]) {
        expect(
          await run(rounds(wrappings[wrap], timeouts[timeout], isKept), SIGNALS),
          `kept: ${isKept}`,
        ).toBe('abcd');
      }
    },
  );

  it.each(
    Object.entries({
      'a callback': (ctx, hear) => void ctx.waitForSignal('stop').then(hear),
      'async functions': (ctx, hear) =>
        void (async () => hear(await (async () => ctx.waitForSignal('stop'))()))(),
      'a function that begins with a step': (ctx, hear) =>
        void (async () => (
          await ctx.step('ask', () => {}),
          hear(await ctx.waitForSignal('stop'))
        ))(),
      'then beside a race': (ctx, hear) => {
        const stop = ctx.waitForSignal('stop');
        void stop.then(hear);
        return Promise.race([stop, ctx.sleep(1)]);
      },
      'then beside a deferred': (ctx, hear) => {
        const { promise, resolve } = Promise.withResolvers();
        void ctx.waitForSignal('stop').then(hear);
        void ctx.sleep(1).then(resolve);
        return promise;
      },
      'an executor that resolves at once': (ctx, hear) =>
        new Promise((resolve) => resolve(void ctx.waitForSignal('stop').then(hear))),
    }),
  )(
    'a background signal wait that the handler never awaits still gets its signal: %s',
    async (__, listen) => {
      const handler = async (___, ctx) => {
        const heard = [];
        await listen(ctx, (value) => void heard.push(value));
        let days = 0;
        for (; heard.length === 0 && days < 9; days++) await ctx.sleep(DAY);
        return [days, ...heard];
      };
      expect(await run(handler, [[2.5, 'now', 'stop']])).toEqual([3, 'now']);
    },
  );
});

it.each(shapes.filter(isVisible))(
  'gives a signal to %s that is awaited again after it lost in %s',
  async (wrap, timeout) => {
    const handler = async (_, ctx) => {
      const late = wrappings[wrap](ctx);
      await timeouts[timeout](ctx, late);
      await ctx.sleep(2 * DAY);
      return [await late, await ctx.waitForSignal('paid', { timeoutMs: DAY })];
    };
    expect(await play(handler, [[2, 'a']])).toEqual(['a', null]);
  },
);

describe.each(VISIBLE_TIMEOUTS)('a signal wait that lost a race in %s', (name) => {
  const handler = async (_, ctx) => {
    const late = wait(ctx);
    await timeouts[name](ctx, late);
    await ctx.sleep(2 * DAY);
    return [await wait(ctx), await late];
  };
  const signals = [
    [2, 'a'],
    [2, 'b'],
  ];

  it('does not get the signal that a later wait has received', async () => {
    expect(await play(handler, signals)).toEqual(['a', 'b']);
  });

  it('does not take the signal from an older wait that is still pending', async () => {
    const older = async (_, ctx) => {
      const first = awaited(ctx);
      await ctx.sleep(1);
      await timeouts[name](ctx, wait(ctx));
      return first;
    };
    expect(await play(older, [[2, 'a']])).toBe('a');
  });

  it('leaves the signal to the next wait of an at-most-once handler', async () => {
    const options = { atMostOnce: true, timeoutMs: Infinity };
    expect(await play(rounds(wait, timeouts[name], false), SIGNALS, { options })).toBe('abcd');
  });
});

it('fails rather than let an async function that has lost a race take the signal of an older wait', async () => {
  const handler = async (_, ctx) => {
    const first = wait(ctx).then((value) => value);
    await ctx.sleep(1);
    await Promise.race([awaited(ctx), ctx.sleep(DAY)]);
    return first;
  };
  expect(await orRefusal(play(handler, [[2, 'a']]))).toBe(REFUSED);
});

it('fails if a signal is consumed by a callback that the handler has stopped waiting for', async () => {
  const polled = async (ctx, promise) => {
    let value;
    void promise.then((data) => (value = data));
    await ctx.sleep(DAY);
    return value;
  };
  expect(await orRefusal(play(rounds(wait, polled, false), SIGNALS))).toBe(REFUSED);
});

it('a timer can win a Promise.race against a function that has already received its signal, which stays consumed', async () => {
  const handler = async (_, ctx) => {
    const slow = async () => [await wait(ctx), await ctx.sleep(5 * DAY)];
    const first = await Promise.race([slow(), ctx.sleep(2 * DAY).then(() => 'late')]);
    return [first, await ctx.waitForSignal('paid', { timeoutMs: DAY })];
  };
  expect(await play(handler, [[1, 'a']])).toEqual(['late', null]);
});

it('parallel signal waits get their signals in order after an earlier wait has lost a Promise.race', async () => {
  const handler = async (_, ctx) => {
    await Promise.race([awaited(ctx), ctx.sleep(DAY)]);
    return Promise.all([awaited(ctx), awaited(ctx)]);
  };
  const signals = [
    [2, 'a'],
    [0, 'b'],
  ];
  expect(await play(handler, signals)).toEqual(['a', 'b']);
});

describe('a handler that awaits I/O outside steps', () => {
  const io = () => new Promise((resolve) => void setTimeout(resolve, 30));
  const callOnHost = async (handler) => {
    let runs = 0;
    const worker = agent('work', { offers: [Job] }, (_, ctx) => ((runs += 1), handler(ctx)));
    const app = await flowHome().open({ agents: [worker] });
    return { result: await app.call(Job, {}), runs };
  };

  it('is not suspended for a wait that has lost a race', async () => {
    const handler = async (ctx) => {
      await Promise.race([wait(ctx).then(String), ctx.step('quick', () => {}).then(() => 'quick')]);
      await io();
      return ctx.step('cancel', () => 'cancelled');
    };
    expect(await callOnHost(handler)).toEqual({ result: 'cancelled', runs: 1 });
  });

  it.each([
    ['starts a step', (ctx) => ctx.step('cancel', () => 'cancelled')],
    ['returns', () => 'cancelled'],
  ])('is woken if it %s after it was suspended', async (_, end) => {
    const handler = async (ctx) => {
      await Promise.race([awaited(ctx), ctx.step('quick', () => {})]);
      await io();
      return end(ctx);
    };
    expect(await callOnHost(handler)).toEqual({ result: 'cancelled', runs: 2 });
  });
});
