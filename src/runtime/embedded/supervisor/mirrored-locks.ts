/**
 * Mirrors locks between a real directory and a sandbox's private view (copy) of it. Agent CLIs
 * guard a token refresh with a lock that is a subdirectory: the process that creates it holds the
 * lock, and updates its mtime as a heartbeat. While a lock is held on one side, this class creates
 * a directory of the same name (a mirror) on the other side, which blocks the programs there.
 */
import { lutimesSync, mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { type DirectoryLock, lockAt } from '../directory-lock.ts';

/** No agent CLI waits longer than this for a lock whose heartbeat has stopped. */
const STALE_MS = 60_000;

export class MirroredLocks {
  readonly #real: string;
  readonly #view: string;
  /**
   * The identities of the mirrors that this object created, by path. They distinguish a mirror from
   * a real lock.
   */
  readonly #mirrors = new Map<string, string>();
  /** The mirrors in the view that stay although nobody holds the real lock. */
  readonly #blocked = new Set<string>();

  constructor(real: string, view: string) {
    this.#real = real;
    this.#view = view;
  }

  /**
   * Mirrors each of the named locks that is held on either side. Returns a function that removes
   * the mirrors of locks that are no longer held. Call that only after synchronizing the files that
   * the locks guarded.
   */
  take(names: readonly string[]): () => void {
    const released: string[] = [];
    for (const name of names) {
      const real = join(this.#real, name);
      const view = join(this.#view, name);
      for (const [path, other] of [
        [view, real],
        [real, view],
      ] as const) {
        const lock = lockAt(path);
        if (lock === null || this.#isMirror(path)) released.push(other);
        else if (!this.#blocked.has(other)) this.#mirror(lock, other, other === real);
      }
    }
    return () =>
      released.filter((path) => !this.#blocked.has(path)).forEach((path) => this.#remove(path));
  }

  /**
   * Keeps the program from taking a lock. Returns false if it holds the lock now. Repeat the call
   * as a heartbeat.
   */
  block(name: string): boolean {
    const path = join(this.#view, name);
    // Whole seconds, because each change of the mtime triggers another synchronization.
    this.#mirror({ touched: new Date(Math.floor(Date.now() / 1000) * 1000) }, path, false);
    if (this.#isMirror(path)) this.#blocked.add(path);
    return this.#isMirror(path);
  }

  /** Turns a blocked lock into an ordinary mirror, which `take` releases. */
  unblock(name: string): void {
    this.#blocked.delete(join(this.#view, name));
  }

  /** Removes all mirrors. Call it when the program has ended, even if it still held a lock. */
  close(): void {
    for (const path of this.#mirrors.keys()) this.#remove(path);
  }

  /**
   * Creates a lock's mirror at `path`, and copies the heartbeat to it. `isReal` is true if `path`
   * is in the real directory, where a stale lock is replaced.
   */
  #mirror({ touched }: Pick<DirectoryLock, 'touched'>, path: string, isReal: boolean): void {
    try {
      if (!this.#isMirror(path)) {
        const isStale = (time: Date): boolean => Date.now() - time.getTime() > STALE_MS;
        const existing = lockAt(path);
        if (isReal && existing !== null && isStale(existing.touched) && !isStale(touched)) {
          rmdirSync(path);
        }
        mkdirSync(path);
        this.#mirrors.set(path, lockAt(path)!.identity);
      }
      if (Math.abs(lockAt(path)!.touched.getTime() - touched.getTime()) > 1) {
        lutimesSync(path, touched, touched);
      }
    } catch {
      // Both sides hold the lock. The next synchronization retries.
    }
  }

  #isMirror(path: string): boolean {
    return this.#mirrors.has(path) && this.#mirrors.get(path) === lockAt(path)?.identity;
  }

  #remove(path: string): void {
    try {
      if (this.#isMirror(path)) rmdirSync(path);
    } catch {
      // A program has taken the lock over.
    }
    this.#mirrors.delete(path);
  }
}
