/**
 * What a flow actor retains of items (messages at an agent) that failed or were cancelled, so that
 * they can continue later. The progress of a dead letter is retained until it is retried or
 * dropped. The progress of a callee (an item that another handler called) is retained for as long
 * as its caller may repeat the call. The step log stays in its own table.
 */
import type { Id } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { ItemRecord } from '../items.ts';
import type { FlowMessage } from '../handlers/run-payload.ts';
import type { Ending } from '../handlers/steps.ts';
import type { Effects } from '../tables.ts';

/** Has a `Retained` record under the key of each such item. */
export const RETAINED_TABLE: TableOf<'retained', Retained> = 'retained';
/**
 * Has the records that were moved out of memory, under `<correlation>/<item key>`. See
 * `cold-retained.ts`.
 */
export const COLD_RETAINED_TABLE: TableOf<'retained-cold', Retained> = 'retained-cold';
/** Has the item key of each record in `COLD_RETAINED_TABLE`. */
export const COLD_KEY_TABLE = 'retained-cold-key';

/** The fields of `ItemRecord` that an item needs in order to continue. */
const PROGRESS = [
  'log',
  'now',
  'run',
  'edition',
  'named',
  'restart',
  'repeat',
  'callSalt',
  'leftIn',
  'inputKey',
  'compensating',
  'view',
  'priority',
  'spentUsd',
  'parent',
  'payers',
  'heldKey',
  'earlierRejections',
] as const;

export interface Retained {
  readonly correlation: Id;
  /** The id of its dead letter. */
  readonly letter?: Id;
  /** The key of its caller. */
  readonly owner?: string;
  readonly progress?: Partial<Pick<ItemRecord, (typeof PROGRESS)[number]>>;
  /** The fields of its message that the dead letter does not have. */
  readonly message?: Pick<FlowMessage, 'causation' | 'user'>;
  /** Set if the item failed because its handler no longer matched its step log. */
  readonly isMismatch?: true;
  /**
   * The result of a callee that finished while its caller was not waiting. If a record has neither
   * `ending` nor `progress`, its item has been queued again.
   */
  readonly ending?: Ending;
}

export function pickProgress(record: ItemRecord): NonNullable<Retained['progress']> {
  return Object.fromEntries(
    PROGRESS.flatMap((name) => (record[name] === undefined ? [] : [[name, record[name]]])),
  );
}

export class RetainedItems {
  readonly #byKey = new Map<string, Retained>();
  /**
   * A secondary index of item keys. Its keys are `letter <dead letter id>`, `owner <caller key>`
   * and, for dead letters, `id <message id or id of the input that caused it>`.
   */
  readonly #index = new Map<string, Set<string>>();

  /**
   * The item keys by `correlation`, in the order in which the inputs are considered for moving to
   * disk.
   */
  readonly #byInput = new Map<string, Set<string>>();
  /**
   * The inputs whose records were read back from disk and have not changed since. They stay in
   * memory until they do.
   */
  readonly recalled: Set<string> = new Set();

  get inputCount(): number {
    return this.#byInput.size;
  }

  causedBy(input: string): string[] {
    return [...(this.#byInput.get(input) ?? [])];
  }

  /** Returns the first `count` inputs, and moves them to the end. */
  rotateInputs(count: number): string[] {
    const first: [string, Set<string>][] = [];
    for (const entry of this.#byInput) {
      if (first.length >= count) break;
      first.push(entry);
    }
    for (const [input, keys] of first) {
      this.#byInput.delete(input);
      this.#byInput.set(input, keys);
    }
    return first.map(([input]) => input);
  }

  load(key: string, value: Retained): void {
    this.#add(key, value);
  }

  get(key: string): Retained | undefined {
    return this.#byKey.get(key);
  }

  keyForDeadLetter(letter: string): string | undefined {
    return this.#keys(`letter ${letter}`)[0];
  }

  ownedBy(owner: string): string[] {
    return this.#keys(`owner ${owner}`);
  }

  /**
   * Whether the message `id` is a dead letter or, if `id` is an input, whether a message that it
   * caused is one.
   */
  hasDeadLetterFor(id: string): boolean {
    return this.#index.size > 0 && this.#index.has(`id ${id}`);
  }

  /** Stores a record. Null deletes the record, but not the step log. */
  put(key: string, retained: Retained | null, out: Effects): void {
    for (const name of indexNames(key, this.#byKey.get(key))) {
      const keys = this.#index.get(name);
      if (keys?.delete(key) === true && keys.size === 0) this.#index.delete(name);
    }
    const input = (this.#byKey.get(key) ?? retained)?.correlation ?? '';
    this.recalled.delete(input);
    const siblings = this.#byInput.get(input);
    if (siblings?.delete(key) === true && siblings.size === 0) this.#byInput.delete(input);
    this.#byKey.delete(key);
    if (retained !== null) this.#add(key, retained);
    out.put(RETAINED_TABLE, key, retained);
  }

  #add(key: string, retained: Retained): void {
    this.#byKey.set(key, retained);
    this.#byInput.set(
      retained.correlation,
      (this.#byInput.get(retained.correlation) ?? new Set<string>()).add(key),
    );
    for (const name of indexNames(key, retained)) {
      this.#index.set(name, (this.#index.get(name) ?? new Set<string>()).add(key));
    }
  }

  #keys(name: string): string[] {
    return [...(this.#index.get(name) ?? [])];
  }
}

export function itemMessageId(itemKey: string): Id {
  return itemKey.slice(itemKey.indexOf('/') + 1) as Id;
}

function indexNames(key: string, retained: Retained | undefined): string[] {
  const { letter, owner, correlation } = retained ?? {};
  return [
    ...(letter === undefined
      ? []
      : [`letter ${letter}`, `id ${correlation}`, `id ${itemMessageId(key)}`]),
    ...(owner === undefined ? [] : [`owner ${owner}`]),
  ];
}
