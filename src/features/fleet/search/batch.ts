/**
 * Applies journaled commits to rows of a partition's message search index, and collects the resulting changes. Does no I/O.
 *
 * A row is an item: one message at one agent, with the key `<agent>/<message id>` (an id has 32 characters). Its position orders
 * it by time, and is offset by `OPEN_POSITION` while the message is unfinished.
 */
import type { DeadLetter } from '../../../core/contracts/host.ts';
import {
  type IndexChange,
  type IndexRow,
  OPEN_POSITION,
  POSITIONS_PER_MS,
} from '../../../runtime/embedded/store/search-tables.ts';
import { isFinal, isListed } from '../inspect/rows.ts';
import type { MessageCommit } from './commits.ts';
import { type Entry, hashTerm, letterAgent, letterEntry, type Secret, indexTerms } from './entry.ts';

export interface IndexedRow extends Omit<IndexRow, 'value'> {
  readonly entry: Entry;
}

export function parseRow({ position, id, letter, value }: IndexRow): IndexedRow {
  return { position, id, letter, entry: JSON.parse(value) as Entry };
}

export class IndexBatch {
  /** The last position that was assigned, without `OPEN_POSITION`. */
  position: number;
  /** The rows before the batch, and (`#rows`) after it, by item key. */
  readonly #stored: ReadonlyMap<string, IndexedRow>;
  readonly #rows: Map<string, IndexedRow>;
  readonly #itemOfLetter = new Map<string | null, string>();

  /** `stored` has the rows of all messages and dead letters that the commits mention. */
  constructor(stored: readonly IndexRow[], position: number) {
    this.position = position;
    this.#stored = new Map(stored.map(parseRow).map((row) => [`${row.entry.agent}/${row.id}`, row]));
    this.#rows = new Map(this.#stored);
    for (const [item, { letter }] of this.#stored) this.#itemOfLetter.set(letter, item);
  }

  apply({ at, items, letters, returned, views }: MessageCommit): void {
    this.position = Math.max(this.position, at * POSITIONS_PER_MS);
    const ended: IndexedRow[] = [];
    for (const [item, entry] of items) {
      const known = this.#rows.get(item);
      if (entry !== null) this.#update(item, entry, known);
      else if (known !== undefined && known.position >= OPEN_POSITION) {
        const { isCancelled, attributes } = known.entry;
        const state = returned.has(item) && isCancelled !== true ? 'completed' : 'cancelled';
        const last = { state, attributes: views.get(item)?.attributes ?? attributes, isCancelled: undefined } as const;
        this.#rows.set(item, { ...known, position: this.#next(), entry: { ...known.entry, ...last } });
        ended.push(known);
      }
    }
    for (const [key, letter] of letters) {
      const item = this.#itemOfLetter.get(key) ?? '';
      const known = this.#rows.get(item);
      if (known?.letter === key) this.#rows.set(item, { ...known, letter: letter && key });
      else if (letter !== null && letterAgent(letter) !== undefined) this.#fail(letter, ended);
    }
  }

  put(at: number, id: string, entry: Entry): void {
    this.position = Math.max(this.position, Math.floor(at) * POSITIONS_PER_MS);
    const position = this.#next() + (isFinal(entry.state) ? 0 : OPEN_POSITION);
    this.#rows.set(`${entry.agent}/${id}`, { position, id, letter: null, entry });
  }

  changes(secret: Secret, prunedBefore: number): Pick<IndexChange, 'removed' | 'added'> {
    const hashes = new Map<string, number>();
    const hash = (term: string): number => hashes.get(term) ?? hashes.set(term, hashTerm(secret, term)).get(term)!;
    const isKept = ({ position, letter, entry }: IndexedRow): boolean =>
      position >= OPEN_POSITION || letter !== null || (position >= prunedBefore * POSITIONS_PER_MS && isListed(entry));
    return {
      removed: [...this.#stored].filter(([item, row]) => this.#rows.get(item) !== row).map(([, row]) => row.position),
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

  #update(item: string, given: Entry, known: IndexedRow | undefined): void {
    const idempotencyKey = given.idempotencyKey ?? known?.entry.idempotencyKey;
    const entry = idempotencyKey === given.idempotencyKey ? given : { ...given, idempotencyKey };
    if (entry.isForwarded === true && idempotencyKey === undefined) return void this.#rows.delete(item);
    const wasOpen = known !== undefined && known.position >= OPEN_POSITION;
    const position = entry.isForwarded === true ? this.#next() : wasOpen ? known.position : OPEN_POSITION + this.#next();
    this.#rows.set(item, { position, id: item.slice(-32), letter: null, entry });
  }

  #fail(letter: DeadLetter, ended: readonly IndexedRow[]): void {
    const { id: own, entry: failure } = letterEntry(letter);
    // The dead letters of earlier releases do not name their message, so look for it among those that ended in the same commit.
    const candidates = (letter.resume === undefined ? ended : [])
      .map(({ id, entry }) => this.#rows.get(`${entry.agent}/${id}`)!)
      .filter(({ id, entry }) => entry.agent === failure.agent && (entry.correlation ?? id) === failure.correlation)
      .filter(({ entry }) => entry.state !== 'failed');
    // Prefer a message that ended without a result. Otherwise it is one whose handler returned an invalid result.
    const source =
      candidates.find(({ entry }) => entry.state === 'cancelled') ?? (letter.reason === 'invalid' ? candidates[0] : undefined);
    const id = source?.id ?? own;
    const item = `${failure.agent}/${id}`;
    const entry = { ...this.#rows.get(item)?.entry, ...failure };
    this.#rows.set(item, { position: this.#next(), id, letter: letter.key, entry });
    this.#itemOfLetter.set(letter.key, item);
  }

  #next(): number {
    return (this.position += 1);
  }
}
