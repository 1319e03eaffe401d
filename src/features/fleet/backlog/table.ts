/**
 * The *backlog*: the messages that clients have queued in a transaction or while a fleet was down,
 * as a table in SQLite or PostgreSQL. The fleet removes each row after it has accepted the message.
 * A row's `position` gives the queue order.
 *
 * The column `state` is written for nodes of a lower format. Every row is pending, whatever that
 * column says.
 */
import {
  canonicalJson,
  type Json,
  OverloadedError,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { pages } from '../../../runtime/embedded/pages.ts';
import type { SendOptions } from '../engine/client/send-options.ts';

const MESSAGES_MAX = 100_000;
const BATCH_MAX = 256;
const LISTED_MAX = 64 * BATCH_MAX;
const BATCH_BYTES = 8_000_000; // a batch ends with the message that reaches this size

/**
 * A message as it is stored, in JSON. `type` may also be a contract's short name, and a delay is
 * stored as the time `at`.
 */
export interface QueuedMessage extends Omit<SendOptions, 'delayMs'> {
  readonly id: string;
  readonly type: string;
  readonly data: unknown;
}

export interface BacklogRow {
  readonly position: number;
  /** The message as it is stored, which may be encrypted. */
  readonly stored: string;
  readonly message: () => Promise<QueuedMessage>;
}

/**
 * The storage behind a backlog. `seal` encrypts a value if the fleet is encrypted, and `open`
 * decrypts it.
 */
export interface BacklogDatabase {
  readonly table: string;
  readonly isFile?: true;
  /** False while nothing has ever been queued, if that is known without a query. */
  exists(): boolean;
  /** Runs a statement and commits it durably. The placeholder `$1` is the first of `values`. */
  query<Row>(text: string, values: readonly (string | number)[]): Promise<Row[]>;
  seal(json: string): Promise<string>;
  open(stored: string): Promise<string>;
}

interface StoredRow {
  readonly position: number | string;
  readonly body: string;
}

export class Backlog {
  readonly #database: BacklogDatabase;
  readonly #table: string;
  readonly #fleet: string;

  constructor(database: BacklogDatabase, fleet: string) {
    this.#database = database;
    this.#table = database.table;
    this.#fleet = fleet;
  }

  get exists(): boolean {
    return this.#database.exists();
  }

  /**
   * Queues a message, and resolves once it is durable. Returns false if a message with the same id
   * and user, but different data, is queued.
   */
  async add(message: QueuedMessage): Promise<boolean> {
    const table = this.#table;
    const { hash, body } = await this.encode(message);
    const added = await this.#query(
      `INSERT INTO ${table} (fleet, id_hash, state, body) SELECT $1, $2, 'pending', $3
       WHERE (SELECT count(*) FROM ${table} WHERE fleet = $1) < ${MESSAGES_MAX} ON CONFLICT DO NOTHING RETURNING 1`,
      hash,
      body,
    );
    if (added.length > 0) return true;
    const existing = await (await this.findExact(message.id, message.user))?.message();
    if (existing !== undefined) return hasSameContent(existing, message);
    // Nothing was inserted, yet there is no duplicate and the table is not full. So the fleet has
    // just removed the row that blocked the insert: try again.
    if (!(await this.isFull())) return this.add(message);
    throw backlogFullError(this.#fleet);
  }

  async isFull(): Promise<boolean> {
    return (
      (
        await this.#query(
          `SELECT 1 FROM ${this.#table} WHERE fleet = $1 LIMIT 1 OFFSET ${MESSAGES_MAX - 1}`,
        )
      ).length > 0
    );
  }

  async count(): Promise<number> {
    if (!this.exists) return 0;
    const [row] = await this.#query<{ total: number | string }>(
      `SELECT count(*) AS total FROM ${this.#table} WHERE fleet = $1`,
    );
    return Number(row!.total);
  }

  /** The columns `id_hash` and `body` of a message. */
  async encode(message: QueuedMessage): Promise<{ readonly hash: string; readonly body: string }> {
    return {
      hash: idHash(message.id, message.user),
      body: await this.#database.seal(JSON.stringify(message)),
    };
  }

  async decode(body: string): Promise<QueuedMessage> {
    return JSON.parse(await this.#database.open(body)) as QueuedMessage;
  }

  /** The last two messages of any users with this id. */
  async findAny(id: string): Promise<BacklogRow[]> {
    if (!this.exists) return [];
    const query = `SELECT * FROM ${this.#table} WHERE fleet = $1 AND id_hash BETWEEN $2 AND $3 ORDER BY position DESC LIMIT 2`;
    return this.#queryRows(query, idHash(id), `${idHash(id)}z`);
  }

  /** The last message of any user with this id. */
  async find(id: string): Promise<BacklogRow | null> {
    return (await this.findAny(id))[0] ?? null;
  }

  /** The message with this id that was queued under `user`, a `userKey`. */
  async findExact(id: string, user: string | undefined): Promise<BacklogRow | null> {
    if (!this.exists) return null;
    const [row] = await this.#queryRows(
      `SELECT * FROM ${this.#table} WHERE fleet = $1 AND id_hash = $2`,
      idHash(id, user),
    );
    return row ?? null;
  }

  /**
   * Returns the positions of the oldest messages, without `skipped`, in batches of up to
   * `BATCH_MAX` and `BATCH_BYTES`. The database may sort all of the fleet's rows for this, so it
   * lists many batches at once.
   */
  async nextBatches(skipped: readonly number[]): Promise<number[][]> {
    if (!this.exists) return [];
    const unlessSkipped = skipped.length === 0 ? '' : `AND position NOT IN (${skipped.join()})`;
    const rows = await this.#query<{ position: number | string; bytes: number }>(
      `SELECT position, octet_length(body) AS bytes FROM ${this.#table}
       WHERE fleet = $1 ${unlessSkipped} ORDER BY position LIMIT ${LISTED_MAX}`,
    );
    const batches: number[][] = [];
    let batchBytes = Infinity;
    for (const { position, bytes } of rows) {
      if (batchBytes >= BATCH_BYTES || batches.at(-1)!.length === BATCH_MAX) {
        batches.push([]);
        batchBytes = 0;
      }
      batches.at(-1)!.push(Number(position));
      batchBytes += bytes;
    }
    return batches;
  }

  /** Returns the rows that are still at these positions, in order. */
  rowsAt(positions: readonly number[]): Promise<BacklogRow[]> {
    return this.#queryRows(
      `SELECT * FROM ${this.#table} WHERE ${isAt(positions)} ORDER BY position`,
    );
  }

  /** Returns the rows whose message matches the predicate. */
  async filter(matches: (message: QueuedMessage) => boolean): Promise<BacklogRow[]> {
    const found: BacklogRow[] = [];
    const page = `SELECT * FROM ${this.#table} WHERE fleet = $1 AND position > $2 ORDER BY position LIMIT ${BATCH_MAX}`;
    if (!this.exists) return found;
    for await (const rows of pages<BacklogRow>((last) =>
      this.#queryRows(page, last?.position ?? 0),
    )) {
      for (const row of rows) if (matches(await row.message())) found.push(row);
    }
    return found;
  }

  /** Removes rows and, in SQLite, vacuums the file so that no deleted data remains in it. */
  async erase(rows: readonly BacklogRow[]): Promise<void> {
    await this.remove(rows);
    if (this.exists && this.#database.isFile === true) await this.#database.query('VACUUM', []);
  }

  async remove(rows: readonly BacklogRow[]): Promise<void> {
    if (rows.length > 0) {
      await this.#query(
        `DELETE FROM ${this.#table} WHERE ${isAt(rows.map(({ position }) => position))}`,
      );
    }
  }

  async #queryRows(text: string, ...values: readonly (string | number)[]): Promise<BacklogRow[]> {
    return (await this.#query<StoredRow>(text, ...values)).map(({ position, body }) => ({
      position: Number(position),
      stored: body,
      message: () => this.decode(body),
    }));
  }

  #query<Row>(text: string, ...values: readonly (string | number)[]): Promise<Row[]> {
    return this.#database.query<Row>(text, [this.#fleet, ...values]);
  }
}

export function backlogFullError(fleet: string): Error {
  return new OverloadedError(
    `${MESSAGES_MAX} messages are queued for the fleet ${fleet}: start it with skein up`,
  );
}

/**
 * The condition for the fleet's rows at these ascending positions. It leaves the planner only the
 * primary key: the table is usually empty, so its statistics would favour reading all of the
 * fleet's rows.
 */
function isAt(positions: readonly number[]): string {
  return `position BETWEEN ${positions[0]} AND ${positions.at(-1)} AND position IN (${positions.join()}) AND fleet || '' = $1`;
}

function idHash(id: string, user?: string): string {
  return sha256Hex(id) + (user === undefined ? '' : userHash(user));
}

/**
 * Compares the contract and the data. A full type such as `app.event.order.v1` is reduced to its
 * short name, `order`, since clients may use either.
 */
export function hasSameContent(a: QueuedMessage, b: QueuedMessage): boolean {
  const text = ({ type, data }: QueuedMessage): string =>
    canonicalJson([type.split('.')[2] ?? type, data as Json]);
  return text(a) === text(b);
}
