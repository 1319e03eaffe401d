import { EventEmitter } from 'node:events';
import { expect, it } from 'vitest';
import { seededRandom } from '../../core/kernel/index.ts';
import { decodeValue, encodeValue } from '../flow/values.ts';
import { ContextTracker } from './context-changes.ts';

const stored = (changes) => changes && decodeValue(JSON.parse(JSON.stringify(encodeValue(changes, 'the changes'))));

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

it('restores nested changes, deletions, collections and instances that hold data', () => {
  const [live, replayed] = replay(
    () => ({ a: { b: 1, c: 2 }, seen: new Set([1]), byId: new Map([['x', { n: 1 }]]), at: new Date(0), cart: new Cart() }),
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

it('keeps references to one object, and to functions and clients that the context already has', () => {
  const [, replayed] = replay(
    () => ({ clients: [new EventEmitter(), () => 1], list: [] }),
    (context) => context.list.push((context.current = { client: context.clients.pop() })),
    (context) => context.clients[0].on('used', () => {}),
  );
  expect(replayed.current).toBe(replayed.list[0]);
  expect(replayed.current.client()).toBe(1);
});

it('names a change that cannot be stored', () => {
  const change = (context) => (context.user.cart = new Cart());
  expect(() => replay(() => ({ user: {} }), change)).toThrow('context.user.cart cannot be stored');
});

it('undoes the changes of an attempt that may be repeated', () => {
  const context = { list: [1] };
  const tracker = new ContextTracker(context, 'm');
  tracker.begin();
  context.list.push(2);
  tracker.end(true);
  expect(context).toEqual({ list: [1] });
});

it('neither stores nor restores what several messages share', () => {
  const cache = [];
  const [one, two] = ['one', 'two'].map((id) => new ContextTracker({ cache }, id));
  one.begin();
  cache.push('one');
  const changes = one.end(false);
  two.begin();
  cache.push('two');
  expect(two.end(false)).toBeUndefined();
  new ContextTracker({ cache }, 'one').restore(stored(changes));
  expect(cache).toEqual(['one', 'two']);
});

it.each([1, 2, 3, 4, 5, 6, 7, 8])('restores random changes (seed %i)', (seed) => {
  const random = seededRandom(String(seed));
  const pick = (list) => list[random.below(list.length)];
  const change = (context) => {
    const objects = new Set([context]);
    for (const one of objects) for (const value of Object.values(one)) if (typeof value === 'object') objects.add(value);
    for (let count = 0; count < 4; count++) {
      const [target, key] = [pick([...objects]), pick(['a', 'b', '1'])];
      const value = pick([count, {}, [], [pick([...objects])], pick([...objects])]);
      if (Array.isArray(target)) target[pick(['push', 'unshift', 'shift', 'reverse'])](value);
      else if (random.chance(0.2)) delete target[key];
      else target[key] = value;
    }
  };
  const [live, replayed] = replay(() => ({ a: [{}, {}], b: { a: [] } }), ...Array.from({ length: 25 }, () => change));
  expect(replayed).toEqual(live);
});
