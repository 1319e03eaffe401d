/** Reads a paged list to its end, so that no caller takes the first page for the whole. */

/** Reads the page after the item `last`, or the first page. */
type ReadPage<T> = (last: T | undefined) => Promise<readonly T[]>;

/** Yields the pages that are not empty. A page with fewer than `fullSize` items is the last one. */
export async function* pages<T>(read: ReadPage<T>, fullSize = 1): AsyncGenerator<readonly T[]> {
  let page: readonly T[] = [];
  do {
    page = await read(page.at(-1));
    if (page.length > 0) yield page;
  } while (page.length >= fullSize);
}

/** Returns the items of all pages, up to the first empty one. */
export async function readAllPages<T>(read: ReadPage<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const page of pages(read)) all.push(...page);
  return all;
}

/** Yields the pages of a table in key order. `read` spreads `range` into its record query. */
export function recordPages<T extends { readonly key: string }>(
  limit: number,
  read: (range: { readonly limit: number; readonly after?: string }) => Promise<readonly T[]>,
): AsyncGenerator<readonly T[]> {
  return pages<T>(
    (last) => read(last === undefined ? { limit } : { limit, after: last.key }),
    limit,
  );
}
