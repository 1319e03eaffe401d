/**
 * The dead letters of a host: the messages and timers that it has given up on, with their original
 * bytes, the reason and the attempts. They stay in the store until an operator retries or drops
 * them, and a letter is in memory (*pinned*) only while a command or a retry needs it. A retried
 * message goes through the host's checks again, and its letter is kept until the message has passed
 * them.
 */
import { host } from '../contracts/index.ts';
import {
  canonicalJson,
  type Id,
  type Json,
  type Millis,
  sha256Hex,
  utf8,
} from '../kernel/index.ts';
import type { StoredWrite, StoreQuery } from '../ports/index.ts';
import type { Refusal } from '../protocol/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';
import type { OnRecords } from './dedupe.ts';
import { LetterIndex } from './letter-index.ts';
import { checkVersion } from './records.ts';

// Larger than any payload, yet small enough to fit in one of the host's records after JSON
// escaping.
const MESSAGE_CHARS_MAX = 20 * 1024 * 1024;
const HISTORY_MAX = 16;
const RECENT_MAX = 1024;
const DETAIL_MAX = 4000;

/** Selects the table of dead letters in a `StoreQuery`. */
export const LETTERS: Pick<StoreQuery, 'actor' | 'table'> = {
  actor: host.HOST_ACTOR,
  table: host.DEAD_TABLE,
};

type NewLetter = Omit<
  host.DeadLetter,
  'reason' | 'detail' | 'at' | 'history' | 'triesTotal' | 'retry' | 'retryFrom' | 'retryBy' | 'room'
> & { readonly actor: string };

export class DeadLetters {
  readonly index: LetterIndex = new LetterIndex();
  /** The keys in `DEAD_MARK_TABLE`. */
  readonly marked: Set<string> = new Set();
  /** True while `indexLetters` builds the index. */
  isIndexing = false;
  /**
   * The number of letters in the store, if it was counted since the last change. `changes` counts
   * those changes.
   */
  total: number | null = null;
  changes = 0;
  readonly #read: (query: StoreQuery, onRecords: OnRecords) => void;
  /** `letter` is undefined while it is being read, and null if it does not exist. */
  readonly #pinned = new Map<
    string,
    { letter: host.DeadLetter | null | undefined; users: number }
  >();
  /**
   * The attested fields of the letters written last. Their ledger entries may not be durable yet.
   */
  readonly #recent = new Map<string, Json>();

  constructor(read: (query: StoreQuery, onRecords: OnRecords) => void) {
    this.#read = read;
  }

  /**
   * Keeps a letter in memory until `unpin`. It is read from the store, unless the caller has just
   * read it.
   */
  pin(key: string, letter?: host.DeadLetter): void {
    const pin = this.#pinned.get(key) ?? { letter, users: 0 };
    this.#pinned.set(key, pin);
    pin.users += 1;
    if (letter !== undefined) pin.letter = letter;
    if (pin.letter !== undefined || pin.users > 1) return;
    this.#read({ ...LETTERS, keys: [storedKey(key)] }, ([record]) => {
      pin.letter = record === undefined ? null : parseLetter(record);
    });
  }

  unpin(key: string): void {
    const pin = this.#pinned.get(key)!;
    pin.users -= 1;
    if (pin.users === 0) this.#pinned.delete(key);
  }

  /**
   * A pinned letter. Null if it does not exist, and undefined if it is not pinned or not read yet.
   */
  get(key: string): host.DeadLetter | null | undefined {
    return this.#pinned.get(key)?.letter;
  }

  /**
   * Checks that a letter from the store matches its ledger entry. Returns a refusal that names the
   * difference, or null if they match. The callback returns the body of the letter's latest ledger
   * entry.
   */
  findTampering(
    letter: host.DeadLetter,
    findLedgerEntry: (key: string) => Json | null,
  ): Refusal | null {
    const { key, kind } = letter;
    const entry = (this.#recent.get(key) ?? findLedgerEntry(key)) as Partial<
      Record<string, Json>
    > | null;
    const differs = Object.entries(attestedFields(letter)).filter(
      ([name, value]) => entry?.[name] !== value,
    );
    if (differs.length === 0 && key.startsWith(`${kind}/`)) return null;
    const what =
      entry === null
        ? 'the ledger has no entry for it'
        : `the ledger records a different ${differs[0]?.[0] ?? 'kind'}`;
    return {
      reason: 'corrupt',
      detail: `dead letter ${key} was modified in the store (${what}) and cannot be retried: drop it`,
    };
  }

  /**
   * Adds a letter, or adds a failed attempt to a pinned one. `history` lists the attempts before
   * this one.
   */
  add(
    newLetter: NewLetter,
    refusal: Refusal,
    history: readonly host.DeadTry[],
    now: Millis,
    batch: Batch,
    id: () => Id,
  ): void {
    const key = storedKey(newLetter.key);
    const known: Partial<host.DeadLetter> | undefined = this.get(key) ?? this.index.tries(key);
    const chars = newLetter.bytes?.length ?? 0;
    const bytes = chars > MESSAGE_CHARS_MAX ? null : newLetter.bytes;
    const omitted =
      chars > MESSAGE_CHARS_MAX
        ? `the message was not kept (${chars} characters, the limit is ${MESSAGE_CHARS_MAX}): `
        : '';

    const last: host.DeadTry = {
      at: now,
      reason: refusal.reason,
      detail: (omitted + refusal.detail).slice(0, DETAIL_MAX),
    };
    const all = [...(known?.history ?? []), ...history, last];
    const { kind, actor, type, source, audience, order, gated } = newLetter;
    const { error = known?.error, resume = known?.resume } = newLetter;
    const letter: host.DeadLetter = {
      key,
      kind,
      room: actor,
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

    batch.putText(
      host.HOST_ACTOR,
      HOST_RECORD_VERSION,
      host.DEAD_TABLE,
      key,
      canonicalJson(letter),
    );
    this.#changed(key, letter, batch);
    this.index.add(letter, batch);
    if (!this.isIndexing) this.index.markComplete(batch);

    const attested = attestedFields(letter);
    this.#recent.set(key, attested);
    if (this.#recent.size > RECENT_MAX) this.#recent.delete(this.#recent.keys().next().value!);
    const body = { letter: key, ...attested, reason: last.reason, detail: last.detail };
    batch.audit({ kind: 'input.refused', body }, id(), host.letterMessageId(letter), now);
    batch.measures.push({ name: 'skein_host_dead_letters_total', value: 1 });
    if (host.isInvalidRecord(letter)) {
      batch.measures.push({ name: 'skein_host_invalid_records_total', value: 1 });
    }
  }

  /** Removes an operator's request for a retry from a letter, and changes nothing else. */
  withdrawRetry(
    { retry: _retry, retryFrom: _from, retryBy: _by, ...letter }: host.DeadLetter,
    batch: Batch,
  ): void {
    batch.putText(
      host.HOST_ACTOR,
      HOST_RECORD_VERSION,
      host.DEAD_TABLE,
      letter.key,
      canonicalJson(letter),
    );
    this.#changed(letter.key, letter, batch);
  }

  remove(key: string, batch: Batch): void {
    this.#changed(key, null, batch);
    this.index.remove(key, batch);
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_TABLE, key, null);
  }

  unmark(key: string, batch: Batch): void {
    if (this.marked.delete(key)) {
      batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_MARK_TABLE, key, null);
    }
  }

  #changed(key: string, letter: host.DeadLetter | null, batch: Batch): void {
    this.unmark(key, batch);
    const pin = this.#pinned.get(key);
    if (pin !== undefined) pin.letter = letter;
    this.#recent.delete(key);
    this.total = null;
    this.changes += 1;
  }
}

export function parseLetter(record: StoredWrite): host.DeadLetter {
  checkVersion(record, HOST_RECORD_VERSION);
  return JSON.parse(record.value) as host.DeadLetter;
}

/** A timer's key may contain unpaired surrogates, which the store cannot keep. */
export function storedKey(key: string): string {
  return key.replaceAll(/\p{Surrogate}/gu, '\ufffd');
}

/** The fields that the ledger records, and that must be unchanged for a retry. */
function attestedFields({ type, room, gated, bytes }: host.DeadLetter): {
  readonly [name: string]: Json;
} {
  return { type, room, gated, sha256: bytes === null ? null : sha256Hex(utf8(bytes)) };
}
