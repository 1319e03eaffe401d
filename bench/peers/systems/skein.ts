/** A fleet with one agent that has three steps, on the compiled package. Given a port, it is a single node on PostgreSQL. */
import type * as Skein from '../../../src/index.ts';
import { CONCURRENCY, type Pipeline, step, STEPS } from '../workload.ts';

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../../dist/index.js', import.meta.url).href
)) as typeof Skein;

export async function open(home: string, [port]: readonly number[]): Promise<Pipeline> {
  const schema = Type.Object({ id: Type.String(), n: Type.Integer(), text: Type.String() });
  const Process = defineContract('process', schema, { result: schema });
  const pipeline = agent('pipeline', { offers: [Process], concurrency: CONCURRENCY }, async (item, ctx) => {
    for (const name of STEPS) item = await ctx.step(name, () => step(item));
    return item;
  });
  const store = port === undefined ? {} : { store: `postgres://postgres@127.0.0.1:${port}/postgres` };
  const app = await fleet({ name: 'bench', agents: [pipeline] }).open({ home, ...store });
  return { run: (item) => app.call(Process, item, item.id), close: () => app.close() };
}
