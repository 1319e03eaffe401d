/**
 * The dead letters of a host: the messages and timers that it has given up on, with their original bytes, the reason and the
 * attempts. Their number is bounded, and each eviction is recorded in the ledger. A retried message goes through the host's
 * checks again, and its letter is kept until the message has passed them.
 */
import { host } from '../contracts/index.ts';
import { canonicalJson, type Id, type Json, type Millis, sha256Hex, utf8 } from '../kernel/index.ts';
import type { Refusal } from '../protocol/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';

const LETTERS_MAX = 4096; // far more than an operator can review
const CHARS_MAX = 64 * 1024 * 1024; // bounds their memory
// Larger than any payload, yet small enough to fit in one of the host's records after JSON escaping.
const MESSAGE_CHARS_MAX = 20 * 1024 * 1024;
const HISTORY_MAX = 16;
const PAGE_MAX = 100;
const PAGE_CHARS_MAX = 256 * 1024; // the size limit of one page
const DETAIL_MAX = 4000;

type NewLetter = Omit<host.DeadLetter, 'reason' | 'detail' | 'at' | 'history' | 'triesTotal' | 'retry' | 'retryFrom'>;

export class DeadLetters {
  readonly #letters = new Map<string, { readonly letter: host.DeadLetter; readonly chars: number }>();
  /** The keys of letters that were loaded from the store and not yet compared with the ledger. */
  readonly #unverified = new Set<string>();
  #chars = 0;

  get size(): number {
    return this.#letters.size;
  }

  get(key: string): host.DeadLetter | null {
    return this.#letters.get(key)?.letter ?? null;
  }

  load(letter: host.DeadLetter, chars: number): void {
    this.#addToMemory(letter, chars);
    this.#unverified.add(letter.key);
  }

  /**
   * Checks that a letter which was loaded from the store matches its ledger entry. Returns a refusal that names the difference,
   * or null if they match. The callback returns the body of the letter's latest ledger entry.
   */
  findTampering(letter: host.DeadLetter, findLedgerEntry: (key: string) => Json | null): Refusal | null {
    const { key, kind } = letter;
    if (!this.#unverified.has(key)) return null;
    const entry = findLedgerEntry(key) as Partial<Record<string, Json>> | null;
    // Compare only the fields that the entry has, because earlier versions of Skein wrote fewer.
    const differs = Object.entries(attestedFields(letter)).filter(
      ([name, value]) => entry?.[name] !== undefined && entry[name] !== value,
    );
    if (entry?.['sha256'] !== undefined && differs.length === 0 && key.startsWith(`${kind}/`)) {
      this.#unverified.delete(key);
      return null;
    }
    const what =
      entry === null ? 'the ledger has no entry for it' : `the ledger records a different ${differs[0]?.[0] ?? 'kind'}`;
    return { reason: 'corrupt', detail: `dead letter ${key} was modified in the store (${what}) and cannot be retried: drop it` };
  }

  /**
   * Adds a letter, or adds a failed attempt to an existing one. `history` lists the attempts before this one. The oldest letters
   * are then evicted if a limit is exceeded.
   */
  add(newLetter: NewLetter, refusal: Refusal, history: readonly host.DeadTry[], now: Millis, batch: Batch, id: () => Id): void {
    const known = this.get(newLetter.key);
    const chars = newLetter.bytes?.length ?? 0;
    const bytes = chars > MESSAGE_CHARS_MAX ? null : newLetter.bytes;
    const omitted =
      chars > MESSAGE_CHARS_MAX ? `the message was not kept (${chars} characters, the limit is ${MESSAGE_CHARS_MAX}): ` : '';
    const last: host.DeadTry = { at: now, reason: refusal.reason, detail: (omitted + refusal.detail).slice(0, DETAIL_MAX) };
    const all = [...(known?.history ?? []), ...history, last];
    const { kind, room, type, source, audience, order, gated } = newLetter;
    const { error = known?.error, resume = known?.resume } = newLetter;
    // A timer's key may contain unpaired surrogates, which the store cannot keep.
    const key = newLetter.key.replaceAll(/\p{Surrogate}/gu, '\ufffd');
    const letter: host.DeadLetter = {
      key,
      kind,
      room,
      type,
      source,
      audience,
      bytes,
      order,
      gated,
      ...last,
      ...(error === undefined ? {} : { error }),
      ...(resume === undefined ? {} : { resume }),
      history: all.slice(-HISTORY_MAX),
      triesTotal: (known?.triesTotal ?? 0) + history.length + 1,
    };
    const text = canonicalJson(letter);
    this.remove(key, batch);
    batch.putText(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_TABLE, letter.key, text);
    this.#addToMemory(letter, text.length);
    const body = { letter: key, ...attestedFields(letter), reason: last.reason, detail: last.detail };
    batch.audit({ kind: 'input.refused', body }, id(), host.letterMessageId(letter), now);
    batch.measures.push({ name: 'skein_host_dead_letters_total', value: 1 });
    for (const [oldest, { letter: old }] of this.#letters) {
      if ((this.#letters.size <= LETTERS_MAX && this.#chars <= CHARS_MAX) || oldest === key) break;
      this.remove(oldest, batch);
      const eviction = {
        letter: oldest,
        type: old.type,
        reason: 'overloaded',
        detail: 'evicted to make space for newer dead letters',
      };
      batch.audit({ kind: 'input.refused', body: eviction }, id(), host.letterMessageId(old), now);
    }
  }

  #addToMemory(letter: host.DeadLetter, chars: number): void {
    this.#letters.set(letter.key, { letter, chars });
    this.#chars += chars;
  }

  remove(key: string, batch: Batch): void {
    const stored = this.#letters.get(key);
    if (stored === undefined) return;
    this.#unverified.delete(key);
    this.#letters.delete(key);
    this.#chars -= stored.chars;
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_TABLE, key, null);
  }

  /**
   * Finds the dead letters to drop when an actor withdraws (revokes) its outgoing message with this idempotency key. Returns
   * their keys.
   */
  revoked(actor: string, idempotencyKey: string): readonly string[] {
    // A substring search in the envelope's JSON avoids parsing it. The text cannot match inside a string value, where the quotes
    // would be escaped.
    const keyJson = `"idempotencyKey":${JSON.stringify(idempotencyKey)}`;
    const all = [...this.#letters.values()].map(({ letter }) => letter);
    return all
      .filter((each) => each.kind === 'out' && each.room === actor && each.bytes?.includes(keyJson) === true)
      .map(({ key }) => key);
  }

  page(after: string | null): host.HostAnswer {
    const letters: host.DeadLetter[] = [];
    let chars = 0;
    for (const key of [...this.#letters.keys()].toSorted()) {
      if (after !== null && key <= after) continue;
      const stored = this.#letters.get(key)!;
      chars += stored.chars;
      if (letters.length === PAGE_MAX || (letters.length > 0 && chars > PAGE_CHARS_MAX)) break;
      letters.push(stored.letter);
    }
    return { kind: 'dead-letters', letters, total: this.#letters.size };
  }

  /** The letters that an operator asked to retry while the host was closed. */
  markedForRetry(): host.DeadLetter[] {
    return [...this.#letters.values()].map(({ letter }) => letter).filter(({ retry }) => retry === true);
  }
}

/** The fields that the ledger records, and that must be unchanged for a retry. */
function attestedFields({ type, room, gated, bytes }: host.DeadLetter): { readonly [name: string]: Json } {
  return { type, room, gated, sha256: bytes === null ? null : sha256Hex(utf8(bytes)) };
}
