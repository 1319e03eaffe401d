/**
 * State, call data, results and errors that were stored before a deploy, and the values that cross
 * a step.
 */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import pg from 'pg';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  TimeoutError,
  Type,
} from '../../../../src/entry/index.ts';
import { flowHome } from './fixture.ts';
import { collectWarnings, lineOf } from './warnings.ts';

const Job = defineContract('job', Type.Any(), { result: Type.Any() });
const work = (handler, options = {}) => agent('work', { offers: [Job], ...options }, handler);
const POLLING = { timeout: 30_000, interval: 5 };
const ONCE = { shouldRetry: () => false };

async function simulate(handler, options = {}, simulation = {}) {
  const definition = fleet({ name: 'test', agents: [work(handler)], ...options });
  const [{ value }] = await simulateFleet(definition, { faults: false, ...simulation }, (app) =>
    app.call(Job, null).catch((error) => error),
  );
  return value;
}

/** Changes the stored records that contain `text` by an SQL expression. */
function rewriteRecords(home, text, expression) {
  const store = new DatabaseSync(globSync(join(home, 'hosts/*/store.db'))[0]);
  const { changes } = store
    .prepare(`update record set value = ${expression} where instr(value, ?)`)
    .run(text);
  store.close();
  expect(changes).toBeGreaterThan(0);
}

describe('stored state', () => {
  /**
   * Each deploy is an agent's options, and then the states that it sets. Returns the state that the
   * last one reads.
   */
  async function readAfter(deploys, between = (_home) => {}) {
    const { open, home } = flowHome();
    let seen;
    for (const [index, [options, ...updates]] of deploys.entries()) {
      if (index === 1) between(home);
      const handler = (update, ctx) =>
        update === null ? void (seen = ctx.state) : ctx.setState(updates[update]);
      const app = await open({ agents: [work(handler, { order: 'all', ...options })] });
      for (const update of updates.keys()) await app.call(Job, update);
      await app.call(Job, null);
      await app.close();
    }
    return seen;
  }

  it('gains the fields of the initial state, also nested ones and dates', async () => {
    const state = { spent: 0, limit: 500, prefs: { mail: false, since: new Date(5) } };
    const seen = await readAfter([
      [{ state: { spent: 0, prefs: { mail: false } } }, { spent: 7, prefs: { mail: true } }],
      [{ state }],
    ]);
    expect(seen).toEqual({ spent: 7, limit: 500, prefs: { mail: true, since: new Date(5) } });
  });

  it('gains fields if the agent had no initial state', async () => {
    expect(await readAfter([[{}, { spent: 7 }], [{ state: { spent: 0, limit: 500 } }]])).toEqual({
      spent: 7,
      limit: 500,
    });
  });

  it('does not regain what a handler has deleted, also in a state that is stored as patches', async () => {
    const state = { text: '', coupon: 'NEW', stock: { tea: 1, 'a/b': 2 }, owner: { name: '' } };
    const text = 'x'.repeat(2000);
    const deleted = { text, coupon: undefined, stock: { tea: 1 }, owner: null };
    const seen = await readAfter([
      [{ state }, { ...state, text }, deleted],
      [{ state: { ...state, limit: 500 } }],
    ]);
    expect(seen).toStrictEqual({ text, stock: { tea: 1 }, owner: null, limit: 500 });
  });

  it('stays empty after a handler has deleted all of many initial fields', async () => {
    const state = Object.fromEntries(
      Array.from({ length: 30_000 }, (_, seat) => [`seat-${seat}`, 0]),
    );
    expect(await readAfter([[{ state }, {}], [{ state: { ...state, extra: 1 } }]])).toEqual({
      extra: 1,
    });
  });

  it('gives each message its own copy of a gained field', async () => {
    const { open } = flowHome();
    const before = await open({ agents: [work((_, ctx) => ctx.setState({}), { order: 'all' })] });
    await before.call(Job, null);
    await before.close();
    const app = await open({
      agents: [work((_, ctx) => ctx.state.list.push(1), { order: 'all', state: { list: [] } })],
    });
    expect([await app.call(Job, null), await app.call(Job, null)]).toEqual([1, 1]);
  });

  it('is read as it is if an earlier release wrote it, unless its schema has a default', async () => {
    const unmark = (home) => rewriteRecords(home, '"lacks"', `json_remove(value, '$.lacks')`);
    const first = [{ state: { spent: 0 } }, { spent: 7 }];
    const state = { spent: 0, limit: 500 };
    const stateSchema = z.object({ spent: z.number(), limit: z.number().default(500) });
    expect(await readAfter([first, [{ state }]], unmark)).toEqual({ spent: 7 });
    expect(await readAfter([first, [{ state, stateSchema }]], unmark)).toEqual({
      spent: 7,
      limit: 500,
    });
  });

  it('is converted by its schema', async () => {
    const stateSchema = z.object({ spent: z.coerce.number() });
    expect(await readAfter([[{}, { spent: '7' }], [{ state: { spent: 0 }, stateSchema }]])).toEqual(
      { spent: 7 },
    );
  });

  it.each([
    ['Zod', z.object({ spent: z.number() })],
    ['JSON Schema', Type.Object({ spent: Type.Number() })],
  ])(
    'fails the message if its schema in %s rejects the stored or the new state',
    async (_, stateSchema) => {
      const options = { state: { spent: 0 }, stateSchema };
      await expect(readAfter([[{}, { spent: '7' }], [options]])).rejects.toThrow(
        /the state of work violates .*\/spent.*stateSchema/,
      );
      await expect(readAfter([[options, { spent: '7' }]])).rejects.toThrow(
        /the state of work violates .*\/spent/,
      );
      expect(() => work(() => {}, { stateSchema, state: {} })).toThrow(
        'the initial state of agent work violates',
      );
      expect(() => work(() => {}, { stateSchema })).toThrow('give the initial value as "state"');
    },
  );
});

describe('a call that was stored before a deploy', () => {
  /**
   * Each version has the schemas of the call's `data` and `result`, and what the handler `sends`.
   */
  async function deploy(
    before,
    after,
    { call = (ctx, Quote, data) => ctx.call(Quote, data), between = (_home) => {} } = {},
  ) {
    const { open, home } = flowHome();
    const start = ({ data = z.any(), result = z.any(), sends = {} }) => {
      const Quote = defineContract('quote', data, { result });
      const handler = async (_, ctx) => {
        const quote = await Promise.resolve(call(ctx, Quote, sends)).catch(() => 'caught');
        await ctx.waitForSignal('go');
        return quote;
      };
      return open({
        agents: [work(handler), agent('quote', { offers: [Quote] }, () => ({ usd: 4 }))],
      });
    };
    const first = await start(before);
    const { id } = await first.send(Job, null);
    await expect
      .poll(async () => (await first.describe(id)).waitsFor, POLLING)
      .toMatchObject([{ kind: 'signal' }]);
    await first.close();
    between(home);
    const app = await start({ ...before, ...after });
    await app.signal(id, 'go');
    return app.result(id).catch((error) => error.message);
  }
  const Item = z.object({ item: z.string(), count: z.number().default(1) });
  const Priced = Item.extend({ currency: z.string().default('usd') });
  const sends = { item: 'tea' };
  /** Leaves the hash as an earlier release wrote it. */
  const shorten = (home) =>
    rewriteRecords(
      home,
      '"dataHash"',
      `json_set(value, '$.dataHash', substr(value ->> '$.dataHash', 1, 8))`,
    );
  const callAll = (ctx, Quote, data) => ctx.callAll(Quote, [data, data]).then(([first]) => first);

  it.each([
    ['a new default', { data: Item }, { data: Priced }],
    [
      'a changed default',
      { data: Priced },
      { data: Item.extend({ currency: z.string().default('eur') }) },
    ],
    [
      'a random default',
      { data: Item.extend({ id: z.string().default(() => crypto.randomUUID()) }) },
      {},
    ],
    ['a default that the handler now passes', { data: Item }, { sends: { item: 'tea', count: 1 } }],
    ['a field that the contract drops', { data: Item }, { sends: { item: 'tea', note: 'new' } }],
  ])('has the same data despite %s', async (_, before, after) => {
    expect(await deploy({ sends, ...before }, after)).toEqual({ usd: 4 });
  });

  it.each([
    ['call', undefined],
    ['callAll', callAll],
  ])(
    'matches the hash of a %s that an earlier release stored, despite a new default',
    async (_, call) => {
      const before = { data: Item, sends: { ...sends, note: 'dropped' } };
      expect(await deploy(before, { data: Priced }, { call, between: shorten })).toEqual({
        usd: 4,
      });
    },
  );

  it.each([
    ['random', () => crypto.randomUUID()],
    ['time', () => new Date().toISOString()],
    ['clock', Date.now],
  ])('continues if an earlier release stored it with a %s default', async (_, fill) => {
    const data = Item.extend({ id: z.any().default(fill) });
    expect(await deploy({ data, sends }, {}, { between: shorten })).toEqual({ usd: 4 });
  });

  it('continues on another day if an earlier release stored it with the date as a default', async () => {
    let daysLater = 0;
    const data = Item.extend({
      day: z.number().default(() => Math.floor(Date.now() / 86_400_000) + daysLater),
    });
    const between = (home) => {
      shorten(home);
      daysLater = 1;
    };
    expect(await deploy({ data, sends }, {}, { between })).toEqual({ usd: 4 });
  });

  it.each([
    ['no default applies', { count: 1 }, Item, undefined],
    ['a constant default applies', {}, Item, undefined],
    ['a constant default applies to a callAll', {}, Item, callAll],
    ['the contract has gained a constant default', {}, Priced, undefined],
  ])(
    'fails the message for other data than an earlier release stored, if %s',
    async (_, fields, data, call) => {
      const before = { data: Item, sends: { ...sends, ...fields } };
      const after = { data, sends: { item: 'laptop', ...fields } };
      expect(await deploy(before, after, { between: shorten, call })).toContain(
        'with other data than it was stored with',
      );
    },
  );

  it('fails the message for another value if the contract has gained its first default', async () => {
    const before = { data: z.object({ item: z.string() }), sends };
    expect(await deploy(before, { data: Item, sends: { item: 'laptop' } })).toContain(
      'with other data than it was stored with',
    );
  });

  it.each([
    ['another value', { item: 'laptop' }],
    ['another value than the default', { item: 'tea', count: 2 }],
  ])('fails the message for %s, whatever the handler catches', async (_, other) => {
    expect(await deploy({ data: Item, sends }, { data: Priced, sends: other })).toContain(
      'with other data than it was stored with',
    );
  });

  it.each([
    ['call', undefined],
    ['callAll', callAll],
    ['start', async (ctx, Quote, data) => ctx.result((await ctx.start(Quote, data)).id)],
  ])('has the result of a %s parsed with the new contract', async (_, call) => {
    const withTax = z.object({ usd: z.number(), tax: z.number().default(0) });
    expect(await deploy({}, { result: withTax }, { call })).toEqual({ usd: 4, tax: 0 });
    expect(await deploy({}, { result: z.object({ amount: z.number() }) }, { call })).toMatch(
      /stored result .* violates .*\/amount/,
    );
  });

  it('has the same data despite a random default if it is a signal', async () => {
    const Note = defineContract(
      'note',
      z.object({ id: z.string().default(() => crypto.randomUUID()) }),
    );
    const handler = async (_, ctx) => (
      await ctx.sendSignal('nobody', Note, {}),
      await ctx.sleep(1),
      'sent'
    );
    expect(await simulate(handler)).toBe('sent');
  });

  it('has the same data despite a random default if it goes to another fleet', async () => {
    const Remote = defineContract(
      'remote',
      z.object({ id: z.string().default(() => crypto.randomUUID()) }),
    );
    const handler = async (_, ctx) =>
      [await ctx.call(Remote, {}), await ctx.callAll(Remote, [{}]), await ctx.sleep(1)].slice(0, 2);
    expect(await simulate(handler, {}, { onCall: () => 1 })).toEqual([1, [1]]);
  });
});

describe('the result of a step', () => {
  class Decimal {
    #text;
    constructor(text) {
      this.#text = text;
    }
    toJSON() {
      return this.#text;
    }
  }

  it('has data in place of class instances, in the first run and in a replay', async () => {
    const seen = [];
    const rows = [
      { price: new Decimal('1.10'), at: new Date(5), ids: new Set([new Decimal('2')]) },
    ];
    await simulate(async (_, ctx) => {
      seen.push(
        await ctx.step('insert', () =>
          Object.assign(new pg.Result('', pg.types), { rowCount: 1, rows }),
        ),
      );
      await ctx.sleep(1);
    });
    expect(Object.getPrototypeOf(seen[0])).toBe(Object.prototype);
    expect(seen[0]).toMatchObject({
      rowCount: 1,
      rows: [{ price: '1.10', at: new Date(5), ids: new Set(['2']) }],
    });
    expect(seen[1]).toStrictEqual(seen[0]);
  });

  it.each([
    ['an instance of Response, which has no fields to store', () => new Response('')],
    ['an instance of Promise; use await', () => ({ later: Promise.resolve(1) })],
    ['a function', () => () => 1],
  ])('is refused if it is %s', async (problem, run) => {
    expect(
      (await simulate((_, ctx) => ctx.step('get', run).catch(() => 'caught'))).message,
    ).toContain(problem);
  });
});

describe('the error of a step', () => {
  class Declined extends Error {
    #code = 51;
    name = 'CardError';
    details = { retry: ['tomorrow'] };
    config = { authorization: 'secret' };
    get code() {
      return this.#code;
    }
    advice() {
      return `call the bank about ${this.code}`;
    }
  }
  class NoFunds extends Declined {}

  /** What the handler catches in its first run and in a replay. */
  async function caught(thrown, options, stepOptions = ONCE) {
    const errors = [];
    await simulate(async (_, ctx) => {
      await ctx.step('charge', thrown, stepOptions).catch((error) => errors.push(error));
      await ctx.sleep(1);
    }, options);
    expect(errors.length).toBeGreaterThan(1);
    return errors;
  }

  it('is an instance of the nearest listed class, with its data, getters and methods', async () => {
    for (const error of await caught(() => Promise.reject(new NoFunds('no')), {
      errors: [Declined],
    })) {
      expect(error.constructor).toBe(Declined);
      expect(error).toMatchObject({
        name: 'CardError',
        message: 'no',
        details: { retry: ['tomorrow'] },
      });
      expect(error.advice()).toBe('call the bank about 51');
      expect(error.config).toBeUndefined();
    }
  });

  it('has its class as a cause too', async () => {
    const thrown = () => Promise.reject(new NonRetryableError('no', { cause: new NoFunds() }));
    for (const error of await caught(thrown, { errors: [Declined, NoFunds] })) {
      expect(error).toBeInstanceOf(NonRetryableError);
      expect(error.cause).toBeInstanceOf(NoFunds);
    }
  });

  it('keeps a built-in class without a list', async () => {
    expect((await caught(() => JSON.parse('{')))[0]).toBeInstanceOf(SyntaxError);
    expect((await caught(() => Promise.reject(new TimeoutError('late'))))[0]).toBeInstanceOf(
      TimeoutError,
    );
  });

  it("keeps the status and the body of an HTTP client's response, but not its headers", async () => {
    const response = {
      status: 402,
      data: { code: 'no_funds' },
      headers: { 'set-cookie': 'secret' },
    };
    for (const error of await caught(() =>
      Promise.reject(Object.assign(new Error('402'), { response })),
    )) {
      expect(error.response).toEqual({ status: 402, data: { code: 'no_funds' } });
    }
  });

  it('is the same in a replay after a deploy has listed its class', async () => {
    collectWarnings();
    const { open } = flowHome();
    const handler = async (_, ctx) => {
      const error = await ctx
        .step('charge', () => Promise.reject(new Declined()), ONCE)
        .catch((thrown) => thrown);
      await ctx.waitForSignal('go');
      return error instanceof Declined;
    };
    const before = await open({ agents: [work(handler)] });
    const { id } = await before.send(Job, null);
    await expect
      .poll(async () => (await before.describe(id)).waitsFor, POLLING)
      .toMatchObject([{ kind: 'signal' }]);
    await before.close();
    const app = await open({ agents: [work(handler)], errors: [Declined] });
    await app.signal(id, 'go');
    expect(await app.result(id)).toBe(false);
  });

  it('causes a warning at startup if a catch around the step tests a class that is not listed', async () => {
    const warnings = collectWarnings();
    const errors = { NoFunds };
    const handler = async (_, ctx) => {
      try {
        await ctx.step('charge', () => 1, { shouldRetry: (error) => error instanceof NoFunds });
      } catch (error) {
        if (
          error instanceof Declined ||
          error instanceof TypeError ||
          error instanceof NonRetryableError
        ) {
          return;
        }
        if (error instanceof errors.NoFunds) return; // line A
      }
      await ctx.step('again', () => 1).catch((error) => error instanceof NoFunds); // line B
      try {
        JSON.parse('1');
      } catch (error) {
        if (error instanceof NoFunds) throw error;
      }
    };
    await simulate(handler, { errors: [Declined] });
    const warning = (label) =>
      expect.stringContaining(`${lineOf(import.meta, label)}: agent work tests instanceof NoFunds`);
    expect(warnings()).toEqual([warning('A'), warning('B')]);
  });

  it('cannot have two listed classes of one name, or a class that is no error', () => {
    const open = (errors) => () => fleet({ name: 'test', agents: [work(() => {})], errors });
    const { Declined: Namesake } = { Declined: class extends Error {} };
    expect(open([Declined, Namesake])).toThrow('two classes named Declined');
    expect(open([Map])).toThrow('a named class that extends Error');
  });
});
