/** Cursor pagination. A cursor is opaque to clients: the JSON of a position, in base64url. */
import type { Static, TSchema } from 'typebox';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { Type } from '../../core/protocol/index.ts';
import { ApiError } from './errors.ts';
import { violations } from './request.ts';

export const PAGE_SIZE = 50;

/** The query fields of a paged route: `Type.Object({ ...PAGE, more })`. */
export const PAGE = {
  cursor: Type.Optional(Type.String({ description: 'The `next` of the previous page' })),
  limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 500, default: PAGE_SIZE })),
};

export function Page<T extends TSchema>(item: T) {
  return Type.Object({ items: Type.Array(item), next: Type.Union([Type.String(), Type.Null()]) });
}

export function encodeCursor(position: unknown): string {
  return Buffer.from(JSON.stringify(position)).toString('base64url');
}

/**
 * The position in a cursor, or undefined for the first page. Throws 400 if the cursor is invalid.
 */
export function decodeCursor<T extends TSchema>(
  cursor: string | undefined,
  schema: T,
): Static<T> | undefined {
  if (cursor === undefined) return undefined;
  const position = parseJson(Buffer.from(cursor, 'base64url').toString(), null);
  if (position !== null && violations(schema, position).length === 0) return position as Static<T>;
  throw new ApiError(400, 'invalid-cursor', 'the cursor is not the "next" of a page of this list');
}

interface PageQuery {
  readonly cursor?: string;
  readonly limit?: number;
}

type Key = readonly (string | number)[];
export const SortKey = Type.Array(Type.Union([Type.String(), Type.Number()]));

/**
 * Returns one page of a list that is in memory. The items are sorted ascending by `sortKey`, which
 * must be unique, such as `[-time, id]` for the newest first. The cursor holds the last key, so
 * items may be added or removed between pages.
 */
export function paginate<T>(
  all: readonly T[],
  query: PageQuery,
  sortKey: (item: T) => Key,
): { items: T[]; next: string | null } {
  const page = new PageCollector(query, sortKey);
  for (const item of all) page.add(item);
  return page.finish();
}

/**
 * Like `paginate`, for items that arrive one by one in any order. It keeps only those that may be
 * on the page.
 */
export class PageCollector<T> {
  /** The number of items on all pages. */
  total = 0;
  readonly #after: Key | undefined;
  readonly #limit: number;
  readonly #sortKey: (item: T) => Key;
  #first: { readonly item: T; readonly key: Key }[] = [];

  constructor({ cursor, limit = PAGE_SIZE }: PageQuery, sortKey: (item: T) => Key) {
    this.#after = decodeCursor(cursor, SortKey);
    this.#limit = limit;
    this.#sortKey = sortKey;
  }

  add(item: T): void {
    this.total += 1;
    const key = this.#sortKey(item);
    if (this.#after !== undefined && compare(key, this.#after) <= 0) return;
    if (this.#first.push({ item, key }) > 4 * this.#limit) this.#trim();
  }

  finish(): { items: T[]; next: string | null } {
    this.#trim();
    const page = this.#first.slice(0, this.#limit);
    return {
      items: page.map(({ item }) => item),
      next: this.#first.length > page.length ? encodeCursor(page.at(-1)!.key) : null,
    };
  }

  /** Keeps one more than a page, which shows whether there is a next one. */
  #trim(): void {
    this.#first = this.#first.toSorted((a, b) => compare(a.key, b.key)).slice(0, this.#limit + 1);
  }
}

function compare(a: Key, b: Key): number {
  const i = a.findIndex((part, at) => part !== b[at]);
  return i === -1 ? 0 : a[i]! < b[i]! ? -1 : 1;
}
