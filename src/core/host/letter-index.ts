/**
 * What a host must know about its dead letters without reading them. It is stored in
 * `DEAD_INDEX_TABLE` and loaded at startup. The letter of a failed handler has no entry, so the
 * index does not grow with those.
 */
import { host } from '../contracts/index.ts';
import { type Json, sha256Hex } from '../kernel/index.ts';
import { recordValue } from '../ports/tables.ts';
import type { Envelope } from '../protocol/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';

export class LetterIndex {
  #isComplete = false;
  readonly #entries = new Map<string, host.DeadIndexEntry>();
  readonly #revocable = new Map<string, Set<string>>();

  /** Whether the index is known to cover every letter. */
  get exists(): boolean {
    return this.#isComplete;
  }

  load(key: string, value: Json): void {
    const stored = recordValue(host.DEAD_INDEX_TABLE, value);
    if ('invalidDropped' in stored) this.#isComplete = true;
    else this.#remember(key, stored);
  }

  /** Records that the index covers every letter in the store. */
  markComplete(batch: Batch): void {
    if (this.#isComplete) return;
    this.#isComplete = true;
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_INDEX_TABLE, host.DEAD_INDEX_STATE, {
      invalidDropped: 0,
    });
  }

  add(letter: host.DeadLetter, batch: Batch): void {
    this.remove(letter.key, batch);
    const entry = toEntry(letter);
    if (entry === null) return;
    this.#remember(letter.key, entry);
    batch.put(
      host.HOST_ACTOR,
      HOST_RECORD_VERSION,
      host.DEAD_INDEX_TABLE,
      letter.key,
      entry as Json,
    );
  }

  remove(key: string, batch: Batch): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    this.#entries.delete(key);
    const others = this.#revocable.get(entry.revocable ?? '');
    if (others?.delete(key) === true && others.size === 0) this.#revocable.delete(entry.revocable!);
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_INDEX_TABLE, key, null);
  }

  tries(key: string): host.DeadIndexEntry['tries'] {
    return this.#entries.get(key)?.tries;
  }

  revocable(actor: string, idempotencyKey: string): string[] {
    return this.#revocable.size === 0
      ? []
      : [...(this.#revocable.get(revocationName(actor, idempotencyKey)) ?? [])];
  }

  #remember(key: string, entry: host.DeadIndexEntry): void {
    const { revocable } = entry;
    this.#entries.set(key, entry);
    if (revocable !== undefined) {
      this.#revocable.set(
        revocable,
        (this.#revocable.get(revocable) ?? new Set<string>()).add(key),
      );
    }
  }
}

function toEntry(letter: host.DeadLetter): host.DeadIndexEntry | null {
  const { kind, room: actor, bytes, history, triesTotal } = letter;
  if (kind === 'timer') return { tries: { history, triesTotal } };
  if (kind !== 'out' || bytes === null) return null;
  const { id, idempotencyKey } = JSON.parse(bytes) as Envelope;
  return idempotencyKey === id ? null : { revocable: revocationName(actor, idempotencyKey) };
}

/** A hash, because an idempotency key may name a user, whose erasure does not search this index. */
function revocationName(actor: string, idempotencyKey: string): string {
  return sha256Hex(JSON.stringify([actor, idempotencyKey])).slice(0, 32);
}
