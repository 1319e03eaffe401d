/**
 * Detects when the branches of a `Promise.all` in a replayed handler have swapped their work, so that they would receive each
 * other's stored step results. For example, two workers take jobs from a shared queue after I/O outside any step. Worker 0 got
 * job A in the first run, but gets job B in the replay, and would receive the result for A.
 *
 * Here, a *run* is one call of the handler, and an *operation* is a step or a call. The step log stores the operations by
 * position (`at`). Names and positions look the same whether or not the workers have swapped, so only the values that they use
 * reveal it. Before an operation starts, it is therefore *announced*: hashes of its captured variables are stored in the step log
 * as its `inputs`.
 *
 * Values may legitimately differ in a later run (a fresh token, a stock level). A swap is therefore reported only if both hold:
 * - A value has moved to another branch.
 * - All earlier values of that variable have appeared again.
 *
 * Some values cannot be read, such as a function's `this`; `isPartial` marks that. Such steps count as swapped if they start in a
 * different order and no readable value tells them apart.
 */
import { inspect, types } from 'node:util';
import { sha256Hex } from '../../core/kernel/index.ts';
import { type Captured, capturedValues } from './captured-values.ts';
import type { LoggedOperation, Operation, StepLog } from '../../features/fleet/engine/core/index.ts';

interface StartedOperation extends Operation {
  /** The hashes of the values that it uses, if they are to be stored before it starts. */
  inputs?: readonly string[] | undefined;
}

/** A stored hash consists of a hash of the variable's name followed by a hash of its value. These are their lengths. */
const HASH_CHARS = { name: 4, value: 12 } as const;
const FIELDS_MAX = 32;
const NODES_MAX = 10_000;

/**
 * Why stored results cannot be trusted: either the name of a variable whose values are swapped, or `hidden` if unreadable values
 * may be swapped.
 */
export type Swap = { readonly variable: string } | 'hidden';

interface Use {
  readonly started: StartedOperation;
  readonly subject: unknown;
  /** The variable name for each hash of the operation's values. */
  readonly names: ReadonlyMap<string, string>;
}

export class BranchInputs {
  readonly #log: StepLog;
  readonly #salt: string;
  /** The operations that earlier runs announced, and that this run has not started yet. */
  readonly #notRestarted = new Set<LoggedOperation>();
  /** By hash: the operation that used the value in earlier runs, or null if several branches did. */
  readonly #previousUsers = new Map<string, LoggedOperation | null>();
  /**
   * By hash of a value: the operation that used it in earlier runs but does not now. `#gained` is the reverse: the operation that
   * uses it now but did not before.
   */
  readonly #lost = new Map<string, Use>();
  readonly #gained = new Map<string, Use>();
  /** By hash: the branch that uses the value in this run, or null if several do. */
  readonly #seen = new Map<string, string | null | undefined>();
  /**
   * By operation name: the highest log position that this run has started. If a lower position starts later, the order has
   * changed.
   */
  readonly #furthest = new Map<string, number>();
  /** The log positions of new operations that may use values which cannot be read. */
  readonly #partial = new Set<number>();
  /** By `variableKey`: the hashes of the variable's values in earlier runs. Hashes that this run has seen are removed lazily. */
  readonly #missing = new Map<string, string[]>();
  /** By `variableKey`: the names of the variables that had a value move to another branch. */
  readonly #moved = new Map<string, string>();

  constructor(log: StepLog, salt: string) {
    this.#log = log;
    this.#salt = salt;
    for (const logged of log.operations.values()) {
      if (logged.inputs !== undefined) this.#notRestarted.add(logged);
      for (const hash of logged.inputs ?? []) {
        const previousUser = this.#previousUsers.get(hash);
        const variable = variableKey(logged, hash);
        this.#previousUsers.set(hash, previousUser === undefined || previousUser?.branch === logged.branch ? logged : null);
        if (this.#missing.get(variable)?.push(hash) === undefined) this.#missing.set(variable, [hash]);
      }
    }
  }

  /** Whether later operations may still reveal a swap. */
  get isIncomplete(): boolean {
    return this.#notRestarted.size + this.#moved.size > 0;
  }

  /**
   * Compares the values that an operation uses with those of earlier runs, and sets `inputs` if the operation is new. `subject`
   * is the function of a step, or the data of a call. Returns null if no swap is found.
   */
  check(started: StartedOperation, subject: unknown): Swap | null {
    const logged = this.#log.operations.get(started.at);
    const stored = logged?.branch === started.branch ? logged?.inputs : undefined;
    if (logged !== undefined) this.#notRestarted.delete(logged);
    const names = new Map<string, string>();
    const captured = usedValues(subject);
    for (const [name, value] of captured.values) {
      // Skip booleans: flags such as `exists` legitimately move between branches.
      if (value != null && typeof value !== 'boolean') names.set(this.#hash(name, value), name);
    }
    const { at, branch } = started;
    for (const hash of names.keys()) {
      this.#seen.set(hash, this.#seen.has(hash) && this.#seen.get(hash) !== branch ? null : branch);
    }
    const use = { started, subject, names };
    // A logged operation in the state `void` has to start again, so it counts as new.
    const isNew = stored === undefined && (logged?.state ?? 'void') === 'void';
    if (isNew && (names.size > 0 || captured.isPartial)) started.inputs = [...names.keys()];
    if (isNew && captured.isPartial) this.#partial.add(at);
    // The values that this operation used in earlier runs, but does not use now.
    const lost = stored?.filter((hash) => !names.has(hash)) ?? [];
    // The values that were used elsewhere in earlier runs, and that this operation now uses. If the operation has no stored
    // inputs, count only values that a single branch used, since a value that several branches shared is not one branch's job.
    const gained = [...names.keys()].filter((hash) =>
      stored === undefined ? this.#previousUsers.get(hash) != null : this.#previousUsers.has(hash) && !stored.includes(hash),
    );
    for (const hash of lost) this.#lost.set(hash, use);
    for (const hash of gained) this.#gained.set(hash, use);
    for (const hash of [...lost, ...gained]) {
      const from = this.#lost.get(hash);
      const to = this.#gained.get(hash);
      if (from === undefined || to === undefined || from.started.branch === to.started.branch) continue;
      // Read the variable again in both operations. If the values are equal, the branches share the variable, such as a counter,
      // and there is no swap.
      const name = to.names.get(hash)!;
      if (Object.is(usedValues(from.subject).values.get(name), usedValues(to.subject).values.get(name))) continue;
      this.#moved.set(variableKey(this.#log.operations.get(from.started.at)!, hash), name);
    }
    // A variable with a moved value is a swap once all of its earlier values have appeared again.
    for (const [variable, name] of this.#moved) {
      const missing = this.#missing.get(variable) ?? [];
      while (this.#seen.has(missing.at(-1)!)) missing.pop();
      if (missing.length === 0) return { variable: name };
    }
    const furthest = this.#furthest.get(started.name) ?? at;
    this.#furthest.set(started.name, Math.max(furthest, at));
    const isUniqueToBranch = (hash: string): boolean => this.#seen.get(hash) === branch && this.#previousUsers.get(hash) != null;
    // Report `hidden` if the operation starts out of order, has unreadable values, and has no stored value that is unique to its
    // branch.
    return furthest > at && captured.isPartial && stored?.some(isUniqueToBranch) === false ? 'hidden' : null;
  }

  /**
   * Checks an operation that is about to execute, while some operations announced in earlier runs have not been started again.
   * Returns a swap if it appears to be doing the work of one of those, in a different branch.
   */
  checkUnclaimed({ at, branch, name, inputs = [] }: StartedOperation): Swap | null {
    if (this.#notRestarted.size === 0) return null;
    // Any moved value counts now, because the operation cannot wait for more evidence.
    for (const variable of this.#moved.values()) return { variable };
    for (const [hash, { started, names }] of this.#gained) {
      const previousUser = this.#previousUsers.get(hash);
      if (started.at === at && previousUser != null && previousUser.branch !== branch && this.#notRestarted.has(previousUser)) {
        return { variable: names.get(hash)! };
      }
    }
    const isAlike = (other: LoggedOperation): boolean =>
      other.name === name && other.branch !== branch && other.inputs!.every((hash) => inputs.includes(hash));
    return this.#partial.has(at) && [...this.#notRestarted].some(isAlike) ? 'hidden' : null;
  }

  #hash(name: string, value: unknown): string {
    let text = '';
    try {
      text = describeValue(value, new Set());
    } catch {
      // The value's custom `inspect` function threw. Hash the empty text.
    }
    return sha256Hex(name).slice(0, HASH_CHARS.name) + sha256Hex(`${this.#salt} ${name} ${text}`).slice(0, HASH_CHARS.value);
  }
}

/**
 * Serializes a value for hashing. Plain data is read to any depth. A class instance may be a client with its sockets, so only its
 * first levels are read.
 */
function describeValue(value: unknown, seen: Set<unknown>): string {
  const isObject = typeof value === 'object' && value !== null && !types.isProxy(value);
  const isPlain =
    isObject && (Array.isArray(value) || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null);
  if (!isPlain || seen.has(value) || seen.size >= NODES_MAX) {
    return inspect(value, { depth: 3, breakLength: Infinity, sorted: true, maxStringLength: null });
  }
  seen.add(value);
  const fields = Object.entries(Object.getOwnPropertyDescriptors(value));
  return `{${fields.map(([key, field]) => `${key}:${describeValue(field.value, seen)}`).join()}}`;
}

/** Identifies one variable in all operations of one name: the hash of the variable's name, followed by the operation's name. */
function variableKey({ name }: LoggedOperation, hash: string): string {
  return hash.slice(0, HASH_CHARS.name) + name;
}

/** The values that an operation uses. `subject` is the function of a step, or the data of a call. */
function usedValues(subject: unknown): Captured {
  if (typeof subject === 'function') return capturedValues(subject);
  const fields = typeof subject === 'object' && subject !== null && !Array.isArray(subject) ? Object.entries(subject) : [];
  return { values: new Map([['data', subject], ...fields.slice(0, FIELDS_MAX)]), isPartial: false };
}
