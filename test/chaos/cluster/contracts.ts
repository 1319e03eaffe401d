/** The messages of the fleet under test. A ticket says which features its handler is to use. */
import { defineContract, Type } from 'skein';

const id = Type.String();
const ticket = {
  id,
  key: Type.String(),
  n: Type.Integer(),
  team: Type.String(),
  uses: Type.Array(Type.String()),
};
const tokens = Type.Object({ classify: id, quote: Type.Optional(id), answer: id });
const routed = { ...ticket, previous: Type.Integer(), tokens, replies: Type.Array(id) };

export const Ticket = defineContract('desk.event.ticket.v1', Type.Object(ticket), {
  orderingKey: 'key',
});
export const Routed = defineContract('desk.event.routed.v1', Type.Object(routed), {
  orderingKey: 'team',
});
export const Closed = defineContract(
  'desk.event.closed.v1',
  Type.Object({ ...routed, position: Type.Integer() }),
  {
    orderingKey: 'team',
  },
);
export const Quote = defineContract('desk.intent.quote.v1', Type.Object({ id }), {
  orderingKey: 'id',
  result: id,
});
export const Refund = defineContract('desk.intent.refund.v1', Type.Object({ id }), {
  orderingKey: 'id',
});
export const Paid = defineContract('desk.event.paid.v1', Type.Object({ id }));
export const Probe = defineContract('desk.intent.probe.v1', Type.Object({ key: id }), {
  orderingKey: 'key',
  result: id,
});
export const Tripwire = defineContract('desk.event.tripwire.v1', Type.Object({ id, gate: id }), {
  orderingKey: 'id',
});
export const Audit = defineContract('desk.intent.audit.v1', Type.Object({ id }), {
  result: Type.Integer(),
});
