// A fleet with one agent in Python and one in TypeScript. Run it with: node
// examples/python/fleet.ts
import { agent, defineContract, fleet, Type, worker } from 'skein/fleet';

const Ticket = defineContract(
  'shop.event.ticket.v1',
  Type.Object({ id: Type.String(), text: Type.String() }),
);
const Quote = defineContract('shop.intent.quote.v1', Type.Object({ text: Type.String() }), {
  result: Type.Object({ amount: Type.Number() }),
});
const Refund = defineContract(
  'shop.intent.refund.v1',
  Type.Object({ id: Type.String(), reason: Type.String(), amount: Type.Number() }),
);

const python = worker(['python3', '-B', 'triage.py'], { cwd: import.meta.dirname, calls: [Quote] });
const triage = agent('triage', { inputs: [Ticket], outputs: [Refund] }, python);
const quote = agent('quote', { offers: [Quote] }, () => ({ amount: 19.99 }));

const app = await fleet({ name: 'support', agents: [triage, quote] }).open();
await app.send(Ticket, { id: 't-1', text: 'the lamp arrived broken' });
await app.settled();
for (const { message } of await app.outputs()) console.log(JSON.stringify(message.data));
await app.close();
