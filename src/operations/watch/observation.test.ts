import { expect, test } from 'vitest';
import { observe } from './observation.ts';
import { remember } from './remember.ts';
import { NEW_TICKET } from './ticket-state.ts';

const userComment = (text, ...authors) => ({ id: authors.join(), at: 1, text, authors });
const read = (ticket, pull = null) => {
  const fields = {
    title: 'Fix it',
    text: '',
    authors: ['ada'],
    labelledBy: '',
    isActive: true,
    blockers: [],
    comments: [],
  };
  const sources = {
    tracker: { read: async () => ({ ...fields, ...ticket }) },
    forge: { read: async () => ({ comments: [], ...pull }) },
    people: new Set(['ada']),
    runVersions: async () => new Map(),
  };
  return observe(sources, '1', pull === null ? null : 2);
};

test.for([
  [
    {
      comments: [
        userComment('Do not /skein retry yet', 'ada'),
        userComment('/skein status', 'ada'),
      ],
    },
    false,
    '',
  ],
  [{ comments: [userComment('/skein retry', 'eve')] }, false, ''],
  [{ comments: [userComment('/skein retry', 'ada', 'eve')] }, false, ''],
  [
    { comments: [userComment('/skein retry', 'ada'), userComment('/skein retry', 'eve')] },
    true,
    'ada',
  ],
  [{ comments: [userComment('/skein retry', 'ada')], labelledBy: 'eve' }, false, 'eve'],
  [{ comments: [userComment('/skein retry', 'ada')], reopenedBy: 'eve' }, false, 'eve'],
])(
  '`/skein retry` activates a labelled ticket only if the commenter is authorised and the labeller is unknown (%#)',
  async ([ticket, isActive, by]) => {
    expect(await read(ticket)).toMatchObject({ isActive, activation: { by } });
  },
);

test("a CI check marked as transient on one commit is not expected on the pull request's next commit", async () => {
  const checks = [
    { name: 'test', state: 'passed' },
    { name: 'CI (push)', state: 'pending', isTransient: true },
  ];
  const first = remember(NEW_TICKET, await read({}, { head: 'a', checks }), { base: 'main' }, 0);
  expect(
    remember(first, await read({}, { head: 'b', checks: [] }), { base: 'main' }, 1).seen.expected,
  ).toEqual(['test']);
});
