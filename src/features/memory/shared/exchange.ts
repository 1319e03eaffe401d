/**
 * Syncs a memory replica with one shared store, such as Redis or PostgreSQL. The store holds the
 * replicas' logs as versioned rows. Each *round* pulls the rows that changed, and then pushes what
 * the store lacks.
 *
 * Two replicas may handle the same request, and each create a memory for it. To keep only one, a
 * new memory is pushed with a *claim*, which pairs its id with the request's idempotency key. The
 * store accepts one claim for each key, and the replica that loses erases its duplicate.
 */
import type { RowsHead } from '../../../core/contracts/memory-rows.ts';
import { BadRow, type Outgoing, RelayIndex } from '../core/sync/relay-index.ts';
import type { RelayTurn } from '../core/sync/relay.ts';
import { MemoryRefused } from '../errors.ts';
import { type Cipher, openValue, sealValue } from './cipher.ts';
import type { SharedRows } from './rows.ts';
import type { TurnRunner } from './turn-runner.ts';

const PAGE_ROWS = 256;
const EMPTY: RowsHead = { id: '', version: 0 };

export interface SharedStore {
  readonly rows: SharedRows;
  readonly cipher: Cipher | null;
  /** Whether the store holds this scope. */
  readonly selects: (scope: string) => boolean;
}

export interface Replica {
  /** Runs functions inside a turn of the memory actor, where they may access its scopes. */
  readonly turns: TurnRunner;
  /** Resolves when the received operations are visible and durable. */
  settled(): Promise<void>;
  /** Erases a memory that is a duplicate, because another memory has the same idempotency key. */
  discard(id: string): Promise<void>;
}

export class Exchange {
  readonly store: SharedStore;
  readonly #replica: Replica;
  /**
   * Tracks what the store's rows contain. It applies incoming rows to the replica, and computes the
   * rows to write.
   */
  #index: RelayIndex;
  /** The store's id, and the version up to which it has been read. */
  #head = EMPTY;
  /** Whether the replica may have something that the store lacks. */
  #isChanged = true;
  #running: Promise<void> | null = null;
  /** The round that follows the running one. All callers that arrive in the meantime share it. */
  #next: Promise<void> | null = null;

  constructor(store: SharedStore, replica: Replica) {
    this.#index = new RelayIndex(store.selects);
    this.store = store;
    this.#replica = replica;
  }

  changed(): void {
    this.#isChanged = true;
  }

  /**
   * Resolves when each side has what the other had at the time of the call. Concurrent calls share
   * a round.
   */
  sync(): Promise<void> {
    if (this.#running === null) {
      return (this.#running = this.#round().finally(() => (this.#running = null)));
    }
    const again = (): Promise<void> => ((this.#next = null), this.sync());
    return (this.#next ??= this.#running.then(again, again));
  }

  /** Like `sync`, but does not contact the store if the replica has nothing new. */
  async flush(): Promise<void> {
    if (this.#isChanged || this.#running !== null) await this.sync();
  }

  async #round(): Promise<void> {
    try {
      do await this.#pull();
      while (this.#isChanged && !(await this.#push()));
    } catch (error) {
      // Reread everything next time, because the server may come back with older data.
      this.#reset();
      if (error instanceof BadRow) {
        throw new MemoryRefused(
          'invalid',
          `cannot read the memory in ${this.store.rows.name}: ${error.message}`,
        );
      }
      throw error;
    }
  }

  async #pull(): Promise<void> {
    const { rows: store, cipher } = this.store;
    let hasReceivedRows = false;
    for (let isLast = false; !isLast;) {
      const { head, rows } = await store.read(this.#head.version, PAGE_ROWS);
      // The store was replaced or rolled back, so read it again from the start.
      if (
        this.#head.version > 0 &&
        (head.id !== this.#head.id || head.version < this.#head.version)
      ) {
        this.#reset();
        continue;
      }
      if (rows.length > 0) {
        const decrypted = await Promise.all(
          rows.map(async ({ key, version, bytes }) => ({
            key,
            version,
            bytes: await openValue(cipher, bytes, key, store.name),
          })),
        );
        await this.#replica.turns.stepwise((turn) => this.#index.apply(decrypted, turn));
        this.#isChanged = hasReceivedRows = true;
      }
      isLast = rows.length < PAGE_ROWS;
      this.#head = isLast ? head : { id: head.id, version: rows.at(-1)!.version };
    }
    if (hasReceivedRows) await this.#replica.settled();
  }

  /**
   * Writes what the store lacks. Returns false if there is more to write, or another replica wrote
   * first.
   */
  async #push(): Promise<boolean> {
    const { rows: store, cipher } = this.store;
    const { outgoing, claims } = await this.#replica.turns.once((turn) => this.#collect(turn));
    if (outgoing.rows.length === 0) return true;
    const rows = await Promise.all(
      outgoing.rows.map(async ({ key, bytes, expected }) => ({
        key,
        expected,
        bytes: bytes && (await sealValue(cipher, bytes, key)),
      })),
    );
    const { id, version } = this.#head;
    // Choose one memory for each idempotency key. If local memories share a key, nothing is written
    // until the duplicates are erased.
    const winners = new Map(claims.map(([memory, key]) => [key, memory]));
    // Rows that replace a whole scope (`isExclusive`) are written only if the store is still at the
    // version that was read.
    const isWritten =
      winners.size === claims.length &&
      (await store.write({
        id,
        version: outgoing.isExclusive ? version : null,
        rows,
        claims: winners,
      }));
    if (isWritten && !outgoing.hasMore) return true;
    this.#isChanged = true;
    await Promise.all(
      claims.map(([memory, key]) => this.#settleClaim(memory, key, winners.get(key)!)),
    );
    return false;
  }

  /**
   * Returns the rows and claims to write. It first drops the claims of memories that are gone, are
   * not shared, or are already in the store.
   */
  #collect(turn: RelayTurn): {
    readonly outgoing: Outgoing;
    readonly claims: readonly (readonly [string, string])[];
  } {
    this.#isChanged = false;
    for (const id of turn.claims.keys()) {
      const scope = turn.scopes.findByEntryId(id)?.name;
      if (scope === undefined || !this.#index.isShared(scope, turn) || this.#index.has(id, turn)) {
        turn.dropClaim(id);
      }
    }
    return { outgoing: this.#index.outgoing(turn), claims: [...turn.claims] };
  }

  /**
   * Settles the claim of the memory `id` on the idempotency key `key`. `local` is the memory that
   * this replica chose for that key.
   * - The store has `id` under the key: the claim has succeeded, and is dropped.
   * - The store lacks the key, and `id` is `local`: the claim stays, for the next push.
   * - Otherwise `id` is a duplicate: it is erased, and its claim is dropped.
   */
  async #settleClaim(id: string, key: string, local: string): Promise<void> {
    const stored = await this.store.rows.claimed(key);
    if (stored === null && local === id) return;
    if (stored !== id) await this.#replica.discard(id);
    await this.#replica.turns.once((turn) => turn.dropClaim(id));
  }

  #reset(): void {
    this.#index = new RelayIndex(this.store.selects);
    this.#head = EMPTY;
    this.#isChanged = true;
  }
}
