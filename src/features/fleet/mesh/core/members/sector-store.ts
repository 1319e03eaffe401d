/**
 * Persists the quarantines and circuit breakers of one node's mesh members (a "sector"), with one
 * write at a time.
 */
import type { CoordinatorEffect } from './machines.ts';
import type { Roster } from './roster.ts';
import type { SectorRecord } from './types.ts';

const RETRY_MS = 1_000;

/** Writes snapshots of the roster when it changes. It stores nothing until `restore` is called. */
export class SectorStore {
  /** Why the last write failed. */
  error: string | undefined;
  readonly #roster: Roster;
  readonly #emit: (effect: CoordinatorEffect) => void;
  /** The JSON of the last write. */
  #written: string | undefined;
  #isWriting = false;
  #checkAt = Infinity;

  constructor(roster: Roster, emit: (effect: CoordinatorEffect) => void) {
    this.#roster = roster;
    this.#emit = emit;
  }

  restore(record: SectorRecord | null, now: number): void {
    if (record !== null) this.#roster.restore(record, now);
    this.#written = JSON.stringify(record ?? this.#roster.snapshot(now));
  }

  /**
   * Notes that the roster may have changed, so that the next `flush` compares it with the last
   * write.
   */
  touch(): void {
    if (this.#written !== undefined) this.#checkAt = -Infinity;
  }

  /**
   * Starts a write if one is due. Returns true if every change is stored or its write has failed.
   */
  flush(now: number): boolean {
    if (now >= this.wakeAt()) {
      const record = this.#roster.snapshot(now);
      const json = JSON.stringify(record);
      this.#isWriting = json !== this.#written || this.error !== undefined;
      this.#written = json;
      this.#checkAt = Infinity;
      if (this.#isWriting) this.#emit({ type: 'store-sector', record });
    }
    return !this.#isWriting;
  }

  /** Handles the outcome of the write in progress. A failed write is retried. */
  stored(error: string | undefined, now: number): void {
    this.#isWriting = false;
    this.error = error;
    if (error !== undefined) this.#checkAt = now + RETRY_MS;
  }

  wakeAt(): number {
    return this.#isWriting ? Infinity : this.#checkAt;
  }
}
