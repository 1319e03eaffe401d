import { expect, it } from 'vitest';
import { Inbox, INBOX_MAX, INBOX_RESERVE } from './inbox.ts';

const nobody = (): boolean => false;

it('dequeues by priority, then round-robin across actors, in order within each actor', () => {
  const inbox = new Inbox<string>();
  for (const n of [1, 2, 3]) inbox.push('a', `a${n}`, 1);
  for (const n of [1, 2]) inbox.push('b', `b${n}`, 1);
  inbox.push('b', 'b0', 0);
  const order = Array.from({ length: 7 }, () => inbox.shift(nobody));
  expect(order).toEqual(['b0', 'a1', 'b1', 'a2', 'b2', 'a3', undefined]);
});

it('holds back bulk messages for a paused actor, but delivers its control messages', () => {
  const inbox = new Inbox<string>();
  inbox.push('a', 'bulk', 3);
  inbox.push('a', 'control', 0);
  inbox.push('b', 'other', 3);
  const held = (actor: string): boolean => actor === 'a';
  expect(inbox.shift(held)).toBe('control');
  expect(inbox.shift(held)).toBe('other');
  expect(inbox.shift(held)).toBeUndefined();
  expect(inbox.size).toBe(1);
  expect(inbox.shift(nobody)).toBe('bulk');
});

it('bounds bulk messages across all actors, and accepts control messages beyond the bound', () => {
  const inbox = new Inbox<number>();
  let taken = 0;
  for (let n = 0; n < INBOX_MAX; n++) taken += inbox.push(n % 2 === 0 ? 'a' : 'b', n, 3) ? 1 : 0;
  expect(taken).toBe(INBOX_MAX - INBOX_RESERVE);
  for (let n = 0; n < INBOX_RESERVE; n++) expect(inbox.push('c', n, 0)).toBe(true);
  expect(inbox.push('c', 0, 0)).toBe(false);
});
