/**
 * Adds messages to a cluster's backlog inside the caller's transaction, with one `INSERT`. Reading
 * the backlog there would make unrelated serializable transactions conflict, so its limit is
 * checked on Skein's own connection.
 *
 * Behind a pooler, the callers' open transactions may hold every server connection, and free none
 * before `send` returns. So a send waits only briefly for that check, and otherwise uses the last
 * one.
 */
import { getField, InvalidOptionError, SkeinError } from '../../../core/kernel/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import type { PostgresClient } from '../engine/transactions/types.ts';
import { type BacklogLink, findSeparateRegion, postgresBacklog } from './postgres.ts';
import { type Backlog, backlogFullError, hasSameContent, type QueuedMessage } from './table.ts';

const FRESH_MS = 1_000;
const WAIT_MS = 200;
// The fleet may have turned on encryption, or added a region, since a check this old.
const OLD_MS = 10_000;
const OLD_WAIT_MS = 1_000;
const FIRST_WAIT_MS = 5_000;
const UNDEFINED_TABLE = '42P01';

/** What Skein's own connection has found. */
export interface BacklogCheck {
  readonly fleet: { readonly id: string; readonly name: string };
  readonly schema: string;
  readonly address: string;
  /** Only for encoding and decoding rows. */
  readonly backlog: Backlog;
  /** Why no message may be added, or null. */
  readonly refusal: Error | null;
}

export async function checkBacklog(link: BacklogLink): Promise<BacklogCheck> {
  const { database, fleet } = link;
  const backlog = await postgresBacklog(link);
  const region = await findSeparateRegion(link);
  let refusal: Error | null = null;
  if (region !== undefined) {
    refusal = new SkeinError(
      'unsupported',
      `send: "transaction" cannot be used, because the region ${region} has its own database`,
    );
  } else if (await backlog.isFull()) {
    refusal = backlogFullError(fleet.name);
  }
  return { fleet, schema: database.schema, address: database.name, backlog, refusal };
}

export class TransactionSender {
  readonly #check: () => Promise<BacklogCheck>;
  #last: BacklogCheck | null = null;
  #failure: unknown = null;
  #checkedAt = -Infinity;
  #pending: { readonly ended: Promise<void>; readonly since: number } | null = null;

  constructor(check: () => Promise<BacklogCheck>) {
    this.#check = check;
  }

  /**
   * Starts a check if one is due, and waits a limited time for it. Call it before any transaction
   * is open. It never rejects.
   */
  async prepare(): Promise<void> {
    if (this.#last !== null && performance.now() - this.#checkedAt < FRESH_MS) return;
    const { ended, since } = (this.#pending ??= {
      since: performance.now(),
      ended: this.#runCheck(),
    });
    const waitMs = since - this.#checkedAt < OLD_MS ? WAIT_MS : OLD_WAIT_MS;
    const leftMs = this.#last === null ? FIRST_WAIT_MS : since + waitMs - performance.now();
    if (leftMs <= 0) return;

    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, leftMs);
    await Promise.race([ended, timeout]);
    clearTimeout(timer);
  }

  /** Returns false if the message's id is taken by a queued message with different data. */
  async add(message: QueuedMessage, transaction: PostgresClient): Promise<boolean> {
    await this.prepare();
    const check = this.#last;
    if (check === null) {
      const detail = `send: Skein got no database connection of its own within ${FIRST_WAIT_MS / 1000} s: roll back, and try again`;
      throw this.#pending === null
        ? this.#failure
        : new SkeinError('unreachable', detail, { retryable: true });
    }
    if (check.refusal !== null) throw check.refusal;

    try {
      return await insert(check, message, transaction);
    } catch (error) {
      // Query builders wrap the driver's error.
      const isMissing = [error, getField(error, 'cause')].some(
        (one) => getField(one, 'code') === UNDEFINED_TABLE,
      );
      throw isMissing ? otherDatabaseError(check) : error;
    }
  }

  async #runCheck(): Promise<void> {
    try {
      this.#last = await this.#check();
      this.#checkedAt = performance.now();
    } catch (error) {
      this.#failure = error;
      // An outage says nothing against the last check, but a missing key does.
      if (!(error instanceof StoreError) && getField(error, 'retryable') !== true) {
        this.#last = null;
      }
    }
    this.#pending = null;
  }
}

/** All parameters are strings, and each is used once and in order, which every driver supports. */
async function insert(
  check: BacklogCheck,
  message: QueuedMessage,
  transaction: PostgresClient,
): Promise<boolean> {
  const { fleet, schema, backlog } = check;
  const { hash, body } = await backlog.encode(message);
  const table = `"${schema}".fleet_backlog`;
  // Another database may have Skein's tables too, but not this fleet's id.
  const fromFleet = `FROM "${schema}".cluster_fleet f WHERE f.id = $3`;

  for (;;) {
    const added = await transaction.query(
      `INSERT INTO ${table} (fleet, id_hash, state, body) SELECT f.name, $1, 'pending', $2 ${fromFleet}
       ON CONFLICT DO NOTHING RETURNING 1 AS added`,
      [hash, body, fleet.id],
    );
    if (added.rows.length > 0) return true;

    const { rows } = await transaction.query(
      `SELECT (SELECT body FROM ${table} WHERE fleet = $1 AND id_hash = $2) AS body ${fromFleet}`,
      [fleet.name, hash, fleet.id],
    );
    const [found] = rows as { readonly body: string | null }[];
    if (found === undefined) throw otherDatabaseError(check);
    // Without a body, the fleet has just removed the row that blocked the insert.
    if (found.body !== null) return hasSameContent(await backlog.decode(found.body), message);
  }
}

function otherDatabaseError({ fleet, address }: BacklogCheck): Error {
  return new InvalidOptionError(
    `send: "transaction" must be in the database of the fleet ${fleet.name}, at ${address}`,
  );
}
