/** Agents with faults that only some messages show. */
import { agent, type Contract, defineContract, GiveUp, Type } from '../../../../src/entry/index.ts';

const Data = Type.Object(
  { item: Type.String(), n: Type.Integer({ minimum: 0, maximum: 1000 }), note: Type.Optional(Type.String()) },
  { additionalProperties: false },
);
type Data = { readonly item: string; readonly n: number; readonly note?: string };
const Taken: Contract<Data> = defineContract('till.event.taken.v1', Data, { orderingKey: 'item' });
const Rate: Contract<{ readonly rate: number }> = defineContract(
  'till.event.rate.v1',
  Type.Object({ rate: Type.Integer() }, { additionalProperties: false }),
);

/** Divides by what it saw before. */
export const average = agent('average', { takes: [Taken], says: [Rate], memory: 1 }, ({ n }, { say, memory, remember }) => {
  say(Rate, { rate: Math.round(1000 / memory) });
  remember(n);
});
export const dice = agent('dice', { takes: [Taken], says: [Rate] }, (_, { say }) => {
  say(Rate, { rate: Math.floor(Math.random() * 1e9) });
});
/** What it gives up is decided, and no fault. */
export const sound = agent('sound', { takes: [Taken], says: [Rate] }, ({ n, note }, { say }) => {
  if (note === undefined) throw new GiveUp('nothing was noted');
  say(Rate, { rate: n });
});
