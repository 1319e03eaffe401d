/**
 * Elects the primary of each memory scope that has a single writer. Time is divided into terms, and
 * the first host to write a term's key in the coordination store is that term's primary. A key is
 * set only once, so a term never has two primaries, even during a network partition. The primary
 * claims the next term in advance, while the other hosts claim only the current term.
 *
 *   term 7   host A is primary, and claims term 8
 *   term 8   host A is primary, and crashes before it claims term 9
 *   term 9   the first other host to claim it is primary
 *
 * Nothing here is durable: after a crash, the coordination store is asked again. Hosts that have no
 * coordination store use a fixed ranking instead (`PeerSync.currentPrimary`).
 */
import { type Millis, sha256Hex } from '../../../../core/kernel/index.ts';
import type { Effects, ActivityOutcome, StoredRecord } from '../../../../core/ports/index.ts';
import { isRecordOf } from '../../../../core/ports/tables.ts';
import { baseScopeName, SCOPE_TABLE } from '../sharing/access.ts';
import {
  type MessageHandler,
  type MemoryPart,
  coordinationActivity,
  type Turn,
} from '../actor-part.ts';

// Length of a term in sync intervals; a primary that is down for this long is replaced.
const TERM_INTERVALS = 3;
const CHECKS_PER_TERM = 3; // how often in each term a host checks whether it should claim a term

export class PrimaryElection implements MemoryPart {
  readonly name = 'primary';
  readonly handles: readonly MessageHandler[] = [];
  readonly #host: string;
  readonly #termLength: Millis;
  /** The known primaries, by scope and term. */
  readonly #writers: Map<string, string> = new Map();

  constructor(host: string, interval: Millis) {
    this.#host = host;
    this.#termLength = TERM_INTERVALS * interval;
  }

  load(record: StoredRecord, now: Millis, out: Effects): void {
    if (isRecordOf(SCOPE_TABLE, record) && record.value.primary) this.watch(record.key, now, out);
  }

  /** Starts taking part in the scope's elections. */
  watch(scope: string, now: Millis, out: Pick<Effects, 'timer'>): void {
    out.timer(`${this.name}/${scope}`, now);
  }

  /** Returns the current primary, or null if the coordination store has not answered yet. */
  currentPrimary(scope: string, now: Millis): string | null {
    return this.#writers.get(`${baseScopeName(scope)} ${this.#termAt(now)}`) ?? null;
  }

  timer(key: string, { now, out }: Turn): void {
    const scope = key.slice(this.name.length + 1);
    const term = this.#termAt(now);
    const writer = this.currentPrimary(scope, now);
    if (writer === null) {
      this.#writeTermKey(scope, term, this.#host, now, out);
    } else if (writer === this.#host && !this.#writers.has(`${scope} ${term + 1}`)) {
      this.#writeTermKey(scope, term + 1, this.#host, now, out);
    }
    const checkInterval = this.#termLength / CHECKS_PER_TERM;
    out.timer(key, (Math.floor(now / checkInterval) + 1) * checkInterval);
  }

  outcome(key: string, outcome: ActivityOutcome, { now, out }: Turn): void {
    const [, term = '', ...rest] = key.split('/');
    const scope = rest.join('/');
    const value = outcome.status === 'done' ? outcome.value : null;
    if (typeof value !== 'string') return; // the next check retries
    this.#writers.set(`${scope} ${term}`, value);
    this.#writers.delete(`${scope} ${Number(term) - 2}`);
    if (value !== this.#host) return;
    if (this.#writers.get(`${scope} ${Number(term) - 1}`) !== value) {
      out.audit({ kind: 'decision', body: { memory: 'primary', scope, term: Number(term) } });
    }
    // Delete an old key; no host's clock is a whole term behind.
    this.#writeTermKey(scope, Number(term) - 2, null, now, out);
  }

  #termAt(now: Millis): number {
    return Math.floor(now / this.#termLength);
  }

  #writeTermKey(
    scope: string,
    term: number,
    value: string | null,
    now: Millis,
    out: Turn['out'],
  ): void {
    const key = `memory/primary/${sha256Hex(scope).slice(0, 32)}/${term}`;
    out.perform(`${this.name}/${term}/${scope}`, coordinationActivity({ key, value }, now));
  }
}
