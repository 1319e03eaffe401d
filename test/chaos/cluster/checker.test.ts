import { describe, expect, it } from 'vitest';
import { check, checkSafety } from './checker.ts';

const ticket = (n, uses) => ({ id: `k-${n}`, key: 'k', n, team: 't', uses });
const step = (id, name, at) => [
  {
    kind: 'effect',
    at,
    node: 'a',
    id,
    step: name,
    token: `${id} ${name}`,
    idempotencyKey: id + name,
    runAt: at,
    requestedAt: at,
  },
  { kind: 'stored', at: at + 1, node: 'a', id, step: name, token: `${id} ${name}` },
];
const output = (number, type, data) => ({
  kind: 'output',
  at: 100 + number,
  number,
  message: `o${number}`,
  type,
  data,
});
const closed = (n, replies) => ({
  ...ticket(n),
  previous: n - 1,
  position: n,
  tokens: { answer: `k-${n} answer` },
  replies,
});
const ticks = (node, count) =>
  Array.from({ length: count }, (_, index) => ({ kind: 'tick', at: 201 + index, node }));
const inTime = (entries) => entries.toSorted((a, b) => a.at - b.at);

/**
 * Two tickets of one key. `change` edits the history, with `the(fields)` for the first entry that
 * has them.
 */
function history(change = () => {}) {
  const entries = [
    { kind: 'sent', at: 1, ...ticket(1, ['signal', 'learn']) },
    { kind: 'acknowledged', at: 2, id: 'k-1', message: 'm1' },
    { kind: 'sent', at: 3, ...ticket(2, ['approval']) },
    { kind: 'acknowledged', at: 4, id: 'k-2', message: 'm2' },
    ...step('k-1', 'answer', 10),
    ...step('k-2', 'answer', 20),
    { kind: 'approving', at: 30, until: 35 },
    ...step('k-2', 'pay', 40),
    output(1, 'closed', closed(1, ['k-1 first', 'k-1 second'])),
    output(2, 'closed', closed(2, [])),
    output(3, 'paid', { id: 'k-2' }),
    { kind: 'recalled', at: 110, id: 'k-1', count: 1 },
    { kind: 'status', at: 120, agents: [{ name: 'triage', given_up: 0 }] },
  ];
  const findEntry = (fields) =>
    entries.find((entry) => Object.entries(fields).every(([name, value]) => entry[name] === value));
  const remove = (fields) => entries.splice(entries.indexOf(findEntry(fields)), 1);
  change({ the: findEntry, remove, add: (...more) => entries.push(...more) });
  return inTime(entries);
}

const resumed = {
  kind: 'resumed',
  at: 300,
  since: 200,
  fault: 'a kill',
  nodes: ['a', 'b'],
  ticksMax: 5,
};
const isolated = (leaseEndedAt, healedAt) => ({
  kind: 'isolated',
  at: healedAt,
  node: 'a',
  leaseEndedAt,
  healedAt,
});

describe('the checker of cluster histories', () => {
  it.each([
    ['a history without faults', () => {}],
    [
      'an output that is delivered again',
      ({ the, add }) => add({ ...the({ number: 1 }), at: 115 }),
    ],
    ['a repeated send', ({ the, add }) => add({ ...the({ kind: 'acknowledged' }), at: 50 })],
    [
      'a ticket that was never acknowledged',
      ({ add }) => add({ kind: 'sent', at: 50, ...ticket(3, []) }),
    ],
    [
      'an interrupted step',
      ({ the, add }) => add({ ...the({ kind: 'effect' }), at: 5, runAt: 5, token: 'other' }),
    ],
    [
      'an effect that was requested within the lease',
      ({ the, add }) => (add(isolated(39, 50)), (the({ at: 40 }).requestedAt = 38)),
    ],
    ['a new run after the repair', ({ add }) => add(isolated(25, 35))],
    [
      'a slow recovery on a starved node',
      ({ add }) => add(resumed, ...ticks('a', 90), ...ticks('b', 5)),
    ],
  ])('accepts %s', (_, change) => {
    expect(check(history(change))).toEqual([]);
  });

  it.each([
    ['lost: the ticket k-2 was acknowledged', ({ remove }) => remove({ number: 2 })],
    ['lost: the refund of k-2', ({ remove }) => remove({ number: 3 })],
    ['lost: the memory of k-1', ({ the }) => (the({ kind: 'recalled' }).count = 0)],
    ['lost: the team t counted 3', ({ the }) => (the({ number: 2 }).data.position = 3)],
    [
      'twice: the ticket k-1 was accepted as m1 and m9',
      ({ the, add }) => add({ ...the({ at: 2 }), message: 'm9' }),
    ],
    [
      'twice: different outputs have the number 3',
      ({ add }) => add(output(3, 'paid', { id: 'k-1' })),
    ],
    ['twice: k-2 was closed 2 times', ({ add }) => add(output(4, 'closed', closed(2, [])))],
    ['twice: k-2 was paid 2 times', ({ add }) => add(output(4, 'paid', { id: 'k-2' }))],
    ['twice: k-1 and k-2 have the position 1', ({ the }) => (the({ number: 2 }).data.position = 1)],
    ['twice: k-1 has 2 memories', ({ the }) => (the({ kind: 'recalled' }).count = 2)],
    [
      'twice: the step answer of k-1 has several results',
      ({ the, add }) => add({ ...the({ at: 11 }), token: 'other' }),
    ],
    [
      'twice: the step answer of k-1 ran with different',
      ({ the, add }) => add({ ...the({ at: 10 }), idempotencyKey: 'other' }),
    ],
    [
      'twice: the step answer of k-1 ran on a after',
      ({ the, add }) => add({ ...the({ at: 10 }), at: 15, runAt: 15 }),
    ],
    [
      'order: k-2 found the state that number 0',
      ({ the }) => (the({ number: 2 }).data.previous = 0),
    ],
    [
      'order: the output of k-1 came after',
      ({ the }) => Object.assign(the({ number: 1 }), { number: 4, at: 104 }),
    ],
    [
      'order: the team counted k-2 before',
      ({ the }) => ([the({ number: 1 }).data.position, the({ number: 2 }).data.position] = [2, 1]),
    ],
    ['order: k-2 started before k-1', ({ the }) => (the({ at: 20 }).at = 9)],
    [
      'wrong: nobody sent x-1',
      ({ add }) =>
        add(output(4, 'closed', { ...closed(1, []), id: 'x-1', key: 'x', team: 'u', tokens: {} })),
    ],
    [
      'wrong: the output of k-1 has a result',
      ({ the }) => (the({ number: 1 }).data.tokens.answer = 'other'),
    ],
    [
      'wrong: k-1 received the signals',
      ({ the }) => (the({ number: 1 }).data.replies[1] = 'k-1 first'),
    ],
    ['wrong: k-2 was paid without', ({ remove }) => remove({ kind: 'approving' })],
    ['late: the step pay of k-2 started on a 5 ms', ({ add }) => add(isolated(35, 50))],
    [
      'late: the step pay of k-2 started on a 15 ms',
      ({ the, add }) => (add(isolated(25, 35)), (the({ at: 40 }).runAt = 22)),
    ],
    ['slow: work resumed', ({ add }) => add(resumed, ...ticks('a', 90), ...ticks('b', 90))],
    [
      'dead letter: the agent triage has 1',
      ({ the }) => (the({ kind: 'status' }).agents[0].given_up = 1),
    ],
  ])('reports the planted violation "%s"', (start, change) => {
    expect(check(history(change)).map((violation) => violation.slice(0, start.length))).toEqual([
      start,
    ]);
  });

  it('finds no fault with a correct history that is unfinished', () => {
    const entries = history();
    expect(entries.flatMap((_, length) => checkSafety(entries.slice(0, length)))).toEqual([]);
  });
});
