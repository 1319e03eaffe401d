/**
 * Stores the data that Skein learns from runs, such as the attempt history behind agents'
 * reputations. An "extract" is that data for one run. While the run's store exists, the extract is
 * derived from its records and never accumulated, so a crash or a concurrent run cannot count
 * anything twice. Before a run is deleted, its extract is saved to a file.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorMessage } from '../../../../core/kernel/errors.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import { NewerFormatError } from '../../../../runtime/embedded/format-version.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { EmptyStoreError, readStore } from '../../../../runtime/embedded/store/reading.ts';
import { writeAtomic } from '../../../../runtime/embedded/atomic-file.ts';
import { viewFromRecords } from '../../projection.ts';
import type { RunView } from '../../types.ts';

const FORMAT = 1;
/**
 * How long saved extracts are kept. A reputation halves the weight of an attempt every 30 days,
 * which leaves 0.02% after a year.
 */
export const RETENTION_MS: number = 365 * 86_400_000;
const EXTRACT_FILE = /^(\d{1,15})-[1-9]\d{0,8}\.json$/;

export interface ReadResult<T> {
  readonly items: readonly T[];
  /** One line for each file that was left out, with the cause. */
  readonly unreadable: readonly string[];
}

/**
 * For each `extract` function, its last results, keyed by store path and `storeVersion`. Without
 * this cache, a long-lived process would read hundreds of stored runs again whenever it starts a
 * run.
 */
const extractCache = new WeakMap<object, ReadonlyMap<string, readonly unknown[]>>();

/**
 * Returns a value that changes with every commit to the store at `path`. An empty write-ahead log
 * is ignored, because a reader may create one.
 */
export function storeVersion(path: string): string {
  const stats = ['', '-wal'].map((suffix) =>
    statSync(path + suffix, { bigint: true, throwIfNoEntry: false }),
  );
  return stats
    .flatMap((one) => (one === undefined || one.size === 0n ? [] : `${one.mtimeNs}.${one.size}`))
    .join('+');
}

/**
 * Returns an extract of each run that still has a store, including live ones, oldest first.
 * `extract` may throw on damaged records.
 */
export async function extractFromStores<T>(
  places: Places,
  extract: (view: RunView) => T,
): Promise<ReadResult<T>> {
  const names = await readdir(join(places.home, 'runs')).catch(() => [] as string[]);
  const runs = names
    .filter((name) => /^[1-9]\d{0,8}$/.test(name))
    .toSorted((a, b) => Number(a) - Number(b));
  const unreadable: string[] = [];
  const previousCache = extractCache.get(extract);
  const nextCache = new Map<string, readonly unknown[]>();
  extractCache.set(extract, nextCache);
  const items = runs.flatMap((run) => {
    try {
      const key = `${places.store(run)} ${storeVersion(places.store(run))}`;
      const read = (): T[] =>
        [viewFromRecords(readStore(places.store(run)).records)].flatMap((view) =>
          view === null ? [] : [extract(view)],
        );
      const found = (previousCache?.get(key) as T[] | undefined) ?? read();
      nextCache.set(key, found);
      return found;
    } catch (error) {
      const cause =
        error instanceof StoreError
          ? error.message
          : `its records are damaged: ${errorMessage(error)}`;
      if (!(error instanceof EmptyStoreError) && existsSync(places.store(run))) {
        unreadable.push(`run ${run}: ${cause}`);
      }
      return [];
    }
  });
  return { items, unreadable };
}

/**
 * Saves the extract of a run whose newest evidence dates from `at`, and deletes expired extracts.
 */
export async function writeExtract(
  directory: string,
  run: string,
  at: number,
  extract: object,
): Promise<void> {
  await writeRecord(join(directory, `${at}-${run}.json`), extract);
  const expired = (await readdir(directory)).filter((name) => isExpired(name, Date.now()));
  await Promise.all(expired.map((name) => rm(join(directory, name), { force: true })));
}

/**
 * Reads the saved extracts, oldest first. Call it after `extractFromStores`. If a run is deleted
 * between the two calls, one of them still finds it.
 */
export async function readExtracts<T>(
  directory: string,
  isValid: (value: unknown) => value is T,
): Promise<ReadResult<T>> {
  return readRecords(
    directory,
    (name) => EXTRACT_FILE.test(name) && !isExpired(name, Date.now()),
    isValid,
  );
}

/** Writes a record atomically and durably, because its source may be deleted next. */
export async function writeRecord(path: string, record: object): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeAtomic(path, JSON.stringify({ format: FORMAT, ...record }), {
    flush: true,
    mode: 0o600,
  });
}

export async function readRecords<T>(
  directory: string,
  isWanted: (name: string) => boolean,
  isValid: (value: unknown) => value is T,
): Promise<ReadResult<T>> {
  const items: T[] = [];
  const unreadable: string[] = [];
  const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') unreadable.push(`${directory}: ${error.message}`);
    return [];
  });
  for (const name of names.filter(isWanted).toSorted()) {
    const path = join(directory, name);
    try {
      const value: unknown = JSON.parse(readFileSync(path, 'utf8'));
      const { format = 0 } = (value ?? {}) as { readonly format?: number };
      if (format > FORMAT) throw new NewerFormatError('it', format, FORMAT);
      if (!isValid(value)) throw new Error('it is damaged');
      items.push(value);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
        unreadable.push(`${path}: ${errorMessage(error)}`);
      }
    }
  }
  return { items, unreadable };
}

function isExpired(name: string, now: number): boolean {
  return Number(EXTRACT_FILE.exec(name)?.[1] ?? now) < now - RETENTION_MS;
}
