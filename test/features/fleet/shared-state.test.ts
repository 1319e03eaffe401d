import { expect, it } from 'vitest';
import { agent, fleet, simulateFleet } from '../../../src/entry/index.ts';
import { shard } from '../../../src/entry/shards.ts';
import { embeddedPlace } from './places.ts';
import { Repair, Service, sharedStateTests } from './shared-state.ts';

sharedStateTests(embeddedPlace);

it('keeps the lease of a handler that waits for longer than its ttl, through crashes', async () => {
  const repairer = agent('repairer', { offers: [Repair] }, ({ service: status }, ctx) =>
    Service.lease(ctx, 'api', (lease) => ctx.sleep(status === 'late' ? '10m' : '1s').then(() => lease.publish({ status }))),
  );
  await simulateFleet(fleet({ name: 'ops', agents: [Service, repairer] }), { seeds: 3 }, async (app) => {
    await app.send(Repair, { service: 'late' }, { id: 'late' });
    await app.advance(420_000);
    expect(await app.call(Repair, { service: 'prompt' })).toBeNull();

    await app.result('late');
    expect((await app.call(Service.Delta, { entity: 'api' })).value).toEqual({ status: 'late' });
  });
});

it('refuses a fleet that lacks an entity which a bid reads', () => {
  const expert = shard('expert', { offers: [Repair], entities: { service: Service } }, () => {});
  expect(() => fleet({ name: 'ops', agents: [expert] })).toThrow('add that entity');
});

it.each([
  [{ model: 'gossip' }, 'memory.trust.model'],
  [{ model: 'uniform', trust: 0.5 }, 'memory.trust.trust'],
])('refuses the trust model %j', (trust, field) => {
  expect(() => fleet({ name: 'ops', agents: [Service], memory: { trust } })).toThrow(field);
});
