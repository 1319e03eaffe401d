/**
 * Random operations on a simulated fleet, compared with a model of what the outside world has seen.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { AgentCircuit } from '../../../src/features/fleet/engine/core/limits/breaker.ts';
import { Budgets } from '../../../src/features/fleet/engine/core/limits/budgets.ts';
import { Recovery } from '../../../src/features/fleet/engine/core/recovery.ts';
import { Waits } from '../../../src/features/fleet/engine/core/handlers/waits.ts';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { scaled } from '../../seeds.ts';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const [LIMIT, CONCURRENCY, CRASHES, STORAGE_ERRORS] = [6, 2, 2, 2];
const KINDS = ['healthy', 'flaky', 'poison', 'broken', 'listener', 'spender'];
const Order = defineContract('order', Type.Object({ name: Type.String(), kind: Type.String() }), {
  orderingKey: 'name',
});
const Ship = defineContract('ship', Order.schema);
const Think = defineContract('think', Type.Object({ name: Type.String() }));

function shop(world) {
  /** A step is known to be stored once the handler has its result. */
  const step = async (ctx, owner, name, effect, options) => {
    const place = `${owner} ${name}`;
    const run = ({ idempotencyKey }) => {
      if (world.stored.has(place)) world.violations.add(`a stored step ran again: ${place}`);
      if ((world.keys.get(place) ?? idempotencyKey) !== idempotencyKey) {
        world.violations.add(`a key changed: ${place}`);
      }
      world.keys.set(place, idempotencyKey);
      return effect?.();
    };
    await ctx.step(name, run, options);
    world.stored.add(place);
  };
  const fail = () => {
    throw new Error('503');
  };
  const order = agent('order', { offers: [Order], maxAttempts: 3 }, async ({ name, kind }, ctx) => {
    if (kind === 'poison') fail();
    await step(ctx, name, 'charge');
    ctx.onAbort('refund', () => void world.refunded.add(name));
    for (const i of kind === 'flaky' ? [0, 1, 2, 3] : []) {
      await step(
        ctx,
        name,
        `try ${i}`,
        () => world.failed.has(name + i) || (world.failed.add(name + i) && fail()),
        i % 2 ? { maxAttempts: 2 } : undefined,
      );
    }
    if (kind === 'spender') await ctx.call(Think, { name });
    const heard = [];
    while (heard.at(-1) !== 'end') {
      if (kind !== 'listener') break;
      const [signal, timeout] = [ctx.waitForSignal('note'), ctx.sleep(2 * HOUR)];
      const note = world.hasExplicitRace
        ? (await ctx.race({ signal, timeout })).value
        : await Promise.race([signal, timeout]);
      if (note === undefined) await ctx.sleep(2 * HOUR);
      else heard.push(note);
    }
    await ctx.call(Ship, { name, kind });
    return heard;
  });
  const ship = agent(
    'ship',
    { offers: [Ship], maxAttempts: 2, breaker: false },
    async ({ name, kind }, ctx) => {
      await step(ctx, name, 'label');
      await step(ctx, name, 'courier', () => kind === 'broken' && !world.isRepaired && fail());
    },
  );
  const think = agent(
    'think',
    { offers: [Think], concurrency: CONCURRENCY, budget: { usd: LIMIT, perMs: DAY } },
    async ({ name }, ctx) => {
      const pay = () => {
        world.spent.push(Math.floor(world.app.now / DAY));
        ctx.spend({ usd: 1 });
      };
      for (let i = 0; i < 14; i++) {
        await step(ctx, name, `model ${i}`, pay, i % 2 ? { reserve: { usd: 1 } } : undefined);
      }
    },
  );
  return fleet({ name: 'shop', agents: [order, ship, think], keepResultsMs: Infinity });
}

/** Returns the promises that were broken. */
async function play(seed, hasExplicitRace = false) {
  const sets = Object.fromEntries(
    ['stored', 'failed', 'refunded', 'violations'].map((name) => [name, new Set()]),
  );
  const world = {
    ...sets,
    keys: new Map(),
    spent: [],
    isRepaired: false,
    app: null,
    hasExplicitRace,
  };
  const random = seededRandom(`model/${seed}`);
  const pick = (list) => list[random.below(Math.max(1, list.length))];
  const check = (holds, what) => holds || world.violations.add(what);
  const orders = [];
  const send = async (kind) => {
    const name = `${kind}-${orders.length}`;
    orders.push({
      name,
      kind,
      notes: [],
      isCancelled: false,
      id: (await world.app.send(Order, { name, kind })).id,
    });
    return orders.at(-1);
  };
  const note = async (one, text) =>
    (await world.app.signal(one.id, 'note', text)) && one.notes.push(text);
  // A caller that is retried first takes up the letter of its callee.
  const retryLetter = ({ key }) =>
    world.app.retry(key).catch((error) => expect(error.code).toBe('not-found'));
  const actions = [
    () => send(pick(KINDS)),
    () => send(pick(KINDS)),
    () => world.app.advance(pick([100, 5000, MINUTE, 3 * HOUR])),
    () => note(pick(orders.filter(({ kind }) => kind === 'listener')), `note ${world.app.now}`),
    () => world.app.advance(3 * HOUR).then(() => note(orders[0], `late ${world.app.now}`)),
    async () =>
      Promise.all(
        (await world.app.deadLetters()).filter(() => random.chance(0.5)).map(retryLetter),
      ),
    async () => {
      const one = pick(orders.slice(2));
      if (one === undefined || random.chance(0.5)) return;
      one.isCancelled = true;
      await world.app.cancel(one.id);
    },
  ];
  const faults = { crashes: CRASHES, storageErrors: STORAGE_ERRORS };
  await simulateFleet(shop(world), { seed, faults }, async (app) => {
    world.app = app;
    for (const kind of ['listener', 'spender']) await send(kind);
    for (let i = 0; i < 25; i++) await pick(actions)();
    await Promise.all(
      Array.from({ length: 12 }, (_, n) => app.send(Order, { name: `burst-${n}`, kind: 'poison' })),
    );
    await app.advance(40_000);
    const { id } = await send('healthy');
    await app.advance(15_000);
    check(!(await app.isPending(id)), 'a healthy key did not finish');

    for (const one of orders) if (one.kind === 'listener') await note(one, 'end');
    await app.advance(HOUR);
    world.isRepaired = true;
    for (const letter of await app.deadLetters()) await retryLetter(letter);
    for (let day = 0; day < 60 && (await app.status()).open > 0; day++) await app.advance(DAY);
    for (const { id: own, name, kind, notes, isCancelled } of orders) {
      if (kind === 'poison') continue;
      const result = (await app.isPending(own))
        ? 'open'
        : await app.result(own).catch(({ code }) => code);
      if (isCancelled && result === 'cancelled') {
        check(
          world.refunded.has(name) || !world.stored.has(`${name} charge`),
          `no refund: ${name}`,
        );
      } else if (kind === 'listener') {
        check(
          String([result].flat().map(String).toSorted()) === String(notes.map(String).toSorted()),
          `a signal was lost or doubled: ${name}`,
        );
        // A wait that has lost a `Promise.race` may hold a signal while another of the same moment
        // overtakes it.
        const sentAt = (text) => Number(text.split(' ')[1]);
        const isInPlace = (text, i) =>
          text === notes[i] ||
          (!hasExplicitRace && Math.abs(sentAt(text) - sentAt(notes[i] ?? '')) < 100);
        check([result].flat().every(isInPlace), `signals changed their order: ${name}`);
      } else {
        check(
          Array.isArray(result) && !world.refunded.has(name),
          `a healthy key did not finish: ${name} is ${JSON.stringify(result)}`,
        );
      }
    }
  });
  // A step that is interrupted before its report is stored was in flight.
  const inFlight = CONCURRENCY * (1 + CRASHES + STORAGE_ERRORS);
  const days = Object.values(Object.groupBy(world.spent, (day) => day));
  check(
    days.every(({ length }) => length <= LIMIT + inFlight),
    'a budget was overspent',
  );
  return [...world.violations];
}

afterEach(() => void vi.restoreAllMocks());

it('a fleet keeps its guarantees for steps, signals, budgets and progress under random failures', async ({
  annotate,
}) => {
  await annotate('each seed simulates weeks of a fleet');
  for (let seed = 1; seed <= scaled(8, 1000); seed++) {
    for (const hasExplicitRace of [false, true]) {
      expect(await play(seed, hasExplicitRace), `seed ${seed}`).toEqual([]);
    }
  }
}, 3_600_000);

it.for([
  [
    'a stored step ran again',
    () => vi.spyOn(Recovery.prototype, 'retry').mockImplementation(retryFromStart),
  ],
  ['a signal was lost', () => vi.spyOn(Waits.prototype, 'take').mockReturnValue(null)],
  [
    'a budget was overspent',
    () =>
      ['admit', 'hasRoom'].map((name) => vi.spyOn(Budgets.prototype, name).mockReturnValue(true)),
  ],
  [
    'a healthy key did not finish',
    () => vi.spyOn(AgentCircuit.prototype, 'admit').mockImplementation(admitAsRetry),
  ],
])('the checker detects an injected bug where %s', async ([violation, plant], { annotate }) => {
  await annotate('each seed simulates weeks of a fleet');
  plant();
  const found = [];
  for (let seed = 1; seed <= 12 && !found.join().includes(violation); seed++) {
    found.push(...(await play(seed)));
  }
  expect(found.join()).toContain(violation);
});

// oxlint-disable-next-line typescript/unbound-method -- they are called with the object of the spy
const [retry, admit] = [Recovery.prototype.retry, AgentCircuit.prototype.admit];

function retryFromStart(name, message, resultId, _, ...rest) {
  return retry.call(this, name, message, resultId, { from: '' }, ...rest);
}

function admitAsRetry(_, now) {
  return admit.call(this, false, now);
}
