/**
 * The table in the application's database that records which steps have committed there. A row
 * outlives its step, because a paused node or a restored store could try the step again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { inEmptyContext } from '../../../../platform/empty-context.ts';
import type { AgentRuntime } from '../definition/context.ts';
import type { PostgresClient, PostgresPool } from './types.ts';

// `stored_at` is set once the fleet has stored the result too. Until then no retention may delete
// the row. The table's comment tells apart two databases of one name, and survives a dump.
const CREATE = `DO $$ BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('skein_steps'));
  CREATE SCHEMA IF NOT EXISTS skein_steps;
  CREATE TABLE skein_steps.transactions (
    key text PRIMARY KEY, fleet text NOT NULL, handler text NOT NULL, user_hash text, sent_ms float8 NOT NULL, result bytea,
    stored_at timestamptz);
  CREATE INDEX transactions_user ON skein_steps.transactions (fleet, user_hash) WHERE user_hash IS NOT NULL;
  CREATE INDEX transactions_age ON skein_steps.transactions (fleet, stored_at);
  EXECUTE format('COMMENT ON TABLE skein_steps.transactions IS %L', left(md5(random()::text), 8));
  EXCEPTION WHEN duplicate_table THEN NULL;
END $$`;
const IDENTIFY = `SELECT format('%s (%s)', current_database(), obj_description(found, 'pg_class')) AS name
  FROM to_regclass('skein_steps.transactions') AS found WHERE found IS NOT NULL`;
// Only on Linux can every version that has the setting check a connection.
const LIMITS = `extract(epoch FROM current_setting('lock_timeout')::interval) AS lock,
  extract(epoch FROM current_setting('statement_timeout')::interval) AS statement,
  extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval) AS idle,
  current_setting('client_connection_check_interval', true) = '0' AND version() LIKE '%linux%' AS can_check`;
const MARK_MS = 1000;
const PRUNE_MS_MAX = 60_000;

/** The fleet that owns the rows, and its retention. */
export interface TransactionOwner {
  readonly fleet: string;
  readonly maxAgeMs: number | undefined;
  /** The hashes of the erased users, with the time of each request. */
  readonly readErasures: () => Promise<readonly { readonly user: string; readonly at: number }[]>;
}

/** The limits that the pool's connections have anyway, or `Infinity`. */
export interface ServerLimits {
  readonly lockMs: number;
  readonly statementMs: number;
  readonly idleMs: number;
  /** Whether `client_connection_check_interval` is available and not set. */
  readonly canCheckConnection: boolean;
}

export interface Lookup {
  /** The step's row, or undefined if it has not committed. */
  readonly committed: { readonly result: Buffer | null } | undefined;
  readonly limits: ServerLimits;
}

/** `key`, `handler` and `user` are hashes. `sentAt` is the time of the step's message. */
interface TransactionRow {
  readonly key: string;
  readonly handler: string;
  readonly user: string | null;
  readonly sentAt: number;
  readonly result: Buffer | null;
}

/** The open tables of this process, by the agent that uses each. */
const tables = new Map<AgentRuntime, Map<PostgresPool, TransactionTable>>();

/**
 * Deletes a user's rows through the pools that the fleet has used in this process, and in
 * `ownDatabase`, where the fleet's role may lack the right to. Returns the databases in which it
 * did.
 */
export async function eraseTransactions(
  fleet: string,
  userHash: string,
  ownDatabase: PostgresClient | undefined,
): Promise<Record<'databases' | 'failures', string[]>> {
  const databases: string[] = [];
  const failures: string[] = [];
  const erase = async (client: PostgresClient): Promise<void> => {
    const database = await identifyDatabase(client);
    if (database === undefined) return;
    await client.query(
      `DELETE FROM skein_steps.transactions WHERE fleet = ${quote(fleet)} AND user_hash = ${quote(userHash)}`,
    );
    databases.push(database);
  };

  const used = [...tables.values()]
    .flatMap((byPool) => [...byPool])
    .filter(([, table]) => table.owner.fleet === fleet);
  for (const [pool, table] of new Map(used)) {
    if ('ending' in pool && pool.ending === true) continue;
    await erase(readCommitted(pool)).catch((error: unknown) => {
      table.reopen();
      failures.push(
        `their rows in skein_steps.transactions were not deleted: ${errorMessage(error)}`,
      );
    });
  }
  if (ownDatabase !== undefined) await erase(ownDatabase).catch(() => {});
  return { databases, failures };
}

export class TransactionTable {
  readonly owner: TransactionOwner;
  readonly #pool: PostgresClient;
  /** The steps and handlers whose rows are yet to be marked as stored. */
  readonly #stored = new Set<string>();
  readonly #timer: NodeJS.Timeout;
  #opened: Promise<string> | null = null;
  #upkeep: Promise<void> | null = null;
  #prunedAt = Number.NEGATIVE_INFINITY;

  private constructor(pool: PostgresPool, owner: TransactionOwner) {
    this.#pool = readCommitted(pool);
    this.owner = owner;
    this.#timer = inEmptyContext(() => setInterval(() => void this.#maintain(), MARK_MS).unref());
  }

  /** The table stays open until the agent's flow closes. */
  static of(pool: PostgresPool, runtime: AgentRuntime, owner: TransactionOwner): TransactionTable {
    const byPool = tables.get(runtime) ?? new Map<PostgresPool, TransactionTable>();
    if (!tables.has(runtime)) {
      tables.set(runtime, byPool);
      runtime.onClose(async () => {
        tables.delete(runtime);
        await Promise.all([...byPool.values()].map((table) => table.#close()));
      });
    }
    if (!byPool.has(pool)) byPool.set(pool, new TransactionTable(pool, owner));
    return byPool.get(pool)!;
  }

  /**
   * Creates the table if necessary, and applies the erasures that could not reach it. Returns the
   * name of its database.
   */
  open(): Promise<string> {
    return (this.#opened ??= this.#open().catch((error: unknown) => {
      this.reopen();
      throw error;
    }));
  }

  reopen(): void {
    this.#opened = null;
  }

  async find(key: string): Promise<Lookup> {
    const { rows } = await this.#pool.query(
      `SELECT key, result, ${LIMITS} FROM (SELECT) AS one LEFT JOIN skein_steps.transactions ON key = ${quote(key)}`,
    );
    const row = rows[0] as Record<'key' | 'lock' | 'statement' | 'idle' | 'can_check', unknown> & {
      result: Buffer | null;
    };
    const toMs = (seconds: unknown): number => Math.round(Number(seconds) * 1000) || Infinity;
    return {
      committed: row.key === null ? undefined : { result: row.result },
      limits: {
        lockMs: toMs(row.lock),
        statementMs: toMs(row.statement),
        idleMs: toMs(row.idle),
        canCheckConnection: row.can_check === true,
      },
    };
  }

  /**
   * Inserts the row as `role`. The function's role applies again for the deferred triggers, and
   * ends with the transaction. Returns false if the step's transaction has ended meanwhile. Rejects
   * if another attempt has committed.
   */
  async insert(
    client: PostgresClient,
    { key, handler, user, sentAt, result }: TransactionRow,
    role: string,
  ): Promise<boolean> {
    const values = [
      key,
      this.owner.fleet,
      handler,
      user,
      String(sentAt),
      result && `\\x${result.toString('hex')}`,
    ];
    const isOpen = "current_setting('skein.step', true) = 'open'";
    const answer = await client.query(
      `SELECT set_config('skein.role', current_setting('role'), true);
       SELECT set_config('role', ${quote(role)}, false);
       INSERT INTO skein_steps.transactions SELECT ${values.map(quote).join(', ')} WHERE ${isOpen};
       SELECT set_config('role', current_setting('skein.role'), true) WHERE ${isOpen}`,
    );
    return lastRows(answer).length > 0;
  }

  noteStored(key: string): void {
    this.#stored.add(key);
  }

  /**
   * Marks all rows of a handler that has returned, also those that a crash left unmarked. It does
   * not wait for a slow database.
   */
  async markFinished(handler: string): Promise<void> {
    this.#stored.add(handler);
    await Promise.race([this.#flush(), sleep(MARK_MS, undefined, { ref: false })]);
  }

  /** Looks first, so that a role without the right to create the table can use an existing one. */
  async #open(): Promise<string> {
    const database = await identifyDatabase(this.#pool);
    if (database === undefined) return this.#pool.query(CREATE).then(() => this.#open());

    const erasures = await this.owner.readErasures();
    if (erasures.length === 0) return database;
    const hashes = quoteArray(erasures.map(({ user }) => user));
    const times = quoteArray(erasures.map(({ at }) => String(at)));
    await this.#pool.query(
      `DELETE FROM skein_steps.transactions USING unnest(${hashes}, ${times}::float8[]) AS erasure (hash, at)
       WHERE fleet = ${quote(this.owner.fleet)} AND user_hash = hash AND sent_ms <= at`,
    );
    return database;
  }

  /** After a failure, the next round tries again. */
  #maintain(): Promise<void> {
    return (this.#upkeep ??= this.#markAndPrune()
      .catch(() => {})
      .finally(() => (this.#upkeep = null)));
  }

  async #markAndPrune(): Promise<void> {
    const { fleet, maxAgeMs } = this.owner;
    const keys = [...this.#stored];
    if (keys.length > 0) {
      const listed = quoteArray(keys);
      await this.#pool.query(
        `UPDATE skein_steps.transactions SET stored_at = now()
         WHERE fleet = ${quote(fleet)} AND stored_at IS NULL AND (key = ANY (${listed}) OR handler = ANY (${listed}))`,
      );
      for (const key of keys) this.#stored.delete(key);
    }

    if (
      maxAgeMs === undefined ||
      performance.now() - this.#prunedAt < Math.min(maxAgeMs, PRUNE_MS_MAX)
    ) {
      return;
    }
    this.#prunedAt = performance.now();
    await this.#pool.query(
      `DELETE FROM skein_steps.transactions
       WHERE fleet = ${quote(fleet)}
         AND stored_at < to_timestamp(greatest(0, extract(epoch FROM now()) - ${quote(String(maxAgeMs / 1000))}::float8))`,
    );
  }

  async #flush(): Promise<void> {
    await this.#upkeep;
    await this.#maintain();
  }

  #close(): Promise<void> {
    clearInterval(this.#timer);
    return this.#flush();
  }
}

/** Returns undefined if the database has no such table. */
async function identifyDatabase(client: PostgresClient): Promise<string | undefined> {
  const { rows } = await client.query(IDENTIFY);
  return (rows[0] as { readonly name: string } | undefined)?.name;
}

/**
 * Runs Skein's own statements at READ COMMITTED. Under a default of SERIALIZABLE, their reads of
 * the table would conflict with every step that inserts its row. Statements that are sent as one
 * text share a transaction, but cannot have parameters.
 */
function readCommitted(pool: PostgresPool): PostgresClient {
  return {
    query: async (text) => ({
      rows: lastRows(await pool.query(`SET TRANSACTION ISOLATION LEVEL READ COMMITTED; ${text}`)),
    }),
  };
}

/** `pg` answers a text of several statements with a list of results. */
export function lastRows(answer: { readonly rows: unknown[] }): unknown[] {
  return [answer].flat().at(-1)!.rows;
}

function quote(text: string | null): string {
  return text === null ? 'NULL' : `E'${text.replaceAll(/['\\]/g, '$&$&')}'`;
}

function quoteArray(texts: readonly string[]): string {
  return `ARRAY[${texts.map(quote).join(', ')}]`;
}
