/**
 * Who writes a scope that has one writer at a time: whoever the register names for a term. Its keys are given once, so that no term has
 * two writers, whoever is cut off from whom; who has a term asks for the next one before the others may.
 *
 *   term 7  ann's host ─────────┐ asks for 8      dies
 *   term 8  ann's host ─────────┘ ── x
 *   term 9                                        the first of the others that asks
 *
 * Soft: after a crash the register says it again. Hosts that share no register go by the order of `Syncs.writerOf`.
 */
import { type Millis, sha256Hex } from '../../../core/kernel/index.ts';
import type { Effects, Outcome, StoredRecord } from '../../../core/ports/index.ts';
import { type ScopeSettings, wholeOf } from './access.ts';
import { type Handling, type Part, register, type Turn } from './part.ts';

const TERM = 3; // intervals between two syncs: who writes nothing for so long is away
const LOOKS = 3; // in a term

export class Primaries implements Part {
  readonly name = 'primary';
  readonly handles: readonly Handling[] = [];
  readonly #host: string;
  readonly #term: Millis;
  /** By scope and term. */
  readonly #writers: Map<string, string> = new Map();

  constructor(host: string, interval: Millis) {
    this.#host = host;
    this.#term = TERM * interval;
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table === 'scope' && (value as unknown as ScopeSettings).primary) this.watch(key, now, out);
  }

  /** From now on there is always somebody who writes it. */
  watch(scope: string, now: Millis, out: Pick<Effects, 'timer'>): void {
    out.timer(`${this.name}/${scope}`, now);
  }

  /** Null: the register has not said it yet. */
  writerOf(scope: string, now: Millis): string | null {
    return this.#writers.get(`${wholeOf(scope)} ${this.#termAt(now)}`) ?? null;
  }

  timer(key: string, { now, out }: Turn): void {
    const scope = key.slice(this.name.length + 1);
    const term = this.#termAt(now);
    const writer = this.writerOf(scope, now);
    if (writer === null) this.#register(scope, term, this.#host, now, out);
    else if (writer === this.#host && !this.#writers.has(`${scope} ${term + 1}`))
      this.#register(scope, term + 1, this.#host, now, out);
    const look = this.#term / LOOKS;
    out.timer(key, (Math.floor(now / look) + 1) * look);
  }

  outcome(key: string, outcome: Outcome, { now, out }: Turn): void {
    const [, term = '', ...rest] = key.split('/');
    const scope = rest.join('/');
    const value = outcome.status === 'done' ? outcome.value : null;
    if (typeof value !== 'string') return; // asked again with the next look
    this.#writers.set(`${scope} ${term}`, value);
    this.#writers.delete(`${scope} ${Number(term) - 2}`);
    if (value !== this.#host) return;
    if (this.#writers.get(`${scope} ${Number(term) - 1}`) !== value)
      out.audit({ kind: 'decision', body: { memory: 'primary', scope, term: Number(term) } });
    this.#register(scope, Number(term) - 2, null, now, out); // no clock is a whole term behind
  }

  #termAt(now: Millis): number {
    return Math.floor(now / this.#term);
  }

  #register(scope: string, term: number, value: string | null, now: Millis, out: Turn['out']): void {
    const key = `memory/primary/${sha256Hex(scope).slice(0, 32)}/${term}`;
    out.perform(`${this.name}/${term}/${scope}`, register({ key, value }, now));
  }
}
