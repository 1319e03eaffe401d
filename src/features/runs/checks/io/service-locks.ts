/**
 * Keeps checks that use the same local service, such as a database, from running at the same time,
 * also across processes.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import { accessSync, appendFileSync, constants, mkdirSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ActivityError } from '../../../../runtime/embedded/activity.ts';
import { type Lock, lockFile } from '../../../../runtime/embedded/file-lock.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';

const POLL_MS = 100;
/**
 * A job that opens a second checkout waits for it, so it keeps its locks instead of waiting for
 * itself.
 */
const holder = new AsyncLocalStorage<true>();

/** Runs the job while it holds a lock on each service. */
export async function withServices<T>(
  places: Pick<Places, 'verdicts'>,
  services: readonly string[],
  signal: AbortSignal,
  job: () => Promise<T>,
): Promise<T> {
  if (services.length === 0 || holder.getStore() === true) return job();
  // The locks are beside the caches of all repositories, because those may share a service too.
  const directory = join(places.verdicts, '../../service-locks');
  const locks: Lock[] = [];
  try {
    // One order for all processes, so that none waits for another in a cycle.
    for (const service of [...new Set(services)].toSorted()) {
      locks.push(await lockService(directory, service, signal));
    }
    return await holder.run(true, job);
  } finally {
    for (const lock of locks) lock.close();
  }
}

export async function lockService(
  directory: string,
  service: string,
  signal: AbortSignal,
): Promise<Lock> {
  for (;;) {
    const lock = tryLockService(directory, service);
    if (lock !== null) return lock;
    if (signal.aborted) throw new ActivityError('the checks were cancelled', { retryable: true });
    await sleep(POLL_MS);
  }
}

/** Returns null if the lock is taken. */
export function tryLockService(directory: string, service: string): Lock | null {
  const path = join(directory, createHash('sha256').update(service).digest('hex').slice(0, 16));
  // `lockFile` cannot tell an unusable file from a busy one. Closing a second descriptor would
  // release this process's lock.
  mkdirSync(directory, { recursive: true });
  if (!existsSync(path)) appendFileSync(path, '');
  accessSync(path, constants.W_OK);
  return lockFile(path, 0);
}
