import { expect, test } from 'vitest';
import { nextAction } from './next-action.ts';
import { observe } from './observation.ts';
import { NEW_TICKET } from './ticket-state.ts';
import { failureText } from './ticket-text.ts';

const HEAD = 'a'.repeat(40);
const description = { title: 'Fix it', text: 'Soon', by: 'owner' };
const verdict = { state: 'landed', run: '1', commit: HEAD, heldChange: null, message: '', description: '', version: 'v' };
const green = { name: 'ci', state: 'passed', summary: '', url: '' };
const said = (id, text, more = {}) => ({ id, at: Number(id), text, authors: ['Owner'], ...more });
const edited = said('1', 'Wait', { authors: ['owner', ''] });
const approved = said('5', 'Fine', { review: 'approved' });

/** The action for a published ticket with green CI, after these changes. */
async function decide({ ticket = {}, pull = {}, state = {}, merge = true, handled = {} }) {
  const read = { ...description, authors: ['owner'], labelledBy: 'owner', isActive: true, blockers: [], comments: [], ...ticket };
  const sources = {
    tracker: { read: async () => read },
    forge: {
      read: async () => ({ number: 2, state: 'open', head: HEAD, hasConflict: false, checks: [green], comments: [], ...pull }),
    },
    people: new Set(['owner', 'second']),
    runVersions: async () => new Map(),
  };
  const [seen, rules] = [await observe(sources, '1', 2), { merge, rounds: 2, hasForge: true }];
  const stored = { ...NEW_TICKET, task: description, verdict, heads: [HEAD], handled: { description, ...handled }, ...state };
  const first = nextAction(stored, seen, rules);
  return first.is === 'publish' ? nextAction({ ...stored, published: first.content }, seen, rules) : first;
}

test.for([
  ['green CI', {}, 'merge'],
  ['an approval without CI', { pull: { checks: [], comments: [approved] } }, 'merge'],
  [
    'a request for changes that was withdrawn',
    { pull: { comments: [said('1', '', { review: 'changes-requested' }), approved] } },
    'merge',
  ],
  ['merging switched off', { merge: false }, 'wait'],
  ['CI that has not reported', { pull: { checks: [] } }, 'wait'],
  ['one pending check', { pull: { checks: [green, { ...green, state: 'pending' }], comments: [approved] } }, 'wait'],
  [
    'a failure that the agent has seen',
    { pull: { checks: [{ ...green, state: 'failed' }] }, handled: { failedHead: HEAD } },
    'wait',
  ],
  ['an undecided conflict', { pull: { hasConflict: null } }, 'wait'],
  ['a conflict that stayed', { pull: { hasConflict: true }, handled: { conflictHead: HEAD } }, 'wait'],
  ['a new blocker', { ticket: { blockers: ['9'] } }, 'wait'],
  ['an earlier commit on the forge', { pull: { head: 'old' }, state: { heads: ['old', HEAD] } }, 'wait'],
  ["a person's commit", { pull: { head: 'theirs' } }, 'round'],
  [
    "another person's request for changes",
    { pull: { comments: [said('1', '', { review: 'changes-requested', authors: ['second'] }), approved] } },
    'wait',
  ],
  ["a stranger's approval", { merge: 'approved', pull: { comments: [{ ...approved, authors: ['stranger'] }] } }, 'wait'],
  ['an approval of an earlier push', { merge: 'approved', pull: { comments: [approved] }, handled: { remarks: ['5'] } }, 'wait'],
  ['commits that someone else pushed', { state: { verdict: { ...verdict, hasPushes: true } } }, 'wait'],
  ['an answer without a change', { state: { verdict: { ...verdict, state: 'needs-input' } } }, 'wait'],
  ['a held follow-up', { state: { verdict: { ...verdict, state: 'held' } }, pull: { comments: [approved] } }, 'wait'],
  ['an unread comment', { pull: { comments: [said('1', 'Wait')] } }, 'round'],
  ['an unread comment after the last round', { pull: { comments: [said('1', 'Wait')] }, state: { feedbackRounds: 2 } }, 'wait'],
  ['a comment that a stranger edited', { pull: { comments: [said('1', 'Wait', { authors: ['owner', 'stranger'] })] } }, 'report'],
  ['an edited comment that was reported', { pull: { comments: [edited] }, handled: { remarks: ['1/withheld'] } }, 'wait'],
  ['an approval after that', { pull: { comments: [edited, approved] }, handled: { remarks: ['1/withheld'] } }, 'merge'],
  ['an edit of a comment that the agent has', { pull: { comments: [edited] }, handled: { remarks: ['1'] } }, 'merge'],
  [
    'an edited request for changes',
    { pull: { comments: [{ ...edited, review: 'changes-requested' }] }, handled: { remarks: ['1'] } },
    'wait',
  ],
  ["a stranger's edited comment", { pull: { comments: [{ ...edited, authors: ['stranger', ''] }] } }, 'merge'],
  ['a description that a stranger edited', { ticket: { text: 'Other', authors: ['owner', ''] } }, 'report'],
  ['an unchanged description that a stranger could edit', { ticket: { authors: ['owner', 'stranger'] } }, 'merge'],
  ['a comment that is too long', { pull: { comments: [said('1', 'x'.repeat(8000))] } }, 'refuse'],
])('%s', async ([, changes, expected]) => {
  expect((await decide(changes)).is).toBe(expected);
});

test('comments that do not fit into one reply follow in the next, in order', async () => {
  const pull = { comments: [said('1', 'a'.repeat(5000)), said('2', 'b'.repeat(5000)), said('3', 'c')] };
  expect((await decide({ pull })).handles.remarks).toEqual(['1']);
  expect((await decide({ pull, handled: { remarks: ['1'] } })).handles.remarks).toEqual(['2', '3']);
});

test('an approval has to name the change that is held', async () => {
  const state = { verdict: { ...verdict, state: 'held', heldChange: 'b'.repeat(40) } };
  const after = async (text) => (await decide({ state, ticket: { comments: [said('1', text)] } })).approve;
  expect([await after('/skein approve'), await after('/skein approve ccccccc')]).toEqual([undefined, undefined]);
  expect(await after('`/skein approve BBBBBBB`')).toEqual({ by: 'Owner', change: 'b'.repeat(40) });
});

test.for([1, 4])('%i logs of any size fit into one reply, and cannot leave their blocks', (count) => {
  const failed = Array.from({ length: 9 }, () => ({ ...green, name: '`'.repeat(999), summary: 's'.repeat(9000) }));
  const text = failureText(failed, Array(count).fill(`${'```\n'.repeat(9000)}the end`));
  expect([text.length <= 8000, text.match(/^`{3,}$/gm).length, text.match(/the end/g).length]).toEqual([true, count, count]);
});
