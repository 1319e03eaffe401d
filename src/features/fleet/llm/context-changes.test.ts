import { EventEmitter } from 'node:events';
import { expect, it } from 'vitest';
import { seededRandom } from '../../../core/kernel/index.ts';
import { decodeValue, encodeValue } from '../engine/storage/values.ts';
import { ContextTracker, shared } from './context-changes.ts';

const stored = (changes) =>
  changes && decodeValue(JSON.parse(JSON.stringify(encodeValue(changes, 'the changes'))));

/** Runs the tools on one context, and restores their changes in another. Returns both. */
function replay(create, ...tools) {
  const [live, replayed] = [create(), create()];
  const [first, second] = [new ContextTracker(live, 'm'), new ContextTracker(replayed, 'm')];
  for (const tool of tools) {
    first.begin();
    tool(live);
    const changes = stored(first.end(false));
    if (changes) for (const tracker of [first, second]) tracker.restore(changes);
  }
  return [live, replayed];
}

class Cart {
  items = [];
}

it("a replay restores a tool's changes to its context object: nested fields, deletions, collections and class instances", () => {
  const [live, replayed] = replay(
    () => ({
      a: { b: 1, c: 2 },
      seen: new Set([1]),
      byId: new Map([['x', { n: 1 }]]),
      at: new Date(0),
      cart: new Cart(),
    }),
    (context) => {
      delete context.a.b;
      context.a.c = undefined;
      context.seen.delete(1);
      context.byId.get('x').n = 2n;
      context.at.setTime(5);
      context.cart.items.push({ since: new Date(7) });
    },
  );
  expect(replayed).toStrictEqual(live);
  expect(replayed.cart.items).toEqual([{ since: new Date(7) }]);
});

it("a replay of a tool's changes to its context object preserves object identity, and existing functions and clients", () => {
  const [, replayed] = replay(
    () => ({ clients: [new EventEmitter(), () => 1], list: [] }),
    (context) => context.list.push((context.current = { client: context.clients.pop() })),
    (context) => context.clients[0].on('used', () => {}),
  );
  expect(replayed.current).toBe(replayed.list[0]);
  expect(replayed.current.client()).toBe(1);
});

it('throws an error with the property path if a tool puts an unstorable value into its context object', () => {
  const change = (context) => (context.user.cart = new Cart());
  expect(() => replay(() => ({ user: {} }), change)).toThrow('context.user.cart cannot be stored');
});

it("undoes a tool's changes to its context object if the tool call may be retried", () => {
  const context = { list: [1] };
  const tracker = new ContextTracker(context, 'm');
  tracker.begin();
  context.list.push(2);
  tracker.end(true);
  expect(context).toEqual({ list: [1] });
});

it.each([false, true])(
  "neither stores nor undoes a tool's changes to an object marked with shared() (mayRepeat: %s)",
  (mayRepeat) => {
    const cache = shared({ users: [] });
    const tracker = new ContextTracker({ cache }, 'one');
    tracker.begin();
    cache.users.push('two');
    expect(tracker.end(mayRepeat)).toBeUndefined();
    expect(cache).toEqual({ users: ['two'] });
  },
);

it('throws instead of storing a copy if a tool adds an object marked with shared() to its context object', () => {
  const change = (context) => (context.tools = { cache: shared(new Map([['bob', 'secret']])) });
  expect(() => replay(() => ({}), change)).toThrow('context.tools.cache is marked with shared()');
});

/** Ends a tool of one message, during which `change` ran and another message held `held` too. */
function changeWhileHeld(held, change) {
  const [one, two] = ['one', 'two'].map((id) => new ContextTracker({ held, log: () => {} }, id));
  one.begin();
  two.claim();
  change(held);
  return one.end(true);
}

it.each([
  [[], (list) => list.push(1)],
  [new Map(), (map) => map.set('ann', 1)],
  [{ ann: { seen: 1 } }, (users) => delete users.ann.seen],
])(
  "throws if a tool changes data that is also in another message's context object, and does not undo the change (%#)",
  (held, change) => {
    const before = structuredClone(held);
    expect(() => changeWhileHeld(held, change)).toThrow('another message holds context.held too');
    expect(held).not.toEqual(before);
  },
);

it('lets the tools of concurrent messages use the same settings, logger and client in their context objects', () => {
  const held = {
    limits: { usd: 1 },
    logger: { lines: [], info() {} },
    store: new Cart(),
    bus: new EventEmitter(),
  };
  const use = ({ logger, store, bus }) => [
    logger.lines.push(1),
    store.items.push(1),
    bus.on('used', () => {}),
  ];
  expect(changeWhileHeld(held, use)).toBeUndefined();
  expect(held.logger.lines).toEqual([1]);
  expect(held.store.items).toEqual([1]);
});

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'a replay restores random changes that tools made to their context object (seed %i)',
  (seed) => {
    const random = seededRandom(String(seed));
    const pick = (list) => list[random.below(list.length)];
    const change = (context) => {
      const objects = new Set([context]);
      for (const one of objects) {
        for (const value of Object.values(one)) if (typeof value === 'object') objects.add(value);
      }
      for (let count = 0; count < 4; count++) {
        const [target, key] = [pick([...objects]), pick(['a', 'b', '1'])];
        const value = pick([count, {}, [], [pick([...objects])], pick([...objects])]);
        if (Array.isArray(target)) target[pick(['push', 'unshift', 'shift', 'reverse'])](value);
        else if (random.chance(0.2)) delete target[key];
        else target[key] = value;
      }
    };
    const [live, replayed] = replay(
      () => ({ a: [{}, {}], b: { a: [] } }),
      ...Array.from({ length: 25 }, () => change),
    );
    expect(replayed).toEqual(live);
  },
);
