import { expect, test } from 'vitest';
import { nextAction } from './next-action.ts';
import { observe } from './observation.ts';
import { remember } from './remember.ts';
import { parseRoundsWithoutCommit, statusComment } from './ticket-text.ts';
import { NEW_TICKET, withHandled, withVerdict } from './ticket-state.ts';

const [HEAD, OLD, HELD] = ['a', 'c', 'b'].map((digit) => digit.repeat(40));
const NOW = 100 * 60_000;
const description = { title: 'Fix it', text: 'Soon', by: 'owner' };
const verdict = {
  state: 'landed',
  run: '1',
  commit: HEAD,
  heldChange: null,
  message: '',
  description: '',
  version: 'v',
  costUsd: 1,
  bases: [],
};
const held = { verdict: { ...verdict, state: 'held', heldChange: HELD } };
const check = (state, name = 'ci') => ({ name, state, summary: '', url: '' });
const userComment = (id, text, more = {}) => ({
  id,
  at: Number(id),
  text,
  authors: ['Owner'],
  ...more,
});
const inThread = (id, thread, text = 'Why', more = {}) =>
  userComment(id, text, { path: 'a.ts', line: 3, thread, ...more });
const edited = userComment('1', '@bot wait', { authors: ['owner', ''] });
const approved = userComment('5', 'Fine', { review: 'approved', commit: HEAD });
const objected = (by, more = {}) =>
  userComment('1', '', { review: 'changes-requested', authors: [by], ...more });
const seen = {
  head: HEAD,
  base: 'main',
  since: NOW,
  checks: [],
  expected: [],
  approvals: {},
  approvalsOfEarlierBase: [],
};
const expectsCi = (minutes) => ({
  seen: { ...seen, since: NOW - minutes * 60_000, expected: ['ci'] },
});

/**
 * The action for a published ticket with green CI, after these changes. It is first in the queue,
 * and git has no objection.
 */
async function decide({
  ticket = {},
  pull = {},
  state = {},
  handled = {},
  branch = {},
  ahead = null,
  ...settings
}) {
  const read = {
    ...description,
    authors: ['owner'],
    labelledBy: 'owner',
    isActive: true,
    blockers: [],
    comments: [],
    ...ticket,
  };
  const open = {
    number: 2,
    state: 'open',
    head: HEAD,
    base: 'main',
    hasConflict: false,
    checks: [check('passed')],
    comments: [],
  };
  const sources = {
    tracker: { read: async () => read },
    forge: {
      read: async () => ({ ...open, ...pull }),
      account: async () => 'bot',
      enqueue: settings.enqueue,
    },
    people: new Set(['owner', 'second']),
    runVersions: async () => new Map(),
  };
  const rules = {
    base: 'main',
    merge: true,
    comments: 'addressed',
    rounds: 2,
    maxCostUsd: 5,
    hasForge: true,
    ...settings,
  };
  const facts = {
    head: HEAD,
    baseHead: 'base',
    isBehind: false,
    carriedFrom: [],
    stillApproved: [HEAD],
    ...branch,
  };
  let observation = await observe(sources, '1', 2);
  const before = {
    ...NEW_TICKET,
    task: description,
    verdict,
    handled: { description, ...handled },
    ...state,
  };
  let stored = remember(before, observation, rules, NOW);
  for (;;) {
    const action = nextAction(stored, observation, rules, NOW);
    if (action.is === 'publish') stored = { ...stored, published: action.content };
    else if (action.is === 'inspect') observation = { ...observation, branch: facts };
    else if (action.is === 'queue') observation = { ...observation, ahead };
    else return action;
  }
}

function summary({ is, status, cause, posts }) {
  const detail = cause ?? posts?.[0]?.markdown ?? (status?.obstacle || status?.state);
  return detail === undefined ? is : `${is}: ${detail.replace('**Skein:** ', '')}`;
}

const comments = (...list) => ({ pull: { comments: list } });
const checks = (...list) => ({ pull: { checks: list } });
const required = (state, onBase) => ({ ...check(state), isRequired: true, onBase });
const audit = (state, onBase) => ({ ...check(state, 'audit'), onBase });
const behind = { branch: { isBehind: true } };
const optionalFailure = checks(required('passed'), audit('failed'));
const withMerges = { pull: { mergesByRebase: true }, branch: { hasMerges: true } };

test.for([
  ['green CI', {}, 'merge'],
  ['merging switched off', { merge: false }, 'wait: in-review'],
  ['a new blocker', { ticket: { blockers: ['9'] } }, 'wait: the tickets that block it: 9'],
  ['a draft', { pull: { isDraft: true } }, 'wait: the pull request to be marked as ready'],
  ['a merge by a user', { pull: { state: 'merged' }, ticket: { isActive: false } }, 'finish'],
  ['a closed pull request', { pull: { state: 'closed' } }, 'wait: declined'],
  [
    'a closed pull request during a round',
    { pull: { state: 'closed' }, state: { round: {} } },
    'cancel-round',
  ],
  [
    'a pull request that a stranger reopened',
    { pull: { reopenedBy: 'stranger' } },
    'wait: declined',
  ],
  ['a ticket that a stranger reopened', { ticket: { reopenedBy: 'stranger' } }, 'stop'],
  [
    "a stranger's label on a reopened ticket",
    { ticket: { labelledBy: 'stranger', reopenedBy: 'owner' } },
    'stop',
  ],
  ['a ticket that an authorised user reopened', { ticket: { reopenedBy: 'Second' } }, 'merge'],

  ['CI that has not reported', checks(), 'wait: a passing CI check or an approving review'],
  [
    'skipped CI',
    checks(check('skipped')),
    'wait: a passing CI check or an approving review, because CI was skipped',
  ],
  ['an approval without CI', { pull: { checks: [], comments: [approved] } }, 'merge'],
  [
    'an approval with skipped CI',
    { pull: { checks: [check('skipped')], comments: [approved] } },
    'merge',
  ],
  [
    'one pending check',
    { pull: { checks: [check('passed'), check('pending', 'b')], comments: [approved] } },
    'wait: CI to pass: b',
  ],
  ['a cancelled check', checks(check('passed'), check('cancelled', 'b')), 'wait: CI to run again'],
  [
    'a failure among cancelled checks',
    checks(check('cancelled', 'a'), check('failed', 'b')),
    'round: failed CI: b',
  ],
  [
    'a failure that the agent has seen',
    { ...checks(check('failed')), handled: { failedHead: HEAD } },
    'wait: CI to pass: ci failed',
  ],
  [
    'a further failure on the same commit',
    {
      ...checks(check('failed'), check('failed', 'b')),
      handled: { failedHead: HEAD, failedChecks: ['ci'] },
    },
    'round: failed CI: b',
  ],
  [
    'CI that is late',
    { pull: { checks: [], comments: [approved] }, state: expectsCi(99) },
    'wait: CI to report',
  ],
  [
    'one check that is late',
    { ...checks(check('passed', 'b')), state: expectsCi(9) },
    'wait: CI to report',
  ],
  [
    'one check that no longer runs',
    { ...checks(check('passed', 'b')), state: expectsCi(10) },
    'merge',
  ],

  [
    'a conflict that git does not find',
    { pull: { hasConflict: true }, branch: { mergesCleanly: true } },
    'merge',
  ],
  ['an undecided conflict', { pull: { hasConflict: null } }, 'merge'],
  ['a new conflict', { pull: { hasConflict: true } }, 'round: a conflict with main'],
  [
    'a conflict that stayed',
    { pull: { hasConflict: true }, handled: { conflictHead: HEAD } },
    'wait: a conflict',
  ],
  ['an earlier commit on the forge', { pull: { head: OLD } }, 'wait: the forge to show'],
  [
    "a user's commit",
    { pull: { head: 'theirs' }, branch: { head: 'theirs' } },
    'round: a push by someone else',
  ],
  [
    "a user's commit that the forge does not show yet",
    { branch: { head: 'theirs' } },
    'round: a push by someone else',
  ],
  ['a base that has moved', { branch: { isBehind: true } }, 'round: an update from main'],
  [
    'a new base that has moved',
    { pull: { base: 'release' }, branch: { isBehind: true } },
    'round: an update from release',
  ],
  [
    'a base that has moved, with a ticket ahead',
    { branch: { isBehind: true }, ahead: '7' },
    'wait: its turn, because tickets merge one at a time',
  ],
  [
    'an update that changed nothing',
    { branch: { isBehind: true }, handled: { update: `${HEAD} ${HEAD} base` } },
    'wait: an update from main, which did not succeed',
  ],
  [
    'a verdict of an earlier release',
    { state: { verdict: { ...verdict, bases: undefined } } },
    'round: an update from main',
  ],
  [
    'a new base during an update',
    { pull: { base: 'release' }, state: { round: { isUpdate: true, base: 'main' } } },
    'cancel-round',
  ],
  ['a deleted base', { branch: { baseHead: null } }, 'wait: its base main, which no longer exists'],
  [
    'a rewritten base',
    { ...comments(approved), branch: { carriedFrom: ['main'] } },
    'wait: a rebase',
  ],
  [
    'commits of an earlier base',
    { pull: { base: 'release', comments: [approved] }, branch: { carriedFrom: ['main'] } },
    'wait: a new approving review',
  ],
  [
    'commits of an earlier base that were approved since',
    {
      pull: { base: 'release', comments: [approved] },
      branch: { carriedFrom: ['main'] },
      state: { seen: { ...seen, base: 'release' } },
    },
    'merge',
  ],

  ['a request for changes that was withdrawn', comments(objected('Owner'), approved), 'merge'],
  [
    "another user's request for changes",
    comments(objected('second'), approved),
    'wait: the approval of everyone',
  ],
  [
    "another writer's request for changes",
    comments(objected('writer', { isFromWriter: true })),
    'wait: the approval of everyone',
  ],
  [
    "a stranger's request for changes",
    comments(objected('stranger', { isFromWriter: false })),
    'merge',
  ],
  [
    "a stranger's approval",
    { merge: 'approved', ...comments({ ...approved, authors: ['stranger'] }) },
    'wait: an approving review',
  ],
  [
    'an approval of an earlier push',
    { merge: 'approved', ...comments({ ...approved, commit: OLD }) },
    'wait: an approving review of the latest commit',
  ],
  [
    'an approval before an update from the base',
    {
      merge: 'approved',
      ...comments({ ...approved, commit: OLD }),
      branch: { stillApproved: [OLD] },
    },
    'merge',
  ],
  [
    'an approval that an earlier release had used up',
    {
      merge: 'approved',
      ...comments({ ...approved, commit: undefined }),
      handled: { remarks: ['5'] },
    },
    'wait: an approving review of the latest commit',
  ],
  [
    'an approval without a commit, seen together with a push',
    {
      merge: 'approved',
      ...comments({ ...approved, commit: undefined }),
      state: { seen: { ...seen, head: OLD } },
    },
    'wait: an approving review of the latest commit',
  ],
  [
    'commits that someone else pushed',
    { state: { verdict: { ...verdict, hasPushes: true } } },
    'wait: an approving review',
  ],
  [
    'foreign commits, approved but not checked against the base',
    {
      ...comments(approved),
      state: { verdict: { ...verdict, hasPushes: true, isUnchecked: true } },
    },
    'round: an update from main',
  ],
  [
    'an answer without a change',
    { state: { verdict: { ...verdict, state: 'needs-input' } } },
    'wait: an approving review',
  ],
  [
    'an approved answer without a change',
    { ...comments(approved), state: { reply: { text: 'No need.', askedAt: 9 } } },
    'merge',
  ],
  [
    'a question after an approval',
    { ...comments(approved), state: { reply: { text: 'Which?', askedAt: 9 } } },
    'wait: needs-input',
  ],
  [
    'an approval after a question',
    { ...comments(approved), state: { reply: { text: 'Which?', askedAt: 1 } } },
    'merge',
  ],
  [
    'an answer after users have emptied the branch',
    {
      ...comments(approved),
      state: { verdict: { ...verdict, state: 'needs-input', commit: null, branchHead: HEAD } },
    },
    'wait: needs-input',
  ],
  [
    'failed CI after users have emptied the branch',
    {
      ...checks(check('failed')),
      state: { verdict: { ...verdict, state: 'needs-input', commit: null, branchHead: HEAD } },
    },
    'wait: needs-input',
  ],
  ['a held follow-up', { state: held, ...comments(approved) }, 'wait: held'],

  ['an optional check that is running', checks(required('passed'), audit('pending')), 'merge'],
  ['an optional failure', optionalFailure, 'round: failed CI: audit'],
  [
    'an optional failure that an earlier commit had',
    { ...optionalFailure, handled: { optionalChecks: ['audit'] } },
    'merge',
  ],
  [
    'an optional failure without rounds left',
    { ...optionalFailure, state: { feedbackRounds: 2 } },
    'merge',
  ],
  [
    'an optional failure that the base has fixed',
    checks(required('passed'), audit('failed', 'fixed')),
    'merge',
  ],
  [
    'a required check that has not reported',
    { pull: { missingChecks: ['e2e'] }, state: expectsCi(60) },
    'wait: required CI to report',
  ],
  [
    'a required failure that the base has',
    checks(required('failed', 'failed')),
    'wait: required CI that also fails on main',
  ],
  ['a failure that the base has', checks(check('passed'), audit('failed', 'failed')), 'merge'],
  [
    'a running job that fails on the base',
    checks(check('passed'), audit('pending', 'failed')),
    'merge',
  ],
  [
    'no CI but a failure that the base has',
    checks(audit('failed', 'failed')),
    'wait: a passing CI check',
  ],
  [
    'a failure of a job that runs on the base',
    checks(audit('failed', 'pending')),
    'wait: CI on main',
  ],
  [
    'a job that never ends on the base',
    { ...checks(audit('failed', 'pending')), state: { seen: { ...seen, awaitsBaseSince: 0 } } },
    'round: failed CI',
  ],
  [
    'a failure that the base has fixed',
    { ...checks(audit('failed', 'fixed')), ...behind, state: { feedbackRounds: 2 } },
    'round: an update from main, which has fixed audit',
  ],
  ['a failure that outlasts the fix', checks(audit('failed', 'fixed')), 'round: failed CI'],
  ['merge commits where the forge rebases', withMerges, 'round: an update'],
  [
    'merge commits where users merge by rebasing',
    { ...withMerges, merge: false },
    'round: a rebase onto main',
  ],
  [
    'a repair that a rebase would drop',
    {
      ...withMerges,
      branch: { hasMerges: true, hasEditedMerge: true },
      handled: { update: `${HEAD} ${HEAD} base` },
    },
    'wait: a rebase, because the forge would drop',
  ],
  [
    'merge commits that could not be removed',
    { ...withMerges, handled: { update: `${HEAD} ${HEAD} base` } },
    'merge',
  ],
  [
    "a conflict of users' commits where the forge rebases",
    {
      pull: { mergesByRebase: true, hasConflict: true },
      branch: { mergesCleanly: false },
      state: { verdict: { ...verdict, hasPushes: true } },
    },
    'wait: a rebase',
  ],
  [
    'a merge queue and a newer base',
    { pull: { mergeQueue: 'required' }, ...behind, ahead: '9', enqueue: () => null },
    'merge',
  ],
  [
    'a merge queue that the client cannot use',
    { pull: { mergeQueue: 'required' }, ...behind },
    'round: an update',
  ],
  ['a required merge queue', { pull: { mergeQueue: 'required' } }, 'merge'],
  [
    "a pull request in the forge's queue",
    { pull: { mergeQueue: 'queued' }, state: { enqueuedHead: HEAD } },
    "wait: the forge's",
  ],
  [
    "a pull request that was removed from the forge's queue",
    { pull: { mergeQueue: 'required' }, state: { enqueuedHead: HEAD } },
    'wait: a person',
  ],
  [
    "an objection to a pull request in the forge's queue",
    {
      pull: { mergeQueue: 'queued', comments: [objected('owner')] },
      state: { enqueuedHead: HEAD },
    },
    'dequeue',
  ],
  [
    'a comment on a pull request that a user queued',
    { pull: { mergeQueue: 'queued', comments: [inThread('1', 't')] } },
    "wait: the forge's",
  ],

  [
    'thanks and an approval',
    { merge: 'approved', ...comments(userComment('1', 'Thanks, looks good!'), approved) },
    'merge',
  ],
  [
    'a plain comment, if all are sent',
    { comments: 'all', ...comments(userComment('1', 'Wait')) },
    'round: a comment by Owner',
  ],
  [
    'a plain comment after a question',
    { ...comments(userComment('1', 'B')), state: { shown: 'needs-input-1' } },
    'round: a comment',
  ],
  [
    'a comment on the ticket',
    { ticket: { comments: [userComment('1', 'Wait')] } },
    'round: a comment',
  ],
  ['a mention', comments(userComment('1', 'Wait, @Bot')), 'round: a comment'],
  ['a mention in an approval', comments({ ...approved, text: 'Thanks @bot' }), 'merge'],
  ['a line comment', comments(inThread('1', 't')), 'round: a line comment'],
  ['an edit of the ticket', { ticket: { text: 'Now' } }, 'round: an edit of the ticket'],
  [
    'an unread comment after the last round',
    { ...comments(userComment('1', '@bot wait')), state: { feedbackRounds: 2 } },
    'wait: paused',
  ],
  [
    'a comment that a stranger edited',
    comments({ ...edited, authors: ['owner', 'stranger'] }),
    'post: the comment of `owner`',
  ],
  ['chat that a stranger edited', comments({ ...edited, text: 'Thanks' }), 'merge'],
  [
    'an edited comment that was reported',
    { ...comments(edited), handled: { remarks: ['1/withheld'] } },
    'wait: a new comment',
  ],
  [
    'an approval after an edited comment was reported',
    { ...comments(edited, approved), handled: { remarks: ['1/withheld'] } },
    'merge',
  ],
  [
    'an edit of a comment that the agent has',
    { ...comments(edited), handled: { remarks: ['1'] } },
    'merge',
  ],
  [
    'an edited request for changes',
    { ...comments({ ...edited, review: 'changes-requested' }), handled: { remarks: ['1'] } },
    'wait: the approval of everyone',
  ],
  ["a stranger's edited comment", comments({ ...edited, authors: ['stranger', ''] }), 'merge'],
  [
    'a description that a stranger edited',
    { ticket: { text: 'Other', authors: ['owner', ''] } },
    'post: the current title',
  ],
  [
    'an unchanged description that a stranger could edit',
    { ticket: { authors: ['owner', 'stranger'] } },
    'merge',
  ],
  [
    'a comment that is too long',
    comments(userComment('1', `@bot ${'x'.repeat(8000)}`)),
    'post: a message of `Owner` was not given',
  ],

  [
    'an approval that names no change',
    { state: held, ...comments(userComment('1', '/skein approve')) },
    'post: an approval has to name',
  ],
  [
    'an approval of another change',
    { state: held, ...comments(userComment('1', '/skein approve ccccccc')) },
    'post: an approval has to',
  ],
  [
    'an approval when nothing is held',
    comments(userComment('1', '/skein approve bbbbbbb')),
    'post: no change is held',
  ],
  [
    'a rejection',
    { state: held, ...comments(userComment('1', '/skein reject')) },
    'round: a rejection by Owner',
  ],
  [
    'a rejection after a failure',
    {
      state: { ...held, failure: 'the disk is full' },
      ...comments(userComment('1', '/skein reject')),
    },
    'post: this command has no effect now, because the ticket has failed',
  ],
  [
    'an approval while the pull request is closed',
    {
      state: held,
      pull: { state: 'closed', comments: [userComment('1', '/skein approve bbbbbbb')] },
    },
    'post: this command has no effect now, because the pull request is closed',
  ],
  [
    'a command during a round',
    { state: { round: {} }, ...comments(userComment('1', '/skein status')) },
    'post: the status is',
  ],
  [
    'a mistyped command',
    comments(userComment('1', '/skein retyr')),
    'post: `retyr` is not a command',
  ],
  [
    "a stranger's command",
    comments(userComment('1', '/skein retry', { authors: ['stranger'] })),
    'post: commands of `stranger` are ignored',
  ],
])("chooses a ticket's next action given %s", async ([, changes, expected]) => {
  expect(summary(await decide(changes)).slice(0, expected.length)).toBe(expected);
});

test('user comments that do not fit into one message to the agent follow in the next, in order', async () => {
  const ticket = {
    comments: [
      userComment('1', 'a'.repeat(5000)),
      userComment('2', 'b'.repeat(5000)),
      userComment('3', 'c'),
    ],
  };
  expect((await decide({ ticket })).handles.remarks).toEqual(['1']);
  expect((await decide({ ticket, handled: { remarks: ['1'] } })).handles.remarks).toEqual([
    '2',
    '3',
  ]);
});

test('`/skein approve` with the commit id of a change held for review approves that change', async () => {
  const action = await decide({
    state: held,
    ticket: { comments: [userComment('1', '`/skein approve BBBBBBB`')] },
  });
  expect(action.approve).toEqual({ by: 'Owner', change: HELD });
});

test('each command of a comment is answered, and only the remaining text goes to the agent', async () => {
  const changes = comments(userComment('1', '/skein budget 10\n/skein status\n/skein use a map'));
  const budget = await decide(changes);
  const status = await decide({ ...changes, handled: budget.handles });
  const round = await decide({
    ...changes,
    handled: { noted: [...budget.handles.noted, ...status.handles.noted] },
  });
  expect(budget.changes).toEqual({ budgetUsd: 10 });
  expect(summary(status)).toMatch(/^post: the status is/);
  expect(round.reply.text).toBe('Comment by Owner:\nuse a map');
});

test('`/skein budget` restarts a ticket that ran out of budget only if the new amount exceeds what it has spent', async () => {
  const state = { verdict: { ...verdict, state: 'not-done', isOverBudget: true, costUsd: 5 } };
  const after = async (text) =>
    (await decide({ state, ...comments(userComment('1', text)) })).changes;
  expect(await after('/skein budget 4')).toEqual({ budgetUsd: 4 });
  const round = await decide({ state: { ...state, ...(await after('/skein budget 8')) } });
  expect(summary(round)).toBe('round: /skein retry');
});

test('`/skein retry` merges an approved pull request without CI results only after CI has had ten minutes to start', async () => {
  const afterRetry = async (minutes) => {
    const pull = { checks: [], comments: [approved, userComment('6', '/skein retry')] };
    const { changes, handles } = await decide({ pull, state: expectsCi(minutes) });
    return (await decide({ pull, state: { ...expectsCi(minutes), ...changes }, handled: handles }))
      .is;
  };
  expect(await afterRetry(1)).toBe('wait');
  expect(await afterRetry(10)).toBe('merge');
});

test("the ticket's status asks the user to rebase if Skein does not resolve the merge conflict itself", async () => {
  const { status } = await decide({
    pull: { hasConflict: true },
    branch: { carriedFrom: ['main'] },
  });
  expect(status.remedy).toContain('Rebase it');
});

test("a pull request's branch is updated from its base again if a user resets it to before the last update", async () => {
  const { handles } = await decide({ branch: { isBehind: true } });
  const updated = withVerdict(
    { ...NEW_TICKET, verdict },
    { handles, isUpdate: true },
    { ...verdict, commit: OLD },
  );
  expect(summary(await decide({ branch: { isBehind: true }, handled: updated.handled }))).toMatch(
    /^round: an update/,
  );
});

const THREADS = [
  inThread('1', 'first', 'Rename it', { hunk: '@@ -1 +1 @@\n+let x' }),
  inThread('2', 'second', 'A secret', { authors: ['stranger'] }),
  inThread('3', 'second', 'Why'),
];

/**
 * What is posted after rounds with these results, of which the first was for `THREADS`: pairs of a
 * thread and a text.
 */
async function answers(results, later = []) {
  const { handles, listeners } = await decide(comments(...THREADS));
  let state = withHandled(
    { ...NEW_TICKET, task: description, verdict, place: { place: 'pull', thread: 'second' } },
    { description },
  );
  for (const [i, result] of results.entries()) {
    state = withVerdict(
      state,
      i === 0 ? { message: 'm', handles, listeners, askedAt: 3 } : { message: 'n', handles: {} },
      {
        ...verdict,
        ...result,
      },
    );
  }
  const head = state.verdict.commit;
  const { posts = [] } = await decide({ state, pull: { head, comments: [...THREADS, ...later] } });
  return posts.map(({ thread, markdown }) => [
    thread,
    markdown.replaceAll(/\*\*Skein:\*\* |\n```(?:text\n)?/g, ''),
  ]);
}

test("the agent gets each review thread with a number and its diff hunk, but without unauthorised users' comments", async () => {
  const { text } = (await decide(comments(...THREADS))).reply;
  expect(text).toMatch(
    /^\[1\] Comment by Owner on "a.ts", line 3:\nRename it\n[^]*\+let x[^]*\[2\] Comment by Owner[^]*left out/,
  );
  expect(text).not.toContain('secret');
});

test("each review thread gets as its reply the part of the agent's answer that has the thread's number", async () => {
  expect(
    await answers([{ commit: OLD, message: 'Done.\n[2] It is faster.\n- **[1]** Renamed.' }]),
  ).toEqual([
    ['first', `changed in ${OLD}.\nRenamed.`],
    ['second', `changed in ${OLD}.\nIt is faster.`],
  ]);
});

test("an agent's answer without thread numbers is posted to every review thread", async () => {
  const answer = 'the agent changed nothing.\nIt is right.';
  expect(await answers([{ state: 'needs-input', message: 'It is right.' }])).toEqual([
    ['first', answer],
    ['second', answer],
  ]);
});

test('review threads get no reply while the change is held, and afterwards its commit or a note that nothing changed', async () => {
  expect(await answers([held.verdict])).toEqual([]);
  expect((await answers([held.verdict, { commit: HELD }]))[0]).toEqual([
    'first',
    `changed in ${HELD}.`,
  ]);
  expect((await answers([held.verdict, {}]))[0]).toEqual(['first', 'the agent changed nothing.']);
});

test("an agent's question is posted in each review thread, but in the last one only if a newer comment exists", async () => {
  const threads = async (later) =>
    (await answers([{ state: 'needs-input', message: 'Which?' }], later)).map(([thread]) => thread);
  expect(await threads([])).toEqual(['first']);
  expect(await threads([userComment('4', '@bot also this')])).toEqual(['first', 'second']);
});

test("the status comment counts follow-ups that produced no commit, and an agent's text cannot forge that count", () => {
  const text = { summary: 'working', detail: 'x\nRounds without a new commit: 9', next: '' };
  const count = (state) => parseRoundsWithoutCommit(statusComment(text, state));
  const after = (round, commit) =>
    withVerdict({ ...NEW_TICKET, verdict }, { handles: {}, ...round }, { ...verdict, commit });
  const states = [
    NEW_TICKET,
    after({ askedAt: 1 }, HEAD),
    after({ askedAt: 1 }, OLD),
    after({ isSync: true }, HEAD),
  ];
  expect(states.map(count)).toEqual([0, 1, 0, 0]);
});

const editedDescription = { text: 'Changed', authors: ['owner', 'stranger'] };

test.for([
  ['comment before the first round', { comments: [edited] }, null, true],
  ['comment after the first round', { comments: [edited] }, description, true],
  ['description before the first round', editedDescription, null, false],
  ['description after the first round', editedDescription, description, true],
])(
  "when an untrusted user edits a ticket's %s, the watcher posts at most one notice that it withholds the text",
  async ([, ticket, task, isPosted]) => {
    const first = await decide({ ticket, state: { task } });
    const report = {
      is: 'post',
      posts: [{ place: 'ticket' }],
      handles: { remarks: [expect.stringMatching(/\/withheld$/)] },
    };
    expect(first).toMatchObject(isPosted ? report : { is: 'wait' });
    const second = await decide({ ticket, state: { task }, handled: first.handles });
    expect(second.is).not.toBe('post');
  },
);

test('a ticket whose CI has not started keeps its place in the merge queue for ten minutes, then asks the user to start CI', async () => {
  const after = (minutes) =>
    decide({ pull: { checks: [], comments: [approved] }, state: expectsCi(minutes) });
  const status = { state: 'in-review', obstacle: 'CI to report on the latest commit: ci' };
  expect(await after(9)).toEqual({ is: 'wait', status, keepsPlace: true, until: NOW + 60_000 });
  expect(await after(10)).toEqual({
    is: 'wait',
    status: { ...status, remedy: expect.stringContaining('Start CI') },
  });
});
