/**
 * What a step does if neither it nor its agent has an option: its retries, its time limit, and its
 * fate if nothing awaits it.
 */
import { execFile } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { Scheduler } from '../../../../src/features/fleet/testing/scheduler.ts';
import { until } from '../../../support/poll.ts';
import { embeddedPlace, runCli } from '../places.ts';
import { flowHome } from './fixture.ts';
import { limiter } from './limiter.ts';

const [SECOND, MINUTE, HOUR] = [1000, 60_000, 3_600_000];
const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const Other = defineContract('other', Type.Null(), { result: Type.Any() });

const define = (handler, options = {}, other = () => 'other') =>
  fleet({
    name: 'test',
    agents: [
      agent('work', { offers: [Job], ...options }, handler),
      agent('other', { offers: [Other] }, other),
    ],
  });
const call = (app) => app.call(Job, null).catch(({ message }) => message);
const simulate = async (definition, scenario = call) =>
  (await simulateFleet(definition, { faults: false }, scenario))[0].value;
const fail = (fields = {}) => {
  throw Object.assign(new Error('down'), fields);
};
const never = () => new Promise(() => {});

// Virtual time normally stands still while a step runs, because it may be doing real I/O. These do
// none.
beforeEach(() => {
  // oxlint-disable-next-line typescript/unbound-method -- it is called with the object of the spy
  const { run } = Scheduler.prototype;
  const spy = vi.spyOn(Scheduler.prototype, 'run').mockImplementation(function (scenario) {
    this.requests += 1;
    return run.call(this, scenario);
  });
  return () => spy.mockRestore();
});

describe('a step that fails', () => {
  const surroundings = {
    'try and catch': (ctx, ship) => ship().catch(() => ctx.step('refund', () => 'refunded')),
    'try and finally': (ctx, ship) => ship().finally(() => ctx.step('unlock', () => {})),
    'Promise.allSettled': async (_, ship) => (await Promise.allSettled([ship()]))[0].value,
    'a limiter': async (ctx, ship, limit = limiter(1)) =>
      (await Promise.all([limit(ship), limit(() => ctx.step('next', () => {}))]))[0],
    'a later await': async (ctx, ship, shipped = ship()) => (await ctx.sleep(HOUR), shipped),
  };

  it.each(Object.entries(surroundings))('is retried under one key in %s', async (_, surround) => {
    const keys = [];
    const ship = ({ idempotencyKey }) => (keys.push(idempotencyKey) < 3 ? fail() : 'shipped');
    expect(await simulate(define((__, ctx) => surround(ctx, () => ctx.step('ship', ship))))).toBe(
      'shipped',
    );
    expect(keys).toEqual([keys[0], keys[0], keys[0]]);
  });

  it('is retried without running the code around it again', async () => {
    const log = [];
    const handler = async (_, ctx) => {
      log.push('connect');
      try {
        await ctx.step('copy', ({ attempt }) => attempt > 2 || fail());
      } finally {
        log.push('close');
      }
    };
    await simulate(define(handler));
    expect(log).toEqual(['connect', 'close']);
  });

  it.each([
    [400, {}, {}, 1],
    [404, {}, {}, 1],
    [499, {}, {}, 1],
    [408, {}, {}, 5],
    [409, {}, {}, 5],
    [425, {}, {}, 5],
    [500, {}, {}, 5],
    [404, { maxAttempts: 2 }, {}, 2],
    [404, {}, { maxAttempts: 3 }, 3],
    [404, {}, { shouldRetry: () => true }, 5],
    [503, { atMostOnce: true }, {}, 1],
  ])(
    'with the status %i, the agent options %j and the step options %j has %i attempts',
    async (status, options, own, expected) => {
      let attempts = 0;
      const pay = () => ((attempts += 1), fail({ response: { status } }));
      const handler = (_, ctx) => ctx.step('pay', pay, own).catch((error) => error.response.status);
      expect(await simulate(define(handler, options))).toBe(status);
      expect(attempts).toBe(expected);
    },
  );

  it.each([
    [4, 'shipped'],
    [6, 'refunded'],
  ])('in an outage of %i minutes ends as %s', async (minutes, expected) => {
    const world = { app: null, end: 0 };
    const ship = () => (world.app.now < world.end ? fail({ status: 503 }) : 'shipped');
    const handler = (_, ctx) => ctx.step('ship', ship).catch(() => 'refunded');
    const scenario = (app) =>
      call(Object.assign(world, { app, end: app.now + minutes * MINUTE }).app);
    expect(await simulate(define(handler), scenario)).toBe(expected);
  });

  it('makes a dead letter that lists each attempt, and does not retry the handler', async () => {
    let runs = 0;
    const handler = (_, ctx) => (
      (runs += 1),
      ctx.step('pay', fail).catch((cause) => Promise.reject(new Error('unpaid', { cause })))
    );
    const [letter] = await simulate(define(handler), (app) =>
      call(app).then(() => app.deadLetters()),
    );
    expect(letter).toMatchObject({ triesTotal: 5, resume: { step: 'pay' } });
    expect(runs).toBe(1);
  });

  it('under a limiter leaves a dead letter whose plain retry repeats nothing', async () => {
    const mailed = [];
    let isDown = true;
    const mail = (name) =>
      name === 'ann' && isDown ? fail({ status: 403 }) : void mailed.push(name);
    const handler = async (_, ctx) => {
      const limit = limiter(1);
      await Promise.all(
        ['ann', 'bo', 'cy'].map((name) => limit(() => ctx.step('mail', () => mail(name)))),
      );
    };
    await simulate(define(handler), async (app) => {
      await call(app);
      isDown = false;
      await app.retry((await app.deadLetters())[0].key);
      await app.settled();
    });
    expect(mailed).toEqual(['ann', 'bo', 'cy']);
  });
});

describe('a slow step', () => {
  /** Runs a step whose attempts take these times, and returns what happened. */
  async function runSlowly(durations, options = {}, own = {}) {
    const log = [];
    const running = [];
    const work = ({ attempt }) => {
      log.push(`start ${attempt}`);
      const { promise, resolve } = Promise.withResolvers();
      running.push({
        secondsLeft: durations[attempt - 1] / SECOND,
        end: () => resolve(log.push(`end ${attempt}`) && 'done'),
      });
      return promise;
    };
    const definition = define((_, ctx) => ctx.step('report', work, own), options);
    const result = await simulate(definition, async (app) => {
      const { id } = await app.send(Job, null);
      while (await app.isPending(id)) {
        await app.advance(5 * SECOND);
        for (const attempt of running) if ((attempt.secondsLeft -= 5) === 0) attempt.end();
      }
      return app.result(id).catch(({ message }) => message);
    });
    return { result, log };
  }

  it.each([45 * SECOND, 9 * MINUTE])('runs once if it takes %i ms', async (ms) => {
    expect(await runSlowly([ms])).toEqual({ result: 'done', log: ['start 1', 'end 1'] });
  });

  it('is retried after ten minutes, but only once it has stopped', async () => {
    expect(await runSlowly([15 * MINUTE, 5 * SECOND])).toEqual({
      result: 'done',
      log: ['start 1', 'end 1', 'start 2', 'end 2'],
    });
  });

  it.each([
    ['the default limit', {}, {}],
    ['its own limit', {}, { timeoutMs: MINUTE }],
    ["its agent's limit", { timeoutMs: MINUTE }, {}],
  ])('has an unknown outcome if it outlives %s twice', async (_, options, own) => {
    const { result, log } = await runSlowly(
      [(options.timeoutMs ?? own.timeoutMs ?? 10 * MINUTE) * 3],
      options,
      own,
    );
    expect(result).toContain('the outcome of step "report" is unknown');
    expect(log).toEqual(['start 1']);
  });

  it('runs again if a person retries the dead letter with an unknown outcome', async () => {
    let attempts = 0;
    const handler = (_, ctx) =>
      ctx.step('report', () => (++attempts === 1 ? never() : 'done'), { timeoutMs: MINUTE });
    const result = await simulate(define(handler), async (app) => {
      const { id } = await app.send(Job, null);
      await app.advance(HOUR);
      await app.retry((await app.deadLetters())[0].key);
      await app.settled();
      return app.result(id);
    });
    expect(result).toBe('done');
  });

  it('shows in the status that its next attempt waits', async ({ annotate }) => {
    await annotate('waits for a real timeout, and runs a command');
    const [place, stopped] = [embeddedPlace(), Promise.withResolvers()];
    const report = ({ attempt }) => (attempt === 1 ? stopped.promise : 'done');
    const app = await place.open(
      define((_, ctx) => ctx.step('report', report, { timeoutMs: 3000 })),
    );
    await app.send(Job, null);
    await until(async () => (await app.status()).agents[0].overrun === 1, { interval: 10 });

    const status = await runCli(['status', ...place.flags]);
    stopped.resolve();
    expect(status.out).toContain('its earlier attempt is still running');
  });
});

describe('a handler that returns before its operations have ended', () => {
  const mail = async (ctx, sent, name) => {
    const text = await ctx.step('render', ({ attempt }) =>
      attempt === 1 ? fail() : `Dear ${name}`,
    );
    await ctx.step('send', () => void sent.push(text));
  };

  const loser = async (ctx, sleeps) => {
    for (let count = 0; count < sleeps; count++) await ctx.sleep(SECOND);
    await ctx.step('slow', never);
  };

  it('completes after the other branches of a Promise.all that has failed', async () => {
    const sent = [];
    const decline = async (ctx) => await ctx.step('pay', () => fail({ status: 402 }));
    const handler = (_, ctx) =>
      Promise.all([mail(ctx, sent, 'ada'), decline(ctx)]).catch(() => 'declined');
    expect(await simulate(define(handler), async (app) => [await call(app), ...sent])).toEqual([
      'declined',
      'Dear ada',
    ]);
  });

  it('completes after its steps, and those that they lead to', async () => {
    const sent = [];
    const handler = (_, ctx) => {
      for (const name of ['ada', 'bo']) void mail(ctx, sent, name);
      return 'mailed';
    };
    expect(
      await simulate(define(handler), async (app) => [
        await call(app),
        ...sent.map(String).toSorted(),
      ]),
    ).toEqual(['mailed', 'Dear ada', 'Dear bo']);
  });

  it.each([
    ['a call', (ctx, sent) => ctx.call(Other, null).then((text) => sent.push(text))],
    [
      'a map',
      (ctx, sent) =>
        ctx.map([1], { key: String }, async (_, item) => sent.push(await item.call(Other, null))),
    ],
    [
      'a race that is not decided',
      async (ctx, sent) =>
        sent.push(await Promise.race([ctx.call(Other, null), ctx.sleep(2 * HOUR)])),
    ],
  ])('completes after %s', async (_, start) => {
    const sent = [];
    const definition = define(
      (__, ctx) => void start(ctx, sent),
      {},
      async (__, ctx) => (await ctx.sleep(HOUR), 'other'),
    );
    expect(await simulate(definition, async (app) => (await call(app), [...sent]))).toEqual([
      'other',
    ]);
  });

  it.each([
    [
      'a step that has lost a race',
      (ctx) => Promise.race([ctx.step('slow', never), ctx.step('quick', () => {})]),
    ],
    [
      'such a step with then',
      (ctx) => Promise.race([ctx.step('slow', never).then(String), ctx.sleep(1).then(String)]),
    ],
    [
      'a step that an async function has beaten',
      (ctx) => Promise.race([ctx.step('slow', never), (async () => await ctx.sleep(1))()]),
    ],
    ['a call that has lost a race', (ctx) => Promise.any([ctx.call(Other, null), ctx.sleep(1)])],
    [
      'an async function that has lost a race',
      (ctx) => Promise.race([loser(ctx, 0), ctx.sleep(1)]),
    ],
    ['such a function in Promise.any', (ctx) => Promise.any([loser(ctx, 0), ctx.sleep(1)])],
    [
      'such a function that has continued',
      async (ctx) => [
        await Promise.race([loser(ctx, 2), ctx.sleep(1)]),
        await ctx.sleep(10 * SECOND),
      ],
    ],
    ['a sleep', (ctx) => void ctx.sleep(HOUR)],
    ['a signal wait', (ctx) => void ctx.waitForSignal('stop').then(() => ctx.step('stop', fail))],
  ])('does not wait for %s', async (_, start) => {
    for (const hasOtherWork of [false, true]) {
      const handler = async (__, ctx) => {
        await start(ctx);
        if (hasOtherWork) void ctx.step('log', () => {});
      };
      const definition = define(handler, {}, (__, ctx) => ctx.sleep(HOUR));
      const tookMs = await simulate(
        definition,
        async (app, from = app.now) => (await app.call(Job, null), app.now - from),
      );
      expect(tookMs).toBeLessThan(MINUTE);
    }
  });

  it.each([
    ['before it returns', (ctx, step) => (void step(), ctx.sleep(HOUR))],
    ['after it has returned', (_, step) => void step()],
  ])('fails with a step that fails %s, which a retry runs again', async (_, start) => {
    let isDown = true;
    const handler = (__, ctx) =>
      start(ctx, () =>
        ctx.step('mail', () => (isDown ? fail({ status: 403 }) : (isDown = 'sent'))),
      );
    await simulate(define(handler), async (app) => {
      expect(await call(app)).toContain('down');
      isDown = false;
      await app.retry((await app.deadLetters())[0].key);
      await app.settled();
    });
    expect(isDown).toBe('sent');
  });

  it('completes if a catch handles the failure of such a step', async () => {
    const declined = () => Promise.reject(new NonRetryableError('declined'));
    const handler = (_, ctx) => (void ctx.step('log', declined).catch(() => {}), 'done');
    expect(await simulate(define(handler))).toBe('done');
  });

  it('fails, and leaves the process running, if such a step rejects an async function', async ({
    annotate,
  }) => {
    await annotate('an unhandled rejection needs a process of its own');
    const program = `import { agent, defineContract, fleet, NonRetryableError, Type } from 'skein/fleet';
      const Job = defineContract('job', Type.Null());
      const mail = async (ctx) => { await ctx.step('mail', () => Promise.reject(new NonRetryableError('bounced'))); };
      const work = agent('work', { offers: [Job] }, (_, ctx) => void mail(ctx));
      const app = await fleet({ name: 'test', agents: [work] }).open({ home: process.argv[1] });
      console.log(await app.call(Job, null).catch(({ message }) => message));
      await app.close();`;
    const args = ['--input-type=module', '-e', program, flowHome().home];
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      cwd: import.meta.dirname,
    });
    expect(stdout).toContain('bounced');
  });
});

describe('a deploy that adds an operation without effects', () => {
  async function deploy(before, after) {
    const { open } = flowHome();
    const worker = (start) =>
      agent('work', { offers: [Job] }, async (_, ctx) => {
        const found = await start(ctx);
        return [
          found,
          await ctx.step('charge', ({ attempt }) => attempt),
          await ctx.waitForSignal('go'),
          await ctx.sleep(1).then(String),
        ];
      });
    const first = await open({ agents: [worker(before)] });
    await (await first.memory()).learn({ text: 'tea is green' });
    const { id } = await first.send(Job, null);
    await until(async () => (await first.status()).agents[0].suspended === 1, { interval: 5 });
    await first.close();

    const second = await open({ agents: [worker(after)] });
    await second.signal(id, 'go', 'go');
    return (await second.result(id))[0];
  }
  const recall = async (ctx, query) => (await ctx.recall(query)).map(({ text }) => text);

  it('needs no patch', async () => {
    const after = async (ctx) => (await ctx.currentTime(), recall(ctx, 'tea'));
    expect(await deploy(() => delay(0, null), after)).toEqual(['tea is green']);
  });

  it('keeps the result of a stored one of the same name', async () => {
    const after = async (ctx) => [
      await recall(ctx, { text: 'tea', tags: ['none'] }),
      await recall(ctx, 'tea'),
    ];
    expect(await deploy((ctx) => recall(ctx, 'tea'), after)).toEqual([[], ['tea is green']]);
  });
});

it("hands out a callback's token only once its wait is stored", async () => {
  const world = { app: null, answers: [] };
  const handler = async (_, ctx) => {
    const { token, result } = await ctx.callback();
    const { waitsFor } = await world.app.describe(ctx.message.id);
    world.answers.push(
      waitsFor.length,
      await ctx.step('submit', () => world.app.callback(token, 'printed')),
    );
    return result;
  };
  world.app = await flowHome().open({ agents: [agent('work', { offers: [Job] }, handler)] });
  expect(await world.app.call(Job, null)).toBe('printed');
  expect(world.answers.slice(0, 2)).toEqual([1, true]);
});
