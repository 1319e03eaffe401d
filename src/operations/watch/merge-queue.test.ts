import { expect, test } from 'vitest';
import { sha256Hex } from '../../core/kernel/index.ts';
import { ForgeError } from '../../features/runs/forges/index.ts';
import { changeQueue, mergeTicket } from './merge-queue.ts';
import { NEW_TICKET } from './ticket-state.ts';

const HOUR = 3_600_000;
const HEAD = 'a'.repeat(40);

test.for([
  [
    'the first ticket gets the turn',
    '',
    '+a',
    1,
    { tickets: 'a', ahead: null, until: HOUR + 1, woken: '' },
  ],
  ['a further ticket waits', 'ab', '+c', 1, { tickets: 'abc', ahead: 'a', until: HOUR, woken: '' }],
  [
    'a ticket that asks again keeps its place',
    'abc',
    '+b',
    1,
    { tickets: 'abc', ahead: 'a', until: HOUR, woken: '' },
  ],
  [
    'the next ticket is woken for its turn',
    'abc',
    '-a',
    1,
    { tickets: 'bc', ahead: 'b', until: HOUR + 1, woken: 'b' },
  ],
  [
    'a waiting ticket leaves unnoticed',
    'abc',
    '-b',
    HOUR,
    { tickets: 'ac', ahead: 'a', until: HOUR, woken: '' },
  ],
  [
    'an unknown ticket removes nothing',
    'a',
    '-b',
    1,
    { tickets: 'a', ahead: 'a', until: HOUR, woken: '' },
  ],
  [
    'a turn lasts while nobody waits',
    'a',
    '+a',
    2 * HOUR,
    { tickets: 'a', ahead: null, until: HOUR, woken: '' },
  ],
  [
    'a turn ends after an hour',
    'ab',
    '+b',
    HOUR,
    { tickets: 'b', ahead: null, until: 2 * HOUR, woken: 'a' },
  ],
  [
    'an ended turn goes to the next in line',
    'abc',
    '+c',
    HOUR,
    { tickets: 'bc', ahead: 'b', until: 2 * HOUR, woken: 'ab' },
  ],
])('in the queue of tickets waiting to merge, %s', ([, before, [sign, ticket], now, expected]) => {
  const after = { woken: '' };
  const ctx = {
    state: { tickets: before.split(''), until: HOUR },
    now,
    emit: (_changed, message) => (after.woken += message.ticket),
    setState: ({ tickets, until }) => Object.assign(after, { tickets: tickets.join(''), until }),
  };
  const { ahead, until } = changeQueue(ctx, ticket, sign === '+');
  expect({ ...after, ahead }).toEqual(expected);
  expect(until).toBe(expected.until);
});

/**
 * Asks for the merge of a ticket that was ready, after these changes. Returns the outcome and what
 * the forge was asked to do.
 */
async function merge({ ticket = {}, pull = {}, branch = {}, answer = async () => null }) {
  const description = { title: 'Fix it', text: 'Soon', by: 'ann' };
  const calls = [];
  const call = (name) => (number, head) => (calls.push([name, number, head]), answer());
  const checks = [{ name: 'ci', state: 'passed' }];
  const service = {
    base: 'main',
    merge: true,
    rounds: 5,
    hasForge: true,
    people: new Set(['ann']),
    runVersions: async () => new Map(),
    tracker: {
      read: async () => ({
        ...description,
        authors: ['ann'],
        labelledBy: 'ann',
        isActive: true,
        ...ticket,
      }),
    },
    forge: {
      read: async () => ({
        state: 'open',
        head: HEAD,
        hasConflict: false,
        checks,
        comments: [],
        ...pull,
      }),
      merge: call('merge'),
      enqueue: call('enqueue'),
    },
    coder: {
      branchFacts: async () => ({
        head: HEAD,
        baseHead: 'b',
        isBehind: false,
        carriedFrom: [],
        ...branch,
      }),
    },
  };
  const stored = {
    ...NEW_TICKET,
    task: description,
    handled: { description },
    pull: { number: 2 },
    verdict: { state: 'landed', commit: HEAD, description: 'Done', bases: [] },
    published: sha256Hex(`${HEAD} Done`).slice(0, 16),
  };
  return [
    await mergeTicket(
      service,
      { step: (_name, run) => run({}) },
      { ticket: '1', stored, head: HEAD },
    ),
    ...calls,
  ];
}

test('a pull request that is still ready is merged at its checked commit', async () => {
  expect(await merge({})).toEqual([{ is: 'merged' }, ['merge', 2, HEAD]]);
});

test("a pull request is added to the forge's merge queue instead of being merged if the forge requires that", async () => {
  expect(await merge({ pull: { mergeQueue: 'required' } })).toEqual([
    { is: 'enqueued' },
    ['enqueue', 2, HEAD],
  ]);
});

test('a retried merge step does nothing if the pull request is already merged or queued', async () => {
  expect(await merge({ pull: { state: 'merged' }, ticket: { isActive: false } })).toEqual([
    { is: 'merged' },
  ]);
  expect(await merge({ pull: { mergeQueue: 'queued' } })).toEqual([{ is: 'enqueued' }]);
});

test.for([
  ['the base has moved', { branch: { isBehind: true } }],
  ['someone has pushed', { branch: { head: 'theirs' } }],
  ['the ticket was closed', { ticket: { isActive: false } }],
  ['CI runs again', { pull: { checks: [{ name: 'ci', state: 'pending' }] } }],
  [
    'a comment has arrived',
    { ticket: { comments: [{ id: '1', at: 1, text: 'Wait', authors: ['ann'] }] } },
  ],
])('a pull request is not merged if %s since the decision to merge it', async ([, changes]) => {
  expect(await merge(changes)).toEqual([{ is: 'changed' }]);
});

test("the merge step returns the forge's refusal as its result, but throws on an outage so that it is retried", async () => {
  const failing = (code) => ({ answer: () => Promise.reject(new ForgeError(code, 'no')) });
  expect((await merge({ answer: async () => 'protected' }))[0]).toEqual({
    is: 'refused',
    reason: 'protected',
  });
  expect((await merge(failing('refused')))[0]).toEqual({ is: 'refused', reason: 'no' });
  await expect(merge(failing('unavailable'))).rejects.toThrow('no');
});
