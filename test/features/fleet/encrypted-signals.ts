// A signal with a field that its fleet would not encrypt, sent in every way that a client has.
import { expect } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';

const Pin = defineContract('pin', Type.Object({ pin: Type.String() }), { encrypted: ['pin'] });

/**
 * `isStored` says whether the place has the text `Quixobar`. `encrypted` lists the fields of the
 * fleet's own contract.
 */
export async function expectRefusedSignal(place, { encrypted = [] }, problem, isStored) {
  const Pay = defineContract('pay', Type.Object({ card: Type.String() }), { encrypted });
  const pay = agent('pay', { offers: [Pay] }, async (_, ctx) => {
    await ctx.waitForSignal('go');
    return ctx.waitForSignal(Pin);
  });
  const app = await place.open(fleet({ name: 'bank', agents: [pay] }));
  const client = await place.connect();
  const { id } = await app.forUser('ada').send(Pay, { card: '4000' });

  for (const sender of [app, app.forUser('ada'), client, client.forUser('ada')]) {
    await expect(sender.signal(id, Pin, { pin: 'Quixobar' })).rejects.toThrow(problem);
  }

  await app.signal(id, 'go');
  await expect(app.result(id)).rejects.toThrow(problem);
  await expect(app.signal(id, Pin.type, { pin: 'Quixobar' })).rejects.toThrow(problem);
  expect(await isStored(place)).toBe(false);
}
