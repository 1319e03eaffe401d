import { agent, defineContract, fleet, Type } from 'skein/fleet';

const payment = Type.Object({
  customer: Type.String(),
  cents: Type.Integer(),
  card: Type.String(),
});
const Payment = defineContract('bank.event.payment.v1', payment, {
  orderingKey: 'customer',
  encrypted: ['card'],
});

// The handler sees the card number. PostgreSQL, NATS and their backups never do.
const charge = agent('charge', { inputs: [Payment] }, ({ cents, card }) => ({
  cents,
  ending: card.slice(-4),
}));

export default fleet({ name: 'bank', agents: [charge] });
