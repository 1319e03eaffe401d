import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { until } from '../../support/poll.ts';
import { embeddedPlace, runCli } from './places.ts';

const HOUR = 3_600_000;
const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const Other = defineContract('other', Type.Null(), { result: Type.Any() });
const other = agent('other', { offers: [Other] }, (_, ctx) => ctx.sleep(HOUR));
const define = (handler, options = {}) =>
  fleet({ name: 'test', agents: [agent('work', { offers: [Job], ...options }, handler), other] });
const simulate = async (definition, scenario = (app) => app.call(Job, null)) =>
  (await simulateFleet(definition, { faults: false }, scenario))[0].value;
const fail = (message = 'down', fields = {}) => {
  throw Object.assign(new Error(message), fields);
};
const never = () => new Promise(() => {});
const letterOf = async (app, id) => {
  await expect(app.result(id)).rejects.toMatchObject({ code: 'message-failed' });
  return (await app.deadLetters()).at(-1);
};

describe('a step', () => {
  it("resets the handler's timeout when its stored result is replayed", async () => {
    const { plan, run } = agent('work', { offers: [Job], timeoutMs: 1234 }, async (_, ctx) => {
      for (let turn = 0; turn < 5; turn++) await ctx.step('turn', fail);
    });
    const steps = Array.from({ length: 5 }, (_, at) => ({
      is: 'ended',
      kind: 'step',
      name: 'turn',
      at,
    }));
    const renewals = [];
    const message = { id: 'a', type: plan.offers[0].type, data: null, approvals: [] };
    const io = {
      idempotencyKey: 'a',
      signal: new AbortController().signal,
      renew: (ms) => renewals.push(ms),
    };
    await run({ message, now: 0, attempt: 1, named: true, steps }, io);
    expect(renewals).toEqual([1234, 1234, 1234, 1234, 1234]);
  });

  it.each([0, 40])(
    "runs each attempt in its caller's AsyncLocalStorage context, after %i other steps",
    async (count) => {
      const tenant = new AsyncLocalStorage();
      const seen = { acme: [], zeta: [] };
      const handler = async (_, ctx) => {
        for (let page = 0; page < count; page++) await ctx.step('page', () => page);
        const query = (name) => () => seen[name].push(tenant.getStore()) === 3 || fail();
        await Promise.all(
          Object.keys(seen).map((name) =>
            tenant.run(name, () => ctx.step(name, query(name), { maxAttempts: 3 })),
          ),
        );
      };
      await simulate(define(handler));
      expect(seen).toEqual({ acme: ['acme', 'acme', 'acme'], zeta: ['zeta', 'zeta', 'zeta'] });
    },
  );

  it('runs a compensation in the AsyncLocalStorage context that registered it', async () => {
    const tenant = new AsyncLocalStorage();
    const seen = [];
    const handler = async (_, ctx) => {
      tenant.run('acme', () => ctx.onAbort('undo', () => void seen.push(tenant.getStore())));
      await ctx.sleep(HOUR);
    };
    await simulate(define(handler), async (app) => {
      const { id } = await app.send(Job, null);
      await app.advance(1000);
      await app.cancel(id);
      await app.settled();
    });
    expect(seen).toEqual(['acme']);
  });

  it.each(['step', 'agent'])(
    'counts the attempts of the %s across restarts, resetting them on a dead-letter retry',
    async (level) => {
      const retries = { maxAttempts: 3, backoff: { initialMs: HOUR, maxMs: HOUR } };
      const attempts = [];
      const handler = async (_, ctx) => {
        await ctx.step('first', ({ attempt }) => attempt > 1 || fail());
        await ctx.step(
          'mail',
          ({ attempt }) => attempts.push(attempt) > 3 || fail(),
          level === 'step' ? retries : {},
        );
      };
      await simulate(define(handler, retries), async (app) => {
        const { id } = await app.send(Job, null);
        while (attempts.length < 2) await app.advance(HOUR / 4);
        app.crash();
        await app.retry((await letterOf(app, id)).key);
        await app.settled();
      });
      expect(attempts).toEqual([1, 2, 3, 1]);
    },
  );

  class Declined extends Error {}
  it.each([
    [
      'its own attempts',
      { maxAttempts: 9, shouldRetry: (error) => !(error instanceof Declined) },
      3,
      'declined',
    ],
    [
      "its handler's attempts",
      { shouldRetry: async (error) => !(error instanceof Declined) },
      3,
      'declined',
    ],
    [
      'a predicate that throws',
      { shouldRetry: () => fail('typo') },
      1,
      'the shouldRetry of step "pay" threw: typo',
    ],
  ])(
    'stops at an error that is not to be retried, with %s',
    async (_, options, expected, message) => {
      let tries = 0;
      const pay = () => (++tries < 3 ? fail() : Promise.reject(new Declined('declined')));
      const definition = define((__, ctx) => ctx.step('pay', pay, options));
      const letter = await simulate(definition, async (app) =>
        letterOf(app, (await app.send(Job, null)).id),
      );
      expect(tries).toBe(expected);
      expect(letter).toMatchObject({ error: { message }, resume: { step: 'pay' } });
    },
  );
});

describe("a step's error that the handler rethrows after running cleanup steps", () => {
  const ONCE = { maxAttempts: 1 };
  const importer = (log, options = ONCE, rethrow = (error) => error) =>
    define(async (_, ctx) => {
      await ctx.step('lock', () => void log.push('lock'));
      try {
        await ctx.step('copy', () => log.push('copy') > 2 || fail('503'), options);
      } catch (error) {
        throw rethrow(error);
      } finally {
        await ctx.step('unlock', () => void log.push('unlock'));
      }
    });

  it('is avoided if the step succeeds when it is retried', async () => {
    const log = [];
    await simulate(importer(log, {}));
    expect(log).toEqual(['lock', 'copy', 'copy', 'unlock']);
  });

  it.each([
    ['as it is', undefined],
    ['as a cause', (cause) => new Error('import failed', { cause })],
    ['in an AggregateError', (error) => new AggregateError([error, new Error('more')])],
  ])(
    'leaves a dead letter that names the step and needs --from to be retried, if it is rethrown %s',
    async (_, rethrow) => {
      const log = [];
      await simulate(importer(log, undefined, rethrow), async (app) => {
        const { id } = await app.send(Job, null);
        const letter = await letterOf(app, id);
        expect(letter.resume).toMatchObject({ step: 'copy', from: 'copy' });
        await expect(app.retry(letter.key)).rejects.toThrow(
          `skein dlq retry ${letter.key} --from copy`,
        );
        expect(await app.deadLetters()).toEqual([letter]);
        await app.retry(letter.key, { from: 'copy' });
        await app.settled();
        await app.result(id);
      });
      expect(log).toEqual(['lock', 'copy', 'unlock', 'copy', 'unlock']);
    },
  );

  it('does not force --from on the retry of a dead letter with an unrelated error', async () => {
    let isReady = false;
    const handler = async (_, ctx) => {
      await ctx.step('primary', fail).catch(() => ctx.step('fallback', () => 1));
      return isReady || fail('not configured');
    };
    await simulate(define(handler), async (app) => {
      const { id } = await app.send(Job, null);
      const { key } = await letterOf(app, id);
      isReady = true;
      await app.retry(key);
      await app.settled();
      expect(await app.result(id)).toBe(true);
    });
  });

  it('is retried from the failed step without repeating finished steps of the same name', async () => {
    const charged = [];
    const handler = async (_, ctx) => {
      try {
        for (const order of 'abc') {
          await ctx.step('charge', () => charged.push(order) !== 3 || fail(), ONCE);
        }
      } finally {
        await ctx.step('close', () => {});
      }
    };
    await simulate(define(handler), async (app) => {
      const { key, resume } = await letterOf(app, (await app.send(Job, null)).id);
      await expect(app.retry(key)).rejects.toThrow(`--from '#3'`);
      await app.retry(key, { from: resume.from });
      await app.settled();
    });
    expect(charged).toEqual(['a', 'b', 'c', 'c']);
  });

  it('makes skein dlq retry demand --from, singly and in bulk, whether or not the fleet runs', async ({
    annotate,
  }) => {
    await annotate('opens a fleet twice, and runs seven commands');
    const [log, place] = [[], embeddedPlace()];
    const app = await place.open(importer(log));
    const { id } = await app.send(Job, null);
    const { key } = await letterOf(app, id);
    const dlq = (...args) => runCli(['dlq', ...args, ...place.flags]);
    for (const isRunning of [true, false]) {
      if (!isRunning) await app.close();
      for (const args of [[key], ['--all', '--yes']]) {
        const { code, out, err } = await dlq('retry', ...args);
        expect(out + err).toContain('--from copy');
        expect(code).toBe(1);
      }
      expect(await dlq('show', key)).toMatchObject({
        code: 0,
        out: expect.stringContaining('refused'),
      });
    }
    expect(await dlq('retry', key, '--from', 'copy')).toMatchObject({ code: 0 });
    await (await place.open(importer(log))).settled();
    expect(log).toEqual(['lock', 'copy', 'unlock', 'copy', 'unlock']);
  });
});

describe("detection of a handler's unread signals", () => {
  /** The warnings of a simulated message, which is sent `signal` at once. */
  async function warningsOf(handler, signal?) {
    const warnings = [];
    const listener = ({ message }) => warnings.push(message);
    process.on('warning', listener);
    onTestFinished(() => void process.off('warning', listener));
    const definition = define(async (_, ctx) => {
      await ctx.sleep(1000);
      await handler(ctx);
      return 'done';
    });
    await simulate(definition, async (app) => {
      const { id } = await app.send(Job, null);
      if (signal !== undefined) expect(await app.signal(id, signal)).toBe(true);
      expect(await app.result(id)).toBe('done');
      await app.advance(5000);
    });
    await new Promise((resolve) => setImmediate(resolve));
    return warnings;
  }

  it.each([
    ['a lost race', (ctx) => Promise.race([ctx.step('slow', never), ctx.step('quick', () => 1)])],
    [
      'a lost branch',
      (ctx) =>
        Promise.any([(async () => await ctx.step('slow', never))(), ctx.step('quick', () => 1)]),
    ],
    [
      'a race that was already decided',
      (ctx) => Promise.race([ctx.step('slow', never), Promise.resolve()]),
    ],
    ['a lost wait', (ctx) => Promise.race([ctx.waitForSignal('stop'), ctx.sleep(10)])],
    ['a detached start', (ctx) => void ctx.start(Other, null)],
    [
      'a step that is awaited later',
      (ctx) => ((early) => ctx.sleep(10).then(() => early))(ctx.step('mail', () => 1)),
    ],
  ])('does not report %s', async (_, handler) => {
    expect(await warningsOf(handler)).toEqual([]);
  });

  it.each([
    ['waits for none', () => {}, 1],
    ['waits for another', (ctx) => ctx.waitForSignal('aproved', { timeoutMs: 10 }), 1],
    ['does not await its wait', (ctx) => void ctx.waitForSignal('approved'), 1],
    ['drops its wait', (ctx) => (void ctx.waitForSignal('approved'), ctx.sleep(10)), 1],
    ['reads it', (ctx) => ctx.waitForSignal('approved'), 0],
  ])('reports a signal unless it is read: the handler %s', async (_, handler, count) => {
    const expected = Array.from({ length: count }, () =>
      expect.stringContaining('without reading the signal "approved"'),
    );
    expect(await warningsOf(handler, 'approved')).toEqual(expected);
  });

  it("writes its warning to the log and the message's history", async ({ annotate }) => {
    await annotate('an unread signal is kept for a second');
    const [events, place] = [[], embeddedPlace()];
    const handler = (_, ctx) => ctx.waitForSignal('go');
    const app = await place.open(define(handler), { onEvent: (event) => events.push(event) });
    const { id } = await app.send(Job, null);
    for (const name of ['extra', 'go']) await app.signal(id, name);
    await until(() => events.some(({ kind }) => kind === 'signal-discarded'), { interval: 5 });
    expect(events.filter(({ kind }) => kind === 'signal-discarded')).toMatchObject([
      { agent: 'work', type: Job.type, id },
    ]);
    const { out } = await runCli(['explain', id, ...place.flags]);
    expect(JSON.parse(out).steps.map(({ what }) => what)).toContainEqual(
      expect.stringContaining('without reading the signal "extra"'),
    );
  });
});
