/**
 * Makes the start of a run idempotent, also between processes. The run's own record stores the key.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nextStep } from '../../platform/next-step.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { lockFile } from '../../runtime/embedded/file-lock.ts';
import { createStateDirectory } from '../../runtime/embedded/state-directory.ts';
import { runsWithStore, type Site, storedRun } from './run-records.ts';

const POLL_MS = 100;
const TRIES_MAX = 1200; // two minutes; a start takes seconds

/**
 * Calls `start`, which must commit the run with the key `id`, unless a run has that key already.
 */
export async function startOnce<T>(
  site: Site,
  id: string,
  start: () => Promise<Outcome<T>>,
): Promise<Outcome<T>> {
  if (!/^[!-~]{1,100}$/.test(id)) {
    return refuse({
      kind: 'usage',
      what: 'the id of a start has 1 to 100 printable ASCII characters, without spaces',
      next: 'use another id',
    });
  }
  createStateDirectory(site.places.home);
  const path = join(site.places.home, 'run', 'start.lock');
  mkdirSync(join(site.places.home, 'run'), { recursive: true });
  let lock = lockFile(path, 0);
  for (let tries = 0; lock === null && tries < TRIES_MAX; tries++) {
    await sleep(POLL_MS);
    lock = lockFile(path, 0);
  }
  if (lock === null) {
    return refuse({
      kind: 'refused',
      what: `nothing was started: ${path} cannot be locked`,
      next: 'try again',
    });
  }
  try {
    for (const run of await runsWithStore(site)) {
      const stored = await storedRun(site, run);
      if (stored.ok && stored.value.view.run.spec.request?.id === id) {
        return refuse({
          kind: 'refused',
          what: `nothing was started: run ${run} has the id ${id}`,
          ...nextStep('show-run', run),
        });
      }
    }
    return await start();
  } finally {
    lock.close();
  }
}
