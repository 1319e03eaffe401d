/**
 * Stores the request of a handler's `ctx.learn` in PostgreSQL until it has been written to the
 * fleet's memory, so that any node can complete it after a failover.
 */
import { randomUUID } from 'node:crypto';
import {
  fromStored,
  toStored,
} from '../../../../migrations/features/fleet/cluster/pending-learns.ts';
import { type Database, retryDuringOutage } from '../../../../runtime/postgres/index.ts';
import { NonRetryableError } from '../../engine/index.ts';
import { type Cipher, openValue, sealValue } from '../../../memory/shared/cipher.ts';
import type { PendingLearnRequest } from '../../../memory/pending-learns.ts';
import { PendingLearns } from '../../memory/fleet-memory-pending.ts';
import type { PendingLearn } from '../../memory/context-methods.ts';
import type { RequestStore, StoredRequest } from '../../memory/uncommitted-learns.ts';

const PUT = `INSERT INTO skein.memory_pending VALUES ($1, $2, $3, $4, $5)
  ON CONFLICT (fleet, key) DO UPDATE SET partition = excluded.partition, version = excluded.version`;

interface Row extends StoredRequest {
  readonly request: Buffer;
}

/**
 * Listings take turns. All partitions sweep at the same moment, and an idle node would open a
 * connection for each.
 */
const lastListings = new WeakMap<Database, Promise<unknown>>();

/**
 * The pending requests of one partition, as rows of `skein.memory_pending`. Each write gives a row
 * a new random `version`, so that `discard` cannot delete a request that was stored again after it
 * was listed.
 */
export class PendingRows implements RequestStore {
  readonly #database: Database;
  readonly #fleet: string;
  readonly #cipher: Cipher | null;
  readonly #giveUp: AbortSignal;
  readonly #partition: string;

  /** Calls retry during a database outage until `giveUp` is aborted. */
  constructor(
    database: Database,
    fleet: string,
    cipher: Cipher | null,
    giveUp: AbortSignal,
    partition: string = fleet,
  ) {
    this.#partition = partition;
    this.#database = database;
    this.#fleet = fleet;
    this.#cipher = cipher;
    this.#giveUp = giveUp;
  }

  /** Returns the pending requests of another partition of the same fleet. */
  of(partition: string): PendingRows {
    return new PendingRows(this.#database, this.#fleet, this.#cipher, this.#giveUp, partition);
  }

  async put(key: string, request: PendingLearn): Promise<void> {
    const bytes = await sealValue(
      this.#cipher,
      Buffer.from(JSON.stringify(toStored(request))),
      key,
    );
    await this.#query(PUT, key, bytes, this.#partition, randomUUID());
  }

  async get(key: string): Promise<PendingLearn> {
    const [row] = await this.#query(
      'SELECT request FROM skein.memory_pending WHERE fleet = $1 AND key = $2',
      key,
    );
    if (row === undefined) {
      throw new NonRetryableError(
        `the text to learn is gone: ${key} was deleted from skein.memory_pending`,
      );
    }
    return this.#decode(key, row.request);
  }

  async remove(key: string): Promise<void> {
    await this.#query('DELETE FROM skein.memory_pending WHERE fleet = $1 AND key = $2', key);
  }

  list(): Promise<StoredRequest[]> {
    const query =
      'SELECT key, version FROM skein.memory_pending WHERE fleet = $1 AND partition = $2';
    const list = (): Promise<StoredRequest[]> => this.#query(query, this.#partition);
    const listing = (lastListings.get(this.#database) ?? Promise.resolve()).then(list, list);
    lastListings.set(this.#database, listing);
    return listing;
  }

  async discard({ key, version }: StoredRequest): Promise<void> {
    await this.#query(
      'DELETE FROM skein.memory_pending WHERE fleet = $1 AND key = $2 AND version = $3',
      key,
      version,
    );
  }

  /**
   * Returns the text of every pending request in all partitions, with a description of where it is
   * stored (`place`).
   */
  async unlearned(): Promise<PendingLearnRequest[]> {
    const rows = await this.#query(
      'SELECT key, request FROM skein.memory_pending WHERE fleet = $1',
    );
    const place = `skein.memory_pending in PostgreSQL at ${this.#database.name}`;
    return Promise.all(
      rows.map(async ({ key, request }) => ({
        place,
        text: (await this.#decode(key, request)).text,
      })),
    );
  }

  /** Deletes one user's pending requests in all partitions. `user` is the hash of the user's id. */
  async discardForUser(user: string): Promise<void> {
    for (const { key, request } of await this.#query(
      'SELECT key, request FROM skein.memory_pending WHERE fleet = $1',
    )) {
      if ((await this.#decode(key, request)).user === user) await this.remove(key);
    }
  }

  /**
   * Moves the requests that an embedded fleet left in the state directory `home` into the database.
   */
  async adopt(home: string): Promise<void> {
    const files = new PendingLearns(home, this.#fleet);
    for (const file of await files.list()) {
      // A complete request file is named exactly by its key, a SHA-256 hash, and `version` is the
      // file's name. Any other file, such as the temporary file of an interrupted write, is just
      // deleted.
      if (file.version === file.key && /^[0-9a-f]{64}$/.test(file.key)) {
        await this.put(file.key, await files.get(file.key));
      }
      await files.discard(file);
    }
  }

  async #decode(key: string, sealed: Buffer): Promise<PendingLearn> {
    const bytes = await openValue(
      this.#cipher,
      sealed,
      key,
      `PostgreSQL at ${this.#database.name}`,
    );
    return fromStored(JSON.parse(new TextDecoder().decode(bytes)) as PendingLearn);
  }

  #query(text: string, ...values: readonly unknown[]): Promise<Row[]> {
    return retryDuringOutage(
      () => this.#database.query<Row>(text, [this.#fleet, ...values]),
      this.#giveUp,
    );
  }
}
