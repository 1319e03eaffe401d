/**
 * Notices when the branches of a `Promise.all` have swapped their work, as workers do that take items from one queue after I/O outside
 * steps. Their operations look exactly like those of a `map` over the items, so only the values that each uses can tell. Hashes of
 * those are stored before it starts. Values may differ in a later run, as fresh tokens and stock levels do. They are swapped if one has
 * moved to another branch, and all that the variable had before are still there.
 */
import { inspect } from 'node:util';
import { sha256Hex } from '../../core/kernel/index.ts';
import { capturedValues } from './captured-values.ts';
import type { Logged, StepLog } from './core/index.ts';
import type { Started } from './execution-types.ts';

/** A hash begins with that of the variable's name. */
const HASH_CHARS = { name: 4, value: 12 } as const;
const FIELDS_MAX = 32;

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
  readonly #seen = new Set<string>();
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

  /** Returns the name of a variable whose values are swapped, or null. Sets `inputs` of a new operation. */
  check(started: Started, subject: unknown): string | null {
    const logged = this.#log.operations.get(started.at);
    const stored = logged?.branch === started.branch ? logged?.inputs : undefined;
    if (logged !== undefined) this.#unclaimed.delete(logged);
    const names = new Map<string, string>();
    for (const [name, value] of valuesOf(subject)) {
      // Flags such as `exists` move between branches by themselves.
      if (value != null && typeof value !== 'boolean') names.set(this.#hash(name, value), name);
    }
    for (const hash of names.keys()) this.#seen.add(hash);
    const use = { started, subject, names };
    if (stored === undefined && names.size > 0 && (logged?.state ?? 'void') === 'void') started.inputs = [...names.keys()];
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
      if (Object.is(valuesOf(from.subject).get(name), valuesOf(to.subject).get(name))) continue;
      this.#moved.set(variableOf(this.#log.operations.get(from.started.at)!, hash), name);
    }
    for (const [variable, name] of this.#moved) {
      const missing = this.#missing.get(variable) ?? [];
      while (this.#seen.has(missing.at(-1)!)) missing.pop();
      if (missing.length === 0) return name;
    }
    return null;
  }

  /** Like `check`, for an operation that is about to start although a branch has not come to claim what it had. */
  checkUnclaimed({ at, branch }: Started): string | null {
    if (this.#unclaimed.size === 0) return null;
    for (const name of this.#moved.values()) return name;
    for (const [hash, { started, names }] of this.#gained) {
      const holder = this.#holders.get(hash);
      if (started.at === at && holder != null && holder.branch !== branch && this.#unclaimed.has(holder)) return names.get(hash)!;
    }
    return null;
  }

  #hash(name: string, value: unknown): string {
    let text = '';
    try {
      text = inspect(value, { depth: 3, breakLength: Infinity, sorted: true });
    } catch {
      // Its own `inspect` has thrown.
    }
    return sha256Hex(name).slice(0, HASH_CHARS.name) + sha256Hex(`${this.#salt} ${name} ${text}`).slice(0, HASH_CHARS.value);
  }
}

function variableOf({ name }: Logged, hash: string): string {
  return hash.slice(0, HASH_CHARS.name) + name;
}

/** `subject`: the function of a step, or the data of a call. */
function valuesOf(subject: unknown): ReadonlyMap<string, unknown> {
  if (typeof subject === 'function') return capturedValues(subject);
  const fields = typeof subject === 'object' && subject !== null && !Array.isArray(subject) ? Object.entries(subject) : [];
  return new Map([['data', subject], ...fields.slice(0, FIELDS_MAX)]);
}
