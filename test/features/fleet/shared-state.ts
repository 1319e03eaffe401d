// Entities and trusted memory, embedded and in a cluster. `newPlace` returns one of `places.ts`.
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { entity, shard } from '../../../src/entry/shards.ts';
import { until } from '../../support/poll.ts';
import { runCli } from './places.ts';

export const Service = entity(
  'service',
  Type.Object({ status: Type.String(), replicas: Type.Optional(Type.Integer()) }),
);
export const Repair = defineContract('repair', Type.Object({ service: Type.String() }));

export function sharedStateTests(newPlace) {
  const open = async (agents, options = {}) =>
    (await newPlace()).open(fleet({ name: 'ops', agents, ...options }));
  const publish = (app, changes) => app.call(Service.Delta, { entity: 'api', changes });

  it('triggers an agent once for each delta that changes an entity, in order', async () => {
    const seen = [];
    const watcher = agent('watcher', { inputs: [Service.Changed] }, ({ value }, ctx) =>
      ctx.step('note', () => seen.push(value)),
    );
    const app = await open([Service, watcher]);

    for (const changes of [{ status: 'slow' }, { status: 'slow' }, { replicas: 3 }, null]) {
      await publish(app, changes);
    }

    await until(() => seen.length === 3);
    expect(seen).toEqual([{ status: 'slow' }, { status: 'slow', replicas: 3 }, null]);
  });

  it('lets several users change one entity', async () => {
    const app = await open([Service]);
    await publish(app.forUser('ada'), { status: 'slow' });

    expect(await publish(app.forUser('bo'), { replicas: 3 })).toMatchObject({
      value: { status: 'slow', replicas: 3 },
    });
  });

  it('rejects a delta whose result breaks the schema, and keeps the entity', async () => {
    const app = await open([Service]);
    await publish(app, { status: 'slow' });

    await expect(publish(app, { replicas: 'many' })).rejects.toThrow('/replicas');

    expect(await publish(app)).toEqual({ value: { status: 'slow' }, version: 1, leasedBy: null });
  });

  it('lets bids read the entity that a request names', async () => {
    const bid = (_, { entities }) => (entities.service.value?.status === 'down' ? 0 : 9);
    const expert = shard(
      'expert',
      { offers: [Repair], entities: { service: Service }, bid },
      () => 'expert',
    );
    const app = await open([
      Service,
      expert,
      shard('junior', { offers: [Repair], bid: () => 1 }, () => 'junior'),
    ]);
    expect(await app.call(Repair, { service: 'api' })).toBe('junior');

    await publish(app, { status: 'down', notes: 'a long text '.repeat(20_000) });

    expect(await app.call(Repair, { service: 'api' })).toBe('expert');
    expect(await app.call(Repair, { service: 'web' })).toBe('junior');
  });

  it('lets one message at a time hold a lease, also through a restart', async () => {
    const place = await newPlace();
    const repairer = agent('repairer', { offers: [Repair] }, ({ service }, ctx) =>
      Service.lease(
        ctx,
        service,
        async (lease) => (await lease.publish({ status: await ctx.waitForSignal('go') })).version,
      ),
    );
    const start = () => place.open(fleet({ name: 'ops', agents: [Service, repairer] }));
    const first = await start();
    await first.send(Repair, { service: 'api' }, { id: 'winner' });
    await until(async () => (await publish(first)).leasedBy === 'repairer');
    await first.drain();

    const app = await start();
    expect(await app.call(Repair, { service: 'api' })).toBeNull();
    await app.signal('winner', 'go', 'healthy');

    expect(await app.result('winner')).toBe(1);
    expect(await publish(app)).toEqual({
      value: { status: 'healthy' },
      version: 1,
      leasedBy: null,
    });
  });

  /**
   * Repairs under a lease whose `ttl` passes at once. `repair` gets the number of the step's run.
   */
  const hasty = (repair) => {
    const runs = [];
    const work = (ctx, service) => () => ctx.step('repair', () => repair(runs.push(service)));
    const handler = ({ service }, ctx) =>
      Service.lease(ctx, service, work(ctx, service), { ttl: 1 });
    return {
      runs,
      repairer: agent('repairer', { offers: [Repair], maxAttempts: 1, breaker: false }, handler),
    };
  };

  it('keeps a lease beyond its ttl while the work goes on', async () => {
    const finish = Promise.withResolvers();
    const { runs, repairer } = hasty(() => finish.promise);
    const app = await open([Service, repairer]);
    const first = app.call(Repair, { service: 'api' });
    await until(() => runs.length === 1);

    expect(await app.call(Repair, { service: 'api' })).toBeNull();
    expect((await publish(app)).leasedBy).toBe('repairer');

    finish.resolve('done');
    expect(await first).toBe('done');
    expect(runs).toHaveLength(1);
  });

  it('passes on the lease of a failed message, whose retry then does no work', async () => {
    const { runs, repairer } = hasty((run) =>
      run === 1 ? Promise.reject(new Error('no access')) : 'done',
    );
    const app = await open([Service, repairer]);
    await expect(app.call(Repair, { service: 'api' })).rejects.toThrow('no access');
    expect((await publish(app)).leasedBy).toBeNull();
    expect(await app.call(Repair, { service: 'api' })).toBe('done');

    await app.retry((await app.deadLetters())[0].key);

    await expect
      .poll(async () => (await app.deadLetters())[0]?.detail)
      .toContain('another message took the lease');
    expect(runs).toHaveLength(2);
  });

  it('changes no entity while its agent is halted', async () => {
    const place = await newPlace();
    const app = await place.open(fleet({ name: 'ops', agents: [Service] }));
    await publish(app, { status: 'slow' });
    const halt = JSON.parse((await runCli(['halt', 'agent/entity-service', ...place.flags])).out);

    const { id } = await app.send(Service.Delta, { entity: 'api', changes: { status: 'down' } });
    await sleep(1000);
    expect((await app.describe(id)).state).toBe('queued');
    await runCli(['resume', halt.id, '--yes', ...place.flags]);

    expect(await app.result(id)).toMatchObject({ value: { status: 'down' }, version: 2 });
  });

  it('erases the entity of a user although others wrote it too, and reports one that stays', async () => {
    const Note = defineContract(
      'note',
      Type.Object({ user: Type.String(), service: Type.String() }),
      { user: 'user' },
    );
    const writer = agent('writer', { offers: [Note] }, ({ user, service }, ctx) =>
      Service.publish(ctx, service, { status: user }),
    );
    const app = await open([Service, writer]);
    for (const service of ['ann', 'api']) {
      for (const user of ['ann', 'bob']) await app.call(Note, { user, service });
    }

    const { unreached } = await app.forgetUser('ann');

    expect((await app.call(Service.Delta, { entity: 'ann' })).value).toBeNull();
    expect((await publish(app)).value).toEqual({ status: 'bob' });
    expect(JSON.stringify(unreached)).toContain('entity-service');
  });

  const [Scout, Check] = ['scout', 'check'].map((name) => defineContract(name, Type.Null()));
  const scout = agent('scout', { offers: [Scout] }, (_, ctx) =>
    ctx.learn({ text: 'the bridge is open', confidence: 900 }),
  );
  const checker = agent('checker', { offers: [Check] }, async (_, ctx) => {
    const [before] = await ctx.recall({ text: 'bridge' });
    await ctx.verify(before.id, false, 'went there');
    await ctx.sleep(1500); // the handler is suspended, and replays
    const [after] = await ctx.recall({ text: 'bridge' });
    return [before.confidence, after.confidence];
  });
  const reputation = {
    model: 'reputation',
    initial: 800,
    boost: 20,
    penalty: 400,
    decay: 1000,
    bucket: 86_400_000,
  };

  it.for([
    ['weighs a recall by trust, stable on replay', { trust: reputation }, [720, 360]],
    [
      'returns the stated confidence with full uniform trust',
      { trust: { model: 'uniform', trust: 1000 } },
      [900, 900],
    ],
  ])('%s', async ([, memory, confidences]) => {
    const app = await open([scout, checker], { memory });
    await app.call(Scout, null);
    await app.settled();

    expect(await app.call(Check, null)).toEqual(confidences);
  });
}
