/**
 * The invariants of `skein watch`. They judge what Skein does by the forge's true state and by its
 * own comments.
 */
import { commentKey } from '../../../src/operations/watch/ticket-text.ts';
import { contains } from './commits.ts';
import { NAMED } from './forge.ts';
import { latestDecisions, objectors, statusOf } from './people.ts';

const MESSAGE = /Comment by [^\n]*:\n[^\n]*<(c\d+)>/g;
/** After this time, a retry may give up on CI that has not started. */
const CI_START_MS = 5 * 60_000;
/** After this time, a person must have been asked to start it. */
const CI_REQUEST_MS = 15 * 60_000;

export class Checker {
  removedFromMain = new Set();
  #world;
  #records = new Map();

  constructor(world) {
    this.#world = world;
  }

  /** Records an event that justifies one round without a message. */
  noteCause(ticket, cause) {
    const record = this.#record(ticket);
    record.causes.push(cause);
    record.isMoved ||= cause === 'push' || cause === 'base';
    if (cause === 'retry') record.reported.clear();
  }

  blockingJobs(pull) {
    const { settings, forge } = this.#world;
    return settings.required.length > 0
      ? settings.required
      : settings.jobs.filter((job) => !forge.failsOnBase(pull, job));
  }

  #blockingStates(pull) {
    const { forge } = this.#world;
    return this.blockingJobs(pull).flatMap((job) => forge.checks(forge.head(pull)).get(job) ?? []);
  }

  onPush(ticket, commit) {
    const { forge, commits, seen } = this.#world;
    const replaced = commits.log(forge.head(ticket) ?? commit, commit);
    if (replaced.length > 0) seen.add('rebase');
    this.#require(
      replaced.every(({ author }) => author === 'skein'),
      "a person's commit was rewritten",
    );
  }

  onReadTicket(ticket) {
    this.#record(ticket).wasAllowed = isAllowed(ticket);
    this.#read(ticket, ticket);
  }

  onReadPull(pull) {
    // What the merge queue reads is not stored.
    if (this.#world.isMerging) return;
    const record = this.#record(pull.ticket);
    record.wasAllowed &&= isAllowed(pull);
    if (record.shownHead !== pull.shownHead) {
      Object.assign(record, {
        shownHead: pull.shownHead,
        shownAt: this.#world.now,
        reported: new Set(),
      });
      // A request about the merge concerns one commit.
      record.requests = new Set([...record.requests].filter((one) => !one.includes('in review')));
    }
    record.shownChecks = new Map(this.#world.forge.checks(pull.shownHead));
    record.redOnBase = this.#world.settings.jobs.filter((job) =>
      this.#world.forge.failsOnBase(pull, job),
    );
    const hasRun = [...record.shownChecks].some(
      ([job, state]) => state !== 'skipped' && !record.redOnBase.includes(job),
    );
    record.withCi[hasRun ? 'add' : 'delete'](pull.shownHead);
    this.#read(pull.ticket, pull);
  }

  /**
   * A plain comment on the pull request is a message only while a question is open, or if the
   * settings say so.
   */
  #read(ticket, { comments }) {
    if (this.#world.isMerging) return;
    const takesChat =
      this.#world.settings.comments === 'all' || this.#record(ticket).isAsking === true;
    for (const { facts } of comments) {
      if (facts.kind === 'chat' && facts.isRead !== true && takesChat) {
        Object.assign(facts, { kind: 'message', wasChat: true });
      }
      facts.isRead = true;
    }
  }

  onPost(ticket, { key, markdown, thread }, earlier) {
    const record = this.#record(ticket);
    // After a review, a ticket may need the same thing from a person again.
    if (key === 'status' && markdown.includes('in review')) {
      record.requests = new Set(
        [...record.requests].filter((one) => one.startsWith(markdown.split('\n')[0])),
      );
    }
    // A question stays open during a round that does not answer it.
    if (key === 'status' && !/in progress|a free agent/.test(markdown)) {
      record.isAsking = markdown.includes('waits for a reply');
    }
    if (key === 'status' && /stopped|ignored|closed|reopened|paused|failed/.test(markdown)) {
      record.mustContinue = false;
    }
    if (key === 'status') return;
    record.unansweredThreads.delete(key.startsWith('command') ? undefined : thread);
    ticket.latestApproveCommand =
      /`\/skein (approve \w{12})`/.exec(markdown)?.[1] ?? ticket.latestApproveCommand;
    if (earlier?.markdown === markdown) return;
    if (key.startsWith('command')) {
      if (/trying again|starts as soon|work is in progress|Work continues/.test(markdown)) {
        this.noteCause(ticket, 'retry');
        record.requests.clear();
        record.mustContinue =
          markdown.includes('Work continues') && statusOf(ticket).includes('its cost limit');
        if (this.#world.now - record.shownAt > CI_START_MS) record.withCi.clear();
      }
      return this.#require(
        earlier === undefined,
        `the answer to a command was replaced: ${markdown}`,
      );
    }
    if (key.startsWith('answer')) {
      const commit = /changed in (\w+)/.exec(markdown)?.[1];
      return this.#require(
        commit === undefined || commit !== record.commitBeforeMessage,
        'an answer claims a change falsely',
      );
    }
    this.#require(
      !record.mustContinue || !markdown.includes('reached its cost limit'),
      'a higher budget had no effect',
    );
    this.#require(!record.requests.has(markdown), `a request was posted twice: ${markdown}`);
    record.requests.add(markdown);
  }

  /** Skein asks the coding agent for a round. */
  onRequest(ticket, { forget, reply, update, rebase, approve, discard, text }) {
    const { forge } = this.#world;
    const record = this.#record(ticket);
    if (forget === true) return this.#restart(ticket);
    if ((reply ?? discard) !== undefined) {
      Object.assign(record, { isAsking: false, mustContinue: false });
    }
    // A round shows that the pull request was reopened, and an update that nothing else was
    // awaited.
    record.requests = new Set(
      [...record.requests].filter(
        (one) => update !== true && !one.includes('the pull request was'),
      ),
    );
    // A rejected change takes its answers with it.
    if (discard !== undefined) record.unansweredThreads.clear();
    this.#require(
      record.wasAllowed,
      'a round started although no named person made the ticket active',
    );
    for (const [, id] of `${text} ${reply?.text}`.matchAll(/<(c\d+)>/g)) {
      const { kind } = this.#comments(ticket).find((one) => one.id === id).facts;
      this.#require(
        kind === 'message' || kind === 'optional',
        `the agent got ${id}, which is of the kind ${kind}`,
      );
    }
    if (!record.hasStarted) {
      return void Object.assign(record, {
        hasStarted: true,
        text,
        given: new Set(messageIds(text)),
      });
    }
    if (reply?.by === 'CI') {
      const failed = [...reply.text.matchAll(/^"(\w+)"$/gm)].map(([, job]) => job);
      this.#require(
        !failed.some((job) => record.redOnBase.includes(job)),
        'a round for a failure that the base has',
      );
      for (const job of failed) {
        this.#require(
          record.shownChecks.get(job) === 'failed',
          `the agent was told of ${job}, which has not failed`,
        );
      }
      this.#require(
        !failed.every((one) => record.reported.has(one)),
        'a round reports no new CI failure',
      );
      for (const job of failed) record.reported.add(job);
      return;
    }
    if (update === true) {
      const head = forge.head(ticket);
      const isDue =
        !contains(head, forge.baseHead(ticket.pull)) || !this.#world.coder.checked.has(head);
      const isRebase =
        rebase === true && this.#world.commits.hasMerges(head, forge.baseHead(ticket.pull));
      return this.#require(isDue || isRebase || record.causes.length > 0, 'an update has no cause');
    }
    if (
      approve !== undefined ||
      discard !== undefined ||
      (reply !== undefined && reply.by !== 'skein')
    ) {
      return;
    }
    const cause = record.causes.indexOf(reply === undefined ? record.causes[0] : 'retry');
    this.#require(cause !== -1, 'a round has no cause');
    record.causes.splice(cause, 1);
  }

  /**
   * A ticket that returns after its work was removed is a new task. It no longer knows which
   * comments answered a question.
   */
  #restart(ticket) {
    this.#records.set(ticket, { ...newRecord(), isRestarted: true });
    for (const { facts } of this.#comments(ticket)) {
      if (facts.wasChat === true) facts.kind = 'optional';
    }
  }

  /** A round was cancelled or has failed, so it is repeated. */
  onInterruption(ticket) {
    this.noteCause(ticket, 'interruption');
    Object.assign(this.#record(ticket), {
      reported: new Set(),
      requests: new Set(),
      mustContinue: false,
    });
  }

  /** Skein has received the verdict of a round. */
  onVerdict(ticket, { reply, approve, discard }, verdict) {
    const record = this.#record(ticket);
    if ((reply ?? approve ?? discard) !== undefined) record.requests.clear();
    for (const id of messageIds(reply?.text)) {
      this.#require(!record.given.has(id), `the agent got ${id} twice`);
      record.given.add(id);
      const { thread } = this.#comments(ticket).find((one) => one.id === id);
      if (thread !== undefined) record.unansweredThreads.add(thread);
    }
    if (reply !== undefined) record.commitBeforeMessage = record.commit;
    Object.assign(record, { text: `${record.text} ${reply?.text}`, commit: verdict.commit });
  }

  /** Skein merges a pull request, or adds it to the forge's queue. */
  onMerge(pull) {
    const { forge, coder, commits, settings, seen } = this.#world;
    const { ticket } = pull;
    const record = this.#record(ticket);
    const isCurrent = contains(forge.head(pull), forge.baseHead(pull));
    if (!isCurrent) seen.add('enqueue without an update');
    if ([...forge.checks(forge.head(pull)).values()].includes('failed')) {
      seen.add('merge with a failure that does not block');
    }
    this.#require(isCurrent || settings.hasQueue, 'a merge lacks the head of its base');
    const isLinear = !commits.hasMerges(forge.head(pull), forge.baseHead(pull));
    const isOwn = record.isMoved !== true && record.isRestarted !== true;
    this.#require(
      !forge.mergesByRebase || isLinear || !isOwn,
      'a rebase would drop a merge commit',
    );
    this.#require(
      settings.required.every((job) => forge.checks(forge.head(pull)).has(job)),
      'a required check has not reported',
    );
    this.#require(coder.checked.has(forge.head(pull)), 'a merge was not checked against its base');
    this.#require(
      !this.#blockingStates(pull).includes('pending'),
      'a merge although CI is pending',
    );
    this.#requireMergeable(pull, true);
    for (const { id, facts } of [...ticket.comments, ...pull.comments]) {
      const isMessage =
        facts.kind === 'message' ||
        (facts.kind === 'chat' && this.#world.settings.comments === 'all');
      this.#require(!isMessage || record.given.has(id), `the agent never got ${id}`);
      if (facts.kind === 'command') this.#requireAnswer(ticket, id);
    }
    this.#require(record.text.includes(ticket.text), 'the agent never got the latest description');
    this.#require(record.unansweredThreads.size === 0, 'a thread never got an answer');
  }

  #requireMergeable(pull, isDecidedNow = false) {
    const { forge, commits, settings } = this.#world;
    const [head, base] = [forge.head(pull), forge.baseHead(pull)];
    const states = [...forge.checks(head).values()];
    this.#require(
      isAllowed(pull.ticket) && isAllowed(pull),
      'a merge although no named person made the ticket active',
    );
    this.#require(pull.base === pull.chosenBase, 'the base was changed back');
    this.#require(!pull.isDraft, 'a merge of a draft');
    this.#require(objectors(pull).length === 0, 'a merge over a request for changes');
    const blocking = this.#blockingStates(pull);
    this.#require(
      !blocking.includes('failed') && !blocking.includes('cancelled'),
      'a merge although CI failed or was cancelled',
    );
    this.#require(
      states.length > 0 || this.#record(pull.ticket).withCi.size === 0,
      'a merge before CI has started',
    );
    // While the pull request is in the forge's queue, a moving base and running CI are the forge's
    // concern.
    if (!isDecidedNow && (!contains(head, base) || states.includes('pending'))) return;
    // The model's coding agent does not trace the commits that people put on the branch. The real
    // one does.
    const removed = commits.between(head, base).filter((one) => this.removedFromMain.has(one));
    const { isMoved, isRestarted } = this.#record(pull.ticket);
    this.#require(
      removed.length === 0 || isMoved === true || isRestarted === true,
      'a removed commit returns',
    );
    const isForeign = commits.between(head, base).some(({ author }) => author !== 'skein');
    const diff = commits.diff(head, base);
    // The approved diff may have been larger, if it was against another base, or have lacked such a
    // removed commit.
    const covers = ({ head: approved, diff: shown }) =>
      (diff.every((change) => shown.includes(change)) &&
        (shown.length === diff.length || contains(head, approved))) ||
      (removed.length > 0 && contains(head, approved));
    const isApproved = latestDecisions(pull).some(
      ({ authors, facts }) => NAMED.includes(authors[0]) && covers(facts),
    );
    this.#require(
      isApproved || states.includes('passed'),
      'a merge without passed CI or an approval of its diff',
    );
    this.#require(
      isApproved || (settings.merge !== 'approved' && !isForeign),
      'a merge without an approval of its diff',
    );
  }

  /** Skein has seen everything, and has no message or round left. */
  atRest(queue) {
    for (const ticket of this.#world.forge.tickets) {
      const [status, place] = [statusOf(ticket), queue.tickets.indexOf(ticket.id)];
      if (ticket.pull?.isQueued === true) this.#requireMergeable(ticket.pull);
      this.#require(
        !/^(in progress|waiting for a free agent)/.test(status),
        `ticket ${ticket.id} shows work, but has none`,
      );
      this.#require(
        !status.includes('its turn') || place > 0,
        `ticket ${ticket.id} waits for its turn in vain`,
      );
      this.#require(
        !status.includes('its turn') || this.#world.now < queue.until,
        `ticket ${ticket.id} waits for too long`,
      );
      this.#require(
        place === -1 || status.startsWith('in review'),
        `ticket ${ticket.id} blocks the queue`,
      );
      if (this.#world.forge.version(ticket) === null || ticket.pull?.state === 'merged') continue;
      if (
        status.includes('CI to report') &&
        this.#world.now - this.#record(ticket).shownAt > CI_REQUEST_MS
      ) {
        const posts = [...ticket.pull.posts.values()];
        this.#require(
          posts.some(({ markdown }) => markdown.includes('Start CI')),
          'nobody was told that CI has not started',
        );
      }
      for (const { id, facts } of this.#comments(ticket)) {
        if (facts.kind === 'command' && facts.isRead === true) this.#requireAnswer(ticket, id);
      }
    }
  }

  #requireAnswer(ticket, id) {
    const key = commentKey('command', `${id}/command`);
    const answers = this.#places(ticket).filter(({ posts }) => posts.has(key));
    this.#require(answers.length === 1, `the command ${id} has ${answers.length} answers`);
  }

  #places(ticket) {
    return [ticket, ...this.#world.forge.pulls.filter((pull) => pull.ticket === ticket)];
  }

  #comments(ticket) {
    return this.#places(ticket).flatMap(({ comments }) => comments);
  }

  #record(ticket) {
    if (!this.#records.has(ticket)) this.#records.set(ticket, newRecord());
    return this.#records.get(ticket);
  }

  #require(condition, violation) {
    if (!condition) throw new Error(violation);
  }
}

function newRecord() {
  const sets = {
    given: new Set(),
    reported: new Set(),
    requests: new Set(),
    unansweredThreads: new Set(),
  };
  return { hasStarted: false, withCi: new Set(), causes: [], text: '', ...sets };
}

function messageIds(text = '') {
  return [...text.matchAll(MESSAGE)].map(([, id]) => id);
}

/** Whether a ticket or a pull request is open, and only named people have made it so. */
function isAllowed({
  state = 'open',
  isOpen = true,
  hasLabel = true,
  labelledBy = 'ann',
  reopenedBy = 'ann',
}) {
  return (
    state === 'open' &&
    isOpen &&
    hasLabel &&
    NAMED.includes(labelledBy) &&
    NAMED.includes(reopenedBy)
  );
}
