/**
 * What the turns of a conversation add to a state directory. A database counts without its free
 * pages.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';

/**
 * Takes turns up to the last of `numbers`, and returns the mean growth in bytes over the `width`
 * turns around each. Turns in which the directory shrinks are left out, because the store has
 * compressed its history in them.
 */
export async function bytesPerTurn(
  home: string,
  turn: () => Promise<unknown>,
  numbers: readonly number[],
  width: number,
): Promise<number[]> {
  const means: number[] = [];
  let taken = 0;
  for (const number of numbers) {
    for (; taken < number - width / 2; taken++) await turn();
    const sizes = [storedBytes(home)];
    for (; taken < number + width / 2; taken++) {
      sizes.push(await turn().then(() => storedBytes(home)));
    }
    const growths = sizes
      .slice(1)
      .map((size, i) => size - sizes[i]!)
      .filter((growth) => growth >= 0);
    means.push(growths.reduce((sum, growth) => sum + growth, 0) / growths.length);
  }
  return means;
}

function storedBytes(home: string): number {
  const files = readdirSync(home, { recursive: true, withFileTypes: true }).filter(
    (entry) => entry.isFile() && !/-(?:shm|wal)$/.test(entry.name),
  );
  return files.reduce((sum, { parentPath, name }) => sum + bytesOf(join(parentPath, name)), 0);
}

function bytesOf(path: string): number {
  if (!path.endsWith('store.db')) return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  const database = new DatabaseSync(path, { readOnly: true });
  try {
    const query =
      'SELECT (page_count - freelist_count) * page_size AS bytes FROM pragma_page_count, pragma_freelist_count, pragma_page_size';
    return Number(database.prepare(query).get()!.bytes);
  } finally {
    database.close();
  }
}
