/** A fleet whose handlers wait for a signal, on the compiled package. */
import type * as Skein from '../../src/entry/index.ts';

export const skein = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const { agent, defineContract, fleet, Type } = skein;

export const Wait = defineContract('wait', Type.Object({ n: Type.Integer(), text: Type.String() }));
const waiter = agent(
  'wait',
  { inputs: [Wait], concurrency: 256 },
  async (_, ctx) => void (await ctx.waitForSignal('go')),
);

export default fleet({ name: 'heap', agents: [waiter] });
