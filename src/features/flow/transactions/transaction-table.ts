/**
 * The table in the application's database that records which steps have committed there. A row outlives its step, because a
 * paused node or a restored store could try the step again.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import { inEmptyContext } from '../../../platform/empty-context.ts';
import type { AgentRuntime } from '../definition/context.ts';
import type { PostgresClient, PostgresPool } from './types.ts';

// `stored_at` is set once the fleet has stored the result too. Until then no retention may delete the row.
const CREATE = `SELECT pg_advisory_xact_lock(hashtext('skein_steps'));
  CREATE SCHEMA IF NOT EXISTS skein_steps;
  CREATE TABLE IF NOT EXISTS skein_steps.transactions (
    key text PRIMARY KEY, fleet text NOT NULL, user_hash text, result bytea, stored_at timestamptz);
  CREATE INDEX IF NOT EXISTS transactions_user ON skein_steps.transactions (fleet, user_hash) WHERE user_hash IS NOT NULL;
  CREATE INDEX IF NOT EXISTS transactions_age ON skein_steps.transactions (fleet, stored_at)`;
const MARK_MS = 1000;
const PRUNE_MS_MAX = 60_000;

/** The fleet that owns the rows, and its retention. */
export interface TransactionOwner {
  readonly fleet: string;
  readonly maxAgeMs: number | undefined;
}

/** The open tables of this process, by the agent that uses each. */
const tables = new Map<AgentRuntime, Map<PostgresPool, TransactionTable>>();

/** Deletes a user's rows in the databases that the fleet has used in this process. Returns the failures. */
export async function eraseTransactions(fleet: string, userHash: string): Promise<string[]> {
  const used = [...tables.values()].flatMap((byPool) => [...byPool]).filter(([, table]) => table.owner.fleet === fleet);
  const outcomes = await Promise.allSettled([...new Map(used).values()].map((table) => table.erase(userHash)));
  return outcomes.flatMap((outcome) =>
    outcome.status === 'rejected'
      ? `their rows in skein_steps.transactions were not deleted: ${errorMessage(outcome.reason)}`
      : [],
  );
}

export class TransactionTable {
  readonly owner: TransactionOwner;
  readonly #pool: PostgresPool & { readonly ending?: boolean };
  readonly #stored = new Set<string>();
  readonly #timer: NodeJS.Timeout;
  #created: Promise<void> | null = null;
  #upkeep: Promise<void> | null = null;
  #prunedAt = Number.NEGATIVE_INFINITY;

  private constructor(pool: PostgresPool, owner: TransactionOwner) {
    this.#pool = pool;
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

  /** Returns the step's row, or undefined if it has not committed. */
  async find(key: string): Promise<{ readonly result: Buffer | null } | undefined> {
    await (this.#created ??= this.#create());
    const { rows } = await this.#pool.query('SELECT result FROM skein_steps.transactions WHERE key = $1', [key]);
    return rows[0] as { readonly result: Buffer | null } | undefined;
  }

  async begin(client: PostgresClient): Promise<void> {
    await client.query("BEGIN; SET LOCAL skein.step = 'open'");
  }

  /** Returns false if the transaction of `begin` has ended meanwhile. Rejects if another attempt has committed. */
  async insert(client: PostgresClient, key: string, userHash: string | null, result: Buffer | null): Promise<boolean> {
    const { rows } = await client.query(
      `INSERT INTO skein_steps.transactions SELECT $1, $2, $3, $4 WHERE current_setting('skein.step', true) = 'open' RETURNING 1`,
      [key, this.owner.fleet, userHash, result],
    );
    return rows.length > 0;
  }

  noteStored(key: string): void {
    this.#stored.add(key);
  }

  async erase(userHash: string): Promise<void> {
    if (this.#pool.ending === true) return;
    await (this.#created ??= this.#create());
    await this.#pool.query('DELETE FROM skein_steps.transactions WHERE fleet = $1 AND user_hash = $2', [
      this.owner.fleet,
      userHash,
    ]);
  }

  /** Looks first, so that a role without the right to create the table can use an existing one. */
  async #create(): Promise<void> {
    try {
      const { rows } = await this.#pool.query("SELECT 1 WHERE to_regclass('skein_steps.transactions') IS NOT NULL");
      if (rows.length === 0) await this.#pool.query(CREATE);
    } catch (error) {
      this.#created = null;
      throw error;
    }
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
      await this.#pool.query('UPDATE skein_steps.transactions SET stored_at = now() WHERE key = ANY ($1) AND stored_at IS NULL', [
        keys,
      ]);
      for (const key of keys) this.#stored.delete(key);
    }

    if (maxAgeMs === undefined || performance.now() - this.#prunedAt < Math.min(maxAgeMs, PRUNE_MS_MAX)) return;
    this.#prunedAt = performance.now();
    await this.#pool.query(
      `DELETE FROM skein_steps.transactions
       WHERE fleet = $1 AND stored_at < to_timestamp(greatest(0, extract(epoch FROM now()) - $2::float8))`,
      [fleet, maxAgeMs / 1000],
    );
  }

  async #close(): Promise<void> {
    clearInterval(this.#timer);
    await this.#upkeep;
    await this.#maintain();
  }
}
