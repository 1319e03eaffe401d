/**
 * The shop's client, its producer and the outside services, as a process that takes orders from the
 * test and writes the history.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { connectFleet } from 'skein/fleet';
import { History, now } from '../history.ts';
import { ListShipped, Profile, Purchase, StablePurchase, SUBJECT } from './contracts.ts';
import { startServices } from './services.ts';

const { CHAOS_HISTORY, SKEIN_STORE: store, SKEIN_NATS: nats } = process.env;
const history = new History(CHAOS_HISTORY);
await startServices(history);
const broker = await jetstreamManager(await connect({ servers: nats }), { timeout: 600_000 });
await broker.streams.add({ name: SUBJECT, subjects: [SUBJECT] });
const client = await connectFleet({ store, nats, home: process.cwd(), timeoutMs: 600_000 });

/**
 * Repeats a request until it succeeds. The checker judges its errors, of which those in `codes`
 * count as retryable.
 */
async function retry(what, request, codes = []) {
  for (; ; await sleep(250)) {
    const requestedAt = now();
    try {
      return await request(requestedAt);
    } catch (error) {
      const { code, message, retryable } = error;
      history.add('rejected', {
        what,
        requestedAt,
        code,
        message,
        retryable: retryable || codes.includes(code),
      });
    }
  }
}

const VIAS = {
  send: (purchase) => client.send(Purchase, purchase, purchase.id),
  'stable send': (purchase) => client.send(StablePurchase, purchase, purchase.id),
  'stable call': (purchase) => client.call(StablePurchase, purchase, { id: purchase.id }),
  topic: (purchase) => broker.jetstream().publish(SUBJECT, JSON.stringify(purchase)),
};

function buy(purchase) {
  history.add('sent', purchase);
  return retry(purchase.id, async (requestedAt) => {
    await VIAS[purchase.via](purchase);
    history.add('acknowledged', { id: purchase.id, requestedAt });
  });
}

const secretOf = (user) => `the secret of ${user}`;

async function read(user, through, request) {
  // An erasure that is applied again may cancel the user's new messages.
  const answer = await retry(`${through} of ${user}`, request, ['cancelled']);
  history.add('read', {
    user,
    through,
    hasSecret: JSON.stringify(answer).includes(secretOf(user)),
  });
}

const forEach = (act) => (items) => Promise.all(items.map((item) => act(item)));

const orders = {
  buy: (purchases) => void forEach(buy)(purchases),
  register: forEach((user) =>
    retry(`registration of ${user}`, () => client.call(Profile, { user, secret: secretOf(user) })),
  ),
  readStates: forEach((user) => read(user, 'state', () => client.call(Profile, { user }))),
  readExports: forEach((user) => read(user, 'export', () => client.exportUser(user))),
  async erase(user) {
    const { unreached } = await retry(`erasure of ${user}`, () => client.forgetUser(user));
    history.add('erased', { user, unreached });
  },
  async audit(depots) {
    const { open, agents } = await retry('status', () => client.status());
    const lists = await Promise.all(
      depots.map((depot) => retry(`list of ${depot}`, () => client.call(ListShipped, { depot }))),
    );
    const deadLetters = agents.reduce((sum, agent) => sum + agent.given_up, 0);
    history.add('audit', { open, deadLetters, shipped: lists.flat() });
  },
};

const obey = async ({ number, order, argument }) =>
  process.send({ number, value: await orders[order](argument) });
process.on('message', (message) => void obey(message));
process.send({ number: 0 });
