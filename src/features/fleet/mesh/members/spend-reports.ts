/**
 * Batches what mesh members report with `ctx.spend`, and tracks when it is durable. The reports for
 * one operation in one turn of the event loop share a commit.
 */
import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ActionHandlers } from '../../engine/definition/actions.ts';
import type { Spend } from '../../engine/core/index.ts';
import { unlessAborted } from '../../client/abort.ts';
import { operationKey } from '../operation-key.ts';

const AMOUNT_MAX = 1e15;

/**
 * What members have spent on the operation `id`. `key` is an idempotency key, so a repeated batch
 * counts once.
 */
export interface SpendBatch {
  readonly id: string;
  readonly key: string;
  tokens: number;
  usd: number;
}

export class SpendReports {
  readonly #write: (batch: SpendBatch) => Promise<unknown>;
  readonly #unsent = new Map<string, SpendBatch>();
  /** By `operationKey`, which is all that a member's context has. */
  readonly #pending = new Map<string, Promise<unknown>>();

  /** `write` resolves once the batch is durable, and never rejects. */
  constructor(write: (batch: SpendBatch) => Promise<unknown>) {
    this.#write = write;
  }

  /**
   * Adds a report to the operation's unsent batch, or starts a batch that is written in the next
   * turn of the event loop.
   */
  readonly add = (id: string, { tokens, usd }: Required<Spend>): void => {
    const open = this.#unsent.get(id);
    if (open !== undefined && Math.max(open.tokens + tokens, open.usd + usd) <= AMOUNT_MAX) {
      return void Object.assign(open, { tokens: open.tokens + tokens, usd: open.usd + usd });
    }
    const batch = { id, key: randomUUID(), tokens, usd };
    this.#unsent.set(id, batch);
    this.track(
      id,
      nextTurn().then(() => (this.#unsent.delete(id), this.#write(batch))),
    );
  };

  get hasUnsent(): boolean {
    return this.#unsent.size > 0;
  }

  /**
   * Adds `writing` to the writes that `pending(id)` waits for. The entry is removed when all of
   * them have finished.
   */
  track(id: string, writing: Promise<unknown>): void {
    const key = operationKey(id);
    const all: Promise<unknown> = Promise.all([this.#pending.get(key), writing]).then(
      () => this.#pending.get(key) === all && this.#pending.delete(key),
    );
    this.#pending.set(key, all);
  }

  /**
   * Returns a promise that resolves when the operation's reports so far are durable, or undefined
   * if they already are.
   */
  pending(id: string): Promise<unknown> | undefined {
    return this.#pending.get(operationKey(id));
  }

  idle(): Promise<unknown> {
    return Promise.all(this.#pending.values());
  }

  /**
   * Wraps a member's handlers for a coordinated action, so that `prepare` and `commit` finish only
   * once their spending is durable. The mesh therefore never records the result of either without
   * its cost.
   */
  wrapHandlers(handlers: ActionHandlers): ActionHandlers {
    return {
      prepare: (payload, ctx) =>
        this.#call(() => handlers.prepare?.(payload, ctx), ctx.idempotencyKey, ctx),
      commit: (payload, prepared, ctx) =>
        this.#call(() => handlers.commit(payload, prepared, ctx), ctx.idempotencyKey),
      abort: (payload, prepared, ctx) => handlers.abort?.(payload, prepared, ctx),
    };
  }

  /**
   * Calls `run`, and then waits until the spending of the operation `id` is durable. Stays
   * synchronous if `run` is synchronous and no write is pending. `until.signal` ends the wait
   * early, because a member must be able to abort while its fleet is down.
   */
  #call(run: () => unknown, id: string, until?: { readonly signal: AbortSignal }): unknown {
    let value: unknown;
    try {
      value = run();
    } catch (error) {
      if (!this.#pending.has(id)) throw error;
      value = Promise.reject(error);
    }
    if (
      typeof (value as Partial<PromiseLike<unknown>> | null)?.then !== 'function' &&
      !this.#pending.has(id)
    ) {
      return value;
    }
    return Promise.resolve(value).finally((): unknown => {
      const pending = this.#pending.get(id);
      return pending && unlessAborted(pending, until?.signal).catch(() => {});
    });
  }
}
