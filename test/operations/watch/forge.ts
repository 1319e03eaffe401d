/**
 * A forge and its tickets in memory. It enforces none of its required checks, so only Skein's own
 * rules prevent a bad merge. Its pull requests may lag behind their branches.
 */
import { withBaseResults } from '../../../src/features/runs/forges/base-checks.ts';
import { markRequired } from '../../../src/features/runs/forges/checks.ts';
import { ticketBranch } from '../../../src/operations/watch/observation.ts';
import { Commits } from './commits.ts';

export const NAMED = ['ann', 'bob'];
export const WRITER = 'writer';
export const STRANGER = 'stranger';
export const ACCOUNT = 'skein-bot';

export class ModelForge {
  commits = new Commits();
  tickets = [];
  pulls = [];
  /** By commit, the state of each CI job that has reported. */
  ci = new Map();
  /** The same for the runs on a base. */
  baseCi = new Map();
  baseCiVersion = 0;
  mergesByRebase = false;
  isLagging = false;
  /** How many of the next merges are refused. */
  refusals = 0;
  #settings;
  #observer;

  /** `observer` is told of everything that Skein reads and does. */
  constructor(settings, observer) {
    [this.#settings, this.#observer] = [settings, observer];
    const root = this.commits.create('ann', [], {});
    this.commits.branches
      .set('release', root)
      .set('main', this.commits.change('ann', root, 'readme'));
    for (let n = 1; n <= settings.tickets; n++) {
      const [id, lists] = [String(n), { comments: [], posts: new Map() }];
      const activity = { isOpen: true, hasLabel: true, labelledBy: 'ann', reopenedBy: undefined };
      this.tickets.push({
        id,
        branch: ticketBranch(id),
        text: 'Do it.',
        version: 0,
        pull: null,
        ...activity,
        ...lists,
      });
    }
  }

  head({ branch }) {
    return this.commits.branches.get(branch);
  }

  baseHead({ base }) {
    return this.commits.branches.get(base);
  }

  checks(commit) {
    if (!this.ci.has(commit)) this.ci.set(commit, new Map());
    return this.ci.get(commit);
  }

  push({ branch, pull }, commit) {
    this.commits.branches.set(branch, commit);
    if (pull === null || pull.state === 'merged') return;
    Object.assign(pull, {
      isQueued: false,
      version: pull.version + 1,
      ...(!this.isLagging && { shownHead: commit }),
    });
  }

  pushAsSkein(ticket, commit) {
    this.#observer.onPush(ticket, commit);
    this.push(ticket, commit);
  }

  reportOnBase(pull, job, state) {
    const commit = this.baseHead(pull);
    this.baseCi.set(commit, new Map(this.baseCi.get(commit)).set(job, state));
    this.baseCiVersion++;
  }

  /** Whether the job's newest result on the last ten commits of the base is a failure. */
  failsOnBase(pull, job) {
    const states = [];
    for (
      let commit = this.baseHead(pull);
      commit !== undefined && states.length < 10;
      commit = commit.parents[0]
    ) {
      states.push(this.baseCi.get(commit)?.get(job));
    }
    return states.find((state) => state === 'failed' || state === 'passed') === 'failed';
  }

  catchUp() {
    this.isLagging = false;
    for (const pull of this.pulls) if (pull.state === 'open') pull.shownHead = this.head(pull);
  }

  merge(pull) {
    this.commits.branches.set(
      pull.base,
      this.commits.merge('forge', this.baseHead(pull), this.head(pull)),
    );
    Object.assign(pull, { state: 'merged', isQueued: false });
    // A forge closes the ticket only for a merge into the default branch.
    if (pull.base === 'main') pull.ticket.isOpen = false;
  }

  /**
   * Null unless the ticket is active. A closed pull request has no version, as in `Forge.versions`.
   */
  version({ isOpen, hasLabel, version, pull }) {
    if (!isOpen || !hasLabel) return null;
    if (pull?.state !== 'open') return String(version);
    const hasPassed = [...this.checks(pull.shownHead).values()].every(
      (state) => state === 'passed',
    );
    const base = hasPassed ? null : [this.baseCiVersion, this.baseHead(pull).id];
    return JSON.stringify([version, pull.version, this.#view(pull), base]);
  }

  tracker = {
    read: async (id) => {
      const ticket = this.tickets[id - 1];
      const { text, isOpen, hasLabel, labelledBy, reopenedBy, comments } = ticket;
      this.#observer.onReadTicket(ticket);
      const fixed = {
        title: `Ticket ${id}`,
        url: '',
        authors: ['ann'],
        blockers: [],
        reference: `Closes #${id}`,
      };
      return {
        id,
        text,
        isActive: isOpen && hasLabel,
        labelledBy,
        reopenedBy,
        comments: comments.map(visible),
        ...fixed,
      };
    },
    comment: async (id, key, markdown) =>
      this.#post(this.tickets[id - 1], this.tickets[id - 1], { key, markdown }),
    complete: async (id) => void (this.tickets[id - 1].isOpen = false),
  };

  client = {
    account: async () => ACCOUNT,
    log: async (head, name) => `error: ${name} on ${head}`,
    read: async (number) => {
      const pull = this.pulls[number - 1];
      this.#observer.onReadPull(pull);
      const view = this.#view(pull);
      const checks = await withBaseResults(view.checks, {
        head: this.baseHead(pull).id,
        forkPoint: this.commits.mergeBase(pull.shownHead, this.baseHead(pull)).id,
        checks: async (id) => toChecks(this.baseCi.get(this.commits.get(id)) ?? []),
        parent: async (id) => this.commits.get(id).parents[0]?.id ?? null,
      });
      return { ...view, checks, comments: pull.comments.map(visible) };
    },
    publish: async ({ branch, base, keepsBase, head }) => {
      const ticket = this.tickets.find((one) => one.branch === branch);
      const { pull } = ticket;
      if (pull?.state === 'open' && keepsBase !== true) pull.base = base;
      if (pull === null || (pull.state !== 'open' && pull.shownHead.id !== head)) {
        const start = {
          state: 'open',
          version: 0,
          isDraft: false,
          isQueued: false,
          comments: [],
          posts: new Map(),
        };
        const number = this.pulls.length + 1;
        this.pulls.push(
          (ticket.pull = {
            number,
            ticket,
            branch,
            base,
            chosenBase: base,
            shownHead: this.head(ticket),
            ...start,
          }),
        );
      }
      return { number: ticket.pull.number, url: `pull/${ticket.pull.number}` };
    },
    comment: async (number, key, markdown, thread) =>
      this.#post(this.pulls[number - 1].ticket, this.pulls[number - 1], { key, markdown, thread }),
    merge: async (number, head) => {
      if (this.#settings.hasQueue) return 'use the merge queue';
      return this.#accept(this.pulls[number - 1], head, (pull) => this.merge(pull));
    },
    enqueue: async (number, head) =>
      this.#accept(this.pulls[number - 1], head, (pull) => (pull.isQueued = true)),
    dequeue: async (number) => void (this.pulls[number - 1].isQueued = false),
  };

  #accept(pull, head, effect) {
    if (pull.state !== 'open' || this.head(pull).id !== head) return 'the pull request has changed';
    this.#observer.onMerge(pull);
    if (this.refusals > 0) return (this.refusals--, 'please try again later');
    effect(pull);
    pull.version++;
    return null;
  }

  #post(ticket, owner, post) {
    this.#observer.onPost(ticket, post, owner.posts.get(post.key));
    owner.posts.set(post.key, { ...post, thread: (owner.posts.get(post.key) ?? post).thread });
  }

  #view(pull) {
    const { number, state, base, isDraft, reopenedBy, shownHead, isQueued } = pull;
    const requirements = this.#settings.required.map((name) => ({
      name,
      matches: (check) => check.name === name,
    }));
    const isCurrent = shownHead === this.head(pull);
    return {
      number,
      url: `pull/${number}`,
      state,
      head: shownHead.id,
      base,
      isDraft,
      reopenedBy,
      ...(this.#settings.hasQueue && { mergeQueue: isQueued ? 'queued' : 'required' }),
      hasConflict: isCurrent ? this.commits.hasConflict(shownHead, this.baseHead(pull)) : null,
      mergesByRebase: this.mergesByRebase,
      ...markRequired(toChecks(this.checks(shownHead)), requirements),
    };
  }
}

function toChecks(states) {
  return [...states].map(([name, state]) => ({ name, state, summary: '', url: '' }));
}

/** A comment's `facts` are what only the test knows. */
function visible({ facts: _facts, ...comment }) {
  return comment;
}
