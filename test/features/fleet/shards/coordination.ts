/**
 * How shards share work: health, urgency, roles, hand-off and authority. The cases run embedded and
 * on a cluster.
 */
import { expect, it } from 'vitest';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { entity, Health, shard } from '../../../../src/entry/shards.ts';
import { until } from '../../../support/poll.ts';

const POLLING = { interval: 10 };
const Job = Type.Object({
  n: Type.Integer(),
  team: Type.Optional(Type.String()),
  priority: Type.Optional(Type.Number()),
});
const [Plan, Heal, Ask] = ['plan', 'heal', 'ask'].map((name) => defineContract(name, Job));
const NEVER_MS = 600_000;

const range = (count) => Array.from({ length: count }, (_, n) => n);
const statusOf = async (app, name) => (await app.status()).agents.find((one) => one.name === name);
const untilOpen = (app, name, count) =>
  until(async () => {
    const { waiting, running, suspended } = await statusOf(app, name);
    return waiting + running + suspended === count;
  }, POLLING);

/** Holds each caller of `pass` until it is released. */
function turnstile() {
  const held = new Map();
  let isOpen = false;
  return {
    held,
    pass: (name) => (isOpen ? null : new Promise((resolve) => held.set(name, resolve))),
    release(name) {
      held.get(name)(null);
      held.delete(name);
    },
    open() {
      isOpen = true;
      for (const resolve of held.values()) resolve(null);
    },
  };
}

/**
 * `start` takes the options of a fleet named `ops`, and returns it open, a `restart`, and a `skein`
 * that resolves with its output.
 */
export function testShardCoordination(start) {
  const readShard = async (skein, name) =>
    JSON.parse(await skein('shards', '--json')).fleetShards.find((one) => one.name === name);

  it('roll health up along dependencies, for handlers, programs and the status', async () => {
    const monitor = shard('monitor', { offers: [Ask] }, async (_, ctx) => {
      await Health.publish(ctx, 'checkout', { status: 'healthy', dependsOn: ['api'], p95: 850 });
      await Health.publish(ctx, 'api', { status: 'degraded', dependsOn: ['db', 'checkout'] });
      await Health.publish(ctx, 'db', { status: 'down' });
      await Health.publish(ctx, 'search', { status: 'healthy', dependsOn: ['index'] });
      return Health.check(ctx, 'checkout');
    });
    const { app, skein } = await start({ agents: [Health, monitor] });

    const checkout = {
      id: 'checkout',
      status: 'down',
      reported: 'healthy',
      dependsOn: ['api'],
      causes: ['db'],
    };
    expect(await app.call(Ask, { n: 0 })).toEqual(checkout);
    const { health } = JSON.parse(await skein('shards', '--json'));
    expect(health.map(({ id, status }) => `${id} ${status}`)).toEqual([
      'api down',
      'checkout down',
      'db down',
      'index unknown',
      'search unknown',
    ]);
    expect(await skein('shards', 'status')).toMatch(/ops\/checkout +down +because of db/);

    await app.call(Health.Delta, { entity: 'db', changes: { status: 'healthy' } });
    expect(await Health.check(app, 'checkout')).toMatchObject({
      status: 'degraded',
      causes: ['api'],
    });
    await expect(
      app.call(Health.Delta, { entity: 'db', changes: { status: 'slow' } }),
    ).rejects.toThrow(/status/);
  });

  it('start an urgent call before the queued ones', async () => {
    const gate = turnstile();
    const order = [];
    const planner = shard(
      'planner',
      { offers: [Plan], concurrency: 1, instances: { max: 1 } },
      ({ n }, ctx) => ctx.step('plan', () => (order.push(n), gate.pass(n))),
    );
    const asker = agent('asker', { offers: [Ask] }, ({ n, priority }, ctx) =>
      n === 4 ? ctx.callAll(Plan, [{ n }], { priority }) : ctx.call(Plan, { n }, { priority }),
    );
    const { app } = await start({ agents: [planner, asker] });

    const results = [];
    for (const [n, priority] of [undefined, -1, undefined, 10, 5].entries()) {
      results.push(app.call(Ask, { n, ...(priority && { priority }) }));
      await untilOpen(app, 'planner', n + 1);
      await until(() => order.length === 1, POLLING);
    }
    // In a cluster, this call gives the last request the time to reach the partition that grants
    // the slots.
    await expect(app.call(Ask, { n: 9, priority: 0.5 })).rejects.toThrow(
      /"priority" must be an integer/,
    );
    gate.open();
    await Promise.all(results);
    expect(order).toEqual([0, 3, 4, 2, 1]);
  });

  it('give a new instance the busiest contract as its role, which frees the first for the others', async () => {
    const gate = turnstile();
    const runs = [];
    const instances = { max: 2, growAfterMs: 50, retireAfterMs: NEVER_MS };
    const infra = shard(
      'infra',
      { offers: [Plan, Heal], concurrency: 1, instances },
      ({ n }, ctx) =>
        ctx.step('work', () => {
          runs.push({ type: ctx.message.type, name: ctx.instance.name, role: ctx.instance.role });
          return gate.pass(ctx.instance.name).then(() => n);
        }),
    );
    const { app, skein } = await start({ agents: [infra] });

    const results = range(6).map((n) => app.call(Plan, { n }));
    await until(() => runs.length === 2, POLLING);
    expect(runs[1]).toEqual({ type: Plan.type, name: 'infra-2', role: Plan.type });
    await untilOpen(app, 'infra', 6);
    results.push(app.call(Heal, { n: 6 }), app.call(Heal, { n: 7 }));
    await untilOpen(app, 'infra', 8);
    expect(await skein('shards')).toContain(`infra-1, infra-2 (for ${Plan.type})`);

    const nextOn = async (name) => {
      const count = runs.length;
      gate.release(name);
      await until(() => runs.length > count, POLLING);
      return runs.at(-1);
    };
    expect(await nextOn('infra-1')).toEqual({ type: Heal.type, name: 'infra-1', role: null });
    for (const _ of range(4)) expect((await nextOn('infra-2')).type).toBe(Plan.type);
    // No slot stays empty while work waits.
    expect(await nextOn('infra-2')).toMatchObject({ type: Heal.type, name: 'infra-2' });
    gate.open();
    expect(await Promise.all(results)).toEqual(range(8));
    expect(await skein('logs', 'ops')).toContain(`spawns infra-2 for ${Plan.type}`);
  });

  it('move a running handler and its lease off a retiring instance, and repeat no step', async () => {
    const Service = entity('service', Type.Object({ fixed: Type.Boolean() }));
    const gate = turnstile();
    const steps = [];
    const stopped = [];
    const instances = {
      max: 2,
      growAfterMs: 10,
      retireAfterMs: NEVER_MS,
      stop: (_, { name }) => stopped.push(name),
    };
    const fixer = shard('fixer', { offers: [Heal], concurrency: 1, instances }, ({ n }, ctx) =>
      Service.lease(ctx, `s${n}`, async (lease) => {
        for (const step of range(3)) {
          const work = () => {
            steps.push(`${n}.${step} ${ctx.instance.name}`);
            ctx.spend({ usd: 1 });
            return step === 0 ? gate.pass(ctx.instance.name) : null;
          };
          await ctx.step(`step ${step}`, work, { reserve: { usd: 1 } });
        }
        return (await lease.publish({ fixed: true })).value;
      }),
    );
    const rival = agent('rival', { offers: [Ask] }, ({ n }, ctx) =>
      Service.lease(ctx, `s${n}`, () => 'taken'),
    );
    const { app, skein } = await start({ agents: [Service, fixer, rival], budget: { usd: 100 } });

    const results = [app.call(Heal, { n: 0 })];
    await until(() => gate.held.has('fixer-1'), POLLING);
    results.push(app.call(Heal, { n: 1 }));
    await until(() => gate.held.has('fixer-2'), POLLING);
    expect(await skein('shards', 'retire', 'fixer')).toContain('fixer-2');
    await readShard(skein, 'fixer');
    gate.release('fixer-2');

    // The other instance is still full, so the handler waits, and keeps its lease.
    await until(() => stopped.includes('fixer-2'), POLLING);
    expect(await app.call(Ask, { n: 1 })).toBeNull();
    gate.open();
    expect(await Promise.all(results)).toEqual([{ fixed: true }, { fixed: true }]);
    expect(
      steps
        .filter((line) => line.startsWith('1.'))
        .map((line) => line.replace(/fixer-[13]/, 'peer')),
    ).toEqual(['1.0 fixer-2', '1.1 peer', '1.2 peer']);
    expect(await statusOf(app, 'fixer')).toMatchObject({
      done: 2,
      failed: 0,
      budget: { total: { usd: 6 } },
    });
    expect(await app.call(Ask, { n: 1 })).toBe('taken');
  });

  it.each([
    ['without instances', {}, []],
    ['with instances', { instances: { max: 1 } }, ['--all']],
  ])(
    'hand the unstarted requests of a retiring shard %s to its peers, and finish the others',
    async (_, options, flags) => {
      const gate = turnstile();
      const runs = [];
      const work = (name) => (job, ctx) =>
        ctx.step('work', async () => {
          runs.push(job.n);
          if (name === 'old') await gate.pass(job.n);
          return name;
        });
      const agents = [
        shard(
          'old',
          { offers: [Heal], concurrency: 1, scope: { team: 'a' }, ...options },
          work('old'),
        ),
        shard('peer', { offers: [Heal], bid: ({ n }) => (n === 9 ? null : 1) }, work('peer')),
      ];
      const { app, skein, restart } = await start({ agents });

      const results = range(6).map((n) => app.call(Heal, { n, team: 'a' }));
      await untilOpen(app, 'old', 6);
      await until(() => runs.length > 0, POLLING);
      const unwanted = app.call(Heal, { n: 9, team: 'a' });
      await untilOpen(app, 'old', 7);
      await skein('shards', 'retire', 'old', ...flags, '--reason', 'replaced');
      await until(
        async () =>
          (await statusOf(app, 'peer')).done +
            [...gate.held.keys()].filter((n) => n !== 9).length ===
          6,
        POLLING,
      );
      const started = [...gate.held.keys()];
      expect(started.length).toBeLessThanOrEqual(2); // one for each node
      expect((await readShard(skein, 'old')).state).toBe('retiring');

      gate.open();
      expect(await Promise.all(results)).toEqual(
        range(6).map((n) => (started.includes(n) ? 'old' : 'peer')),
      );
      expect(await unwanted).toBe('old');
      expect(runs.toSorted((a, b) => a - b)).toEqual([...range(6), 9]);
      await app.settled();
      expect(await statusOf(app, 'old')).toMatchObject({ retired: true, failed: 0, given_up: 0 });
      expect(await app.deadLetters()).toEqual([]);
      expect(await skein('logs', 'ops')).toMatch(
        /retires: replaced[^]*handed off|handed off[^]*retires: replaced/,
      );

      const again = await restart();
      expect((await readShard(skein, 'old')).state).toBe('retired');
      expect(await again.call(Heal, { n: 7, team: 'a' })).toBe('peer');
      await expect(again.call(Heal, { n: 9, team: 'a' })).rejects.toThrow('old: it has retired');
      await skein('shards', 'spawn', 'old');
      await until(async () => (await statusOf(again, 'old')).retired === undefined, POLLING);
      expect(await again.call(Heal, { n: 8, team: 'a' })).toBe('old');
    },
  );

  it('let a policy grant an authority to one shard, which no other can claim', async () => {
    const Erase = defineContract('erase', Job, { orderingKey: 'n' });
    const caller = (team, contract) =>
      shard(team, { offers: [Plan], scope: { team } }, ({ n }, ctx) =>
        ctx.call(contract, { n, team: 'security' }),
      );
    const agents = [
      shard('data', { offers: [Erase] }, (_, ctx) => ctx.message.source.split('/').at(-1)),
      caller('security', Erase),
      caller('web', Erase),
      // It forwards a request of `owner` as the broker would.
      caller('deputy', { ...Erase, hash: Erase.hash, to: 'data' }),
      agent('owner', { offers: [Ask] }, (job, ctx) => ctx.call(Plan, job)),
    ];
    const policy = `forbid (principal, action == Action::"${Erase.type}", resource)
      unless { [Agent::"agent:ops/security", Agent::"agent:ops/owner"].contains(principal) };`;
    const { app } = await start({ agents, policy });

    // The keys spread the calls over the partitions.
    for (const n of range(6)) {
      expect(await app.call(Plan, { n, team: 'security' })).toBe('security');
    }
    await expect(app.call(Ask, { n: 0, team: 'web' })).rejects.toThrow(/data failed.*polic/);
    await expect(app.call(Ask, { n: 0, team: 'deputy' })).rejects.toThrow(/data failed.*polic/);
    await expect(app.call(Erase, { n: 0 })).rejects.toThrow(/data failed.*polic/);
  });
}
