import { expect, test } from 'vitest';
import { observe } from './observation.ts';
import { remember } from './remember.ts';
import { NEW_TICKET } from './ticket-state.ts';

const said = (text, ...authors) => ({ id: authors.join(), at: 1, text, authors });
const read = (ticket, pull = null) => {
  const fields = { title: 'Fix it', text: '', authors: ['ada'], labelledBy: '', isActive: true, blockers: [], comments: [] };
  const sources = {
    tracker: { read: async () => ({ ...fields, ...ticket }) },
    forge: { read: async () => ({ comments: [], ...pull }) },
    people: new Set(['ada']),
    runVersions: async () => new Map(),
  };
  return observe(sources, '1', pull === null ? null : 2);
};

test.for([
  [{ comments: [said('Do not /skein retry yet', 'ada'), said('/skein status', 'ada')] }, false, ''],
  [{ comments: [said('/skein retry', 'eve')] }, false, ''],
  [{ comments: [said('/skein retry', 'ada', 'eve')] }, false, ''],
  [{ comments: [said('/skein retry', 'ada'), said('/skein retry', 'eve')] }, true, 'ada'],
  [{ comments: [said('/skein retry', 'ada')], labelledBy: 'eve' }, false, 'eve'],
  [{ comments: [said('/skein retry', 'ada')], reopenedBy: 'eve' }, false, 'eve'],
])("only a named person's retry confirms a label, and only one whose author is unknown (%#)", async ([ticket, isActive, by]) => {
  expect(await read(ticket)).toMatchObject({ isActive, activation: { by } });
});

test('the next commit does not wait for a transient check', async () => {
  const checks = [
    { name: 'test', state: 'passed' },
    { name: 'CI (push)', state: 'pending', isTransient: true },
  ];
  const first = remember(NEW_TICKET, await read({}, { head: 'a', checks }), { base: 'main' }, 0);
  expect(remember(first, await read({}, { head: 'b', checks: [] }), { base: 'main' }, 1).seen.expected).toEqual(['test']);
});
