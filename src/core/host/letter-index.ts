/**
 * What a host must know about its dead letters without reading them. It is stored in `DEAD_INDEX_TABLE` and loaded at startup. The
 * letter of a failed handler has no entry, so the index does not grow with those.
 */
import { host } from '../contracts/index.ts';
import { type Json, sha256Hex } from '../kernel/index.ts';
import { recordValue } from '../ports/tables.ts';
import type { Envelope } from '../protocol/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';

export const INVALID_RECORDS_MAX = 4096;
const INVALID_CHARS_MAX = 64 * 1024 * 1024;

export class LetterIndex {
  /** Null until the index is known to cover every letter. */
  #state: host.DeadIndexState | null = null;
  readonly #entries = new Map<string, host.DeadIndexEntry>();
  /** The keys of the invalid records, oldest first. */
  #invalid = new Set<string>();
  #invalidChars = 0;
  readonly #revocable = new Map<string, Set<string>>();

  get exists(): boolean {
    return this.#state !== null;
  }

  load(key: string, value: Json): void {
    const stored = recordValue(host.DEAD_INDEX_TABLE, value);
    if ('invalidDropped' in stored) this.#state = stored;
    else this.#remember(key, stored);
  }

  /** Call after entries were added in the order of their keys instead of their age. */
  sort(): void {
    const at = (key: string): number => this.#entries.get(key)!.invalid!.at;
    this.#invalid = new Set([...this.#invalid].toSorted((a, b) => at(a) - at(b)));
  }

  /** Records that the index covers every letter in the store. */
  markComplete(batch: Batch): void {
    if (this.#state === null) this.#saveState({ invalidDropped: 0 }, batch);
  }

  add(letter: host.DeadLetter, chars: number, batch: Batch): void {
    this.remove(letter.key, batch);
    const entry = toEntry(letter, chars);
    if (entry === null) return;
    this.#remember(letter.key, entry);
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_INDEX_TABLE, letter.key, entry as Json);
  }

  remove(key: string, batch: Batch): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    this.#entries.delete(key);
    if (this.#invalid.delete(key)) this.#invalidChars -= entry.invalid!.chars;
    const others = this.#revocable.get(entry.revocable ?? '');
    if (others?.delete(key) === true && others.size === 0) this.#revocable.delete(entry.revocable!);
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_INDEX_TABLE, key, null);
  }

  tries(key: string): host.DeadIndexEntry['tries'] {
    return this.#entries.get(key)?.tries;
  }

  revocable(actor: string, idempotencyKey: string): string[] {
    return this.#revocable.size === 0 ? [] : [...(this.#revocable.get(revocationName(actor, idempotencyKey)) ?? [])];
  }

  /** If the invalid records exceed their limits, counts the oldest as dropped and returns its key. Otherwise returns null. */
  dropOldestInvalid(batch: Batch): string | null {
    const { size } = this.#invalid;
    const isWithinLimits = size <= INVALID_RECORDS_MAX && this.#invalidChars <= INVALID_CHARS_MAX;
    if (this.#state === null || size <= 1 || isWithinLimits) return null;

    const oldest = this.#invalid.values().next().value!;
    this.remove(oldest, batch);
    this.#saveState({ invalidDropped: this.#state.invalidDropped + 1 }, batch);
    return oldest;
  }

  #saveState(state: host.DeadIndexState, batch: Batch): void {
    this.#state = state;
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_INDEX_TABLE, host.DEAD_INDEX_STATE, { ...state });
  }

  #remember(key: string, entry: host.DeadIndexEntry): void {
    const { invalid, revocable } = entry;
    this.#entries.set(key, entry);
    if (invalid !== undefined) this.#invalid.add(key);
    this.#invalidChars += invalid?.chars ?? 0;
    if (revocable !== undefined) this.#revocable.set(revocable, (this.#revocable.get(revocable) ?? new Set<string>()).add(key));
  }
}

function toEntry(letter: host.DeadLetter, chars: number): host.DeadIndexEntry | null {
  const { kind, room, bytes, at, history, triesTotal } = letter;
  if (host.isInvalidRecord(letter)) return { invalid: { chars, at } };
  if (kind === 'timer') return { tries: { history, triesTotal } };
  if (kind !== 'out' || bytes === null) return null;
  const { id, idempotencyKey } = JSON.parse(bytes) as Envelope;
  return idempotencyKey === id ? null : { revocable: revocationName(room, idempotencyKey) };
}

/** A hash, because an idempotency key may name a user, whose erasure does not search this index. */
function revocationName(actor: string, idempotencyKey: string): string {
  return sha256Hex(JSON.stringify([actor, idempotencyKey])).slice(0, 32);
}
