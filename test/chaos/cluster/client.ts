/**
 * The clients of the fleet, as a process on the test's network. It takes orders from the test and
 * writes what it sees to the history.
 */
import { connectFleet } from 'skein';
import { Audit, Probe, Ticket, Tripwire } from './contracts.ts';
import { History } from './history.ts';

const { CHAOS_HISTORY, SKEIN_STORE: store, SKEIN_NATS: nats } = process.env;
const history = new History(CHAOS_HISTORY);
const connect = () => connectFleet({ store, nats, home: process.cwd(), timeoutMs: 600_000 });
const [first, second, prober, reader] = await Promise.all([
  connect(),
  connect(),
  connect(),
  connect(),
]);
/**
 * The last ticket of each key. The next is sent when it is acknowledged, which defines their order.
 */
const queues = new Map();

async function send(ticket) {
  const { id, n, uses } = ticket;
  const [client, other] = n % 2 === 0 ? [first, second] : [second, first];
  const deliver = async (through) =>
    history.add('acknowledged', { id, message: (await through.send(Ticket, ticket, id)).id });
  history.add('sent', ticket);
  const { message } = await deliver(client);
  if (uses.includes('resend')) await deliver(other);
  if (uses.includes('signal')) {
    for (const reply of [`${id} first`, `${id} second`]) {
      await other.signal(message, 'reply', reply);
      history.add('signalled', { id, reply });
    }
  }
}

const orders = {
  tickets(tickets) {
    for (const ticket of tickets) {
      queues.set(
        ticket.key,
        Promise.resolve(queues.get(ticket.key)).then(() => send(ticket)),
      );
    }
  },
  probe: (keys) => Promise.all(keys.map((key) => prober.call(Probe, { key }))),
  tripwire: (wire) => prober.send(Tripwire, wire, wire.id),
  async audit(ids) {
    await Promise.all(
      ids.map(async (id) =>
        history.add('recalled', { id, count: await prober.call(Audit, { id }) }),
      ),
    );
  },
  status: () => prober.status(),
};

// No request is repeated here: a failure that reaches a client ends this process, and with it the
// test.
const obey = async ({ number, order, argument }) =>
  process.send({ number, value: await orders[order](argument) });
process.on('message', (message) => void obey(message));
process.send({ number: 0 });
await reader.subscribe({ name: 'checker' }, (data, { number, message }) =>
  history.add('output', { number, message: message.id, type: message.type.split('.')[2], data }),
);
