/**
 * Folds the entries of a message's step log into the current state of each operation (a step,
 * sleep, signal wait or call), for the replay of its handler. An operation is identified by its
 * position `at`. `steps.ts` describes the entries.
 */
import type { Id, Json, Millis } from '../../../../../core/kernel/index.ts';
import {
  hasComparedInputs,
  ranBesideNamesake,
} from '../../../../../migrations/features/fleet/engine/core/compared-inputs.ts';
import { type OperationEntry, planRewind, type Rewind } from './rewind.ts';
import { SharedValues } from './shared-values.ts';
import {
  isNumbered,
  type ItemPosition,
  ITEMS,
  namesakeKey,
  type Operation,
  type OperationKind,
  type StepEntry,
} from './steps.ts';

export type EndedEntry = Extract<StepEntry, { is: 'ended' }>;

const CANDIDATES_SHOWN = 12;

/** The times are those at which the attempts after the first and the last failure were due. */
export interface Outage {
  readonly failures: number;
  readonly since: Millis;
  readonly until: Millis;
}

/** What the log says about one operation. */
export interface LoggedOperation {
  readonly at: number;
  readonly kind: OperationKind;
  readonly name: string;
  /** The label of its parallel branch (see `operation-order.ts`). Empty in sequential code. */
  readonly branch: string;
  readonly tag?: string;
  readonly item?: ItemPosition;
  readonly scope?: string;
  /**
   * Besides `begun` and `ended`:
   * - `paused`: it waits for its next attempt or for a budget.
   * - `due`: that wait is over.
   * - `void`: it has to start again, and the handler may now start a different operation at this
   *   position.
   * - `dormant`: it is a signal wait that lost a `Promise.race` and gave its signal back.
   * - `abandoned`: it has lost a `ctx.race`.
   */
  state: 'begun' | 'paused' | 'due' | 'ended' | 'void' | 'dormant' | 'abandoned';
  /** How it ended. An abandoned wait keeps this until it has given its signal back. */
  ending?: EndedEntry | undefined;
  /** For a race: the positions of its operations. */
  contestants?: readonly number[];
  /** How often it was paused, and how many of those pauses followed a failed attempt. */
  pauses: number;
  failures: number;
  /**
   * Its failed attempts since the dead letter was last retried. Unlike `failures`, this includes
   * those that its handler retried.
   */
  failedAttempts: number;
  /** What its latest ending has. */
  endedWith?: 'value' | 'error' | 'nothing';
  until?: Millis | undefined;
  /** Its failed attempts that showed an outage, and how long that has lasted. */
  outage?: Outage | undefined;
  /**
   * The hash of the data with which it was last sent. Without it, a replay does not compare the
   * data.
   */
  dataHash?: string;
  /** The results of a `callAll`, by index. */
  parts?: Json[];
  /**
   * For a call, by index: the message ids of the callees that failed or were cancelled. These
   * messages continue if the call is made again.
   */
  left?: Map<number, Id>;
}

export class StepLog {
  /** The operations, by position. */
  readonly operations: Map<number, LoggedOperation> = new Map();
  /** The endings that the handler has not received, by position and in log order. */
  readonly undelivered: Map<number, EndedEntry> = new Map();
  /**
   * The `namesakeKey` of the operations that have run in parallel in unknown branches, and so
   * cannot be told apart.
   */
  readonly ambiguous: Set<string> = new Set();
  /** By `namesakeKey`: the branches that have announced such an operation. */
  readonly announced: Map<string, string[]> = new Map();
  /** Whether several branches may start steps of one name after I/O. See `compared-inputs.ts`. */
  hasComparedInputs = false;
  /** The tags of the operations. */
  readonly tags: Set<string> = new Set();
  /** The names that the handler has passed to `ctx.patched`. */
  readonly patches: Set<string> = new Set();
  /**
   * By operation position: how many times the handler wrote to the message's output stream after
   * that operation, outside any step. A rewind (a retry from an earlier step) keeps these counts,
   * so that the chunks can be discarded.
   */
  readonly written: Map<number, number> = new Map();
  /**
   * By id: the results that `ctx.result` has received. A rewind keeps them, because the actor's
   * copies expire.
   */
  readonly childResults: Map<Id, EndedEntry> = new Map();
  /** The large values that the results of its steps share. */
  readonly values: SharedValues = new SharedValues();
  /** The number of entries. */
  length = 0;
  /**
   * One more than the highest position of an operation, not counting those of items, races and
   * compensations.
   */
  extent = 0;
  /** Whether any branch label is a number, such as `?3`, instead of `Promise.all` indexes. */
  hasNumbered = false;
  /**
   * The step that a retry was to start from, if the log does not have it, or has several that it
   * may be.
   */
  unknownStep: string | null = null;
  /** The numbers of the operations that `unknownStep` may be. */
  #candidates: readonly string[] = [];
  readonly #rewinds: (Pick<Rewind, 'isIndependent'> & {
    readonly earlierSalt: string | null | undefined;
  })[] = [];
  /**
   * The entries so far, which only a rewind (a retry from an earlier step) needs. Null once the
   * handler runs, because no rewind follows.
   */
  #entries: OperationEntry[] | null = [];
  /** The positions of the failed operations that ended the last attempt. */
  #blamed: readonly number[] = [];

  add(stored: StepEntry): void {
    const entry = this.values.restore(this.length, stored);
    this.length += 1;
    if (entry.is === 'wrote') {
      return void (entry.count === null
        ? this.written.delete(entry.at)
        : this.written.set(entry.at, entry.count));
    }
    if (entry.is === 'ended' && entry.child !== undefined) {
      this.childResults.set(entry.child, entry);
    }
    if (entry.is === 'resumed') this.#retry(entry);
    this.#entries?.push(entry);
    this.#apply(entry);
  }

  /** Says which steps `unknownStep` may be, or is null if the log has none of that name. */
  get ambiguity(): string | null {
    const { length } = this.#candidates;
    if (length === 0) return null;
    const shown =
      this.#candidates.slice(0, CANDIDATES_SHOWN).join(', ') +
      (length > CANDIDATES_SHOWN ? ', ...' : '');
    return `${length} items of ctx.map have a step ${JSON.stringify(this.unknownStep)}; give the number of one instead: ${shown}`;
  }

  /** Call when all stored entries have been added. */
  loaded(): void {
    this.#entries = null;
  }

  /**
   * The steps and calls that have succeeded, in the order in which they did. Call it before any is
   * delivered.
   */
  finished(): Operation[] {
    return [...this.undelivered.values()].filter(
      ({ kind, error }) =>
        error === undefined && (kind === 'step' || kind === 'call' || kind === 'callAll'),
    );
  }

  /**
   * The salt of an operation's idempotency key: that of the last rewind that affected it. `latest`
   * is the item's `repeat`.
   */
  salt(operation: Operation, latest: string | undefined): string | undefined {
    let salt = latest;
    for (const { earlierSalt, isIndependent } of this.#rewinds.toReversed()) {
      if (earlierSalt === undefined || !isIndependent(operation)) break;
      salt = earlierSalt ?? undefined;
    }
    return salt;
  }

  #retry({ from, earlierSalt }: Extract<StepEntry, { is: 'resumed' }>): void {
    this.unknownStep = null;
    this.#candidates = [];
    if (from === undefined) return;
    const entries = this.#entries ?? [];
    const matches = this.#findStep(entries, from);
    const rewind =
      matches.length === 1 ? planRewind(entries, entries.indexOf(matches[0]!)) : undefined;
    this.#rewinds.push({ earlierSalt, isIndependent: rewind?.isIndependent ?? (() => true) });
    if (rewind !== undefined) return this.#reload(rewind.kept);
    this.#candidates = matches.map(({ at }) => `#${at + 1}`);
    this.unknownStep = from;
  }

  /**
   * The first entry of the named step. `#7` names the seventh operation. If items of `ctx.map`
   * share the name, it means the step of the item that has failed. Without exactly one such item,
   * this returns an entry for each item that may be meant.
   */
  #findStep(entries: readonly OperationEntry[], step: string): (OperationEntry & Operation)[] {
    // Starting at an announcement would repeat the steps that ended meanwhile. Only ambiguous
    // operations need theirs discarded.
    const isKept = (one: OperationEntry): boolean =>
      one.is === 'announced' && !this.ambiguous.has(namesakeKey(one));
    const starts = entries.filter(
      (one): one is OperationEntry & Operation => 'kind' in one && !isKept(one),
    );
    const named = starts.filter(({ name }) => name === step);
    if (named.length === 0) return starts.filter(({ at }) => `#${at + 1}` === step).slice(0, 1);
    if (named[0]!.item === undefined) return named.slice(0, 1);
    const byItem = new Map<string, OperationEntry & Operation>();
    for (const one of named) {
      if (one.item !== undefined && !byItem.has(one.item.path)) byItem.set(one.item.path, one);
    }
    const failed = new Set<OperationEntry & Operation>();
    for (const { at, item, state, endedWith } of this.operations.values()) {
      if (
        item === undefined ||
        endedWith !== 'error' ||
        (state !== 'void' && !this.#blamed.includes(at))
      ) {
        continue;
      }
      // The failure of a nested item is also that of the items around it.
      const parts = item.path.split('/');
      const entry = parts
        .map((_, index) => byItem.get(parts.slice(0, index + 1).join('/')))
        .findLast(Boolean);
      if (entry !== undefined) failed.add(entry);
    }
    return [...(failed.size > 0 ? failed : byItem.values())];
  }

  #reload(entries: OperationEntry[]): void {
    this.#entries = entries;
    this.operations.clear();
    this.undelivered.clear();
    this.patches.clear();
    this.ambiguous.clear();
    this.announced.clear();
    this.extent = 0;
    for (const entry of entries) this.#apply(entry);
  }

  #apply(entry: OperationEntry): void {
    if (entry.is === 'patched') return void this.patches.add(entry.name);
    if (entry.is === 'blamed') return void (this.#blamed = entry.positions);
    if (entry.is === 'resumed') return this.#resume();

    const logged =
      'kind' in entry ? this.#getOrCreateOperation(entry) : this.operations.get(entry.at);
    if (logged === undefined) return;
    if ((entry.is === 'begun' || entry.is === 'ended') && entry.dataHash !== undefined) {
      logged.dataHash = entry.dataHash;
    }

    switch (entry.is) {
      case 'begun':
        logged.until = entry.until;
        if (entry.contestants !== undefined) logged.contestants = entry.contestants;
        return void (logged.state = 'begun');
      case 'abandoned':
        this.undelivered.delete(entry.at);
        return void (logged.state = 'abandoned');
      case 'ended':
        logged.until = entry.until;
        logged.endedWith =
          entry.error !== undefined ? 'error' : entry.value !== undefined ? 'value' : 'nothing';
        if (entry.error !== undefined) logged.failedAttempts += 1;
        this.undelivered.set(entry.at, (logged.ending = entry));
        return void (logged.state = 'ended');
      case 'paused':
        logged.pauses += 1;
        if (entry.error !== undefined) {
          logged.failures += 1;
          logged.failedAttempts += 1;
        }
        if (entry.error?.isOutage === true) {
          const { until = 0 } = entry;
          logged.outage = {
            failures: (logged.outage?.failures ?? 0) + 1,
            since: logged.outage?.since ?? until,
            until,
          };
        }
        return void (logged.state = 'paused');
      case 'due':
        return void (logged.state = 'due');
      case 'forgotten':
        return this.#reopen(logged, 'void');
      case 'returned':
        return this.#reopen(logged, logged.state === 'abandoned' ? 'abandoned' : 'dormant');
      case 'announced':
        this.#noteAnnouncement(entry);
        return void (logged.state = 'void');
      case 'part':
        return void ((logged.parts ??= [])[entry.index] = entry.value);
      case 'left':
        return void (logged.left ??= new Map()).set(entry.index, entry.id);
    }
  }

  #noteAnnouncement(entry: Extract<StepEntry, { is: 'announced' }>): void {
    const key = namesakeKey(entry);
    if (this.announced.get(key)?.push(entry.branch ?? '') === undefined) {
      this.announced.set(key, [entry.branch ?? '']);
    }
    this.hasComparedInputs ||= hasComparedInputs(entry);
    if (ranBesideNamesake(entry)) this.ambiguous.add(key);
  }

  #getOrCreateOperation({
    at,
    kind,
    name,
    branch = '',
    tag,
    item,
    scope,
  }: Operation): LoggedOperation {
    const known = this.operations.get(at);
    const isSame = known?.kind === kind && known.name === name;
    if (isSame && (known.state !== 'void' || (known.branch === branch && known.tag === tag))) {
      return known;
    }
    const logged: LoggedOperation = {
      at,
      kind,
      name,
      branch,
      state: 'begun',
      pauses: 0,
      failures: 0,
      failedAttempts: 0,
      ...(tag !== undefined && { tag }),
      ...(item && { item }),
      ...(scope !== undefined && { scope }),
    };
    this.operations.set(at, logged);
    if (tag !== undefined) this.tags.add(tag);
    this.hasNumbered ||= at < ITEMS && isNumbered(logged);
    // A new operation shows that the handler caught the blamed failures and continued.
    if (known === undefined) this.#blamed = [];
    if (at < ITEMS) this.extent = Math.max(this.extent, at + 1);
    return logged;
  }

  /**
   * Prepares the retry of a dead letter: unfinished operations, and the failed ones that ended the
   * last attempt, have to start again.
   */
  #resume(): void {
    for (const logged of this.operations.values()) {
      const isOver =
        logged.state === 'dormant' ||
        (logged.state === 'ended' && !this.#blamed.includes(logged.at));
      if (!isOver && logged.state !== 'abandoned') this.#reopen(logged, 'void');
      logged.failedAttempts = 0;
    }
    this.#blamed = [];
  }

  #reopen(logged: LoggedOperation, state: 'void' | 'dormant' | 'abandoned'): void {
    logged.state = state;
    logged.failures = 0;
    logged.outage = undefined;
    logged.ending = undefined;
    this.undelivered.delete(logged.at);
    for (const at of logged.contestants ?? []) this.#reopenContestant(this.operations.get(at));
  }

  /**
   * A race that starts again retries its failed operations and continues its losers. A loser that
   * had ended keeps its result.
   */
  #reopenContestant(logged: LoggedOperation | undefined): void {
    if (logged === undefined) return;
    const { state, ending } = logged;
    if (ending?.error !== undefined || (state === 'abandoned' && ending === undefined)) {
      return this.#reopen(logged, 'void');
    }
    if (state === 'abandoned') this.#apply(ending!);
  }
}
