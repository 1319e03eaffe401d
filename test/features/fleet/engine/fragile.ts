/** Agents with faults that only some messages show. */
import {
  agent,
  type Contract,
  defineContract,
  NonRetryableError,
  Type,
} from '../../../../src/entry/index.ts';

const Data = Type.Object(
  {
    item: Type.String(),
    n: Type.Integer({ minimum: 0, maximum: 1000 }),
    note: Type.Optional(Type.String()),
  },
  { additionalProperties: false },
);
type Data = { readonly item: string; readonly n: number; readonly note?: string };
const Taken: Contract<Data> = defineContract('till.event.taken.v1', Data, { orderingKey: 'item' });
const Rate: Contract<{ readonly rate: number }> = defineContract(
  'till.event.rate.v1',
  Type.Object({ rate: Type.Integer() }, { additionalProperties: false }),
);

/** Divides by what it saw before. */
export const average = agent(
  'average',
  { inputs: [Taken], outputs: [Rate], state: 1 },
  ({ n }, { emit, state, setState }) => {
    emit(Rate, { rate: Math.round(1000 / state) });
    setState(n);
  },
);
export const dice = agent('dice', { inputs: [Taken], outputs: [Rate] }, (_, { emit }) => {
  emit(Rate, { rate: Math.floor(Math.random() * 1e9) });
});
/** What it gives up is decided, and no fault. */
export const sound = agent(
  'sound',
  { inputs: [Taken], outputs: [Rate] },
  ({ n, note }, { emit }) => {
    if (note === undefined) throw new NonRetryableError('nothing was noted');
    emit(Rate, { rate: n });
  },
);
