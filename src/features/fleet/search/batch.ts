/**
 * Applies journaled commits to the rows of a partition's message search index, and collects the
 * resulting changes. Does no I/O.
 *
 * A row describes one item (one message at one agent), whose key is `<agent>/<message id>`. An id
 * has 32 characters.
 * - A row's `position` is its unique sort key: the time in milliseconds times `POSITIONS_PER_MS`,
 *   plus a counter. `OPEN_POSITION` is added while the message is unfinished, so that unfinished
 *   messages sort last.
 * - A row's `letter` is the key of the message's dead letter, or null.
 */
import type { DeadLetter } from '../../../core/contracts/host.ts';
import {
  type IndexChange,
  type IndexRow,
  OPEN_POSITION,
  POSITIONS_PER_MS,
} from '../../../runtime/embedded/store/search/search-tables.ts';
import { findFailedMessage } from '../../../migrations/features/fleet/search/unnamed-letters.ts';
import { isFinal, isListed } from '../inspect/rows.ts';
import type { MessageCommit } from './commits.ts';
import {
  type Entry,
  hashTerm,
  letterAgent,
  letterEntry,
  type Secret,
  indexTerms,
} from './entry.ts';

export interface IndexedRow extends Omit<IndexRow, 'value'> {
  readonly entry: Entry;
}

export function parseRow({ position, id, letter, value }: IndexRow): IndexedRow {
  return { position, id, letter, entry: JSON.parse(value) as Entry };
}

export class IndexBatch {
  /** The last position that was assigned, without `OPEN_POSITION`. */
  position: number;
  /**
   * The rows by item key. `#stored` has them as they were before the batch, and `#rows` as they are
   * after it.
   */
  readonly #stored: ReadonlyMap<string, IndexedRow>;
  readonly #rows: Map<string, IndexedRow>;
  readonly #itemOfLetter = new Map<string | null, string>();

  /** `stored` has the rows of all messages and dead letters that the commits mention. */
  constructor(stored: readonly IndexRow[], position: number) {
    this.position = position;
    this.#stored = new Map(
      stored.map(parseRow).map((row) => [`${row.entry.agent}/${row.id}`, row]),
    );
    this.#rows = new Map(this.#stored);
    for (const [item, { letter }] of this.#stored) this.#itemOfLetter.set(letter, item);
  }

  /**
   * Applies one commit. A null entry in `items` means that the message has ended, in one of three
   * states:
   * - failed, if `letters` has a dead letter for it
   * - completed, if its handler is in `returned` and it was not cancelled
   * - cancelled otherwise
   *
   * `views` has the final attributes of the ended messages.
   */
  apply({ at, items, letters, returned, views }: MessageCommit): void {
    this.position = Math.max(this.position, at * POSITIONS_PER_MS);
    const ended: IndexedRow[] = [];
    for (const [item, entry] of items) {
      const existing = this.#rows.get(item);
      if (entry !== null) {
        this.#update(item, entry, existing);
      } else if (existing !== undefined && existing.position >= OPEN_POSITION) {
        const { isCancelled, attributes } = existing.entry;
        const state = returned.has(item) && isCancelled !== true ? 'completed' : 'cancelled';
        const last = {
          state,
          attributes: views.get(item)?.attributes ?? attributes,
          isCancelled: undefined,
        } as const;
        this.#rows.set(item, {
          ...existing,
          position: this.#nextPosition(),
          entry: { ...existing.entry, ...last },
        });
        ended.push(existing);
      }
    }
    for (const [key, letter] of letters) {
      const item = this.#itemOfLetter.get(key) ?? '';
      const existing = this.#rows.get(item);
      // For a known dead letter, only a deletion (a null `letter`) changes the row. A new dead
      // letter marks its message as failed.
      if (existing?.letter === key) {
        this.#rows.set(item, { ...existing, letter: letter && key });
      } else if (letter !== null && letterAgent(letter) !== undefined) {
        this.#applyFailure(letter, ended);
      }
    }
  }

  put(at: number, id: string, entry: Entry): void {
    this.position = Math.max(this.position, Math.floor(at) * POSITIONS_PER_MS);
    const position = this.#nextPosition() + (isFinal(entry.state) ? 0 : OPEN_POSITION);
    this.#rows.set(`${entry.agent}/${id}`, { position, id, letter: null, entry });
  }

  /**
   * Returns the rows to remove and to add. `secret` is the key for hashing search terms.
   *
   * Unfinished messages and those with a dead letter are always kept. Any other message is left out
   * if it is older than the time `prunedBefore`, or if it is internal work of a system agent (not
   * `isListed`).
   */
  changes(secret: Secret, prunedBefore: number): Pick<IndexChange, 'removed' | 'added'> {
    const hashes = new Map<string, number>();
    const hash = (term: string): number =>
      hashes.get(term) ?? hashes.set(term, hashTerm(secret, term)).get(term)!;
    const isKept = ({ position, letter, entry }: IndexedRow): boolean =>
      position >= OPEN_POSITION ||
      letter !== null ||
      (position >= prunedBefore * POSITIONS_PER_MS && isListed(entry));
    return {
      removed: [...this.#stored]
        .filter(([item, row]) => this.#rows.get(item) !== row)
        .map(([, row]) => row.position),
      added: [...this.#rows]
        .filter(([item, row]) => this.#stored.get(item) !== row && isKept(row))
        .map(([, { position, id, letter, entry }]) => ({
          position,
          id,
          letter,
          value: JSON.stringify(entry),
          terms: [...new Set(indexTerms(entry).map(hash))],
        })),
    };
  }

  /**
   * Records the current entry of a message. If the message was forwarded to another partition, its
   * row is kept only to make its idempotency key searchable.
   */
  #update(item: string, given: Entry, existing: IndexedRow | undefined): void {
    const idempotencyKey = given.idempotencyKey ?? existing?.entry.idempotencyKey;
    const entry = idempotencyKey === given.idempotencyKey ? given : { ...given, idempotencyKey };
    if (entry.isForwarded === true && idempotencyKey === undefined) {
      return void this.#rows.delete(item);
    }
    const wasOpen = existing !== undefined && existing.position >= OPEN_POSITION;
    const position =
      entry.isForwarded === true
        ? this.#nextPosition()
        : wasOpen
          ? existing.position
          : OPEN_POSITION + this.#nextPosition();
    this.#rows.set(item, { position, id: item.slice(-32), letter: null, entry });
  }

  #applyFailure(letter: DeadLetter, ended: readonly IndexedRow[]): void {
    const { id: own, entry: failure } = letterEntry(letter);
    const rows = (): IndexedRow[] =>
      ended.map(({ id, entry }) => this.#rows.get(`${entry.agent}/${id}`)!);
    const id = findFailedMessage(letter, failure, rows) ?? own;
    const item = `${failure.agent}/${id}`;
    const entry = { ...this.#rows.get(item)?.entry, ...failure };
    this.#rows.set(item, { position: this.#nextPosition(), id, letter: letter.key, entry });
    this.#itemOfLetter.set(letter.key, item);
  }

  #nextPosition(): number {
    return (this.position += 1);
  }
}
