/**
 * Agents as a program keeps them in a module of their own, so that `skein flow replay` finds them.
 */
import { agent, type Contract, defineContract, Type } from '../../../../src/entry/index.ts';

const Data = Type.Object(
  { item: Type.String(), n: Type.Integer() },
  { additionalProperties: false },
);
type Data = { readonly item: string; readonly n: number };
const terms = { orderingKey: 'item' };
export const Asked: Contract<Data> = defineContract('shop.event.asked.v1', Data, terms);
export const Counted: Contract<Data> = defineContract('shop.event.counted.v1', Data, terms);

export const count = agent(
  'count',
  { inputs: [Asked], outputs: [Counted], state: 0, slo: { p95: 60_000 } },
  ({ item }, { emit, state, setState }) => {
    emit(Counted, { item, n: state + 1 });
    setState(state + 1);
  },
  {
    canary: {
      version: 'by ten',
      share: 50,
      handler({ item }, { emit, state, setState }) {
        emit(Counted, { item, n: state + 10 });
        setState(state + 10);
      },
    },
  },
);
