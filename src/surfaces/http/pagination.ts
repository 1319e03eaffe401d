/** Cursor pagination. A cursor is opaque to clients: the JSON of a position, in base64url. */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../core/protocol/index.ts';
import { parseJsonOrNull } from '../shared/calls.ts';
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

/** The position in a cursor, or undefined for the first page. Throws 400 if the cursor is invalid. */
export function decodeCursor<T extends TSchema>(cursor: string | undefined, schema: T): Static<T> | undefined {
  if (cursor === undefined) return undefined;
  const position = parseJsonOrNull(Buffer.from(cursor, 'base64url').toString());
  if (position !== null && violations(schema, position).length === 0) return position as Static<T>;
  throw new ApiError(400, 'invalid-cursor', 'the cursor is not the "next" of a page of this list');
}

type Key = readonly (string | number)[];
const Key = Type.Array(Type.Union([Type.String(), Type.Number()]));

/**
 * Returns one page of a list that is in memory. The items are sorted ascending by `sortKey`, which must be unique, such as
 * `[-time, id]` for the newest first. The cursor holds the last key, so items may be added or removed between pages.
 */
export function paginate<T>(
  all: readonly T[],
  { cursor, limit = PAGE_SIZE }: { readonly cursor?: string; readonly limit?: number },
  sortKey: (item: T) => Key,
): { items: T[]; next: string | null } {
  const after = decodeCursor(cursor, Key);
  const rest = all
    .map((item) => ({ item, key: sortKey(item) }))
    .filter(({ key }) => after === undefined || compare(key, after) > 0)
    .toSorted((a, b) => compare(a.key, b.key));
  return {
    items: rest.slice(0, limit).map(({ item }) => item),
    next: rest.length > limit ? encodeCursor(rest[limit - 1]!.key) : null,
  };
}

function compare(a: Key, b: Key): number {
  const i = a.findIndex((part, at) => part !== b[at]);
  return i === -1 ? 0 : a[i]! < b[i]! ? -1 : 1;
}
