/**
 * Lets a halt wait for the running `skein check` commands of a repository. A check writes nothing
 * to the repository, so it cannot register in the halt record. It has a file in the user's cache
 * instead, for as long as it works.
 */
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import { gitDirectories } from '../../runtime/embedded/git-state.ts';
import { cacheHome } from '../../runtime/embedded/places.ts';
import {
  isAlive,
  ownIdentity,
  type ProcessIdentity,
} from '../../runtime/embedded/process-identity.ts';
import { ACKNOWLEDGED_MS_MAX } from './halts.ts';
import type { HaltAnswer } from './types.ts';

const POLL_MS = 20;

interface Registration {
  readonly process: ProcessIdentity;
  readonly top: string;
  /** The halt scopes that stop the check, besides `global`. */
  readonly scopes: readonly string[];
}

export interface RunningCheck extends Registration {
  readonly path: string;
}

/**
 * A check must register before it reads the halts, and also before it reads them for new scopes.
 */
export function registerCheck(top: string): {
  readonly setScopes: (scopes: readonly string[]) => void;
  readonly leave: () => void;
} {
  const directory = checksDirectory(top);
  const path = join(directory, `${randomUUID()}.json`);
  const setScopes = (scopes: readonly string[]): void => {
    const registration: Registration = { process: ownIdentity(), top, scopes };
    writeAtomicSync(path, JSON.stringify(registration));
  };

  mkdirSync(directory, { recursive: true });
  for (const check of readChecks(directory)) {
    if (!isAlive(check.process)) rmSync(check.path, { force: true });
  }
  setScopes([]);
  return { setScopes, leave: () => rmSync(path, { force: true }) };
}

/** The checks that a halt of `scope` stops, in all working trees of the repository. */
export function findRunningChecks(top: string, scope: string): RunningCheck[] {
  const checks = readChecks(checksDirectory(top));
  return checks.filter(
    ({ process, scopes }) => (scope === 'global' || scopes.includes(scope)) && isAlive(process),
  );
}

/**
 * Waits for a check to stop, as long as a halt waits for a host. `top` is the working tree in which
 * the halt was ordered.
 */
export async function awaitCheck(check: RunningCheck, top: string): Promise<HaltAnswer> {
  const deadline = performance.now() + ACKNOWLEDGED_MS_MAX;
  const isRunning = (): boolean => existsSync(check.path) && isAlive(check.process);
  while (isRunning() && performance.now() < deadline) await sleep(POLL_MS);

  const who = `skein check (process ${check.process.pid})`;
  const answer = isRunning()
    ? { who, acknowledged: false, stopped: [], left: [who], detail: 'no answer' }
    : { who, acknowledged: true, stopped: ['the check'], left: [], detail: '' };
  return check.top === top ? answer : { ...answer, workingTree: check.top };
}

function checksDirectory(top: string): string {
  const { common } = gitDirectories(top);
  const repository = existsSync(common) ? realpathSync(common) : common;
  return join(
    cacheHome(),
    'running-checks',
    createHash('sha256').update(repository).digest('hex').slice(0, 16),
  );
}

function readChecks(directory: string): RunningCheck[] {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return names
    .filter((name) => name.endsWith('.json'))
    .flatMap((name) => {
      const path = join(directory, name);
      try {
        const registration = parseJson(readFileSync(path, 'utf8'), null) as Registration | null;
        return registration === null ? [] : [{ ...registration, path }];
      } catch (error) {
        // The check has just ended.
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
        throw error;
      }
    });
}
