import { expect, test } from 'vitest';
import { nextContext } from './context.ts';
import { BroadcastTracker } from './broadcast-tracker.ts';

const ONE = nextContext(0, 'one');

test('delivers a broadcast once per agent lifetime, despite repeated and concurrent sends', async () => {
  const given = new BroadcastTracker();
  const texts: string[] = [];
  const hear = (text: string): string => `${text} is the ${texts.push(text)}th`;
  const told = [
    given.deliver(7, 0, ['one'], hear),
    given.deliver(7, 0, ['one'], hear),
    given.deliver(7, 0, ['one', 'two'], hear),
  ];
  expect(await Promise.all(told)).toEqual(['one is the 1th', undefined, 'two is the 2th']);
  await given.deliver(7, ONE, ['two'], hear);
  expect(texts).toEqual(['one', 'two']);
  given.forget(7);
  await given.deliver(7, 0, ['one', 'two'], hear);
  expect(texts).toEqual(['one', 'two', 'one', 'two']);
});

test('a broadcast whose handler throws stays undelivered and blocks later ones', async () => {
  const given = new BroadcastTracker();
  const texts: string[] = [];
  let isFull = true;
  const hear = (text: string): void => {
    if (text === 'two' && isFull) throw new Error('full');
    texts.push(text);
  };
  await expect(given.deliver(7, 0, ['one', 'two', 'three'], hear)).rejects.toThrow('full');
  isFull = false;
  await given.deliver(7, 0, ['one', 'two', 'three'], hear);
  expect(texts).toEqual(['one', 'two', 'three']);
});
