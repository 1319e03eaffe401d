import { expect, it } from 'vitest';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { Account, billing, Deposit, entityTests, teller } from './entities.ts';
import { embeddedPlace, runCli } from './places.ts';

entityTests(embeddedPlace);

it('emits the deletion of an entity that was erased while its fleet was stopped', async () => {
  const seen = [];
  const place = embeddedPlace();
  const definition = fleet({ name: 'bank', agents: [Account, teller, billing(seen)] });
  const first = await place.open(definition);
  for (const account of ['ann', 'acme']) await first.call(Deposit, { user: 'ann', account });
  await first.settled();
  await first.drain();

  const { out, err } = await runCli(['forget', '--user', 'ann', ...place.flags]);
  expect(out + err).toContain('an entity of the agent entity-account');
  const app = await place.open(definition);
  await app.settled();

  expect(seen.slice(2)).toEqual([
    { entity: 'ann', changes: null, value: null, version: 2, by: null },
  ]);
  expect((await app.call(Account.Delta, { entity: 'acme' })).value).toEqual({ cents: 5 });
  await app.drain();
  expect((await runCli(['verify', ...place.flags])).code).toBe(0);
});

it('pays no more than an account has, with parallel leases through crashes', async () => {
  const Refund = defineContract('refund', Type.Null());
  const desk = agent('desk', { offers: [Refund] }, (_, ctx) => {
    const refund = async ({ value, publish }) => {
      if (value.cents < 500) return 0;
      await ctx.sleep('1s');
      await publish({ cents: value.cents - 500 });
      return 500;
    };
    return Promise.all([1, 2, 3].map(() => Account.lease(ctx, 'acme', refund)));
  });
  await simulateFleet(
    fleet({ name: 'bank', agents: [Account, desk] }),
    { seeds: 10 },
    async (app) => {
      await app.call(Account.Delta, { entity: 'acme', changes: { cents: 600 } });

      const paid = await Promise.all([app.call(Refund, null), app.call(Refund, null)]);

      expect(paid.flat().filter(Boolean)).toEqual([500]);
      expect(await app.call(Account.Delta, { entity: 'acme' })).toMatchObject({
        value: { cents: 100 },
        leasedBy: null,
      });
    },
  );
});
