/** Starts the thread that writes a store's commits. */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { compileCache } from '../compile-cache.ts';
import type { CommitThreadData } from './messages.ts';

// Node 22 would print a warning that node:sqlite is experimental.
const NO_WARNINGS = ['--disable-warning=ExperimentalWarning'];
// Compression buffers are freed only by garbage collection, which a large young generation would
// delay.
const LIMITS = { maxYoungGenerationSizeMb: 6 };

export function startCommitThread(workerData: CommitThreadData): Worker {
  const entry = new URL(`./commit-thread${extname(import.meta.url)}`, import.meta.url);
  return new Worker(entry, {
    workerData,
    resourceLimits: LIMITS,
    execArgv: NO_WARNINGS,
    env: { ...process.env, ...compileCache() },
  });
}
