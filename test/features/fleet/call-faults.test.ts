import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { DirectoryPeers } from '../../../src/features/fleet/embedded/directory-peers.ts';
import { scaled, SEED } from '../../seeds.ts';
import { newHome, opened } from './running-fleets.ts';

const Charge = defineContract('charge', Type.Integer());
const Order = defineContract('order', Type.Integer());
const shop = fleet({
  name: 'shop',
  agents: [
    agent('buyer', { offers: [Order], concurrency: 100, maxAttempts: 100 }, (n, ctx) =>
      ctx.call(Charge, n),
    ),
  ],
});
const RETIRING = { error: { code: 'retiring', message: 'stopping', retryable: true } };
const REFUSED = { error: { code: 'call-refused', message: 'not mine', retryable: false } };

/**
 * Each bank notes the message that has charged an order, so a step that a restart repeats counts
 * once.
 */
function defineBanks() {
  const charges = new Set<string>();
  const bank = (name) => {
    const charge = (n, ctx) => (charges.add(`${n} ${name} ${ctx.message.id}`), name);
    return fleet({
      name,
      agents: [agent('teller', { offers: [Charge], maxAttempts: 100 }, charge)],
    });
  };
  return {
    banks: ['a', 'b', 'c'].map(bank),
    charged: () => [...charges].map((one) => one.split(' ', 2).join(' ')).toSorted(),
  };
}

/** Puts `intercept` between the fleets. Its `deliver` passes the request on. */
function interceptRequests(intercept) {
  const exchange = Reflect.get(DirectoryPeers.prototype, 'exchange');
  const spy = vi
    .spyOn(DirectoryPeers.prototype, 'exchange')
    .mockImplementation(function (name, request, signal) {
      return intercept(name, request, () => exchange.call(this, name, request, signal));
    });
  onTestFinished(() => spy.mockRestore());
}

async function openAll() {
  const home = newHome();
  const { banks, charged } = defineBanks();
  const definitions = [shop, ...banks];
  const apps = [];
  for (const definition of definitions) apps.push(await opened(definition, { home }));
  const restart = async (index, downMs) => {
    await apps[index].close();
    await sleep(downMs);
    apps[index] = await opened(definitions[index], { home });
  };
  return { apps, charged, restart };
}

test.for(Array.from({ length: scaled(1, 20) }, (_, index) => `${SEED}/${index}`))(
  'each call runs in exactly one fleet, although requests and answers are lost and fleets restart (seed %s)',
  { timeout: 180_000 },
  async (seed) => {
    const random = seededRandom(seed);
    const { apps, charged, restart } = await openAll();
    interceptRequests(async (_, { op }, deliver) => {
      const fault = random.unit();
      if (fault < 0.15) return null;
      if (fault < 0.35) return op === 'send' ? RETIRING : deliver();
      const answer = await deliver();
      return fault < 0.6 ? null : answer;
    });

    const ids = [];
    for (let round = 0; round < 6; round += 1) {
      for (let count = 0; count < 8; count += 1) {
        ids.push((await apps[0].send(Order, ids.length)).id);
      }
      await sleep(random.unit() * 300);
      await restart(round % 2 === 0 ? 0 : 1 + random.below(3), random.unit() * 300);
    }
    const answers = await Promise.all(ids.map((id) => apps[0].result(id)));
    await Promise.all(apps.map((app) => app.settled()));
    expect(charged()).toEqual(answers.map((name, n) => `${n} ${String(name)}`).toSorted());
    expect(new Set(answers).size).toBe(3);
  },
);

test('another fleet takes over after a refusal, and from a winner that stopped before the call was sent', async () => {
  const { apps, charged } = await openAll();
  const sent: string[] = [];
  const probed: string[] = [];
  interceptRequests(async (name, request, deliver) => {
    if (request.op === 'bid' && request.request === undefined) probed.push(name);
    if (name === probed[0]) return null;
    return request.op === 'send' && sent.push(name) === 1 ? REFUSED : deliver();
  });
  const winner = await apps[0].call(Order, 1);
  expect(probed.slice(0, 1).concat(sent).toSorted()).toEqual(['a', 'b', 'c']);
  expect(charged()).toEqual([`1 ${String(winner)}`]);
});

test('a refusal after a send without an answer fails the call, because that fleet may have run it', async () => {
  const { apps, charged } = await openAll();
  let sends = 0;
  interceptRequests(async (_, { op }, deliver) => {
    if (op !== 'send') return deliver();
    return (sends += 1) === 1 ? deliver().then(() => null) : REFUSED;
  });
  await expect(apps[0].call(Order, 1)).rejects.toThrow('not mine');
  await Promise.all(apps.map((app) => app.settled()));
  expect(charged()).toHaveLength(1);
});

test('the count of charges reveals a fleet that refuses a call that it has stored', async () => {
  const { apps, charged } = await openAll();
  let sends = 0;
  interceptRequests((_, { op }, deliver) =>
    op === 'send' && (sends += 1) === 1 ? deliver().then(() => REFUSED) : deliver(),
  );
  await apps[0].call(Order, 1);
  await Promise.all(apps.map((app) => app.settled()));
  expect(charged()).toHaveLength(2);
});
