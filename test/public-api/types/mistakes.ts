// Compiled by `test/packed/packed.test.ts` against the published types, and never run. The compiler
// must report each marked line, and no other.
import { createClient } from 'skein/client';
import {
  agent,
  type AgentContext,
  connectFleet,
  type Contract,
  defineContract,
  type StepResult,
  fleet,
  type FleetDefinition,
  type RunningFleet,
  Type,
} from 'skein/fleet';
import type { TSchema } from 'typebox';
import { z } from 'zod';

const order = z.object({ customer: z.string(), count: z.number().default(1) });
const Order = defineContract('order', order, { orderingKey: 'customer', result: z.number() });
const Refund = defineContract('shop.intent.refund.v2', Type.Object({ cents: Type.Integer() }), {
  idempotency: 'cents',
});
const Paid = defineContract('paid.v3', Type.Object({ by: Type.String() }), { risk: 'gated' });
export const types: ['app.event.order.v1', 'shop.intent.refund.v2', 'app.intent.paid.v3'] = [
  Order.type,
  Refund.type,
  Paid.type,
];

// Mistake: a misspelled key
defineContract('order', order, { orderingKey: 'custmer' });
// Mistake: a misspelled key
defineContract('order', Type.Object({ n: Type.String() }), { orderingKey: 'n', idempotency: 'm' });
// Mistake: a misspelled option
defineContract('order', order, { orderKey: 'customer' });
defineContract('either', z.union([order, z.object({ team: z.string() })]), {
  orderingKey: 'team',
  idempotency: 'id',
});
defineContract('plain', { type: 'object', properties: { n: {} } }, { orderingKey: 'n' });
defineContract(String(Date.now()), order, { orderingKey: String(Date.now()) });
export const keyed = <S extends TSchema>(name: string, schema: S) =>
  defineContract(name, schema, { orderingKey: 'customer' });
export const ofZod = <S extends z.ZodType>(name: string, schema: S) =>
  defineContract(name, schema, { orderingKey: 'customer' });

const anyStep = <M, T>(ctx: AgentContext<M>, run: () => T): Promise<StepResult<T>> =>
  ctx.step('any', run);
const clerk = agent(
  'clerk',
  { offers: [Order], inputs: [Refund], state: new Map<string, Date>() },
  async (_, ctx) => {
    const at: Date = await anyStep(ctx, () => new Date());
    ctx.setState(new Map([...ctx.state, ['last', at]]));
    if (ctx.message.type === Refund.type) return ctx.message.data.cents;
    // Mistake: it is an order here
    void ctx.message.data.cents;
    return ctx.message.data.count;
  },
);
const Note = defineContract('note', Type.String());
const shop = fleet({
  name: 'shop',
  agents: [clerk, agent('scribe', { inputs: [Note] }, () => {})],
});

const app = await shop.open();
export const total: number = await app.call(Order, { customer: 'acme' });
await app.send(Note, 'text');
// Mistake: the fleet lacks the contract
await app.send(Paid, { by: 'card' });
// Mistake: the fleet lacks the contract
await app.call(Paid, { by: 'card' });
await (
  await fleet({ name: 'shop', agents: [clerk], inputs: [Paid] }).open()
).send(Paid, { by: 'card' });
export const wide: [FleetDefinition, RunningFleet] = [shop, app];
export const sendAny = <T>(contract: Contract<T>, data: T) => app.send(contract, data);
// Mistake: a signal without its data
await app.signal('id', Paid);

const local = await connectFleet();
export const result: number = await local.result(
  (await local.send(Order, { customer: 'acme' })).id,
);
await local.signal('id', Paid, { by: 'card' }, 'key');
// Mistake: a signal without its data
await local.signal('id', Paid);

const remote = createClient<typeof shop>({ url: '/skein', fleet: 'shop' });
export const results: number[] = [
  await remote.call('order', { customer: 'acme' }),
  await remote.result((await remote.send('app.event.order.v1', { customer: 'acme' })).id),
];
await remote.send('refund', { cents: 1 });
// Mistake: the fleet lacks the contract
await remote.send('paid', { by: 'card' });
// Mistake: the data of another contract
await remote.send('refund', { customer: 'acme' });
// Mistake: the result is a number
export const text: string = await remote.call('order', { customer: 'acme' });
await createClient({ url: '/skein', fleet: 'shop' }).send('anything', 1);
