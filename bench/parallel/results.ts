/**
 * Keeps what the parallel benchmarks have computed, so that an interrupted run continues where it
 * stopped.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { FeatureList } from './feature-lists.ts';

/** The variables are described in parallel.bench.ts. */
export function readFolders(): { set: string; results: string; recordings: string } {
  const {
    SKEIN_PARALLEL_SET: set,
    SKEIN_PARALLEL_RESULTS: results,
    SKEIN_PARALLEL_RECORDINGS: recordings,
  } = process.env;
  if (set === undefined) {
    throw new Error(
      "set SKEIN_PARALLEL_SET to CooperBench's lists: see bench/parallel/feature-lists.ts",
    );
  }
  return {
    set: resolve(set),
    results: resolve(results ?? join(set, 'results')),
    recordings: resolve(recordings ?? join(set, 'recordings')),
  };
}

/** Returns the value in the JSON file, after computing it if the file is missing. */
export async function stored<T>(file: string, compute: () => Promise<T>): Promise<T> {
  if (!existsSync(file)) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}.partial`, JSON.stringify(await compute()));
    renameSync(`${file}.partial`, file);
  }
  return JSON.parse(readFileSync(file, 'utf8')) as T;
}

/**
 * Returns the results in the order of `lists`. If one fails, the others still finish, and then this
 * throws.
 */
export async function forEachList<T>(
  lists: readonly FeatureList[],
  concurrency: number,
  work: (list: FeatureList) => Promise<T>,
): Promise<T[]> {
  const results: T[] = [];
  const failed: string[] = [];
  const waiting = lists.entries();
  const worker = async (): Promise<void> => {
    for (const [index, list] of waiting) {
      try {
        results[index] = await work(list);
      } catch (error) {
        console.error(`${list.name} failed:`, error);
        failed.push(list.name);
      }
    }
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  if (failed.length > 0) {
    throw new Error(`${failed.join(', ')} failed: repeat the command to continue`);
  }
  return results;
}

/** Like `Promise.all`, but a rejection waits for the others. */
export async function allFinished<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
