/**
 * What people, CI and the forge do to a ticket: at random, or to give Skein what its status comment
 * asks for.
 */
import { ACCOUNT, NAMED, STRANGER, WRITER } from './forge.ts';

const COMMANDS = [
  'retry',
  'retry',
  'status',
  'help',
  'approve',
  'reject',
  'budget 9',
  'budget',
  'retyr',
];
const PAUSES_MS = [10_000, 60_000, 11 * 60_000, 61 * 60_000, 25 * 3_600_000];

const isOpen = ({ pull }) => pull?.state === 'open';
const hasPull = ({ pull }) => pull !== null;
const always = () => true;

/** By name: an action's weight, when it is possible, and what it does. */
export const ACTIONS = {
  push: [
    2,
    isOpen,
    (w, t) => push(w, t, w.commits.change('bob', w.forge.head(t), w.one('shared', t.id))),
  ],
  'force push': [
    1,
    isOpen,
    (w, t) =>
      push(w, t, w.commits.change('bob', w.forge.head(t).parents[0] ?? w.forge.head(t), t.id)),
  ],
  rewind: [
    1,
    (t, w) => isOpen(t) && w.forge.head(t).index > 1,
    (w, t) => push(w, t, w.forge.head(t).parents[0]),
  ],
  'update the branch': [
    1,
    isOpen,
    (w, t) => push(w, t, w.commits.merge('bob', w.forge.head(t), w.forge.baseHead(t.pull))),
  ],
  retarget: [1.5, isOpen, (w, t) => retarget(w, t, t.pull.base === 'main' ? 'release' : 'main')],
  'move the base': [3, always, moveBase],
  'rewrite the base': [1, always, rewriteBase],
  'close the ticket': [1, (t) => t.isOpen, (w, t) => change(t, { isOpen: false })],
  'reopen the ticket': [
    8,
    (t) => !t.isOpen,
    (w, t) => change(t, { isOpen: true, reopenedBy: w.one('ann', STRANGER) }),
  ],
  relabel: [0.7, always, (w, t) => label(t, w.one('bob', 'bob', WRITER))],
  unlabel: [0.3, (t) => t.hasLabel, (w, t) => change(t, { hasLabel: false })],
  'edit the ticket': [0.5, always, (w, t) => change(t, { text: `Do it as in edit ${t.version}.` })],
  'close the pull request': [
    1,
    isOpen,
    (w, t) => change(t.pull, { state: 'closed', isQueued: false }),
  ],
  'reopen the pull request': [
    8,
    (t) => t.pull?.state === 'closed',
    (w, t) => reopenPull(w, t, w.one('ann', STRANGER)),
  ],
  draft: [0.7, isOpen, (w, t) => change(t.pull, { isDraft: !t.pull.isDraft, isQueued: false })],
  approve: [7, isOpen, (w, t) => review(w, t, w.one(...NAMED), 'approved')],
  'approve as someone else': [
    1,
    isOpen,
    (w, t) => review(w, t, w.one(WRITER, STRANGER), 'approved'),
  ],
  'request changes': [1.5, isOpen, (w, t) => review(w, t, w.one(...NAMED), 'changes-requested')],
  'request changes as someone else': [
    1,
    isOpen,
    (w, t) => review(w, t, w.one(WRITER, STRANGER), 'changes-requested'),
  ],
  dismiss: [
    1,
    (t) => hasPull(t) && decisions(t.pull).length > 0,
    (w, t) => dismiss(t, w.one(...decisions(t.pull))),
  ],
  chat: [3, hasPull, (w, t) => say(w, t.pull, 'chat', 'Thanks')],
  mention: [
    1,
    hasPull,
    (w, t) => say(w, t.pull, 'message', w.one(`@${ACCOUNT} rename it`, '/skein rename it')),
  ],
  'line comment': [
    2,
    hasPull,
    (w, t) => say(w, t.pull, 'message', 'Why', { path: 'a', line: 1, thread: w.one('t1', 't2') }),
  ],
  'comment on the ticket': [1, always, (w, t) => say(w, t, 'message', 'Also this')],
  command: [3, always, (w, t) => command(w, t, w.one(...COMMANDS))],
  'approve a held change': [
    5,
    (t) => heldChange(t) !== undefined,
    (w, t) => command(w, t, w.one(heldChange(t), 'reject')),
  ],
  'comment as a stranger': [
    1,
    always,
    (w, t) => say(w, t.pull ?? t, 'stranger', '/skein retry', { authors: [STRANGER] }),
  ],
  ...Object.fromEntries(
    Object.entries({ passed: 10, pending: 3, failed: 2, skipped: 2, cancelled: 1 }).map(
      ([state, weight]) => [
        `CI ${state}`,
        [
          weight,
          (t, w) => isOpen(t) && w.settings.jobs.length > 0,
          (w, t) => report(w, t, w.one(...w.settings.jobs), state),
        ],
      ],
    ),
  ),
  'CI on the base': [
    4,
    (t, w) => isOpen(t) && w.settings.jobs.length > 0,
    (w, t) =>
      w.forge.reportOnBase(
        t.pull,
        w.one(...w.settings.jobs),
        w.one('failed', 'failed', 'passed', 'pending'),
      ),
  ],
  'change the merge style': [1, always, (w) => (w.forge.mergesByRebase = !w.forge.mergesByRebase)],
  'forge lags': [1, always, (w) => (w.forge.isLagging = true)],
  'forge catches up': [6, (t, w) => w.forge.isLagging, (w) => w.forge.catchUp()],
  'forge refuses merges': [0.4, always, (w) => (w.forge.refusals = w.one(1, 4, 7))],
  'queue merges': [8, (t) => t.pull?.isQueued === true, runQueue],
  'queue ejects': [
    8,
    (t) => t.pull?.isQueued === true,
    (w, t) => change(t.pull, { isQueued: false }),
  ],
  'time passes': [2.5, (t, w) => !w.isInTurn, (w) => (w.now += w.one(...PAUSES_MS))],
  'follow the status': [8, always, followStatus],
};

/**
 * What a cooperative team does when the status comment says this. Nothing else tells it what Skein
 * waits for.
 */
const REMEDIES = [
  [/^ignored/, (w, t) => label(t, 'ann')],
  [/^the pull request was (closed|reopened)/, (w, t) => reopenPull(w, t, 'ann')],
  [/^the agent waits for a reply/, answer],
  [/^the change is held/, (w, t) => command(w, t, heldChange(t))],
  [/^the ticket has reached its cost limit/, (w, t) => command(w, t, 'budget 999')],
  [
    /^(the agent did not finish|paused after|failed)|removed from the forge's merge queue/,
    (w, t) => command(w, t, 'retry'),
  ],
  [/refuses to merge/, (w, t) => w.forge.refusals === 0 && command(w, t, 'retry')],
  [/marked as ready/, (w, t) => change(t.pull, { isDraft: false })],
  [
    /everyone who requested changes/,
    (w, t) => objectors(t.pull).forEach((by) => review(w, t, by, 'approved')),
  ],
  [/approving review/, (w, t) => review(w, t, 'ann', 'approved')],
  [
    /a rebase|a conflict to be resolved/,
    (w, t) => push(w, t, w.commits.change('bob', w.forge.baseHead(t.pull), t.id)),
  ],
];

/**
 * The CI that blocks a merge passes, the forge does its work, and people do what the status comment
 * asks for.
 */
export function cooperate(w, ticket) {
  const jobs = isOpen(ticket) ? w.checker.blockingJobs(ticket.pull) : [];
  // Other jobs stay red if they fail on the base, and otherwise stay as they are.
  const red = isOpen(ticket)
    ? w.settings.jobs.filter((job) => !jobs.includes(job) && w.forge.failsOnBase(ticket.pull, job))
    : [];
  for (const job of red) w.forge.checks(w.forge.head(ticket)).set(job, 'failed');
  // Skein writes no status on a ticket that only others have asked it to take.
  if (![ticket.labelledBy, ticket.reopenedBy ?? 'ann'].every((by) => NAMED.includes(by))) {
    label(ticket, 'ann');
  } else if (ticket.pull?.isQueued === true) {
    runQueue(w, ticket);
  } else if (jobs.some((job) => w.forge.checks(w.forge.head(ticket)).get(job) !== 'passed')) {
    for (const job of jobs) report(w, ticket, job, 'passed');
  } else {
    followStatus(w, ticket);
  }
}

export function statusOf({ posts }) {
  const { markdown = '' } = posts.get('status') ?? {};
  return markdown.replace('**Skein:** ', '').replaceAll('\\', '');
}

/** The people with write access whose latest review requests changes. */
export function objectors(pull) {
  return latestDecisions(pull).flatMap(({ authors: [by], review: kind }) =>
    kind === 'approved' || by === STRANGER ? [] : by,
  );
}

export function latestDecisions(pull) {
  return [...new Map(decisions(pull).map((one) => [one.authors[0], one])).values()];
}

function decisions({ comments }) {
  return comments.filter((one) => one.review === 'approved' || one.review === 'changes-requested');
}

function followStatus(w, ticket) {
  const [summary] = statusOf(ticket).split('\n');
  REMEDIES.find(([pattern]) => pattern.test(summary))?.[1](w, ticket);
}

/** The command by which Skein's requests say that the latest held change is approved. */
function heldChange(ticket) {
  return statusOf(ticket).startsWith('the change is held')
    ? ticket.latestApproveCommand
    : undefined;
}

function change(owner, changes) {
  Object.assign(owner, changes, { version: owner.version + 1 });
}

function label(ticket, by) {
  change(ticket, { hasLabel: true, labelledBy: by, reopenedBy: undefined });
}

function reopenPull(w, ticket, by) {
  change(ticket.pull, { state: 'open', reopenedBy: by, shownHead: w.forge.head(ticket) });
}

function push(w, ticket, commit) {
  w.forge.push(ticket, commit);
  w.checker.noteCause(ticket, 'push');
}

function retarget(w, ticket, base) {
  change(ticket.pull, { base, chosenBase: base, isQueued: false });
  w.checker.noteCause(ticket, 'base');
}

function moveBase(w) {
  const base = w.one('main', 'main', 'release');
  w.commits.branches.set(
    base,
    w.commits.change('ann', w.commits.branches.get(base), w.one('shared', 'other')),
  );
}

function rewriteBase(w) {
  const head = w.commits.branches.get('main');
  w.commits.branches.set(
    'main',
    w.commits.change('ann', head.parents[0], w.one('shared', 'rewritten')),
  );
  for (const commit of w.commits.between(head, head.parents[0])) {
    w.checker.removedFromMain.add(commit);
  }
}

function report(w, ticket, job, state) {
  w.forge.checks(w.forge.head(ticket)).set(job, state);
  change(ticket.pull, {});
}

function runQueue(w, { pull }) {
  if (w.commits.hasConflict(w.forge.head(pull), w.forge.baseHead(pull))) {
    change(pull, { isQueued: false });
  } else {
    w.forge.merge(pull);
  }
}

/**
 * `kind` is `message` for a comment that the agent must get. Each comment but a command ends with
 * its id.
 */
function say(w, owner, kind, text, more = {}) {
  const id = `c${++w.commentCount}`;
  const facts = { kind, ...more.facts };
  const authors = [w.one(...NAMED)];
  owner.comments.push({
    id,
    at: ++w.now,
    text: kind === 'command' ? text : `${text} <${id}>`,
    authors,
    ...more,
    facts,
  });
  change(owner, {});
}

function answer(w, ticket) {
  if (statusOf(ticket).includes('Pull request:')) say(w, ticket.pull, 'chat', 'Yes');
  else say(w, ticket, 'message', 'Yes');
}

function command(w, ticket, words) {
  say(w, w.one(ticket, ticket.pull ?? ticket), 'command', `/skein ${words}`);
}

function review(w, { pull }, by, kind) {
  const [head, base] = [pull.shownHead, w.forge.baseHead(pull)];
  const facts = { head, diff: w.commits.diff(head, base) };
  const details = kind === 'approved' ? { commit: head.id } : { isFromWriter: by !== STRANGER };
  const meaning = !NAMED.includes(by) ? 'stranger' : kind === 'approved' ? 'approval' : 'message';
  say(w, pull, meaning, 'Reviewed', { authors: [by], review: kind, ...details, facts });
}

/** The text of a dismissed review may reach the agent, but does not have to. */
function dismiss({ pull }, comment) {
  comment.review = 'commented';
  if (comment.facts.kind !== 'stranger') comment.facts.kind = 'optional';
  change(pull, {});
}
