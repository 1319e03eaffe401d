/**
 * Stores the request of a handler's `ctx.learn` in a file, from just before the handler's commit
 * until it has been written to the memory. The fleet's append-only history then contains only the
 * request's key, and not the text, which may have to be erased.
 */
import { mkdir, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorMessage, StorageError } from '../../../core/kernel/index.ts';
import { syncPath, writeAtomic } from '../../../runtime/embedded/atomic-file.ts';
import { loadDataKey } from '../../../runtime/embedded/store/encryption.ts';
import { NonRetryableError } from '../engine/index.ts';
import { pendingDirectory, pendingFiles } from '../../memory/pending-learns.ts';
import { memoryHost, partitionDirectory } from '../names.ts';
import type { PendingLearn } from './context-methods.ts';
import type { RequestStore, StoredRequest } from './uncommitted-learns.ts';

export class PendingLearns implements RequestStore {
  readonly #directory: string;
  readonly #fleetDirectory: string;
  readonly #writing = new Set<Promise<void>>();

  constructor(home: string, fleet: string) {
    this.#directory = pendingDirectory(home, memoryHost(fleet));
    this.#fleetDirectory = partitionDirectory(home, fleet, 0);
  }

  /** Stores a request. It is durable when the promise resolves. */
  put(key: string, request: PendingLearn): Promise<void> {
    const writing = this.#write(key, request).finally(() => this.#writing.delete(writing));
    this.#writing.add(writing);
    return writing.catch((cause: unknown) => {
      throw new StorageError(
        `cannot store the text to learn in ${this.#directory}: ${errorMessage(cause)}`,
        { cause },
      );
    });
  }

  async #write(key: string, request: PendingLearn): Promise<void> {
    const created = await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    const json = JSON.stringify(request);
    // Replace the file atomically, because an earlier attempt may already have committed this key.
    await writeAtomic(
      join(this.#directory, key),
      loadDataKey(this.#fleetDirectory)?.sealText(json) ?? json,
      {
        mode: 0o600,
        flush: true,
      },
    );
    const parent = dirname(this.#directory);
    await Promise.all(
      [this.#directory, ...(created === undefined ? [] : [parent, dirname(parent)])].map(syncPath),
    );
  }

  async get(key: string): Promise<PendingLearn> {
    const path = join(this.#directory, key);
    try {
      const stored = await readFile(path, 'utf8');
      return JSON.parse(
        loadDataKey(this.#fleetDirectory)?.openText(stored) ?? stored,
      ) as PendingLearn;
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code !== 'ENOENT') throw cause;
      throw new NonRetryableError(
        `the text to learn is gone: ${path} was deleted, for example with the memory`,
        { cause },
      );
    }
  }

  remove(key: string): Promise<void> {
    return rm(join(this.#directory, key), { force: true });
  }

  /**
   * Lists the stored requests, including the temporary files that an interrupted `put` has left.
   * `version` is the file's name.
   */
  async list(): Promise<StoredRequest[]> {
    return (await pendingFiles(this.#directory)).map((name) => ({
      key: name.split('.')[0]!,
      version: name,
    }));
  }

  /**
   * Deletes one user's requests. `user` is the hash of the user's id. It also deletes all temporary
   * files, since a truncated one may not name its user.
   */
  async discardForUser(user: string): Promise<void> {
    const discard = async ({ key, version }: StoredRequest): Promise<void> => {
      if (version !== key || (await this.get(version).catch(() => null))?.user === user) {
        await this.remove(version);
      }
    };
    const listed = await this.list();
    await Promise.allSettled(this.#writing);
    await Promise.all(listed.map(discard));
  }

  discard({ version }: StoredRequest): Promise<void> {
    return this.remove(version);
  }
}
