import { expect, it } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  Type,
} from '../../../../src/entry/fleet.ts';
import { embeddedPlace } from '../../../features/fleet/places.ts';

const QUOTE = 'rejected by brenda (operator:local/0a1b2c3d): a serial returner';
const [Claim, Refund, Note] = ['claim', 'refund', 'note'].map((name) =>
  defineContract(name, Type.Object({ text: Type.String() }), { result: Type.String() }),
);

/** `noteText` is what the handler makes of the error, which 0.7.0 gave it with the quote. */
function claims(notes, noteText, rejection = QUOTE) {
  const pay = agent('pay', { offers: [Refund] }, () => {
    throw new NonRetryableError(rejection);
  });
  const clerk = agent('clerk', { offers: [Note] }, ({ text }) => String(notes.push(text)));
  const desk = agent('desk', { offers: [Claim] }, async (data, ctx) => {
    const why = await ctx.call(Refund, data).catch((error) => error.message);
    await ctx.call(Note, { text: noteText(why) });
    await ctx.step('file', () => notes.push('filed'));
    await ctx.waitForSignal('go');
    return why;
  });
  return fleet({ name: 'shop', agents: [pay, clerk, desk] });
}

it('replays a stored rejection without its author, and repeats no call that quoted it', async () => {
  const place = embeddedPlace();
  const notes = [];
  const earlier = await place.open(claims(notes, () => QUOTE));
  const { id } = await earlier.send(Claim, { text: 'A-17' });
  await expect.poll(() => notes).toHaveLength(2);
  await earlier.close();

  const app = await place.open(claims(notes, (why) => why));
  await app.signal(id, 'go');

  expect(await app.result(id)).toMatch(/: rejected by a reviewer$/);
  expect(notes).toEqual([QUOTE, 'filed']);
});

it("keeps an end user's own comment", async () => {
  const rejection = 'rejected by chat-user:ann (operator:local/0a1b2c3d): use my other card';
  const notes = [];
  const app = await embeddedPlace().open(claims(notes, (why) => why, rejection));

  await app.send(Claim, { text: 'A-17' });

  await expect.poll(() => notes[0]).toMatch(/: use my other card$/);
});
