/**
 * Caches what was derived from a run, so that a command which looks at all runs need not open each
 * store. The files are in the run's own directory, and are removed with it. They may be deleted at
 * any time.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import type { Places } from '../../../runtime/embedded/places.ts';

/** Raise it when the shape or the meaning of a cached value changes. */
const VERSION = 2;

export interface RunCache<T> {
  get(): T | undefined;
  put(value: T): void;
}

/**
 * A value is valid for as long as `key` stays the same. It must include the `storeVersion` from
 * before the store was read.
 */
export function runCache<T>(places: Places, run: string, name: string, key: string): RunCache<T> {
  const path = join(places.runDirectory(run), 'cache', `${name}.json`);
  return {
    get() {
      try {
        const cached = JSON.parse(readFileSync(path, 'utf8')) as {
          readonly key: string;
          readonly value: T;
        };
        return cached.key === `${VERSION} ${key}` ? cached.value : undefined;
      } catch {
        return undefined;
      }
    },
    put(value) {
      try {
        makeDirectory(dirname(path));
        writeAtomicSync(path, JSON.stringify({ key: `${VERSION} ${key}`, value }), { mode: 0o600 });
      } catch {
        // The state directory may be read-only, or the run may have been removed meanwhile.
      }
    },
  };
}

/** It creates no parent, so that a removed run does not return. */
function makeDirectory(path: string): void {
  try {
    mkdirSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}
