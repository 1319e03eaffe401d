/**
 * Runs the real turns and merge queue of `skein watch` against a forge, people and a coding agent
 * in memory. People also act between the steps of a turn, and a step may be repeated, as after a
 * crash.
 */
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { readBranchFacts } from '../../../src/operations/coding/branch-facts.ts';
import { changeQueue, mergeTicket } from '../../../src/operations/watch/merge-queue.ts';
import { Changed, Queue, Remind, StatusChanged } from '../../../src/operations/watch/messages.ts';
import { NEW_TICKET, withVerdict } from '../../../src/operations/watch/ticket-state.ts';
import { TicketTurn } from '../../../src/operations/watch/ticket-turn.ts';
import { Checker } from './checker.ts';
import { ModelCoder } from './coder.ts';
import { ModelForge, NAMED } from './forge.ts';
import { ACTIONS, cooperate, statusOf } from './people.ts';

const TURN_STEPS_MAX = 200;
const MESSAGES_UNTIL_REST_MAX = 500;
/** A merge that was no longer due is decided again after this time. */
const MERGE_RETRY_MS = 2000;
const COOPERATIVE_STEPS_MAX = 100;
/**
 * Far less than a turn in the merge queue, so that its time limit cannot hide a ticket that nobody
 * wakes.
 */
const COOPERATIVE_STEP_MS = 15_000;

export class World {
  now = 1_000_000;
  commentCount = 0;
  isMerging = false;
  /** One line for each event. */
  trace = [];
  /** The names of the actions, statuses and steps that have occurred. */
  seen = new Set();
  #random;
  #setClock;
  #isQuiet = false;
  #queue = { tickets: [], until: 0 };
  #states = new Map();
  #versions = new Map();
  #inbox = [];
  #inTurn = new Set();
  #reminders = [];
  #rounds = [];
  #requests = new Map();
  #stepCount = 0;

  /** `setClock` sets what `Date.now` returns. The merge reads it. */
  constructor(seed, setClock) {
    this.#setClock = setClock;
    this.#random = seededRandom(`watch/${seed}`);
    const rules = {
      merge: this.one(true, 'approved'),
      comments: this.one('addressed', 'addressed', 'all'),
      rounds: this.one(2, 5),
    };
    const jobs = this.one([], ['test'], ['lint', 'test'], ['lint', 'test']);
    const required = this.one([], jobs.slice(-1));
    this.settings = {
      ...rules,
      jobs,
      required,
      tickets: this.one(2, 3),
      hasQueue: this.#random.chance(0.3),
    };
    this.checker = new Checker(this);
    this.forge = new ModelForge(this.settings, this.checker);
    this.commits = this.forge.commits;
    this.coder = new ModelCoder(this.forge, this.#random, 5);
    const remote = this.commits.remote();
    const fleet = {
      send: async (_work, work) => this.#send(work),
      cancel: async (id) => this.#cancel(id),
    };
    this.service = {
      ...rules,
      base: 'main',
      maxCostUsd: 5,
      hasForge: true,
      people: new Set(NAMED),
      tracker: this.forge.tracker,
      forge: this.forge.client,
      coder: {
        branchFacts: (question) => readBranchFacts(remote, question),
        pullRequestTemplate: async () => null,
      },
      runVersions: async () => new Map(),
      fleet: async () => fleet,
    };
  }

  get isInTurn() {
    return this.#inTurn.size > 0;
  }

  one(...items) {
    return items[this.#random.below(items.length || 1)];
  }

  /** Interleaves about `steps` actions of people with Skein's work. */
  async runAtRandom(steps) {
    for (let step = 0; step < steps; step++) {
      this.#act();
      if (this.#random.chance(0.25)) await this.#rest();
      else for (let n = this.#random.below(4); n > 0; n--) await this.#advance();
    }
    if (this.forge.pulls.some(({ state }) => state === 'merged')) {
      this.seen.add('merge among the actions');
    }
  }

  /** Lets everyone cooperate until each active ticket is merged. */
  async runToTheEnd() {
    this.trace.push('everyone cooperates');
    this.coder.isCooperative = true;
    this.forge.catchUp();
    this.forge.refusals = 0;
    for (let step = 0; ; step++) {
      await this.#rest();
      const open = this.forge.tickets.filter((ticket) => this.forge.version(ticket) !== null);
      if (open.length === 0) break;
      if (step === COOPERATIVE_STEPS_MAX) {
        throw new Error(`ticket ${open[0].id} never merges: ${statusOf(open[0])}`);
      }
      cooperate(this, open[step % open.length]);
      this.now += COOPERATIVE_STEP_MS;
    }
    if (this.#queue.tickets.length > 0) {
      throw new Error(`the merge queue still has ${this.#queue.tickets.join()}`);
    }
  }

  #act() {
    const ticket = this.one(...this.forge.tickets.filter(({ pull }) => pull?.state !== 'merged'));
    if (ticket === undefined) return;
    const possible = Object.entries(ACTIONS).filter(([, [, isPossible]]) =>
      isPossible(ticket, this),
    );
    let left = this.#random.unit() * possible.reduce((sum, [, [weight]]) => sum + weight, 0);
    const [name, [, , act]] = possible.find(([, [weight]]) => (left -= weight) < 0);
    const { commentCount } = this;
    act(this, ticket);
    const comment = [...ticket.comments, ...(ticket.pull?.comments ?? [])].find(
      ({ id }) => id === `c${commentCount + 1}`,
    );
    const said =
      comment === undefined ? '' : `, ${comment.id} by ${comment.authors[0]}: ${comment.text}`;
    this.#note(ticket, name, `, branch at ${this.forge.head(ticket)?.index}${said}`);
    this.now += 500;
  }

  #note(ticket, name, detail = '') {
    this.seen.add(name);
    this.trace.push(`${ticket.id}: ${name}${detail}`);
  }

  /** Runs Skein until it has nothing to do, while nobody else acts. */
  async #rest() {
    this.#isQuiet = true;
    this.now += MERGE_RETRY_MS;
    for (let n = 0; await this.#advance(); n++) {
      if (n === MESSAGES_UNTIL_REST_MAX) throw new Error('Skein never comes to rest');
    }
    this.#isQuiet = false;
    this.checker.atRest(this.#queue);
  }

  /** Polls, and then handles one message or runs one round. Returns false if there is none. */
  async #advance() {
    for (const ticket of this.forge.tickets) {
      const version = this.forge.version(ticket);
      if (version !== this.#versions.get(ticket)) this.#inbox.push({ ticket });
      this.#versions.set(ticket, version);
    }
    this.#inbox.push(...this.#reminders.filter(({ at }) => at <= this.now));
    this.#reminders = this.#reminders.filter(({ at }) => at > this.now);
    const next = this.one(
      ...this.#inbox.filter(({ ticket }) => !this.#inTurn.has(ticket)),
      ...this.#rounds,
    );
    if (next === undefined) return false;
    // A ticket's messages, and its rounds, are each handled in order.
    const list = this.#rounds.includes(next) ? this.#rounds : this.#inbox;
    const [first] = list.splice(
      list.findIndex(({ ticket }) => ticket === next.ticket),
      1,
    );
    await (list === this.#rounds ? this.#runRound(first) : this.#handle(first));
    return true;
  }

  #send({ ticket: id, key, request }) {
    if (this.#requests.has(key)) return { id: key };
    const round = { ticket: this.forge.tickets[id - 1], key, request };
    this.trace.push(
      `${id}: Skein requests ${JSON.stringify(request, ['reply', 'by', 'update', 'approve', 'discard', 'forget'])}`,
    );
    this.checker.onRequest(round.ticket, request);
    this.#requests.set(key, round);
    this.#rounds.push(round);
    return { id: key };
  }

  #cancel(key) {
    this.checker.onInterruption(this.#requests.get(key).ticket);
    this.#rounds = this.#rounds.filter((round) => round.key !== key);
  }

  async #runRound({ ticket, key, request }) {
    const fails = !this.coder.isCooperative && request.forget !== true && this.#random.chance(0.04);
    const verdict = fails ? undefined : await this.coder.call(ticket, request);
    this.trace.push(
      `${ticket.id}: the round ends as ${verdict?.state}, branch at ${this.forge.head(ticket)?.index}`,
    );
    this.#inbox.push({ ticket, key, request, verdict });
  }

  /** Does what the agent `ticket` does with a message. */
  async #handle({ ticket, key, request, verdict, roundKey }) {
    const state = this.#states.get(ticket) ?? NEW_TICKET;
    const turn = new TicketTurn(this.service, this.#context(state, ticket), ticket.id);
    let next = state;
    this.#inTurn.add(ticket);
    if (roundKey !== undefined) {
      if (state.round?.key === roundKey) next = await turn.showProgress({ is: 'queued' });
    } else if (key === undefined) {
      next = await turn.run();
    } else if (state.round?.key === key) {
      if (verdict === undefined) this.checker.onInterruption(ticket);
      else this.checker.onVerdict(ticket, request, verdict);
      const failed = { ...state, round: null, isInterrupted: true, failure: 'the disk is full' };
      next = verdict === undefined ? failed : withVerdict(state, state.round, verdict);
      this.#inbox.push({ ticket });
    }
    this.#inTurn.delete(ticket);
    this.#states.set(ticket, JSON.parse(JSON.stringify(next)));
  }

  /** The context of a handler for a ticket, or without one, of the merge queue's handler. */
  #context(state, ticket) {
    let steps = 0;
    const beforeStep = async () => {
      if (++steps > TURN_STEPS_MAX) throw new Error('a turn never ends');
      if (ticket === undefined || this.#isQuiet) return;
      if (this.#random.chance(0.1)) this.#act();
      if (this.#random.chance(0.1)) await this.#advance();
    };
    return {
      state,
      now: this.now,
      patched: () => true,
      setState: (queue) => (this.#queue = queue),
      emit: (contract, message) => this.#emit(contract, message),
      step: async (name, run) => {
        await beforeStep();
        this.seen.add(name);
        const step = { idempotencyKey: `step-${++this.#stepCount}` };
        if (this.#random.chance(0.05)) await run(step);
        return run(step);
      },
      call: async (contract, message) => {
        await beforeStep();
        if (contract === Queue) {
          return changeQueue(this.#context(this.#queue), message.ticket, message.isJoining);
        }
        this.isMerging = true;
        this.#setClock(this.now);
        return mergeTicket(this.service, this.#context(this.#queue), message).finally(
          () => (this.isMerging = false),
        );
      },
    };
  }

  #emit(contract, { ticket: id, afterMs, round, state, summary, detail }) {
    const ticket = this.forge.tickets[id - 1];
    if (contract === Changed) this.#inbox.push({ ticket });
    if (contract === Remind) {
      this.#reminders.push({ ticket, at: this.now + afterMs, roundKey: round });
    }
    if (contract !== StatusChanged) return;
    if (state === 'working' && !/^started by \S/.test(detail)) {
      throw new Error('the log names no cause of a round');
    }
    this.#note(ticket, `status ${state}`, `: ${summary} ${detail}`);
  }
}
