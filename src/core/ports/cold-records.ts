/**
 * Cold records: records that stay in the store until an actor asks for them by key, so that memory
 * use and startup time depend only on the active data. The types here extend those of `actor.ts`,
 * so an actor without cold tables does not have to handle them.
 */
import type { Millis } from '../kernel/index.ts';
import type { Context, Effects, Actor, ActorInput, StoredRecord } from './actor.ts';

/** The most keys in one query, and the highest `limit`. */
export const READ_RECORDS_MAX = 1000;

/** Selects records of one table: by key, or as one page of a key range. */
export type RecordQuery =
  | {
      readonly table: string;
      /** At most 1,000. The records come in this order; a key without a record is left out. */
      readonly keys: readonly string[];
    }
  | {
      readonly table: string;
      /** Selects the keys that start with it, in code point order. `''` selects all. */
      readonly prefix: string;
      /** Selects only keys after this one: pass the last key of the previous page. */
      readonly after?: string;
      /** 1 to 1,000. A shorter page is the last one. */
      readonly limit: number;
    };

/**
 * The answer to `read`. It reflects every `put` that the actor made before this input, including
 * those made after the request.
 */
export interface RecordsInput {
  readonly kind: 'records';
  /** The key that was passed to `read`. */
  readonly key: string;
  readonly records: readonly StoredRecord[];
}

/** What an actor with cold tables handles. */
export type ColdActorInput = ActorInput | RecordsInput;

/** The effects of an actor with cold tables. */
export interface ColdEffects extends Effects {
  /**
   * Requests records of one of the actor's `coldTables`. Each request is answered by one `records`
   * input, in request order. Like a timer, a request is not stored: after a restart, request again
   * in `load`.
   */
  read(key: string, query: RecordQuery): void;
}

/**
 * An actor that keeps some tables out of memory and reads their records on demand. It can be used
 * wherever an `Actor` can.
 */
export interface ColdActor<Q = unknown, A = unknown> extends Actor<ColdActorInput, Q, A> {
  readonly coldTables: readonly string[];
  /** Rebuilds the state from the records of all other tables. `read` is allowed here too. */
  load(records: Iterable<StoredRecord>, now: Millis, out: ColdEffects, incarnation?: number): void;
  handle(input: ColdActorInput, ctx: Context, out: ColdEffects): void;
}

/** A dead letter's place in the order of age. */
export interface LetterPosition {
  readonly at: number;
  readonly key: string;
}

export interface LetterTally {
  readonly count: number;
  /**
   * Changes with the count, and with most other changes. It misses some, such as an encrypted
   * letter that has failed again.
   */
  readonly version: string;
}

/** Why a query is invalid, or null. */
export function queryProblem(query: RecordQuery): string | null {
  if (typeof query !== 'object' || query === null || !isKey(query.table)) {
    return 'a record query needs a `table`';
  }
  if ('keys' in query) {
    if (!Array.isArray(query.keys) || !query.keys.every(isKey)) {
      return '`keys` must be an array of well-formed strings';
    }
    const { length } = query.keys;
    return length > READ_RECORDS_MAX
      ? `a record query has ${length} keys, the limit is ${READ_RECORDS_MAX}`
      : null;
  }
  const { prefix, after = '', limit } = query;
  if (!isKey(prefix) || !isKey(after)) {
    return 'a record query needs `keys`, or a `prefix` (and `after`) of well-formed text';
  }
  if (Number.isInteger(limit) && limit >= 1 && limit <= READ_RECORDS_MAX) return null;
  return `\`limit\` must be an integer from 1 to ${READ_RECORDS_MAX}, got ${String(limit)}`;
}

/**
 * Whether the value is a string that can be a key. A lone surrogate is rejected: it has no UTF-8
 * form, so two different keys would be stored as one.
 */
export function isKey(text: unknown): text is string {
  return typeof text === 'string' && !/\p{Surrogate}/u.test(text);
}

/** Whether a key lies in the range of a query. */
export function isInRange(
  key: string,
  { prefix, after }: { readonly prefix: string; readonly after?: string },
): boolean {
  return key.startsWith(prefix) && (after === undefined || compareKeys(key, after) > 0);
}

/** Code point order, which is the byte order of UTF-8 and so the order of a database index. */
export function compareKeys(a: string, b: string): number {
  const shared = Math.min(a.length, b.length);
  for (let i = 0; i < shared; i++) {
    if (a.charCodeAt(i) !== b.charCodeAt(i)) return a.codePointAt(i)! - b.codePointAt(i)!;
  }
  return a.length - b.length;
}
