/** Agents as a program keeps them in a module of their own, so that `skein flow replay` finds them. */
import { agent, type Contract, defineContract, Type } from '../../../../src/entry/index.ts';

const Data = Type.Object({ item: Type.String(), n: Type.Integer() }, { additionalProperties: false });
type Data = { readonly item: string; readonly n: number };
const terms = { orderingKey: 'item' };
export const Asked: Contract<Data> = defineContract('shop.event.asked.v1', Data, terms);
export const Counted: Contract<Data> = defineContract('shop.event.counted.v1', Data, terms);

export const count = agent(
  'count',
  { takes: [Asked], says: [Counted], memory: 0, slo: { p95: 60_000 } },
  ({ item }, { say, memory, remember }) => {
    say(Counted, { item, n: memory + 1 });
    remember(memory + 1);
  },
  {
    next: {
      edition: 'by ten',
      share: 50,
      handler({ item }, { say, memory, remember }) {
        say(Counted, { item, n: memory + 10 });
        remember(memory + 10);
      },
    },
  },
);
