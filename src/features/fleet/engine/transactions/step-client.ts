/**
 * The client that the function of `ctx.transaction` gets. It keeps the function inside the step's
 * transaction, and sees the server's errors before a library wraps them or a `catch` hides them.
 */
import { getField, InvalidOptionError } from '../../../../core/kernel/index.ts';
import { asFinal } from '../failures.ts';
import { NestedTransactions } from './nested-transactions.ts';
import type { PostgresClient } from './types.ts';

/** The SQLSTATEs `serialization_failure` and `deadlock_detected`. */
const CONFLICTS: ReadonlySet<unknown> = new Set(['40001', '40P01']);
/** The SQLSTATE `lock_not_available`. */
const LOCK_TIMEOUT = '55P03';

type Callback = (error: unknown, result?: unknown) => void;

/**
 * Whether the server has given up a transaction in favour of another, so that it may succeed if it
 * runs again.
 */
export function isConflict(error: unknown): boolean {
  return CONFLICTS.has(getField(error, 'code'));
}

export function isLockTimeout(error: unknown): boolean {
  return getField(error, 'code') === LOCK_TIMEOUT;
}

export class StepClient<C extends PostgresClient> {
  /** The pool's client, with another `query`, and a `release` that does nothing. */
  readonly client: C;
  /** An error after which the transaction must not commit, even if the function has caught it. */
  failure: unknown;
  lockTimeout: unknown;
  readonly #send: (...query: unknown[]) => unknown;
  readonly #nested = new NestedTransactions();
  #closedBy: unknown;
  #running = 0;
  #usedAt = performance.now();

  constructor(client: C) {
    const query = (config: unknown, values?: unknown, callback?: unknown): unknown =>
      this.#query(config, values, callback);
    const release = (): void => {};
    this.#send = client.query.bind(client) as (...query: unknown[]) => unknown;
    this.client = new Proxy(client, {
      get(target, name): unknown {
        if (name === 'query') return query;
        return name === 'release' ? release : Reflect.get(target, name);
      },
    });
  }

  /** How long the function has not used the client, or null while it does. */
  get idleMs(): number | null {
    return this.#running > 0 ? null : performance.now() - this.#usedAt;
  }

  /**
   * Makes further queries fail, because the connection may soon be in another step's transaction.
   */
  close(reason?: unknown): void {
    this.#closedBy ??=
      reason ??
      new InvalidOptionError('the client of ctx.transaction was used after its function had ended');
  }

  /** Call when the function has returned. */
  checkCommittable(): void {
    if (this.failure !== undefined) throw this.failure;
    if (this.#nested.isOpen) {
      throw asFinal(
        new InvalidOptionError(
          'the function of ctx.transaction has a BEGIN without a COMMIT or ROLLBACK',
        ),
      );
    }
  }

  /**
   * Takes the arguments of `pg`: a text, a configuration or an object such as a cursor, and perhaps
   * values and a callback.
   */
  #query(config: unknown, values: unknown, last: unknown): unknown {
    if (isSubmittable(config)) {
      if (this.#closedBy !== undefined) throw this.#closedBy;
      this.#usedAt = performance.now();
      return this.#send(config, values, last);
    }

    const callback = [last, values, getField(config, 'callback')].find(
      (given) => typeof given === 'function',
    ) as Callback | undefined;
    const result = this.#run(config, typeof values === 'function' ? undefined : values);
    if (callback === undefined) return result;
    return void result.then((value) => callback(null, value), callback);
  }

  async #run(config: unknown, values: unknown): Promise<unknown> {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    // Code that repeats its own transaction after a conflict would keep the outdated snapshot, and
    // never succeed.
    if (this.failure !== undefined) {
      throw new Error('the transaction of ctx.transaction has already failed');
    }

    const { text, onFailure } = this.#rewrite(
      typeof config === 'string' ? config : (config as { readonly text?: unknown }).text,
    );
    this.#running += 1;
    try {
      return await this.#send(
        typeof config === 'string' ? text : withText(config as object, text),
        values,
      );
    } catch (error) {
      onFailure?.();
      if (isConflict(error)) this.failure ??= error;
      if (isLockTimeout(error)) this.lockTimeout = error;
      throw error;
    } finally {
      this.#running -= 1;
      this.#usedAt = performance.now();
    }
  }

  #rewrite(text: unknown): { readonly text: unknown; readonly onFailure?: () => void } {
    try {
      return typeof text === 'string' ? this.#nested.rewrite(text) : { text };
    } catch (error) {
      this.failure = error;
      throw error;
    }
  }
}

function isSubmittable(config: unknown): boolean {
  return typeof (config as { readonly submit?: unknown } | null)?.submit === 'function';
}

/**
 * The configuration may have getters, as that of a tagged template has. A rewritten statement must
 * not be prepared by name.
 */
function withText(config: { readonly text?: unknown }, text: unknown): object {
  const changed = text === config.text ? {} : { text, name: undefined };
  const { values, name, rowMode, types } = config as Readonly<Record<string, unknown>>;
  return { ...config, text, values, name, rowMode, types, ...changed, callback: undefined };
}
