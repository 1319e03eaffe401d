/**
 * One database transaction of `ctx.transaction`, from taking a connection to returning it. The
 * connection goes back to the pool only when the server has stopped working for it: PostgreSQL does
 * not notice a closed socket while it waits for a lock, and the pool would open a replacement.
 */
import type { EventEmitter } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { getField } from '../../../../core/kernel/index.ts';
import { asOutage, isFinal } from '../failures.ts';
import { requestCancel } from './cancel-request.ts';
import { isLockTimeout, StepClient } from './step-client.ts';
import type { StepDeadline } from './step-deadline.ts';
import { lastRows, type ServerLimits } from './transaction-table.ts';
import type { PostgresClient, PostgresPool } from './types.ts';

/**
 * How long a frozen or unreachable process keeps its locks. One that runs sends heartbeats while
 * its function is idle.
 */
const IDLE_MS_MAX = 10_000;
const HEARTBEAT_MS = 2000;
/** How often a waiting backend looks whether its client was killed. */
const CONNECTION_CHECK_MS = 500;
/** How long a rollback may take before the statement that is ahead of it gets cancelled. */
const CANCEL_AFTER_MS = 50;
const QUERY_CANCELED = '57014';

type PooledClient = PostgresClient &
  Partial<Pick<EventEmitter, 'on' | 'off'>> & { release(isBroken: boolean): void };

export class OpenTransaction<C extends PostgresClient> {
  /** Whether `COMMIT` was sent. If it has failed, the transaction may still have committed. */
  hasSentCommit = false;
  readonly #pool: PostgresPool<C>;
  readonly #client: C & PooledClient;
  readonly #stepClient: StepClient<C>;
  readonly #deadline: StepDeadline;
  #role = 'none';
  #heartbeat: NodeJS.Timeout | undefined;
  #rolledBack: Promise<void> | undefined;
  #isLost = false;
  /** Why the server has closed the connection between two statements. */
  #closedWith: unknown;

  private constructor(pool: PostgresPool<C>, client: C & PooledClient, deadline: StepDeadline) {
    this.#pool = pool;
    this.#client = client;
    this.#stepClient = new StepClient<C>(client);
    this.#deadline = deadline;
    client.on?.('error', this.#onError);
  }

  /**
   * Any failure is an outage. Behind a pooler, it is `BEGIN` that waits for a connection to the
   * server.
   */
  static async begin<C extends PostgresClient>(
    pool: PostgresPool<C>,
    deadline: StepDeadline,
    limits: ServerLimits,
  ): Promise<OpenTransaction<C>> {
    const connected = (pool.connect() as Promise<C & PooledClient>).catch(throwAsOutage);
    const client = await deadline.waitFor(connected).catch((error: unknown) => {
      connected.then((late) => late.release(false)).catch(() => {});
      throw error;
    });

    const transaction = new OpenTransaction<C>(pool, client, deadline);
    try {
      const result = await deadline.waitFor(
        client.query(beginStatements(deadline, limits)).catch(throwAsOutage),
      );
      transaction.#role = (lastRows(result)[0] as { readonly role: string }).role;
    } catch (error) {
      void transaction.#rollBack();
      throw error;
    }
    transaction.#startHeartbeat(limits.idleMs);
    return transaction;
  }

  /**
   * Calls the function, then `record` with the role that the connection had at first, and commits.
   * Rolls back if one throws.
   */
  async commit<T>(
    run: (client: C) => T | PromiseLike<T>,
    record: (client: C, value: T, role: string) => Promise<void>,
  ): Promise<T> {
    const { signal } = this.#deadline;
    // The function may ignore the signal, and must not keep its locks.
    const onAbort = (): void => void this.#rollBack(signal.reason);
    signal.addEventListener('abort', onAbort);

    try {
      signal.throwIfAborted();
      const value = await run(this.#stepClient.client);
      this.#stepClient.close();
      clearInterval(this.#heartbeat);
      signal.throwIfAborted();
      this.#stepClient.checkCommittable();
      await record(this.#client, value, this.#role);
      signal.throwIfAborted();

      // Cancelling a commit would only stop it from waiting for a synchronous replica.
      signal.removeEventListener('abort', onAbort);
      this.hasSentCommit = true;
      await this.#client.query('COMMIT');
      this.#release(false);
      return value;
    } catch (error) {
      await this.#rollBack();
      throw signal.aborted ? signal.reason : this.#explain(error);
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  /** Prefers what the server has reported to what the function has made of it. */
  #explain(thrown: unknown): unknown {
    const { failure, lockTimeout } = this.#stepClient;
    if (failure !== undefined) return failure;
    if (this.#isLost) return isFinal(thrown) ? thrown : asOutage(this.#closedWith ?? thrown);

    // An earlier one comes from `NOWAIT`, or from a limit of the application's own.
    const waited = isLockTimeout(thrown) ? thrown : lockTimeout;
    return waited !== undefined && !this.#deadline.mayWait ? asOutage(waited) : thrown;
  }

  /**
   * An empty query restarts the server's timer. The application's own limit for idle transactions
   * still applies.
   */
  #startHeartbeat(ownLimitMs: number): void {
    let isUnanswered = false;
    const beat = (): void => {
      const { idleMs } = this.#stepClient;
      if (isUnanswered || idleMs === null || idleMs + IDLE_MS_MAX > ownLimitMs) return;
      isUnanswered = true;
      this.#client.query(';').then(
        () => (isUnanswered = false),
        () => {},
      );
    };
    this.#heartbeat = setInterval(beat, HEARTBEAT_MS).unref();
  }

  #rollBack(reason?: unknown): Promise<void> {
    this.#stepClient.close(reason);
    clearInterval(this.#heartbeat);
    return (this.#rolledBack ??= this.#cancelAndRollBack().then(
      (isClean) => this.#release(!isClean),
      () => this.#release(true),
    ));
  }

  /**
   * Resolves with whether the connection can be used again. A request is repeated, because it can
   * overtake its statement.
   */
  async #cancelAndRollBack(): Promise<boolean> {
    const endsAt = performance.now() + 2 * this.#deadline.marginMs;
    const answered = this.#client.query('ROLLBACK').then(
      () => true,
      (error: unknown) => {
        this.#isLost = getField(error, 'code') !== QUERY_CANCELED;
        return false;
      },
    );

    for (let pauseMs = CANCEL_AFTER_MS; ; pauseMs *= 2) {
      const isClean = await Promise.race([answered, sleep(pauseMs, null, { ref: false })]);
      if (isClean !== null) return isClean;
      const remainingMs = endsAt - performance.now();
      if (remainingMs <= 0) return false;
      await requestCancel(
        this.#client,
        getField(getField(this.#pool, 'options'), 'stream'),
        remainingMs,
      );
    }
  }

  #release(isBroken: boolean): void {
    if (!isBroken) this.#client.off?.('error', this.#onError);
    this.#client.release(isBroken);
  }

  readonly #onError = (error: unknown): void => {
    if (getField(error, 'severity') !== undefined) this.#closedWith ??= error;
  };
}

/**
 * None of these takes a snapshot, so the function can still choose the isolation level. Stricter
 * limits of the server stay.
 */
function beginStatements(deadline: StepDeadline, limits: ServerLimits): string {
  const statements = [
    'BEGIN',
    "SET LOCAL skein.step = 'open'",
    `SET LOCAL lock_timeout = ${Math.min(limits.lockMs, deadline.waitMs)}`,
    `SET LOCAL statement_timeout = ${Math.min(limits.statementMs, deadline.remainingMs)}`,
    `SET LOCAL idle_in_transaction_session_timeout = ${Math.min(limits.idleMs, deadline.remainingMs, IDLE_MS_MAX)}`,
  ];
  if (limits.canCheckConnection) {
    statements.push(`SET LOCAL client_connection_check_interval = ${CONNECTION_CHECK_MS}`);
  }
  return [...statements, 'SHOW role'].join('; ');
}

function throwAsOutage(error: unknown): never {
  throw asOutage(error);
}
