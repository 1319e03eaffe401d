/**
 * Syncs a memory replica with one shared store, such as Redis or PostgreSQL: reads the rows that changed, then writes what the
 * store lacks. A claim is the idempotency key of a new memory. The store accepts each key once, so that replicas do not store the
 * same request twice.
 */
import type { RowsHead } from '../../../core/contracts/memory-rows.ts';
import { BadRow, type Outgoing, RelayIndex } from '../core/relay-index.ts';
import type { RelayTurn } from '../core/relay.ts';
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
  readonly turns: TurnRunner;
  /** Resolves when the received operations are visible and durable. */
  settled(): Promise<void>;
  /** Erases a memory that another replica has stored under the same idempotency key. */
  discard(id: string): Promise<void>;
}

export class Exchange {
  readonly store: SharedStore;
  readonly #replica: Replica;
  #index: RelayIndex;
  /** How far the store has been read. */
  #head = EMPTY;
  /** Whether the replica may have something that the store lacks. */
  #isChanged = true;
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;

  constructor(store: SharedStore, replica: Replica) {
    [this.store, this.#replica, this.#index] = [store, replica, new RelayIndex(store.selects)];
  }

  changed(): void {
    this.#isChanged = true;
  }

  /** Resolves when each side has what the other had at the time of the call. Concurrent calls share a round. */
  sync(): Promise<void> {
    if (this.#running === null) return (this.#running = this.#round().finally(() => (this.#running = null)));
    const again = (): Promise<void> => ((this.#next = null), this.sync());
    return (this.#next ??= this.#running.then(again, again));
  }

  /** Like `sync`, but does not contact the store if the replica has nothing new. */
  async flush(): Promise<void> {
    if (this.#isChanged || this.#running !== null) await this.sync();
  }

  async #round(): Promise<void> {
    try {
      // oxlint-disable-next-line no-await-in-loop -- each attempt builds on what the store has now
      do await this.#pull();
      while (this.#isChanged && !(await this.#push()));
    } catch (error) {
      this.#reset(); // reread everything next time, because the server may come back with older data
      if (error instanceof BadRow)
        throw new MemoryRefused('invalid', `cannot read the memory in ${this.store.rows.name}: ${error.message}`);
      throw error;
    }
  }

  async #pull(): Promise<void> {
    const { rows: store, cipher } = this.store;
    let hasTaken = false;
    /* oxlint-disable no-await-in-loop -- page after page */
    for (let isLast = false; !isLast;) {
      const { head, rows } = await store.read(this.#head.version, PAGE_ROWS);
      if (this.#head.version > 0 && (head.id !== this.#head.id || head.version < this.#head.version)) {
        this.#reset();
        continue;
      }
      if (rows.length > 0) {
        const opened = await Promise.all(
          rows.map(async ({ key, version, bytes }) => ({ key, version, bytes: await openValue(cipher, bytes, key, store.name) })),
        );
        await this.#replica.turns.stepwise((turn) => this.#index.apply(opened, turn));
        this.#isChanged = hasTaken = true;
      }
      isLast = rows.length < PAGE_ROWS;
      this.#head = isLast ? head : { id: head.id, version: rows.at(-1)!.version };
    }
    /* oxlint-enable no-await-in-loop */
    if (hasTaken) await this.#replica.settled();
  }

  /** Writes what the store lacks. Returns false if there is more to write, or another replica wrote first. */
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
    const winners = new Map(claims.map(([memory, key]) => [key, memory]));
    const isWritten =
      winners.size === claims.length &&
      (await store.write({ id, version: outgoing.isExclusive ? version : null, rows, claims: winners }));
    if (isWritten && !outgoing.hasMore) return true;
    this.#isChanged = true;
    await Promise.all(claims.map(([memory, key]) => this.#settleClaim(memory, key, winners.get(key)!)));
    return false;
  }

  #collect(turn: RelayTurn): { readonly outgoing: Outgoing; readonly claims: readonly (readonly [string, string])[] } {
    this.#isChanged = false;
    for (const id of turn.claims.keys()) {
      const scope = turn.scopes.findByEntryId(id)?.name;
      if (scope === undefined || !this.#index.isShared(scope, turn) || this.#index.has(id, turn)) turn.dropClaim(id);
    }
    return { outgoing: this.#index.outgoing(turn), claims: [...turn.claims] };
  }

  /** Erases the memory `id` if another one won its key, in the store or among this replica's claims (`local`). */
  async #settleClaim(id: string, key: string, local: string): Promise<void> {
    const stored = await this.store.rows.claimed(key);
    if (stored === null && local === id) return;
    if (stored !== id) await this.#replica.discard(id);
    await this.#replica.turns.once((turn) => turn.dropClaim(id));
  }

  #reset(): void {
    [this.#index, this.#head, this.#isChanged] = [new RelayIndex(this.store.selects), EMPTY, true];
  }
}
