/**
 * A linearizability checker. Given a history of concurrent operations, it searches for a sequential
 * order that respects real time and in which a sequential model produces every recorded output. If
 * the search exceeds its step limit, the verdict is `unknown`, which must not be treated as `ok`.
 *
 * The algorithm is Wing and Gong's backtracking search with Lowe's memoization. It repeatedly
 * linearizes an operation that has no pending predecessor, and backtracks when it reaches the
 * return of an operation that is not linearized yet. Optimizations:
 * - Partitions (keys) are searched separately, in rounds with growing budgets, so a cheap violation
 *   is found early.
 * - States are interned and model steps are cached, so a step costs two lookups.
 * - A read is linearized as soon as it fits and is never reconsidered. It changes no state, so this
 *   excludes no order.
 *
 * The memo stores the state and a 64-bit hash of the set of linearized operations. A collision
 * could hide a valid order, so a violation is false with a probability of about n^2 / 2^65 for n
 * memoized configurations (one in 18 million for 1,000,000 with the same state). `ok` is always
 * correct.
 *
 * See Wing and Gong, 1993; Lowe, Testing for Linearizability, 2017; and Athalye's Porcupine.
 */
import { assert, type Random, seededRandom } from '../kernel/index.ts';

export interface Operation<Input, Output> {
  readonly client: number | string;
  readonly input: Input;
  /**
   * A time or position on any scale that the whole history shares. An operation precedes another if
   * it returned before the other was called.
   */
  readonly calledAt: number;
  /**
   * Null if the operation never returned. It may then take effect at any time after its call, or
   * never.
   */
  readonly returned: { readonly at: number; readonly output: Output } | null;
}

/**
 * The sequential specification of the object under test. Its methods must be pure and its states
 * immutable.
 */
export interface SequentialModel<State, Input, Output> {
  readonly initial: State;
  /**
   * Returns the state after `input` produced `output`, or undefined if that output is impossible.
   * `output` is null if it is unknown.
   */
  step(state: State, input: Input, output: Output | null): State | undefined;
  /** A key that is equal only for equal states. */
  identity(state: State): string | number;
  /**
   * True only for an operation that changes no state in any situation, such as a read or a failed
   * compare-and-set. Writing the current value again is not a read.
   */
  isRead?(input: Input, output: Output): boolean;
  /**
   * Names the operation's partition. Operations in different partitions must be independent. By
   * default the history is one partition.
   */
  part?(input: Input): string;
}

export interface Violation<Input, Output> {
  readonly part: string;
  /**
   * The shortest non-linearizable prefix of this partition's history, in call order. Operations
   * that return after its end appear as pending.
   */
  readonly prefix: readonly Operation<Input, Output>[];
  /** The operation whose return ends the prefix. */
  readonly blocked: Operation<Input, Output>;
  /**
   * A valid order for the history before that return. `state` is the identity of the state that it
   * produces.
   */
  readonly explained: readonly Operation<Input, Output>[];
  readonly state: string | number;
  /** The other operations of the prefix, which had been called but are not in that order. */
  readonly open: readonly Operation<Input, Output>[];
}

export type Linearizability<Input, Output> =
  | {
      readonly verdict: 'ok';
      readonly steps: number;
      readonly orders: ReadonlyMap<string, readonly Operation<Input, Output>[]>;
    }
  | {
      readonly verdict: 'violation';
      readonly steps: number;
      readonly violation: Violation<Input, Output>;
    }
  /**
   * The step limit was reached. The listed partitions are undecided, and all others are
   * linearizable.
   */
  | { readonly verdict: 'unknown'; readonly steps: number; readonly parts: readonly string[] };

/**
 * The default limit on model steps in one check. It allows about half a second and at most 100 MB
 * of memo.
 */
export const STEPS_MAX = 4_000_000;
// Steps per partition in the first round; each later round has four times as many.
const FIRST_BUDGET = 1_000;

/**
 * Checks whether `history` is linearizable with respect to `model`, in at most about `stepsMax`
 * model steps.
 */
export function checkLinearizability<State, Input, Output>(
  model: SequentialModel<State, Input, Output>,
  history: readonly Operation<Input, Output>[],
  stepsMax: number = STEPS_MAX,
): Linearizability<Input, Output> {
  const parts = new Map<string, Operation<Input, Output>[]>();
  for (const operation of history) {
    const { calledAt, returned } = operation;
    assert(
      returned === null || returned.at >= calledAt,
      `an operation was called at ${calledAt} and returned before that`,
    );
    const name = model.part?.(operation.input) ?? '';
    const part = parts.get(name);
    if (part === undefined) parts.set(name, [operation]);
    else part.push(operation);
  }
  // The searches that have started but are undecided.
  const searches = new Map<string, Search<State, Input, Output>>();
  const orders = new Map<string, readonly Operation<Input, Output>[]>();
  let steps = 0;
  for (let budget = FIRST_BUDGET; parts.size > 0 && steps < stepsMax; budget *= 4) {
    for (const [name, operations] of parts) {
      const search = searches.get(name) ?? new Search(model, operations);
      searches.set(name, search);
      const before = search.steps;
      const outcome = search.run(Math.min(budget, stepsMax - steps));
      steps += search.steps - before;
      if (outcome === 'unknown') continue;
      if (outcome === 'violation') {
        return {
          verdict: 'violation',
          steps,
          violation: shortestViolation(model, name, search, stepsMax),
        };
      }
      orders.set(name, search.order());
      parts.delete(name);
      searches.delete(name); // frees its memo
    }
  }
  if (parts.size > 0) return { verdict: 'unknown', steps, parts: [...parts.keys()] };
  return { verdict: 'ok', steps, orders };
}

/**
 * Shrinks a violation to the shortest non-linearizable prefix of the history. The full search got
 * stuck at the return `blockedAt`. Starting from the return before that one, this function checks
 * ever longer prefixes, one return at a time, until one fails. `explained` is the search of the
 * last prefix that passed.
 */
function shortestViolation<State, Input, Output>(
  model: SequentialModel<State, Input, Output>,
  part: string,
  search: Search<State, Input, Output>,
  stepsMax: number,
): Violation<Input, Output> {
  let explained = new Search<State, Input, Output>(model, []);
  let last = search; // the full history is reported if shrinking exceeds the step limit
  let stepsLeft = stepsMax;
  for (const end of search.returnsFrom(search.blockedAt)) {
    const prefixSearch = new Search(model, search.before(end));
    const outcome = prefixSearch.run(stepsLeft);
    stepsLeft -= prefixSearch.steps;
    if (outcome === 'ok') explained = prefixSearch;
    if (outcome === 'violation') last = prefixSearch;
    if (outcome !== 'ok') break;
  }
  // Sorted by call time, so an operation has the same index here as in `explained`.
  const prefix = last.operations;
  const blocked = last.blocked();
  const taken = new Set(explained.taken());
  const open = prefix.filter((each, operation) => each !== blocked && !taken.has(operation));
  return { part, prefix, blocked, explained: explained.order(), state: explained.state(), open };
}

const NONE = -1;

/**
 * A resumable search of one partition. Its *entries* are the calls and returns in time order, in a
 * doubly linked list. *Taking* an operation appends it to the sequential order and unlinks its
 * entries. A *configuration* is the set of taken operations together with the model's state.
 */
class Search<State, Input, Output> {
  /** Sorted by call time. */
  readonly operations: readonly Operation<Input, Output>[];
  steps = 0;
  /**
   * The latest entry at which the search had to backtrack, which is a return that no order could
   * get past.
   */
  blockedAt: number = NONE;

  readonly #model: SequentialModel<State, Input, Output>;
  readonly #operationAt: Int32Array; // entry index -> operation; entry 0 is the list head
  readonly #callEntry: Int32Array; // operation -> its call entry
  readonly #returnEntry: Int32Array; // operation -> its return entry, or NONE if it never returned
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #isRead: readonly boolean[];
  // Random words for each operation; their sums (`#lowSum`, `#highSum`) hash the set of taken
  // operations.
  readonly #low: Int32Array;
  readonly #high: Int32Array;
  readonly #states: State[] = [];
  readonly #stateIds = new Map<string | number, number>();
  /** Maps a state id and an operation to the id of the next state. */
  readonly #stepCache = new WordTable(true);
  readonly #visitedConfigurations = new WordTable(false);
  readonly #taken: number[] = [];
  readonly #stateBefore: number[] = [];
  /**
   * For each taken operation, whether it is a read that was taken eagerly. Such a read is not a
   * choice point.
   */
  readonly #forced: boolean[] = [];
  /**
   * The number of operations that have returned but are not taken yet. The search succeeds at 0.
   */
  #remaining = 0;
  #state: number;
  #lowSum = 0;
  #highSum = 0;
  #cursor: number = NONE; // the next entry to examine, or NONE after entering a new configuration

  constructor(
    model: SequentialModel<State, Input, Output>,
    operations: readonly Operation<Input, Output>[],
  ) {
    this.#model = model;
    const size = operations.length;
    this.operations = operations.toSorted((a, b) => a.calledAt - b.calledAt);
    const times: { readonly at: number; readonly operation: number; readonly isReturn: boolean }[] =
      [];
    this.operations.forEach(({ calledAt, returned }, operation) => {
      times.push({ at: calledAt, operation, isReturn: false });
      if (returned !== null) times.push({ at: returned.at, operation, isReturn: true });
    });
    // At equal times calls sort before returns, so operations that touch count as concurrent.
    times.sort(
      (a, b) => a.at - b.at || Number(a.isReturn) - Number(b.isReturn) || a.operation - b.operation,
    );
    this.#operationAt = new Int32Array(times.length + 1).fill(NONE);
    this.#next = new Int32Array(times.length + 1);
    this.#previous = new Int32Array(times.length + 1);
    this.#callEntry = new Int32Array(size);
    this.#returnEntry = new Int32Array(size).fill(NONE);
    times.forEach(({ operation, isReturn }, i) => {
      this.#operationAt[i + 1] = operation;
      (isReturn ? this.#returnEntry : this.#callEntry)[operation] = i + 1;
      if (isReturn) this.#remaining += 1;
    });
    for (let i = 0; i <= times.length; i++) {
      this.#next[i] = i === times.length ? NONE : i + 1;
      this.#previous[i] = i - 1;
    }
    this.#isRead = this.operations.map(
      ({ input, returned }) => returned !== null && model.isRead?.(input, returned.output) === true,
    );
    const random: Random = seededRandom('linearizability');
    this.#low = Int32Array.from({ length: size }, () => random.uint32() | 0);
    this.#high = Int32Array.from({ length: size }, () => random.uint32() | 0);
    this.#state = this.#intern(model.initial);
  }

  /**
   * Continues the search for at most `budget` steps. Must not be called again after it has returned
   * `ok` or `violation`.
   */
  run(budget: number): 'ok' | 'violation' | 'unknown' {
    const until = this.steps + budget;
    while (this.steps < until) {
      if (this.#cursor === NONE) {
        this.#takeReads();
        if (this.#remaining === 0) return 'ok';
        const isNew = this.#visitedConfigurations.add(this.#lowSum, this.#highSum, this.#state);
        if (isNew) this.#cursor = this.#next[0]!;
        else if (!this.#backtrack()) return 'violation';
      }
      const entry = this.#cursor;
      const operation = this.#operationAt[entry]!;
      if (entry === this.#callEntry[operation]) {
        const state = this.#step(operation);
        // Skip a pending operation that would not change the state, since it need not happen at
        // all. Reads that fit were taken above.
        const isPendingNoOp = state === this.#state && this.#returnEntry[operation] === NONE;
        if (state === NONE || isPendingNoOp) this.#cursor = this.#next[entry]!;
        else this.#take(operation, state, false);
      } else {
        this.blockedAt = Math.max(this.blockedAt, entry);
        if (!this.#backtrack()) return 'violation';
      }
    }
    return 'unknown';
  }

  taken(): readonly number[] {
    return this.#taken;
  }

  order(): readonly Operation<Input, Output>[] {
    return this.#taken.map((operation) => this.operations[operation]!);
  }

  state(): string | number {
    return this.#model.identity(this.#states[this.#state]!);
  }

  blocked(): Operation<Input, Output> {
    return this.operations[this.#operationAt[this.blockedAt]!]!;
  }

  /** The return entries in time order, starting with the last one before `entry`. */
  returnsFrom(entry: number): readonly number[] {
    const returns = this.#returnEntry.filter((each) => each !== NONE).toSorted();
    return [...returns.subarray(Math.max(0, returns.indexOf(entry) - 1))];
  }

  /** The history up to entry `end`. Operations that return later become pending. */
  before(end: number): readonly Operation<Input, Output>[] {
    const called = this.operations.filter((_, i) => this.#callEntry[i]! < end);
    return called.map((operation, i) =>
      this.#returnEntry[i]! > end ? { ...operation, returned: null } : operation,
    );
  }

  /** Takes every read that may come next and whose output matches the current state. */
  #takeReads(): void {
    let entry = this.#next[0]!;
    while (entry !== NONE) {
      const operation = this.#operationAt[entry]!;
      if (entry !== this.#callEntry[operation]) return;
      entry = this.#next[entry]!;
      if (this.#isRead[operation] !== true || this.#step(operation) === NONE) continue;
      this.#take(operation, this.#state, true);
      entry = this.#next[0]!; // restart, because removing its return can make later calls eligible
    }
  }

  #take(operation: number, state: number, forced: boolean): void {
    this.#taken.push(operation);
    this.#stateBefore.push(this.#state);
    this.#forced.push(forced);
    this.#state = state;
    this.#lowSum = (this.#lowSum + this.#low[operation]!) | 0;
    this.#highSum = (this.#highSum + this.#high[operation]!) | 0;
    this.#unlink(this.#callEntry[operation]!);
    if (this.#returnEntry[operation] !== NONE) {
      this.#unlink(this.#returnEntry[operation]!);
      this.#remaining -= 1;
    }
    this.#cursor = NONE;
  }

  /**
   * Backtracks to the latest choice point and moves on to its next alternative. Returns false if
   * none is left.
   */
  #backtrack(): boolean {
    while (this.#taken.length > 0) {
      const operation = this.#taken.pop()!;
      this.#state = this.#stateBefore.pop()!;
      this.#lowSum = (this.#lowSum - this.#low[operation]!) | 0;
      this.#highSum = (this.#highSum - this.#high[operation]!) | 0;
      if (this.#returnEntry[operation] !== NONE) {
        this.#relink(this.#returnEntry[operation]!);
        this.#remaining += 1;
      }
      this.#relink(this.#callEntry[operation]!);
      if (this.#forced.pop()!) continue;
      this.#cursor = this.#next[this.#callEntry[operation]!]!;
      return true;
    }
    return false;
  }

  #unlink(entry: number): void {
    const next = this.#next[entry]!;
    const previous = this.#previous[entry]!;
    this.#next[previous] = next;
    if (next !== NONE) this.#previous[next] = previous;
  }

  #relink(entry: number): void {
    const next = this.#next[entry]!;
    this.#next[this.#previous[entry]!] = entry;
    if (next !== NONE) this.#previous[next] = entry;
  }

  /**
   * Applies an operation to the current state. Returns the id of the new state, or NONE if its
   * output is impossible.
   */
  #step(operation: number): number {
    this.steps += 1;
    const known = this.#stepCache.get(this.#state, operation);
    if (known !== undefined) return known;
    const { input, returned } = this.operations[operation]!;
    const state = this.#model.step(
      this.#states[this.#state]!,
      input,
      returned === null ? null : returned.output,
    );
    const id = state === undefined ? NONE : this.#intern(state);
    this.#stepCache.set(this.#state, operation, id);
    return id;
  }

  #intern(state: State): number {
    const identity = this.#model.identity(state);
    const known = this.#stateIds.get(identity);
    if (known !== undefined) return known;
    this.#stateIds.set(identity, this.#states.length);
    return this.#states.push(state) - 1;
  }
}

/**
 * An open-addressing hash table of 32-bit triples, used either as a map from (a, b) to c or as a
 * set of (a, b, c).
 */
class WordTable {
  readonly #isMap: boolean;
  #words: Int32Array = new Int32Array(4 * 256); // each slot has a, b, c and an in-use flag
  #mask = 255;
  #size = 0;

  constructor(isMap: boolean) {
    this.#isMap = isMap;
  }

  get(a: number, b: number): number | undefined {
    const at = this.#find(a, b, 0);
    return this.#words[at + 3] === 0 ? undefined : this.#words[at + 2]!;
  }

  set(a: number, b: number, c: number): void {
    this.#insert(this.#find(a, b, 0), a, b, c);
  }

  /** Returns false if the triple is already present. */
  add(a: number, b: number, c: number): boolean {
    const at = this.#find(a, b, c);
    if (this.#words[at + 3] !== 0) return false;
    this.#insert(at, a, b, c);
    return true;
  }

  #find(a: number, b: number, c: number): number {
    let hash = Math.imul(a, 0x9e3779b1) ^ Math.imul(b, 0x85ebca77) ^ Math.imul(c, 0xc2b2ae3d);
    hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
    for (let slot = (hash ^ (hash >>> 13)) & this.#mask; ; slot = (slot + 1) & this.#mask) {
      const at = slot * 4;
      if (this.#words[at + 3] === 0) return at;
      if (
        this.#words[at] === a &&
        this.#words[at + 1] === b &&
        (this.#isMap || this.#words[at + 2] === c)
      ) {
        return at;
      }
    }
  }

  #insert(at: number, a: number, b: number, c: number): void {
    this.#words[at] = a;
    this.#words[at + 1] = b;
    this.#words[at + 2] = c;
    this.#words[at + 3] = 1;
    this.#size += 1;
    if (this.#size * 10 > (this.#mask + 1) * 7) this.#grow();
  }

  #grow(): void {
    const old = this.#words;
    this.#mask = this.#mask * 2 + 1;
    this.#words = new Int32Array((this.#mask + 1) * 4);
    for (let i = 0; i < old.length; i += 4) {
      if (old[i + 3] === 0) continue;
      const at = this.#find(old[i]!, old[i + 1]!, this.#isMap ? 0 : old[i + 2]!);
      this.#words.set(old.subarray(i, i + 4), at);
    }
  }
}
