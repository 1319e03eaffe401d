/** Shards as agents of an embedded fleet. */
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  agent,
  defineContract,
  defineFlag,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { IncidentStatus, shard } from '../../../../src/entry/shards.ts';
import { until } from '../../../support/poll.ts';
import { runCommand } from '../../../support/run-command.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { pathsContaining } from '../../../support/stored-files.ts';
import { expectTrustLevels, TRUSTING } from './shard-trust.ts';

const POLLING = { interval: 5 };

const text = Type.Optional(Type.String());
const Fix = defineContract('fix', Type.Object({ domain: text, incident: text, service: text }), {
  orderingKey: 'service',
});
const Alert = defineContract('alert', Type.Object({}));
const named = (name, options = {}, handler = (_request, _ctx): unknown => name) =>
  shard(name, { offers: [Fix], ...options }, handler);
let home;
beforeEach(() => {
  home = join(temporaryDirectory('shards'), '.skein');
});
const opened = [];
const open = async (agents, options = {}) => {
  opened.push(await fleet({ name: 'ops', agents, ...options }).open({ home }));
  return opened.at(-1);
};

describe('shards in a fleet', () => {
  afterEach(() => Promise.all(opened.splice(0).map((app) => app.close())));

  it('award a request to one winner, ranked by scope and then by goal-weighted bid', async () => {
    const Priority = defineFlag('priority', { default: 'cost', values: ['cost', 'speed'] });
    const app = await open([
      named('data', { scope: { domain: 'data' }, bid: () => 9 }),
      named('fast', { bid: () => 2 }),
      named('cheap', {
        goals: { priority: Priority },
        bid: (_, { goals }) => (goals.priority === 'cost' ? 1 : null),
      }),
      named('standby', { kind: 'replica' }),
    ]);
    expect(await app.call(Fix, { domain: 'data' })).toBe('data');
    expect(await app.call(Fix, { domain: 'web' })).toBe('cheap');
    await app.setFlag(Priority, 'speed');
    expect(await app.call(Fix, {})).toBe('fast');
    expect((await app.status()).agents.map(({ done }) => done)).toEqual([1, 1, 1, 0]);
  });

  it('pass requests to a replica shard when the main one is full, but handle those of one ordering key in sequence', async () => {
    const [started, release] = [Promise.withResolvers(), Promise.withResolvers()];
    const app = await open([
      named('main', { concurrency: 1 }, () => (started.resolve(0), release.promise)),
      named('standby', { kind: 'replica' }),
    ]);
    const same = [app.call(Fix, { service: 'a' }), app.call(Fix, { service: 'a' })];
    await started.promise;
    expect(await app.call(Fix, { service: 'b' })).toBe('standby');
    release.resolve('main');
    expect(await Promise.all(same)).toEqual(['main', 'main']);
  });

  it('share a burst of requests', async () => {
    const app = await open([
      named('a', { concurrency: 1 }),
      named('b', { kind: 'replica', concurrency: 1 }),
      agent('triage', { offers: [Alert] }, (_, ctx) =>
        ctx.callAll(
          Fix,
          Array.from({ length: 10 }, () => ({})),
        ),
      ),
    ]);
    expect(new Set(await app.call(Alert, {}))).toEqual(new Set(['a', 'b']));
  });

  it('keep an incident-response shard across a restart until its incident ends', async () => {
    const agents = [named('swat', { kind: 'swat' }), named('data', { scope: { domain: 'data' } })];
    let app = await open(agents);
    const ask = (incident) => app.call(Fix, { domain: 'data', incident });
    await app.call(IncidentStatus, { incident: '7', status: 'open' });
    await app.close();
    app = await open(agents);
    expect(await ask('7')).toBe('swat');
    expect(await ask('8')).toBe('data');
    await app.call(IncidentStatus, { incident: '7', status: 'resolved' });
    expect(await ask('7')).toBe('data');
  });

  it('explain why no shard accepts a request, and renegotiate when it is retried', async () => {
    const app = await open([
      named('swat', { kind: 'swat' }),
      named('data', { scope: { domain: 'data' } }),
      named('dear', { maxCostUsd: 1, bid: () => 2 }),
      named('odd', { bid: () => Promise.reject(new Error('late')) }),
    ]);
    const { id } = await app.send(Fix, { domain: 'web', incident: '7' });
    await expect(app.result(id)).rejects.toThrow(
      /no open incident.*domain=data.*exceeds its maxCostUsd.*synchronously/,
    );
    await app.call(IncidentStatus, { incident: '7', status: 'open' });
    await app.retry((await app.deadLetters())[0].key);
    await app.settled();
    expect(await app.result(id)).toBe('swat');
  });

  it.each([[{}], [{ maxAttempts: 1 }]])(
    'reassign a failed request with the same idempotency keys and no dead letter (step: %j)',
    async (options) => {
      const keys = [];
      const work = (_, ctx) =>
        ctx.step(
          'restart',
          ({ idempotencyKey }) => {
            if (keys.push(idempotencyKey) === 1) throw new Error('down');
            return ctx.runtime.name;
          },
          options,
        );
      const app = await open([
        named('main', { maxAttempts: 1 }, work),
        named('standby', { kind: 'replica' }, work),
      ]);
      expect(await app.call(Fix, {})).toBe('standby');
      expect(await app.call(Fix, {})).toBe('main');
      expect(keys.map((key) => key === keys[0])).toEqual([true, true, false]);
      expect(await app.deadLetters()).toEqual([]);
    },
  );

  it.each(['runs', 'has failed'])(
    "do not repeat a reassigned request's steps if all dead letters are retried when the replacement shard %s",
    async (state) => {
      const steps = [];
      let broken = state === 'runs' ? ['main'] : ['main', 'standby'];
      const work = async (_, ctx) => {
        const { name } = ctx.runtime;
        await ctx.step('begin', () => steps.push(`${name} began`));
        if (broken.includes(name)) throw new Error('down');
        if (name === 'standby' && state === 'runs') await ctx.waitForSignal('go');
        return ctx.step('end', () => (steps.push(`${name} ended`), name));
      };
      const agents = [
        named('main', { maxAttempts: 1 }, work),
        named('standby', { kind: 'replica', maxAttempts: 1 }, work),
      ];
      let app = await open(agents);
      const { id } = await app.send(Fix, {});
      if (state === 'runs') {
        await until(async () => (await app.status()).agents[1].suspended === 1, POLLING);
      } else {
        await expect(app.result(id)).rejects.toThrow(/standby failed.*down/);
      }
      await app.close();
      app = await open(agents);
      broken = [];
      const letters = await app.deadLetters();
      for (const { key } of letters) await app.retry(key);
      await app.signal(id, 'go');
      await app.settled();
      expect(steps).toEqual(['main began', 'standby began', 'standby ended']);
      expect(letters.length).toEqual(state === 'runs' ? 0 : 1);
      expect(await app.result(id)).toBe('standby');
      expect(await app.deadLetters()).toEqual([]);
    },
  );

  it.each([
    [{}, NonRetryableError],
    [{ atMostOnce: true }, Error],
  ])('do not reassign a request after a non-retryable failure (%j)', async (options, Thrown) => {
    const app = await open([
      named('main', options, () => Promise.reject(new Thrown('no'))),
      named('standby', { kind: 'replica' }),
    ]);
    await expect(app.call(Fix, {})).rejects.toThrow('main failed');
  });

  it('start no step beyond maxCostUsd, counting earlier runs and retries', async () => {
    let paid = 0;
    const app = await open([
      named('main', { maxCostUsd: 1 }, async (_, ctx) => {
        for (;;) {
          await ctx.step('ask', () => ((paid += 1), ctx.spend({ usd: 0.4 })), {
            reserve: { usd: 0.4 },
          });
          await ctx.sleep(1);
        }
      }),
      named('standby', { kind: 'replica' }),
    ]);
    await expect(app.call(Fix, {})).rejects.toThrow('maxCostUsd of main, $1: $0.8 is spent');
    await app.retry((await app.deadLetters()).at(-1).key);
    await app.settled();
    expect(paid).toBe(2);
  });

  it('count parallel reservations against maxCostUsd', async () => {
    const refused = Promise.withResolvers();
    const app = await open([
      named('main', { maxCostUsd: 1 }, (_, ctx) =>
        Promise.all([
          ctx.step('a', () => refused.promise, { reserve: { usd: 0.6 } }),
          ctx
            .step('b', () => 'ran', { reserve: { usd: 0.6 } })
            .catch(({ reason }) => reason)
            .finally(() => refused.resolve('ran')),
        ]),
      ),
    ]);
    expect(await app.call(Fix, {})).toEqual(['ran', 'over-budget']);
  });

  it('hold a request while budgets are exhausted, until another shard is deployed', async () => {
    const spender = (name, options) =>
      named(name, { budget: { usd: 1 }, ...options }, (_, ctx) => (ctx.spend({ usd: 1 }), name));
    const agents = [spender('main', {}), spender('standby', { kind: 'replica' })];
    const app = await open(agents);
    expect(await app.call(Fix, {})).toBe('main');
    expect(await app.call(Fix, {})).toBe('standby');
    const { id } = await app.send(Fix, {});
    await until(async () => (await app.describe(id)).status, POLLING);
    expect((await app.describe(id)).status.paused.main).toBe('its budget is exhausted');
    await app.close();
    expect(await (await open([...agents, named('new')])).result(id)).toBe('new');
  });

  it('are subject to the policy for the requesting agent', async () => {
    const policy =
      'forbid (principal == Agent::"agent:ops/triage", action, resource == Resource::"agent:ops/main");';
    const app = await open(
      [
        named('main'),
        named('standby', { kind: 'replica' }),
        agent('triage', { offers: [Alert] }, (_, ctx) => ctx.call(Fix, {})),
      ],
      { policy },
    );
    expect(await app.call(Fix, {})).toBe('main');
    await expect(app.call(Alert, {})).rejects.toThrow(/main failed.*polic/);
  });

  it('have a trust level that the policy reads', async () => {
    await expectTrustLevels(await open(TRUSTING.agents, TRUSTING));
    for (const trust of [0, 11, 1.5, '7', null]) {
      expect(() => named('main', { trust })).toThrow('trust');
    }
  });

  it('receive signals and cancellations sent to the request that they handle, and replay without differences', async () => {
    const events = [];
    const agents = [
      named('main', {}, async (_, ctx) => {
        ctx.onAbort('undo', () => events.push('undone'));
        await ctx.step('do', () => events.push('done'));
        return [await ctx.waitForSignal('go'), ctx.uuid()];
      }),
    ];
    const app = await open(agents);
    const [first, second] = [await app.send(Fix, {}), await app.send(Fix, {})];
    await until(() => events.length === 2, POLLING);
    await app.signal(first.id, 'go', 5);
    await app.cancel(second.id);
    await app.settled();
    expect((await app.result(first.id))[0]).toBe(5);
    expect(events).toEqual(['done', 'done', 'undone']);
    await app.close();
    expect(await fleet({ name: 'ops', agents }).replay({ home })).toMatchObject({
      messages: 1,
      differing: 0,
    });
  });

  it('award a request once under simulated crashes', async () => {
    const Done = defineContract('done', Type.String());
    const work = (_, ctx) => ctx.emit(Done, ctx.runtime.name);
    const agents = [
      named('swat', { kind: 'swat', maxAttempts: 1 }, () => Promise.reject(new Error('down'))),
      ...['a', 'b'].map((name) => named(name, { outputs: [Done] }, work)),
    ];
    await simulateFleet(fleet({ name: 'ops', agents }), { seeds: 10 }, async (app) => {
      await app.call(IncidentStatus, { incident: '7', status: 'open' });
      await Promise.all([app.call(Fix, { incident: '7' }), app.call(Fix, {})]);
      await app.settled();
      expect((await app.status()).agents[0].given_up).toBe(1);
      expect((await app.outputs()).length).toBe(2);
      expect(await app.deadLetters()).toEqual([]);
    });
  });

  it('continue the trace of a request, and all answer a gather', async () => {
    const app = await open(
      ['a', 'b'].map((name) => named(name, {}, (_, ctx) => ctx.message.traceparent ?? name)),
    );
    const trace = 'ab'.repeat(16);
    expect(await app.call(Fix, {}, { traceparent: `00-${trace}-${'cd'.repeat(8)}-01` })).toContain(
      trace,
    );
    expect((await app.mesh.gather(Fix, {}, { quorum: 1, timeoutMs: 60_000 })).answers).toHaveLength(
      2,
    );
  });

  it('keep no step results of a failed request once its user is erased', async () => {
    const app = await open([
      named('main', { maxAttempts: 1 }, (_, ctx) =>
        ctx.step('read', () => 'quokka').then(() => Promise.reject(new Error('down'))),
      ),
    ]);
    const isStored = () => pathsContaining(home, 'quokka').length > 0;
    await expect(app.call(Fix, {}, { user: 'ada' })).rejects.toThrow('down');
    expect(JSON.stringify(await app.exportUser('ada'))).toContain('quokka');
    await app.forgetUser('ada');
    await app.close();
    expect(isStored()).toBe(false);
  });

  it('are listed by skein shards', async () => {
    const skein = async (...args) => (await runCommand(home, ...args).ended).output;
    const listed = async (...args) =>
      JSON.parse(await skein('shards', '--json', ...args)).fleetShards;
    const app = await open([
      named('data', { scope: { domain: 'data' } }),
      named('swat', { kind: 'swat' }),
    ]);
    await app.call(Fix, {});
    await skein('halt', 'agent:ops/swat');
    expect(await skein('shards')).toMatch(
      /ops\/data +running +domain +domain=data +0 +1 +0 +app.event.fix.v1\n.*ops\/swat +halted/,
    );
    await app.close();
    expect((await listed()).map(({ state }) => state)).toEqual(['stopped', 'stopped']);
    expect(await listed('--fleet', 'other')).toEqual([]);
  });

  it('are not started from a file by skein shards spawn', async () => {
    const { code, output } = await runCommand(home, 'shards', 'spawn', import.meta.filename).ended;
    expect(code).toBe(2);
    expect(output).toContain('skein up');
  });

  it('see the same ctx.idempotencyKey when an unfinished request is replayed as in its original run', async () => {
    const [keys, called] = [[], Promise.withResolvers()];
    const handler = async (_, ctx) => {
      keys.push(ctx.idempotencyKey);
      await ctx.call(Alert, {});
      called.resolve();
      await ctx.waitForSignal('go');
    };
    const agents = [named('a', {}, handler), agent('pager', { offers: [Alert] }, () => {})];
    const app = await open(agents, { strictReplay: true });
    await app.send(Fix, {});
    await called.promise;
    await app.close();
    keys.length = 1;
    const { failing } = await fleet({ name: 'ops', agents, strictReplay: true }).replay({ home });
    expect(failing).toBeUndefined();
    expect(keys).toEqual([keys[0], keys[0]]);
  });

  it('reject invalid definitions', async () => {
    expect(() => named('a', { kind: 'geographic' })).toThrow('needs a region');
    expect(() => named('a', { maxCostUsd: Number.NaN })).toThrow('maxCostUsd');
    await expect(open([named('a'), agent('b', { offers: [Fix] }, () => {})])).rejects.toThrow(
      'with shard()',
    );
  });
});
