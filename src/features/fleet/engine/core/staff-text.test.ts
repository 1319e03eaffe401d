import { expect, it } from 'vitest';
import {
  describeRejection,
  findToldRejection,
  withoutStaffText,
  withRejecter,
} from './staff-text.ts';

const decision = (person, comment, tellUser?) => ({
  by: `${person} (operator:local/0a1b2c3d)`,
  comment,
  tellUser,
});
const inDeadLetter = (given) => withRejecter(describeRejection(given), given);
const PRIVATE = inDeadLetter(decision('bob', 'fraud,\nsee "case 7"'));

it.each([
  [decision('bob', 'fraud'), 'rejected by a reviewer'],
  [decision('bob', '', true), 'rejected by a reviewer'],
  [decision('bob', 'too late', true), 'rejected by a reviewer: "too late"'],
  [decision('chat-user:ann', 'wrong order'), 'rejected by the user: wrong order'],
])('gives a handler %j as %j', (given, reason) => {
  expect(describeRejection(given)).toBe(reason);
});

it.each([undefined, true])(
  'gives a dead letter the name and the comment once, with tellUser: %s',
  (tellUser) => {
    expect(inDeadLetter(decision('bob', 'costs $& more', tellUser))).toBe(
      'rejected by bob (operator:local/0a1b2c3d): costs $& more',
    );
  },
);

it.each([
  [`pay failed on refund: ${PRIVATE}`, 'pay failed on refund: rejected by a reviewer'],
  [inDeadLetter(decision('Bob (support): nights', '')), 'rejected by a reviewer'],
  [
    `order "rejected by chat-user:x": ${PRIVATE}`,
    'order "rejected by chat-user:x": rejected by a reviewer',
  ],
  ['global is HALTED (halt/3 by bob): a leak', 'global is HALTED (halt/3)'],
  ['stopped: halt/3 (G7 global) by bob: a leak', 'stopped: halt/3'],
  ['global is frozen by bob: no new work starts (a leak)', 'global is frozen'],
  [JSON.stringify({ why: PRIVATE, order: 7 }), '{"why":"rejected by a reviewer","order":7}'],
])('exports %j as %j', (text, shown) => {
  expect(withoutStaffText(text)).toBe(shown);
});

it('returns ordinary values as they are', () => {
  const value = {
    texts: ['rejected by the bank (code 5): no funds', 'the lake is frozen by March'],
    at: new Date(0),
  };
  expect(withoutStaffText(value)).toBe(value);
});

it('finds only a comment that is meant for the user', () => {
  const told = describeRejection(decision('bob', 'too late', true));
  expect(findToldRejection(`pay failed: ${told} at db.internal`)).toBe(
    'rejected by a reviewer: "too late"',
  );
  expect(
    findToldRejection(`${describeRejection(decision('bob', 'fraud'))}: db.internal`),
  ).toBeUndefined();
  expect(findToldRejection(inDeadLetter(decision('bob', told)))).toBeUndefined();
});
