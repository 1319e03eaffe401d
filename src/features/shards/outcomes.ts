/**
 * Mirrors the committed outcomes of the requests that a shard (a long-lived worker process) has made, and resolves the `need`
 * calls that wait for them.
 */
import { fleet } from '../../core/contracts/index.ts';
import type { RecordWrite } from '../../core/ports/index.ts';
import { parseRecordValue } from '../../core/ports/tables.ts';
import type { NeedFailureCode } from './types.ts';

export type RequestEnd =
  | Extract<fleet.NeedEnd, { status: 'done' }>
  | { readonly status: 'failed'; readonly detail: string; readonly code?: NeedFailureCode };

/**
 * The outcome for a request that is no longer stored. The host remembers an idempotency key for longer than the actor keeps its
 * request.
 */
const EXPIRED_OUTCOME: RequestEnd = {
  status: 'failed',
  code: 'expired',
  detail:
    'the request with this key has ended and its result is no longer kept: it may have succeeded; use a new key to run it again',
};

export class Outcomes {
  /** The outcome of each stored request, or null while it is open. */
  readonly #outcomes = new Map<string, RequestEnd | null>();
  readonly #waiting = new Map<string, Set<(end: RequestEnd) => void>>();

  /**
   * Applies the actor's committed writes. If `loaded` is true, they are all of its stored records and replace what is known here.
   */
  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) this.#outcomes.clear();
    for (const { room, table, key, value } of writes) {
      if (room !== fleet.FLEET_ACTOR || table !== fleet.NEED_TABLE) continue;
      if (value === null) this.#outcomes.delete(key);
      else this.#set(key, parseRecordValue(fleet.NEED_TABLE, value).end);
    }
  }

  /** Whether the request ended in a way that allows its idempotency key to be used again. */
  isReleased(id: string): boolean {
    const end = this.#outcomes.get(id);
    return end?.status === 'failed' && (end.code === 'halted' || end.code === 'cancelled');
  }

  isAwaited(id: string): boolean {
    return this.#waiting.has(id);
  }

  /** Resolves with the request's outcome, or with null if the signal aborts first. */
  waitForEnd(id: string, signal: AbortSignal | undefined): Promise<RequestEnd | null> {
    const known = this.#outcomes.get(id);
    if (known !== null) return Promise.resolve(known ?? EXPIRED_OUTCOME);
    if (signal?.aborted === true) return Promise.resolve(null);
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(id) ?? new Set();
      const onAbort = (): void => settle(null);
      const settle = (end: RequestEnd | null): void => {
        signal?.removeEventListener('abort', onAbort);
        waiting.delete(settle);
        if (waiting.size === 0) this.#waiting.delete(id);
        resolve(end);
      };
      signal?.addEventListener('abort', onAbort);
      this.#waiting.set(id, waiting.add(settle));
    });
  }

  /** Marks every open request as failed with the code `closed`, so that present and future `waitForEnd` calls return. */
  close(detail: string): void {
    for (const [id, end] of this.#outcomes) if (end === null) this.#set(id, { status: 'failed', code: 'closed', detail });
  }

  #set(id: string, end: RequestEnd | null): void {
    this.#outcomes.set(id, end);
    if (end !== null) for (const settle of this.#waiting.get(id) ?? []) settle(end);
  }
}
