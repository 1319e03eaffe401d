/**
 * When a host starts, completes the retries and drops of dead letters that operators requested
 * while it was stopped.
 */
import type { host } from '../contracts/index.ts';
import type { Millis } from '../kernel/index.ts';
import type { StoreQuery } from '../ports/index.ts';
import { indexLetters } from '../../migrations/core/host/unindexed-letters.ts';
import type { Batch } from './batch.ts';
import { type DeadLetters, LETTERS, parseLetter } from './dead-letters.ts';
import type { OnRecords } from './dedupe.ts';

const PAGE = 200;

interface Drop {
  readonly key: string;
  readonly actor: string;
  readonly message: host.MessageRoute;
}

interface RecoveryParts {
  readonly letters: DeadLetters;
  readonly read: (query: StoreQuery, onRecords: OnRecords) => void;
  retry(letter: host.DeadLetter, now: Millis, batch: Batch): void;
  /** Requests the records that an actor needs for a message. Returns false if it needs none. */
  prefetch(actor: string, message: host.MessageRoute): boolean;
  /** Lets an actor delete what it keeps for a dropped letter. */
  discard(actor: string, message: host.MessageRoute, now: Millis, batch: Batch): void;
}

export class LetterRecovery {
  readonly #parts: RecoveryParts;
  readonly #retries: string[] = [];
  readonly #drops: Drop[] = [];
  #isRetrying = false;

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
  }

  /** While this is true the inbox waits, so that the requested retries come before new messages. */
  get isBusy(): boolean {
    return this.#isRetrying || this.#parts.letters.isIndexing;
  }

  loadMark(key: string, mark: host.DeadMark): void {
    this.#parts.letters.marked.add(key);
    if (mark === 'retry') this.#retries.push(key);
    else this.#drops.push({ key, actor: mark.room, message: mark.message });
  }

  /**
   * Call when the host's records are loaded. `isNew` is true for a store that was never opened
   * before.
   */
  start(isNew: boolean): void {
    const { letters, read } = this.#parts;
    if (!isNew) {
      indexLetters({
        letters,
        read,
        onRetryRequested: (key) => this.loadMark(key, 'retry'),
        onComplete: () => this.#retryNext(),
      });
    }
    this.#dropNext();
  }

  /** A mark stays until its letter changes, so that the retry is repeated after a crash. */
  #retryNext(): void {
    const keys = this.#retries.splice(0, PAGE);
    this.#isRetrying = keys.length > 0;
    if (keys.length === 0) return;
    this.#parts.read({ ...LETTERS, keys }, (records, now, batch) => {
      const marked = records.map(parseLetter).filter(({ retry }) => retry === true);
      const pending = new Set(marked.map(({ key }) => key));
      for (const key of keys) if (!pending.has(key)) this.#parts.letters.unmark(key, batch);
      for (const letter of marked) this.#parts.retry(letter, now, batch);
      this.#retryNext();
    });
  }

  /** Completes each drop in a turn in which its actor has the letter's records in memory. */
  #dropNext(drops: readonly Drop[] = this.#drops.splice(0, PAGE)): void {
    if (drops.length === 0) return;
    // Reads are answered in order, so this empty one waits for the prefetches of the previous
    // round.
    this.#parts.read({ ...LETTERS, keys: [] }, (_records, now, batch) => {
      const waiting = drops.filter((drop) => {
        if (this.#parts.prefetch(drop.actor, drop.message)) return true;
        this.#parts.letters.remove(drop.key, batch);
        this.#parts.discard(drop.actor, drop.message, now, batch);
        return false;
      });
      this.#dropNext(waiting.length > 0 ? waiting : undefined);
    });
  }
}
