import { expect, it } from 'vitest';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { readCard } from '../../../src/entry/memory.ts';
import { shard } from '../../../src/entry/shards.ts';
import { embeddedPlace } from './places.ts';
import { Repair, Service, sharedStateTests } from './shared-state.ts';

sharedStateTests(embeddedPlace);

it('keeps the lease of a handler that waits for longer than its ttl, through crashes', async () => {
  const repairer = agent('repairer', { offers: [Repair] }, ({ service: status }, ctx) =>
    Service.lease(ctx, 'api', (lease) =>
      ctx.sleep(status === 'late' ? '10m' : '1s').then(() => lease.publish({ status })),
    ),
  );
  await simulateFleet(
    fleet({ name: 'ops', agents: [Service, repairer] }),
    { seeds: 3 },
    async (app) => {
      await app.send(Repair, { service: 'late' }, { id: 'late' });
      await app.advance(420_000);
      expect(await app.call(Repair, { service: 'prompt' })).toBeNull();

      await app.result('late');
      expect((await app.call(Service.Delta, { entity: 'api' })).value).toEqual({ status: 'late' });
    },
  );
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

it("shares a federation's scope among the fleet's agents that are admitted", async () => {
  const names = ['scout', 'guide', 'stranger'];
  const [Scout, Guide, Stranger] = names.map((name) => defineContract(name, Type.String()));
  const reader = (name, contract) =>
    agent(name, { offers: [contract] }, async (text, ctx) => (await ctx.recall(text)).length);
  const scout = agent('scout', { offers: [Scout] }, (scope, ctx) =>
    ctx.learn({ text: 'the bridge is open', scope }),
  );
  const app = await embeddedPlace().open(
    fleet({ name: 'ops', agents: [scout, reader('guide', Guide), reader('stranger', Stranger)] }),
  );
  const memory = await app.memory();
  const { id, scope } = await memory.federate('team', []);
  for (const name of ['scout', 'guide']) {
    await memory.admit(id, { ...readCard(memory.card), agent: `agent:ops/${name}` });
  }

  await app.call(Scout, scope);
  await app.settled();

  expect(await app.call(Guide, 'bridge')).toBe(1);
  expect(await app.call(Stranger, 'bridge')).toBe(0);
});
