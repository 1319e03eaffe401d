/**
 * Lets `send` run its statement in a transaction of `pg`, Drizzle, Knex or Prisma, without
 * importing any of them.
 */
import { getField, InvalidOptionError } from '../../../../core/kernel/index.ts';
import type { PostgresClient } from './types.ts';

/**
 * An open transaction in PostgreSQL: a client of `pg` after `BEGIN`, or what Drizzle's
 * `db.transaction`, Knex's `knex.transaction` or Prisma's `prisma.$transaction` passes to its
 * function.
 */
export type PostgresTransaction =
  | PostgresClient
  | { rollback(): unknown; setTransaction(config: never): unknown }
  | { isCompleted(): boolean; raw(text: string): unknown }
  | { $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown> };

/** The members by which the libraries' objects are told apart, and those that run a statement. */
interface Members extends Partial<PostgresClient> {
  /** A pool of `pg`. */
  readonly totalCount?: unknown;
  /** Drizzle, whose `client` is that of `pg` or of Postgres.js. */
  readonly setTransaction?: unknown;
  readonly session?: { readonly client?: Members };
  readonly unsafe?: (text: string, values: unknown[]) => PromiseLike<unknown[]>;
  /** Knex. */
  readonly isTransaction?: unknown;
  readonly raw?: (text: string, values: unknown[]) => PromiseLike<{ readonly rows: unknown[] }>;
  /** Prisma, whose transactions lack `$connect`. */
  readonly $connect?: unknown;
  readonly $queryRawUnsafe?: (text: string, ...values: unknown[]) => PromiseLike<unknown[]>;
}

/**
 * @throws InvalidOptionError for a pool or a library's main object, whose statements would commit
 *   at once.
 */
export function toPostgresClient(transaction: unknown): PostgresClient {
  const given = (transaction ?? {}) as Members;
  if (given.isTransaction === true && typeof given.raw === 'function') {
    return {
      query: async (text, values = []) => await given.raw!(...withQuestionMarks(text, values)),
    };
  }
  if (typeof given.$queryRawUnsafe === 'function' && given.$connect === undefined) {
    return {
      query: async (text, values = []) => ({
        rows: await given.$queryRawUnsafe!(text, ...values).then(null, throwWithSqlState),
      }),
    };
  }

  const isDrizzle = typeof given.setTransaction === 'function';
  const client: Members = isDrizzle ? (given.session?.client ?? {}) : given;
  if (isDrizzle && typeof client.unsafe === 'function') {
    return { query: async (text, values = []) => ({ rows: await client.unsafe!(text, values) }) };
  }
  if (typeof client.query === 'function' && client.totalCount === undefined) {
    return client as PostgresClient;
  }

  throw new InvalidOptionError(
    'send: "transaction" must be a client of the package pg, as pool.connect() returns it, or the transaction that Drizzle, Knex or Prisma passes to your function',
  );
}

/**
 * Gives Prisma's error a `cause` with the server's code. It keeps its class, by which the caller
 * may decide to retry.
 */
function throwWithSqlState(error: unknown): never {
  const code = ['meta', 'driverAdapterError', 'cause', 'originalCode'].reduce<unknown>(
    getField,
    error,
  );
  if (code !== undefined && error instanceof Error) error.cause ??= { code };
  throw error;
}

/**
 * Knex has only positional placeholders. `text` is Skein's own, in which only a quoted name can
 * look like one.
 */
function withQuestionMarks(text: string, values: readonly unknown[]): [string, unknown[]] {
  const bindings: unknown[] = [];
  const positional = text
    .replaceAll('?', '\\?')
    .replaceAll(/"[^"]*"|\$(\d+)/g, (match, number: string | undefined) => {
      if (number === undefined) return match;
      bindings.push(values[Number(number) - 1]);
      return '?';
    });
  return [positional, bindings];
}
