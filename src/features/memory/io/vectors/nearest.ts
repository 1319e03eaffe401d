/**
 * Exact nearest-neighbour search in a vector file, with sqlite-vec's distance function if that
 * package is installed. A memory has one vector for each chunk of its text, and its closest vector
 * counts. The table is scanned in pages, ordered by the row number `n`.
 */
import { setImmediate } from 'node:timers/promises';
import { cosine, fromBytes, toBytes, type Vector } from './vector.ts';
import type { VectorFile } from './vector-file.ts';

const PAGE_VECTORS = 2048; // vectors that are compared before the event loop runs again

export interface Hit {
  readonly id: string;
  /** The cosine similarity of its closest chunk: above 0 and at most 1. */
  readonly similarity: number;
}

/**
 * The result of `distanceExpression` for each file, which must be set up only once per connection.
 */
const distances = new WeakMap<VectorFile, Promise<string>>();

/** Returns the `limit` most similar memories in `scopes` that pass `accepts`, best first. */
export async function nearest(
  file: VectorFile,
  query: Vector,
  scopes: readonly string[],
  limit: number,
  accepts: (id: string) => boolean = () => true,
): Promise<readonly Hit[]> {
  if (!distances.has(file)) distances.set(file, distanceExpression(file));
  const distance = await distances.get(file)!;
  const readable = JSON.stringify(scopes);

  // The closest accepted memories so far, closest first, at most `limit`. The cosine distance is
  // 1 - similarity, so a memory at a distance of 1 or more is no hit.
  let best: (readonly [id: string, distance: number])[] = [];
  for (let after = 0; ;) {
    const pageEndSql = `SELECT max(n) AS last FROM (SELECT n FROM main.vector WHERE n > ? ORDER BY n LIMIT ${PAGE_VECTORS})`;
    const last = file.all(pageEndSql, after)[0]!['last'] as number | null;
    if (last === null) {
      return best.map(([id, cosineDistance]) => ({
        id,
        similarity: Math.min(1, 1 - cosineDistance),
      }));
    }

    // The last parameter is the cutoff. Once `best` is full, only a chunk that is closer than its
    // last entry can change it, so SQLite need not return the others.
    const rows = file.all(
      `SELECT id, ${distance} AS distance FROM ${file.plainTable(last)}
       WHERE n > ? AND n <= ? AND scope IN (SELECT value FROM json_each(?)) AND distance < ?`,
      toBytes(query),
      after,
      last,
      readable,
      best[limit - 1]?.[1] ?? 1,
    );

    // Merge the page into `best`. A memory's chunks may be on several pages: keep its closest.
    const closest = new Map(best);
    for (const row of rows) {
      const id = row['id'] as string;
      closest.set(id, Math.min(closest.get(id) ?? 1, row['distance'] as number));
    }

    // Refill `best`, closest first. `accepts` is asked only about newcomers, and only until `best`
    // is full.
    const alreadyAccepted = new Set(best.map(([id]) => id));
    best = [];
    for (const hit of [...closest].toSorted((a, b) => a[1] - b[1])) {
      if ((alreadyAccepted.has(hit[0]) || accepts(hit[0])) && best.push(hit) === limit) break;
    }

    after = last;
    await setImmediate();
  }
}

/** SQL for the cosine distance between the column `bytes` and one parameter. */
async function distanceExpression({ database }: VectorFile): Promise<string> {
  try {
    database.loadExtension((await import('sqlite-vec')).getLoadablePath());
    return 'vec_distance_cosine(vec_int8(bytes), vec_int8(?))';
  } catch {
    // sqlite-vec is not installed, or has no build for this platform.
    database.function(
      'cosine_distance',
      { deterministic: true },
      (a, b) => 1 - cosine(fromBytes(a as Uint8Array), fromBytes(b as Uint8Array)),
    );
    return 'cosine_distance(bytes, ?)';
  }
}
