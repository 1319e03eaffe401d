/**
 * Shares lock directories between a real directory and a private view of it. Programs guard a token refresh with such a lock: whoever
 * can create the directory holds it, and touches it to show that it is alive. While one side holds a lock, the other gets a mirror.
 */
import { lstatSync, lutimesSync, mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';

/** No program waits longer for a lock whose holder has stopped touching it. */
const STALE_MS = 60_000;

interface Lock {
  /** Differs when the directory was removed and created again, although an inode number may be reused. */
  readonly identity: string;
  readonly touched: Date;
}

export class MirroredLocks {
  readonly #real: string;
  readonly #view: string;
  /** The identities of the mirrors, by path. */
  readonly #mirrors = new Map<string, string>();

  constructor(real: string, view: string) {
    this.#real = real;
    this.#view = view;
  }

  /** Mirrors the locks that are held. The result removes the mirrors of the others: call it after their files were passed on. */
  take(names: readonly string[]): () => void {
    const released: string[] = [];
    for (const name of names) {
      const [real, view] = [join(this.#real, name), join(this.#view, name)];
      for (const [path, other] of [
        [view, real],
        [real, view],
      ] as const) {
        const lock = lockAt(path);
        if (lock === null || this.#isMirror(path)) released.push(other);
        else this.#mirror(lock, other, other === real);
      }
    }
    return () => released.forEach((path) => this.#remove(path));
  }

  /** The program has ended, perhaps while it held a lock. */
  close(): void {
    for (const path of this.#mirrors.keys()) this.#remove(path);
  }

  #mirror({ touched }: Lock, path: string, isReal: boolean): void {
    try {
      if (!this.#isMirror(path)) {
        const isStale = (time: Date): boolean => Date.now() - time.getTime() > STALE_MS;
        const existing = lockAt(path);
        if (isReal && existing !== null && isStale(existing.touched) && !isStale(touched)) rmdirSync(path);
        mkdirSync(path);
        this.#mirrors.set(path, lockAt(path)!.identity);
      }
      if (Math.abs(lockAt(path)!.touched.getTime() - touched.getTime()) > 1) lutimesSync(path, touched, touched);
    } catch {
      // Both sides hold it. The next synchronisation tries again.
    }
  }

  #isMirror(path: string): boolean {
    return this.#mirrors.has(path) && this.#mirrors.get(path) === lockAt(path)?.identity;
  }

  #remove(path: string): void {
    try {
      if (this.#isMirror(path)) rmdirSync(path);
    } catch {
      // A program has taken it over.
    }
    this.#mirrors.delete(path);
  }
}

function lockAt(path: string): Lock | null {
  try {
    const entry = lstatSync(path, { bigint: true });
    return entry.isDirectory() ? { identity: `${entry.ino}:${entry.birthtimeNs}`, touched: entry.mtime } : null;
  } catch {
    return null;
  }
}
