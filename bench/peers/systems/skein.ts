/** Three agents of one flow, on the compiled package. */
import type * as Skein from '../../../src/index.ts';
import { Completions, CONCURRENCY, type Item, type Pipeline, step, STEPS } from '../workload.ts';

const { agent, defineContract, openFlow, Type } = (await import(
  new URL('../../../dist/index.js', import.meta.url).href
)) as typeof Skein;

export async function open(home: string): Promise<Pipeline> {
  const schema = Type.Object({ id: Type.String(), n: Type.Integer(), text: Type.String() }, { additionalProperties: false });
  const contracts = ['a', 'b', 'c', 'd'].map((name) => defineContract(`bench.event.${name}.v1`, schema, { orderingKey: 'id' }));
  const completions = new Completions();
  const flow = await openFlow({
    name: 'bench',
    home,
    inputs: [contracts[0]!],
    outputs: [contracts[3]!],
    onOutput: ({ message }) => completions.complete(message.data as unknown as Item),
    agents: STEPS.map((name, i) =>
      agent(name, { inputs: [contracts[i]!], outputs: [contracts[i + 1]!], concurrency: CONCURRENCY }, async (item, { emit }) =>
        emit(contracts[i + 1]!, await step(item)),
      ),
    ),
  });
  return {
    async run(item) {
      const finished = completions.wait(item.id);
      await flow.send(contracts[0]!, item, item.id);
      return finished;
    },
    close: () => flow.close(),
  };
}
