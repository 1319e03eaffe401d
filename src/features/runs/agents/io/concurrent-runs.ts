/**
 * Counts this user's runs that are active on the machine, in any repository, so that they can share
 * it. Otherwise three runs that each start the default number of agents would overload it
 * threefold. Each run registers a file that identifies its process in a shared directory.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { socketHome } from '../../../../runtime/embedded/places.ts';
import { readProcessIdentity, ownIdentity } from '../../../../runtime/embedded/process-identity.ts';

const RECOUNT_MS = 1_000;
let registrations = 0; // one process may have several runs

export class ConcurrentRuns {
  readonly #directory: string;
  readonly #ownFile: string;
  #countedAt = -Infinity;
  #count = 1;

  constructor(directory: string = join(socketHome(), 'runs')) {
    this.#directory = directory;
    const { pid, started } = ownIdentity();
    this.#ownFile = join(directory, `${pid}.${(registrations += 1)}`);
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeFileSync(this.#ownFile, started);
    } catch {
      // Other runs will not count this one, which is no reason to fail.
    }
  }

  /** The number of live runs, including this one. Files of dead processes are removed. */
  get count(): number {
    if (performance.now() - this.#countedAt < RECOUNT_MS) return this.#count;
    this.#countedAt = performance.now();
    return (this.#count = Math.max(1, entries(this.#directory).filter(isLive).length));
  }

  /** Returns this run's even share of `all`, at least 1. */
  fairShare(all: number): number {
    return Math.max(1, Math.floor(all / this.count));
  }

  leave(): void {
    try {
      rmSync(this.#ownFile, { force: true });
    } catch {
      // The file and its directory were never created.
    }
  }
}

/**
 * Lists the paths in the directory. The list is empty if the directory is gone, for example after a
 * temp file cleanup. This run then counts only itself.
 */
function entries(directory: string): string[] {
  try {
    return readdirSync(directory).map((name) => join(directory, name));
  } catch {
    return [];
  }
}

/**
 * Whether a registration file's process is still running. The file is named after the pid and holds
 * the process's start time, which guards against a reused pid. The file of a dead process is
 * removed.
 */
function isLive(path: string): boolean {
  try {
    if (
      readProcessIdentity(Number.parseInt(basename(path), 10))?.started ===
      readFileSync(path, 'utf8')
    ) {
      return true;
    }
    rmSync(path, { force: true });
  } catch {
    // Another process removed the file.
  }
  return false;
}
