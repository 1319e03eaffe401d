/**
 * A lock that lets one agent refresh an expired login before the others start. Agents that start
 * together would otherwise all redeem the same single-use refresh token, and Codex and OpenCode do
 * not guard against that. The lock is a directory in the user's cache, so it also works across
 * runs. Agents that are already running take the same lock through `RefreshGate`.
 */
import { createHash } from 'node:crypto';
import { readFileSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import { tryLock } from '../../../../runtime/embedded/directory-lock.ts';
import { dueTokens, parseEntries } from '../../../../runtime/embedded/login-file.ts';
import { cacheHome } from '../../../../runtime/embedded/places.ts';

export interface RefreshLock {
  /** The lock directory. */
  readonly path: string;
  /** Resolves when the lock is released, whether or not the login was refreshed. */
  readonly over: Promise<void>;
  /**
   * Releases the lock. `isUnused` means that the agent worked without refreshing the tokens,
   * because it used an API key or another account. Later agents then do not wait for those tokens.
   */
  end(isUnused: boolean): void;
}

const POLL_MS = 100;
const LOCK_MS_MAX = 60_000; // a program refreshes within seconds of its start
const STOP_DELAY_MS_MAX = 5_000;

/**
 * Expired tokens that an agent did not refresh although it held the lock. This process takes no
 * further locks for these tokens.
 */
const unusedTokens = new Set<string>();

/**
 * Acquires the lock, waiting while another agent has it. `files` are the agent's login files.
 * Returns null if `signal` is aborted or no login needs a refresh, which includes the case that the
 * other agent has just refreshed it.
 */
export async function acquireRefreshLock(
  files: readonly string[],
  signal: AbortSignal,
  cache: string = cacheHome(),
): Promise<RefreshLock | null> {
  const lock = refreshLockPath(files, cache);
  const expiredTokens = (): string[] =>
    files.flatMap(tokensDueForRefresh).filter((token) => !unusedTokens.has(token));
  while (!signal.aborted && expiredTokens().length > 0) {
    if (tryLock(lock)) return holdLock(lock, expiredTokens);
    await sleep(POLL_MS);
  }
  return null;
}

export function refreshLockPath(files: readonly string[], cache: string = cacheHome()): string {
  return join(
    cache,
    'logins',
    createHash('sha256').update(files.join('\0')).digest('hex').slice(0, 16),
  );
}

/**
 * Returns a signal that follows `signal`, but aborts only once the lock is released or
 * `STOP_DELAY_MS_MAX` has passed. The delay protects the login: a program that is killed between
 * redeeming the old token and saving the new one loses both.
 */
export function deferAbortUntilRefreshed(
  signal: AbortSignal,
  lock: RefreshLock | null,
): AbortSignal {
  if (lock === null || signal.aborted) return signal;
  const delayed = new AbortController();
  const stop = (): void =>
    void Promise.race([lock.over, sleep(STOP_DELAY_MS_MAX, null, { ref: false })]).then(() =>
      delayed.abort(signal.reason),
    );
  signal.addEventListener('abort', stop, { once: true });
  return delayed.signal;
}

/**
 * Holds the lock until one of the expired tokens has been replaced, `end` is called, or
 * `LOCK_MS_MAX` has passed. `expiredTokens` returns the tokens that currently need a refresh.
 */
function holdLock(lock: string, expiredTokens: () => string[]): RefreshLock {
  const tokens = expiredTokens();
  const began = awakeNow();
  let resolve!: () => void;
  const over = new Promise<void>((done) => (resolve = done));
  let isReleased = false;
  const end = (isUnused: boolean): void => {
    if (isReleased) return;
    isReleased = true;
    clearInterval(timer);
    if (isUnused) for (const token of expiredTokens()) unusedTokens.add(token);
    rmSync(lock, { recursive: true, force: true });
    resolve();
  };
  const timer = setInterval(() => {
    const stillExpired = expiredTokens();
    if (stillExpired.length === 0 || tokens.some((token) => !stillExpired.includes(token))) {
      return end(false);
    }
    if (awakeNow() - began > LOCK_MS_MAX) return end(true);
    try {
      utimesSync(lock, new Date(), new Date());
    } catch {
      // The lock directory is gone, because someone cleared the cache directory.
    }
  }, POLL_MS);
  return { path: lock, over, end };
}

function tokensDueForRefresh(file: string): string[] {
  try {
    return dueTokens(parseEntries(readFileSync(file, 'utf8')) ?? {}, Date.now());
  } catch {
    return []; // the file is missing or unreadable, so there is no such login
  }
}
