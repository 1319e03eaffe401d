/**
 * Notices when the branches of a `Promise.all` have swapped their work, as workers do that take items from one queue after I/O outside
 * steps. Their operations look exactly like those of a `map` over the items, so only the values that each uses can tell. Hashes of
 * those are stored before it starts. Values may differ in a later run, as fresh tokens and stock levels do. They are swapped if one has
 * moved to another branch, and all that the variable had before are still there. Steps that start in another order, and that no visible
 * value tells apart, count as swapped if they use `this`, which cannot be read.
 */
import { inspect, types } from 'node:util';
import { sha256Hex } from '../../core/kernel/index.ts';
import { type Captured, capturedValues } from './captured-values.ts';
import type { Logged, StepLog } from './core/index.ts';
import type { Started } from './execution-types.ts';

/** A hash begins with that of the variable's name. */
const HASH_CHARS = { name: 4, value: 12 } as const;
const FIELDS_MAX = 32;
const NODES_MAX = 10_000;

/** Why stored results cannot be trusted: the name of a variable whose values are swapped, or `hidden` if that cannot be ruled out. */
export type Swap = { readonly variable: string } | 'hidden';

interface Use {
  readonly started: Started;
  readonly subject: unknown;
  /** The names of its values, by hash. */
  readonly names: ReadonlyMap<string, string>;
}

export class BranchInputs {
  readonly #log: StepLog;
  readonly #salt: string;
  /** The operations that earlier runs have announced, and this one has not started. */
  readonly #unclaimed = new Set<Logged>();
  /** By hash: an operation that had it in earlier runs, or null if several branches did. */
  readonly #holders = new Map<string, Logged | null>();
  /** By hash: an operation that had it and no longer does, and one that has it now and did not. */
  readonly #lost = new Map<string, Use>();
  readonly #gained = new Map<string, Use>();
  /** By hash: the branch that has it in this run, or null if several do. */
  readonly #seen = new Map<string, string | null | undefined>();
  /** By name: the last position that an operation of this run has taken. */
  readonly #furthest = new Map<string, number>();
  /** The positions of the new operations that may use more than is visible. */
  readonly #partial = new Set<number>();
  /** By variable: the hashes that it had in earlier runs, less some that this run has seen. */
  readonly #missing = new Map<string, string[]>();
  /** By variable: its name, if one of its values has moved. */
  readonly #moved = new Map<string, string>();

  constructor(log: StepLog, salt: string) {
    this.#log = log;
    this.#salt = salt;
    for (const logged of log.operations.values()) {
      if (logged.inputs !== undefined) this.#unclaimed.add(logged);
      for (const hash of logged.inputs ?? []) {
        const [holder, variable] = [this.#holders.get(hash), variableOf(logged, hash)];
        this.#holders.set(hash, holder === undefined || holder?.branch === logged.branch ? logged : null);
        if (this.#missing.get(variable)?.push(hash) === undefined) this.#missing.set(variable, [hash]);
      }
    }
  }

  /** A swap may still come to light. */
  get isIncomplete(): boolean {
    return this.#unclaimed.size + this.#moved.size > 0;
  }

  /** Sets `inputs` of a new operation. */
  check(started: Started, subject: unknown): Swap | null {
    const logged = this.#log.operations.get(started.at);
    const stored = logged?.branch === started.branch ? logged?.inputs : undefined;
    if (logged !== undefined) this.#unclaimed.delete(logged);
    const names = new Map<string, string>();
    const captured = valuesOf(subject);
    for (const [name, value] of captured.values) {
      // Flags such as `exists` move between branches by themselves.
      if (value != null && typeof value !== 'boolean') names.set(this.#hash(name, value), name);
    }
    const { at, branch } = started;
    for (const hash of names.keys())
      this.#seen.set(hash, this.#seen.has(hash) && this.#seen.get(hash) !== branch ? null : branch);
    const use = { started, subject, names };
    const isNew = stored === undefined && (logged?.state ?? 'void') === 'void';
    if (isNew && (names.size > 0 || captured.isPartial)) started.inputs = [...names.keys()];
    if (isNew && captured.isPartial) this.#partial.add(at);
    const lost = stored?.filter((hash) => !names.has(hash)) ?? [];
    // What several had is no item, unless this one has exchanged its own for it.
    const gained = [...names.keys()].filter((hash) =>
      stored === undefined ? this.#holders.get(hash) != null : this.#holders.has(hash) && !stored.includes(hash),
    );
    for (const hash of lost) this.#lost.set(hash, use);
    for (const hash of gained) this.#gained.set(hash, use);
    for (const hash of [...lost, ...gained]) {
      const [from, to] = [this.#lost.get(hash), this.#gained.get(hash)];
      if (from === undefined || to === undefined || from.started.branch === to.started.branch) continue;
      // A variable that both share, such as a counter, has one value if it is read for both at the same time.
      const name = to.names.get(hash)!;
      if (Object.is(valuesOf(from.subject).values.get(name), valuesOf(to.subject).values.get(name))) continue;
      this.#moved.set(variableOf(this.#log.operations.get(from.started.at)!, hash), name);
    }
    for (const [variable, name] of this.#moved) {
      const missing = this.#missing.get(variable) ?? [];
      while (this.#seen.has(missing.at(-1)!)) missing.pop();
      if (missing.length === 0) return { variable: name };
    }
    const furthest = this.#furthest.get(started.name) ?? at;
    this.#furthest.set(started.name, Math.max(furthest, at));
    const isOwn = (hash: string): boolean => this.#seen.get(hash) === branch && this.#holders.get(hash) != null;
    return furthest > at && captured.isPartial && stored?.some(isOwn) === false ? 'hidden' : null;
  }

  /** Like `check`, for an operation that is about to start although a branch has not come to claim what it had. */
  checkUnclaimed({ at, branch, name, inputs = [] }: Started): Swap | null {
    if (this.#unclaimed.size === 0) return null;
    for (const variable of this.#moved.values()) return { variable };
    for (const [hash, { started, names }] of this.#gained) {
      const holder = this.#holders.get(hash);
      if (started.at === at && holder != null && holder.branch !== branch && this.#unclaimed.has(holder))
        return { variable: names.get(hash)! };
    }
    const isAlike = (other: Logged): boolean =>
      other.name === name && other.branch !== branch && other.inputs!.every((hash) => inputs.includes(hash));
    return this.#partial.has(at) && [...this.#unclaimed].some(isAlike) ? 'hidden' : null;
  }

  #hash(name: string, value: unknown): string {
    let text = '';
    try {
      text = describeValue(value, new Set());
    } catch {
      // Its own `inspect` has thrown.
    }
    return sha256Hex(name).slice(0, HASH_CHARS.name) + sha256Hex(`${this.#salt} ${name} ${text}`).slice(0, HASH_CHARS.value);
  }
}

/** Plain data is read to any depth. An instance of a class may be a client with its sockets, so only its first levels are. */
function describeValue(value: unknown, seen: Set<unknown>): string {
  const isObject = typeof value === 'object' && value !== null && !types.isProxy(value);
  const isPlain =
    isObject && (Array.isArray(value) || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null);
  if (!isPlain || seen.has(value) || seen.size >= NODES_MAX)
    return inspect(value, { depth: 3, breakLength: Infinity, sorted: true, maxStringLength: null });
  seen.add(value);
  const fields = Object.entries(Object.getOwnPropertyDescriptors(value));
  return `{${fields.map(([key, field]) => `${key}:${describeValue(field.value, seen)}`).join()}}`;
}

function variableOf({ name }: Logged, hash: string): string {
  return hash.slice(0, HASH_CHARS.name) + name;
}

/** `subject`: the function of a step, or the data of a call. */
function valuesOf(subject: unknown): Captured {
  if (typeof subject === 'function') return capturedValues(subject);
  const fields = typeof subject === 'object' && subject !== null && !Array.isArray(subject) ? Object.entries(subject) : [];
  return { values: new Map([['data', subject], ...fields.slice(0, FIELDS_MAX)]), isPartial: false };
}
