/**
 * Combines the writes of several hosts that use the same database into one statement, so that they
 * share a transaction and a disk flush. The unit is a commit group (`FinalizedGroup`): consecutive
 * commits of one host, ready to write. A group is written only if it passes the fencing check,
 * which confirms that no other process has taken over its host.
 *
 * A group that the shared statement does not write is retried alone, so rejected data or a failed
 * check affects only its own host.
 */
import { StoreError } from '../../core/ports/index.ts';
import { GROUP_BYTES_MAX, type FinalizedGroup } from './commit-group.ts';
import { writeGroup, writeGroups } from './commit-statement.ts';
import type { Queryable } from './database.ts';

// In flight at once: one flushes to disk while the server executes the next.
const STATEMENTS_MAX = 2;
const STALLED_MS = 50; // a statement that takes longer stops counting towards `STATEMENTS_MAX`

interface Waiting {
  readonly group: FinalizedGroup;
  readonly resolve: (isWritten: boolean | Promise<boolean>) => void;
  readonly reject: (error: unknown) => void;
}

const byDatabase = new WeakMap<Queryable, SharedCommits>();

/**
 * Writes a group together with the waiting groups of other hosts. Resolves with whether it was
 * written, as `writeGroup` does.
 */
export function writeShared(database: Queryable, group: FinalizedGroup): Promise<boolean> {
  let shared = byDatabase.get(database);
  if (shared === undefined) byDatabase.set(database, (shared = new SharedCommits(database)));
  return shared.write(group);
}

class SharedCommits {
  readonly #database: Queryable;
  readonly #waiting: Waiting[] = [];
  #statements = 0;
  #isScheduled = false;

  constructor(database: Queryable) {
    this.#database = database;
  }

  write(group: FinalizedGroup): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ group, resolve, reject });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0 || this.#statements >= STATEMENTS_MAX) {
      return;
    }
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#start(this.#takeBatch());
      this.#schedule();
    });
  }

  #takeBatch(): Waiting[] {
    let bytes = 0;
    const end = this.#waiting.findIndex(
      ({ group }, index) => (bytes += group.bytes) > GROUP_BYTES_MAX && index > 0,
    );
    return this.#waiting.splice(0, end < 0 ? Infinity : end);
  }

  #start(batch: readonly Waiting[]): void {
    let isCounted = true;
    const release = (): void => {
      clearTimeout(stalled);
      if (isCounted) this.#statements -= 1;
      isCounted = false;
      this.#schedule();
    };
    const stalled = setTimeout(release, STALLED_MS);
    this.#statements += 1;
    void this.#run(batch).then(release);
  }

  /** Writes a batch and settles the promise of each of its groups. Never rejects. */
  async #run(batch: readonly Waiting[]): Promise<void> {
    const [first] = batch;
    if (batch.length === 1) {
      return writeGroup(this.#database, first!.group).then(first!.resolve, first!.reject);
    }
    let written: ReadonlySet<FinalizedGroup> = new Set();
    try {
      written = await writeGroups(
        this.#database,
        batch.map(({ group }) => group),
      );
    } catch (error) {
      // During an outage, each host retries on its own.
      if (error instanceof StoreError && error.code === 'busy') {
        return batch.forEach(({ reject }) => reject(error));
      }
    }
    for (const { group, resolve } of batch) {
      resolve(written.has(group) || writeGroup(this.#database, group));
    }
  }
}
