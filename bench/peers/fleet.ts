/** The pipeline as a fleet with one agent, on the compiled package. */
import type * as Skein from '../../src/entry/fleet.ts';
import { CONCURRENCY, executed, step, STEPS } from './workload.ts';

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../dist/entry/fleet.js', import.meta.url).href
)) as typeof Skein;

const schema = Type.Object({ id: Type.String(), n: Type.Integer(), text: Type.String() });
export const Process = defineContract('process', schema, { result: schema });
export const pipeline = agent(
  'pipeline',
  { offers: [Process], concurrency: CONCURRENCY },
  async (item, ctx) => {
    for (const name of STEPS) item = await ctx.step(name, () => step(item));
    return item;
  },
);

/** Lets a client in another process check how many steps have run. */
const Count = defineContract('count', Type.Object({}), { result: Type.Integer() });
const counter = agent('counter', { offers: [Count] }, () => executed.steps);

export default fleet({ name: 'bench', agents: [pipeline, counter] });
