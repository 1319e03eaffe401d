/**
 * What this host gave up on, with the bytes as they came, the reason and the tries: a message that made its room fail, one that
 * its receiver never took or refused for good, a timer. Bounded; what has to make room is named in the ledger. Nothing here is
 * delivered: a retry goes back through the host's gates, and the letter stays until it has passed them.
 */
import { host } from '../contracts/index.ts';
import { canonicalJson, type Id, type Json, type Millis, sha256Hex, utf8 } from '../kernel/index.ts';
import type { Refusal } from '../protocol/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';

const LETTERS_MAX = 4096; // a person reads tens; a program that fills this needs another cure
const CHARS_MAX = 64 * 1024 * 1024; // the same again for the memory they take
const MESSAGE_CHARS_MAX = 20 * 1024 * 1024; // above the largest payload; escaped, it still fits in a record of the host
const HISTORY_MAX = 16;
const PAGE_MAX = 100;
const PAGE_CHARS_MAX = 256 * 1024; // what one answer may hold
const DETAIL_MAX = 4000;

type Dying = Omit<host.DeadLetter, 'reason' | 'detail' | 'at' | 'history' | 'triesTotal' | 'retry' | 'retryFrom'>;

export class DeadLetters {
  readonly #letters = new Map<string, { readonly letter: host.DeadLetter; readonly chars: number }>();
  /** Keys of those that were read from the store and nobody compared with the ledger. */
  readonly #unproven = new Set<string>();
  #chars = 0;

  get size(): number {
    return this.#letters.size;
  }

  get(key: string): host.DeadLetter | null {
    return this.#letters.get(key)?.letter ?? null;
  }

  load(letter: host.DeadLetter, chars: number): void {
    this.#keep(letter, chars);
    this.#unproven.add(letter.key);
  }

  /** Why it is not what was laid down, by the ledger; null: it is. */
  changed(letter: host.DeadLetter, witnessed: (key: string) => Json | null): Refusal | null {
    const { key, kind } = letter;
    if (!this.#unproven.has(key)) return null;
    const said = witnessed(key) as Partial<Record<string, Json>> | null;
    // An earlier version named fewer of them.
    const differs = Object.entries(namesOf(letter)).filter(([name, value]) => said?.[name] !== undefined && said[name] !== value);
    if (said?.['sha256'] !== undefined && differs.length === 0 && key.startsWith(`${kind}/`)) {
      this.#unproven.delete(key);
      return null;
    }
    const what = said === null ? 'the ledger has no entry for it' : `the ledger records a different ${differs[0]?.[0] ?? 'kind'}`;
    return { reason: 'corrupt', detail: `dead letter ${key} was modified in the store (${what}) and cannot be retried: drop it` };
  }

  /** Lays one down, or another try of it on top. `history`: what was tried before it came here. */
  add(dying: Dying, refusal: Refusal, history: readonly host.DeadTry[], now: Millis, batch: Batch, id: () => Id): void {
    const known = this.get(dying.key);
    const chars = dying.bytes?.length ?? 0;
    const bytes = chars > MESSAGE_CHARS_MAX ? null : dying.bytes;
    const omitted =
      chars > MESSAGE_CHARS_MAX ? `the message was not kept (${chars} characters, the limit is ${MESSAGE_CHARS_MAX}): ` : '';
    const last: host.DeadTry = { at: now, reason: refusal.reason, detail: (omitted + refusal.detail).slice(0, DETAIL_MAX) };
    const all = [...(known?.history ?? []), ...history, last];
    const { kind, room, type, source, audience, order, gated } = dying;
    const { error = known?.error, resume = known?.resume } = dying;
    const key = dying.key.replaceAll(/\p{Surrogate}/gu, '\ufffd'); // a timer's key need not be storable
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
    batch.putText(host.HOST_ROOM, HOST_RECORD_VERSION, host.DEAD_TABLE, letter.key, text);
    this.#keep(letter, text.length);
    const body = { letter: key, ...namesOf(letter), reason: last.reason, detail: last.detail };
    batch.audit({ kind: 'input.refused', body }, id(), host.messageIn(letter), now);
    batch.measures.push({ name: 'skein_host_dead_letters_total', value: 1 });
    for (const [oldest, { letter: old }] of this.#letters) {
      if ((this.#letters.size <= LETTERS_MAX && this.#chars <= CHARS_MAX) || oldest === key) break;
      this.remove(oldest, batch);
      const gone = {
        letter: oldest,
        type: old.type,
        reason: 'overloaded',
        detail: 'evicted to make space for newer dead letters',
      };
      batch.audit({ kind: 'input.refused', body: gone }, id(), host.messageIn(old), now);
    }
  }

  #keep(letter: host.DeadLetter, chars: number): void {
    this.#letters.set(letter.key, { letter, chars });
    this.#chars += chars;
  }

  remove(key: string, batch: Batch): void {
    const held = this.#letters.get(key);
    if (held === undefined) return;
    this.#unproven.delete(key);
    this.#letters.delete(key);
    this.#chars -= held.chars;
    batch.put(host.HOST_ROOM, HOST_RECORD_VERSION, host.DEAD_TABLE, key, null);
  }

  /** Messages that a room said and takes back. */
  revoked(room: string, idempotencyKey: string): readonly string[] {
    const named = `"idempotencyKey":${JSON.stringify(idempotencyKey)}`; // inside a string its quotes would be escaped
    const all = [...this.#letters.values()].map(({ letter }) => letter);
    return all
      .filter((each) => each.kind === 'out' && each.room === room && each.bytes?.includes(named) === true)
      .map(({ key }) => key);
  }

  page(after: string | null): host.HostAnswer {
    const letters: host.DeadLetter[] = [];
    let chars = 0;
    for (const key of [...this.#letters.keys()].toSorted()) {
      if (after !== null && key <= after) continue;
      const held = this.#letters.get(key)!;
      chars += held.chars;
      if (letters.length === PAGE_MAX || (letters.length > 0 && chars > PAGE_CHARS_MAX)) break;
      letters.push(held.letter);
    }
    return { kind: 'dead-letters', letters, total: this.#letters.size };
  }

  /** Those that a person asked for while nobody was here to do it. */
  asked(): host.DeadLetter[] {
    return [...this.#letters.values()].map(({ letter }) => letter).filter(({ retry }) => retry === true);
  }
}

/** What must be the same when it is handed in again, as the ledger has it. */
function namesOf({ type, room, gated, bytes }: host.DeadLetter): { readonly [name: string]: Json } {
  return { type, room, gated, sha256: bytes === null ? null : sha256Hex(utf8(bytes)) };
}
