/**
 * Shares this process's V8 compile cache with the threads and processes that it starts, which load
 * many of the same modules. `enableCompileCache` affects only the calling thread, so the others
 * need the environment variable.
 */
import { getCompileCacheDir } from 'node:module';
import { dirname } from 'node:path';

/**
 * Returns environment variables for Skein's own threads and processes. Never pass them to an agent
 * or a check.
 */
export function compileCache(): Readonly<Record<string, string>> {
  const mine = getCompileCacheDir(); // `<directory>/<this version of Node>`
  return mine === undefined ? {} : { NODE_COMPILE_CACHE: dirname(mine) };
}
