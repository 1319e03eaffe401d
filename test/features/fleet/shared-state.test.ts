import { expect, it } from 'vitest';
import { agent, fleet, simulateFleet } from '../../../src/entry/index.ts';
import { shard } from '../../../src/entry/shards.ts';
import { embeddedPlace } from './places.ts';
import { Repair, Service, sharedStateTests } from './shared-state.ts';

sharedStateTests(embeddedPlace);

it('refuses the delta of a holder whose expired lease another has taken', async () => {
  const repairer = agent('repairer', { offers: [Repair] }, ({ service: status }, ctx) =>
    Service.lease(ctx, 'api', (lease) => ctx.sleep(status === 'late' ? '10m' : '1s').then(() => lease.publish({ status }))),
  );
  await simulateFleet(fleet({ name: 'ops', agents: [Service, repairer] }), { seeds: 3 }, async (app) => {
    await app.send(Repair, { service: 'late' }, { id: 'late' });
    await app.advance(420_000);
    await app.call(Repair, { service: 'prompt' });

    await expect(app.result('late')).rejects.toThrow('another agent has taken it');
    expect((await app.call(Service.Delta, { entity: 'api' })).value).toEqual({ status: 'prompt' });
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
