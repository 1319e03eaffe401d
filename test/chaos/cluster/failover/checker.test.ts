import { describe, expect, it } from 'vitest';
import { checkProgress, checkSafety } from './checker.ts';

const LAG = { kind: 'lost', since: 10, at: 20 };
const accepted = (via, requestedAt, at = requestedAt + 1) => [
  { kind: 'sent', id: 'a', via, at: requestedAt },
  { kind: 'acknowledged', id: 'a', requestedAt, at },
];
const charged = (fee, at = 15) => ({ kind: 'charged', id: 'a', fee, at });
const audit = (shipped, more) => ({ kind: 'audit', shipped, ...more });
const deduplicated = (id) => ({
  kind: 'deduplicated',
  id,
  fee: 'postage',
  first: { id: 'a', fee: 'postage' },
});
const read = (hasSecret) => ({ kind: 'read', user: 'u', hasSecret, at: 30 });
const ERASED = { kind: 'erased', user: 'u', at: 15 };
const FINISHED = [charged('instalment'), charged('instalment'), charged('postage'), audit(['a'])];

function brokenRules(entries) {
  const history = [LAG, ...entries.flat()];
  return [...checkSafety(history), ...checkProgress(history)].map(
    (violation) => violation.split(':')[0],
  );
}

describe('the failover checker', () => {
  it.each([
    [
      'a payment that is repeated with its key',
      [accepted('topic', 12), FINISHED, deduplicated('a')],
    ],
    ['the loss of a message that was accepted during the lag', [accepted('send', 12)]],
    ['the loss of a message whose acknowledgement was in flight', [accepted('send', 19, 25)]],
    [
      'a new key for a recreated message without stable keys',
      [accepted('send', 1), FINISHED, charged('postage', 30)],
    ],
    [
      'a call whose message was lost',
      [{ kind: 'rejected', code: 'not-found', requestedAt: 15, at: 25 }],
    ],
    ['an erased user without data', [ERASED, read(false)]],
  ])('accepts %s', (_, entries) => expect(brokenRules(entries)).toEqual([]));

  it.each([
    ['a loss before the lag', 'lost', [accepted('send', 1)]],
    ['a loss after the failover', 'lost', [accepted('send', 21)]],
    [
      'the loss of a message that was sent again',
      'lost',
      [accepted('stable send', 12), accepted('stable send', 21)],
    ],
    ['a request that hangs', 'unanswered', [accepted('send', 12)[0]]],
    ['a record that is not read again', 'skipped', [accepted('topic', 12)]],
    ['a record that counts twice', 'twice', [accepted('topic', 12), FINISHED, audit(['a', 'a'])]],
    [
      'a new key for a record',
      'overcharged',
      [accepted('topic', 12), FINISHED, charged('postage', 30)],
    ],
    [
      'a new key for a surviving message',
      'overcharged',
      [accepted('send', 1), FINISHED, charged('instalment', 30)],
    ],
    ['one key for two equal payments', 'unpaid', [accepted('topic', 12), FINISHED.slice(1)]],
    ['one key for two purchases', 'dropped', [deduplicated('b')]],
    ['an erased user with data', 'returned', [ERASED, read(true)]],
    ['another user without data', 'forgotten', [read(false)]],
    ['a message that stays open', 'open', [audit([], { open: 1 })]],
    [
      'an error that is not retryable',
      'refused',
      [{ kind: 'rejected', code: 'not-found', requestedAt: 21, at: 25 }],
    ],
    ['a dead letter', 'dead letters', [audit([], { deadLetters: 1 })]],
  ])('reports %s', (_, rule, entries) => expect(brokenRules(entries)).toEqual([rule]));
});
