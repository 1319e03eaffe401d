/**
 * The port for searching an actor's records by text and by field values. Results contain only
 * committed records.
 */
import type { Json } from '../kernel/index.ts';

export interface QueryFilter {
  /** A path into the record's value, such as `author/name`. A numeric segment is an array index. */
  readonly field: string;
  readonly is: 'equal' | 'at-least' | 'at-most';
  /**
   * Numbers are compared numerically and strings by code point. A field of a different type never
   * matches.
   */
  readonly value: string | number | boolean | null;
}

export interface QueryRequest {
  /** The actor, under the name that the public `find` takes. */
  readonly room: string;
  readonly table: string;
  /**
   * Search terms. Each word (letters and digits, case-insensitive) must occur in some string of the
   * value. A trailing `*` matches any word with that prefix.
   */
  readonly text?: string;
  /**
   * `key` (the default) sorts by key. `best` ranks by relevance and returns no cursor: one matching
   * word is enough, more and rarer matches rank higher, and words that occur in every record do not
   * count. Without search terms, `best` returns the newest records.
   */
  readonly order?: 'key' | 'best';
  /** Conditions that must all be met. At most 16. */
  readonly filters?: readonly QueryFilter[];
  /** The page size, from 1 to 1,000. */
  readonly limit: number;
  /** The `cursor` of the previous page. */
  readonly cursor?: string;
}

export interface QueryAnswer {
  /** Sorted by key in UTF-8 byte order, unless `order` was `best`. */
  readonly records: readonly {
    readonly key: string;
    readonly version: number;
    readonly value: Json;
  }[];
  /**
   * Null on the last page. A record that changes between pages may appear in its new form or not at
   * all. Every other match appears exactly once.
   */
  readonly cursor: string | null;
}

export class QueryError extends Error {
  override readonly name = 'QueryError';
  readonly code: 'invalid' | 'failed';

  constructor(code: QueryError['code'], message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

export interface Query {
  find(
    request: QueryRequest,
    done: (error: QueryError | null, answer: QueryAnswer | null) => void,
  ): void;
}
