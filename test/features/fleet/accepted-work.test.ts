import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { acceptedWorkTests } from './accepted-work.ts';
import { embeddedPlace } from './places.ts';
import { opened } from './running-fleets.ts';

acceptedWorkTests(embeddedPlace);

it.for([
  Type.Object({ id: Type.String() }),
  z.union([z.object({ n: z.number() }), z.object({ id: z.string() })]),
])(
  "refuses idempotency: 'id' if the data has that field, and spells out both meanings",
  (schema) => {
    expect(() => defineContract('paid', schema, { idempotency: 'id' })).toThrow(
      /idempotency: 'data\.id'.*remove the option/,
    );
  },
);

it("refuses idempotency: 'data.id' if the data has no such field", () => {
  expect(() =>
    defineContract('paid', Type.Object({ n: Type.String() }), { idempotency: 'data.id' }),
  ).toThrow('id is not a field');
});

it("refuses a schedule with both overlap: 'skip' and catchUp: 'all'", () => {
  const Sync = defineContract('sync', Type.Null());
  const schedules = [
    { cron: '@hourly', contract: Sync, data: null, overlap: 'skip', catchUp: 'all' },
  ];
  expect(() =>
    fleet({ name: 'crm', agents: [agent('syncer', { inputs: [Sync] }, () => {})], schedules }),
  ).toThrow("order: 'all'");
});

it('counts the ttlMax of a message from when it was queued for a fleet that is down', async () => {
  const Quote = defineContract('quote', Type.Null(), { ttlMax: 1000 });
  const definition = fleet({
    name: 'desk',
    agents: [agent('trader', { inputs: [Quote] }, () => {})],
  });
  const place = embeddedPlace();
  await (await place.open(definition)).close();
  const client = await place.connect({ name: 'desk', queueWhenDown: true });
  await client.send(Quote, null);
  await sleep(1000);
  const app = await place.open(definition);
  await expect.poll(() => app.deadLetters()).toMatchObject([{ reason: 'expired' }]);
});

it(
  'keeps more than 100,000 outputs only while a subscription has not read them',
  { timeout: 120_000 },
  async ({ annotate }) => {
    await annotate('publishes 102,000 outputs');
    const Batch = defineContract('batch', Type.Integer());
    const Line = defineContract('line', Type.Null());
    const printer = agent('printer', { inputs: [Batch], outputs: [Line] }, (count, ctx) => {
      for (let n = 0; n < count; n++) ctx.emit(Line, null);
    });
    const app = await opened(fleet({ name: 'press', agents: [printer] }));
    const print = async (count) => (await app.send(Batch, count), await app.settled());
    const firstKept = async () => (await app.status()).outputs.first;
    await print(10);
    await app.subscribe({ name: 'reader', follow: false }, () => {});
    for (const count of [990, ...Array(20).fill(5000)]) await print(count);
    await expect.poll(firstKept).toBe(11);

    await app.unsubscribe('reader');
    await print(1000);
    await expect.poll(firstKept).toBe(2001);
  },
);
