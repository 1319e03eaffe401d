import { globSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { hashData, matchesHash } from '../../../../src/features/fleet/engine/storage/data-hash.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { flowHome, suspended } from './fixture.ts';
import { collectWarnings, lineOf } from './warnings.ts';

const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const Rate = defineContract('rate', Type.Any(), { result: Type.Any() });
const rate = agent('rate', { offers: [Rate] }, (data) => data);
const work = (handler) => agent('work', { offers: [Job] }, handler);
const simulate = async (
  handler,
  options = {},
  scenario = (app) => app.call(Job, null),
  simulation = { faults: false },
) =>
  simulateFleet(
    fleet({ name: 'test', agents: [work(handler), rate], ...options }),
    simulation,
    scenario,
  );

/** A handler that calls with `data.value`, and then waits for the signal `go`. */
const calling = (data) =>
  work(async (_, ctx) => {
    const result = await ctx.call(Rate, data.value); // line A
    await ctx.waitForSignal('go');
    return result;
  });
async function sendAndWait(flow) {
  const { id } = await flow.send(Job, null);
  while (!(await flow.describe(id)).waitsFor.some(({ kind }) => kind === 'signal')) {
    await nextTurn();
  }
  await suspended(flow);
  return id;
}

describe('a replayed handler that passes other data to a call than it did originally', () => {
  it('with strictReplay: false causes one warning with the source line, and gets the stored result', async () => {
    const [warnings, { open }, data] = [collectWarnings(), flowHome(), { value: 'eur' }];
    const agents = [calling(data), rate];
    const first = await open({ agents });
    const id = await sendAndWait(first);
    await first.close();
    expect(warnings()).toEqual([]);
    data.value = 'jpy';
    const flow = await open({ agents, strictReplay: false });
    await flow.signal(id, 'go');
    expect(await flow.result(id)).toBe('eur');
    const second = await sendAndWait(flow);
    data.value = 'usd';
    await flow.signal(second, 'go');
    expect(await flow.result(second)).toBe('jpy');
    expect(warnings()).toEqual([
      expect.stringContaining(
        `${lineOf(import.meta, 'A')}: agent work replays call "${Rate.type}"`,
      ),
    ]);
  });

  it.each([
    ['continues once the data is the same again', 'eur', undefined],
    ['sends the new data when retried from the call', 'jpy', { from: Rate.type }],
  ])('leaves a dead letter, which %s', async (_, value, how) => {
    const data = { value: 'eur' };
    const flow = await flowHome().open({ agents: [calling(data), rate] });
    const id = await sendAndWait(flow);
    data.value = 'jpy';
    await flow.signal(id, 'go');
    await expect(flow.result(id)).rejects.toThrow(
      `NonDeterminismError: ${lineOf(import.meta, 'A')}: agent work replays`,
    );
    data.value = value;
    await flow.retry((await flow.deadLetters())[0].key, how);
    if (how !== undefined) await flow.signal(id, 'go');
    expect(await flow.result(id)).toBe(value);
  });

  it('is accepted if an earlier release stored the call without a hash of its data', async () => {
    const [{ open, home }, data] = [flowHome(), { value: 'eur' }];
    const options = { agents: [calling(data), rate] };
    const first = await open(options);
    const id = await sendAndWait(first);
    await first.close();
    const store = new DatabaseSync(globSync(join(home, 'hosts/*/store.db'))[0]);
    const { changes } = store
      .prepare(
        `update record set value = json_remove(value, '$.dataHash') where value like '%dataHash%'`,
      )
      .run();
    store.close();
    expect(changes).toBe(1);
    data.value = 'jpy';
    const flow = await open(options);
    await flow.signal(id, 'go');
    expect(await flow.result(id)).toBe('eur');
  });

  it('still runs its ctx.onAbort compensations when its message is cancelled', async () => {
    collectWarnings();
    const state = { value: 'eur', isUndone: false };
    const handler = async (_, ctx) => {
      await ctx.call(Rate, state.value);
      ctx.onAbort('undo', () => void (state.isUndone = true));
      await ctx.waitForSignal('go');
    };
    const flow = await flowHome().open({ agents: [work(handler), rate] });
    const id = await sendAndWait(flow);
    state.value = 'jpy';
    await flow.cancel(id);
    await expect(flow.result(id)).rejects.toMatchObject({ name: 'CancelledError' });
    expect(state.isUndone).toBe(true);
  });

  it.each([
    ['callAll', (ctx, n) => ctx.callAll(Rate, n === 1 ? ['eur', 'jpy'] : ['jpy', 'eur'])],
    ['start', (ctx, n) => ctx.start(Rate, { n })],
    ['call', (ctx, n) => ctx.call(defineContract('remote', Type.Number()), n)],
  ])('is reported by a simulation when it uses ctx.%s', async (name, operation) => {
    collectWarnings();
    let runs = 0;
    const handler = async (_, ctx) => void [await operation(ctx, ++runs), await ctx.sleep(1000)];
    const [run] = await simulate(handler, { strictReplay: false }, undefined, {
      faults: false,
      onCall: () => null,
    });
    expect(run.replayDifferences).toEqual([
      expect.stringMatching(`replay-data.test.ts:\\d+: agent work replays "?${name} `),
    ]);
  });

  it('may send corrected data when the dead letter of a failed call is retried', async () => {
    const data = { value: 'bad' };
    const picky = agent('rate', { offers: [Rate] }, (one) =>
      one === 'bad' ? Promise.reject(new NonRetryableError('no')) : one,
    );
    const flow = await flowHome().open({
      agents: [work((_, ctx) => ctx.call(Rate, data.value)), picky],
    });
    const { id } = await flow.send(Job, null);
    await expect(flow.result(id)).rejects.toThrow('no');
    data.value = 'eur';
    await flow.retry((await flow.deadLetters()).find(({ type }) => type === Job.type).key);
    expect(await flow.result(id)).toBe('eur');
  });
});

describe('the stored hash that detects changed call data in a replay', () => {
  it('ignores the order of fields, and differs between messages', () => {
    expect(
      matchesHash({ b: [1, { c: 2 }], a: 1 }, 'm1', hashData({ a: 1, b: [1, { c: 2 }] }, 'm1', [])),
    ).toBe(true);
    expect(hashData({ a: 1 }, 'm1', [])).not.toBe(hashData({ a: 1 }, 'm2', []));
  });

  it('does not depend on encrypted fields, at any depth or in nested JSON', () => {
    const data = (pin, id = 1) => ({ id, cards: [{ pin }], raw: JSON.stringify({ pin }) });
    const stored = hashData(data('1234'), 'm', ['ssn', 'pin']);
    expect(hashData(data('9999'), 'm', ['ssn', 'pin'])).toBe(stored);
    expect(matchesHash(data('1234'), 'm', stored)).toBe(true);
    expect(matchesHash(data('1234', 2), 'm', stored)).toBe(false);
  });

  it('ignores a field if any contract of the fleet encrypts a field of that name', async () => {
    const Card = defineContract('card', Type.Object({ pin: Type.Number() }), {
      encrypted: ['pin'],
    });
    let pin = 0;
    const handler = async (_, ctx) =>
      void [await ctx.call(Rate, { pin: ++pin }), await ctx.sleep(1000)];
    const agents = [work(handler), rate, agent('vault', { offers: [Card] }, () => null)];
    const [run] = await simulate(handler, { agents });
    expect(pin > 1).toBe(true);
    expect(run.replayDifferences).toBeUndefined();
  });
});

describe('simulateFleet', () => {
  const newId = () => crypto.randomUUID();
  const shipping = () => async (_, ctx) => {
    const order = { id: newId() };
    await ctx.step('reserve', () => order.id); // line B
    await ctx.sleep(1000);
    return 'shipped';
  };

  it('reports a step whose variable differs in a replay, without extra runs of the handler', async () => {
    const warnings = collectWarnings();
    const handler = shipping();
    let runs = 0;
    const all = await simulate((data, ctx) => (runs++, handler(data, ctx)), {}, undefined, {
      seeds: 2,
      faults: false,
    });
    const text = expect.stringContaining(
      `${lineOf(import.meta, 'B')}: agent work replays step "reserve" with another value of order`,
    );
    expect(all.map(({ value, replayDifferences }) => [value, replayDifferences])).toEqual([
      ['shipped', [text]],
      ['shipped', [text]],
    ]);
    expect(warnings()).toEqual([text]);
    expect(runs).toBe(4);
  });

  it('fails if a replay passes other data to a call, even if the scenario ignores the message', async () => {
    const handler = async (_, ctx) => void [await ctx.call(Rate, newId()), await ctx.sleep(1000)];
    const scenario = (app) => app.call(Job, null).catch(() => {});
    await expect(simulate(handler, {}, scenario)).rejects.toThrow(
      'with other data than it was stored with',
    );
  });

  it('with strictReplay: true fails if a step captures a variable whose value differs in a replay', async () => {
    await expect(simulate(shipping(), { strictReplay: true })).rejects.toMatchObject({
      code: 'scenario-failed',
      cause: {
        name: 'NonDeterminismError',
        message: expect.stringContaining(lineOf(import.meta, 'B')),
      },
    });
  });

  it('with strictReplay: true replays a handler that never waits, and compares its outcome', async () => {
    const handler = async (_, ctx) => (await ctx.step('greet', () => 'hello')) + newId();
    await expect(simulate(handler, { strictReplay: true })).rejects.toThrow(
      'agent work changes its result when it is replayed',
    );
  });

  it("reports no nondeterminism when a retried ctx.map item's steps read ctx.attempt and ctx.uuid()", async () => {
    let failures = 0;
    const handler = (_, outer) =>
      outer.map(['a'], { key: String }, async (_item, ctx) => {
        const { attempt } = ctx;
        await ctx.step('id', () => ctx.uuid());
        await ctx.step('attempt', () => attempt);
        return ctx.step('flaky', () =>
          failures++ === 0 ? Promise.reject(new Error('down')) : 'done',
        );
      });
    const [run] = await simulate(handler, { strictReplay: true });
    expect(run.value).toEqual(['done']);
    expect(failures).toBe(2);
  });

  it('reports no nondeterminism in a deterministic handler, under faults and retries', async () => {
    const warnings = collectWarnings();
    class Client {
      session = newId();
    }
    let [calls, failures] = [0, 0];
    const log = [];
    const handler = async (_, ctx) => {
      const [id, client, { attempt }, token] = [ctx.uuid(), new Client(), ctx, newId()];
      let total = 0;
      for (const n of [1, 2]) {
        total += await ctx.step(
          'add',
          () => (log.push([id, client.session, ++calls, total, ctx.now]), n),
        );
      }
      await ctx.step('attempt', () => attempt);
      await ctx.step('token', () => token.length); // skein-ignore
      await ctx.step('flaky', () =>
        failures++ % 2 === 0 ? Promise.reject(new Error('down')) : newId(),
      );
      await ctx.sleep(1000);
      return ctx.call(Rate, { id, total });
    };
    const runs = await simulate(handler, { strictReplay: true }, undefined, { seeds: 8 });
    expect(runs.map(({ value }) => value.total)).toEqual(Array(8).fill(3));
    expect(warnings()).toEqual([]);
  });
});
