import { expect, it } from 'vitest';
import { describeRejection, findToldRejection, withoutStaffText } from './staff-text.ts';

const rejection = (person, comment, tellUser?) =>
  describeRejection({ by: `${person} (operator:local/0a1b2c3d)`, comment, tellUser });
const PRIVATE = rejection('bob', 'fraud,\nsee "case 7"');

it.each([
  [`pay failed on refund: ${PRIVATE}`, 'pay failed on refund: rejected by a reviewer'],
  [rejection('Bob (support): nights', ''), 'rejected by a reviewer'],
  [rejection('bob', 'too late', true), 'rejected by a reviewer: too late'],
  [rejection('chat-user:ann', 'wrong order'), 'rejected by the user: wrong order'],
  [`${rejection('bob', 'too late', true)} and ${PRIVATE}`, 'rejected by a reviewer: too late and rejected by a reviewer'],
  [`order "rejected by chat-user:x": ${PRIVATE}`, 'order "rejected by chat-user:x": rejected by a reviewer'],
  [rejection('bob', rejection('eve', 'secret', true)), 'rejected by a reviewer'],
  ['global is HALTED (halt/3 by bob): a leak', 'global is HALTED (halt/3)'],
  ['stopped: halt/3 (G7 global) by bob: a leak', 'stopped: halt/3'],
  ['global is frozen by bob: no new work starts (a leak)', 'global is frozen'],
  [JSON.stringify({ why: PRIVATE, order: 7 }), '{"why":"rejected by a reviewer","order":7}'],
])('shows %j as %j', (text, shown) => {
  expect(withoutStaffText(text)).toBe(shown);
});

it('returns ordinary values as they are', () => {
  const value = { texts: ['rejected by the bank (code 5): no funds', 'the lake is frozen by March'], at: new Date(0), self: {} };
  value.self = value;
  expect(withoutStaffText(value)).toBe(value);
});

it('finds only a comment that is meant for the user', () => {
  expect(findToldRejection(`pay failed: ${rejection('bob', 'too late', true)}`)).toBe('rejected by a reviewer: too late');
  expect(findToldRejection(rejection('bob', 'rejected by a reviewer: secret'))).toBeUndefined();
});
