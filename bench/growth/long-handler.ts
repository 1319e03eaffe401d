/**
 * `long-handler.ts HOME [STEPS]`: runs a handler's steps until it waits, or without `STEPS` lets it
 * replay them and end.
 */
import type * as Skein from '../../src/entry/index.ts';

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const [home, steps] = process.argv.slice(2) as [string, string?];
const Long = defineContract('long', Type.Object({ steps: Type.Integer() }));
const stepsDone = Promise.withResolvers<void>();
const long = agent('long', { inputs: [Long] }, async (data, ctx) => {
  for (let n = 0; n < data.steps; n++) {
    await ctx.step(`page ${n}`, () => `page ${n} `.padEnd(100, 'of some ordinary words '));
  }
  stepsDone.resolve();
  await ctx.waitForSignal('go');
});

const app = await fleet({ name: 'growth', agents: [long] }).open({ home });
if (steps === undefined) {
  await app.signal('long', 'go', null);
  await app.result('long');
} else {
  await app.send(Long, { steps: Number(steps) }, { id: 'long' });
  await stepsDone.promise;
}
await app.close();
