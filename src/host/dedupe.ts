/**
 * Idempotency keys of durable messages that were handled, with what their rooms answered: the names of deeds, as `deedOf` makes them.
 * Key and result are part of the transaction of the deed and stay max(ttl + skew, 24 h): in a table of fixed size, by a keyed hash,
 * and as records, numbered in the order they were taken, so that old ones go without anybody remembering their names. Full means:
 * new messages wait.
 * Answers take most of the room: where there are many, those go first that nobody waits for any more. Their keys stay.
 */
import { host } from '../contracts/index.ts';
import { assert, type Json, type Millis, PassingMap, type Random } from '../kernel/index.ts';
import type { Envelope } from '../protocol/index.ts';
import { hashKey, type KeySecret, KeyTable } from '../structures/index.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';

export const SKEW: Millis = 2000;
const KEEP_MIN: Millis = 24 * 60 * 60 * 1000;
/** A day of three durable messages a second: 12 MB, touched as they fill, and 17 us of the next start for each key that is there. */
export const KEYS_MAX = 393_216;
/** Beyond it new work from outside waits: the rest is for what controls this host and for what its rooms say to each other. */
export const KEYS_SHARE_MAX = 0.75;
const RESULT_CHARS_TOTAL_MAX = 64 * 1024 * 1024; // 16,384 answers of full size, or 170 characters for each of so many keys
/** Beyond half of that an answer is forgotten after this: whoever did not get it has sent its message again five times by then. */
const ANSWERED_MS: Millis = 10 * 60_000;
const FORGET_PER_CALL_MAX = 64; // deletions that one batch carries along
const TABLE = 'dedupe';

interface Kept {
  readonly until: Millis;
  /** Canonical JSON. */
  readonly result: string | null;
  /** Whom the message was for, when that was an agent of this host: the key goes with it when it moves. */
  readonly agent: string | null;
}

/** As in a record: what is null is left out. */
type Stored = Partial<Kept> & { readonly key: string; readonly until: Millis };

export class Dedupe {
  readonly #keys: KeyTable;
  readonly #secret: KeySecret;
  readonly #hash = new Int32Array(2);
  /** Of which key; one is asked for several times in a row. */
  #hashed: string | null = null;
  /** Handled and not yet durable: a duplicate is no reason for its sender to forget it. */
  readonly #pending = new PassingMap<string, true>();
  /** Those with an answer, and those of agents. */
  readonly #named = new Map<string, Kept>();
  #namedChars = 0;
  /** By key, the oldest first: in which record the answer is, and since when it is here. */
  readonly #answers = new Map<string, { readonly number: number; readonly at: Millis }>();
  /** Until when there are keys of an earlier version, which wrote down the sender's own word and not who had said it to whom. */
  #bareUntil: Millis = 0;
  /** `until` of the records numbered `first` to `next`, at their number modulo its length. */
  readonly #untils: Float64Array;
  #first = 0;
  #next = 0;

  constructor(random: Random, keysMax: number = KEYS_MAX) {
    this.#keys = new KeyTable(keysMax);
    this.#secret = [random.uint32(), random.uint32()];
    this.#untils = new Float64Array(keysMax);
  }

  /** Share of its places that is taken, by keys or by their answers; from 1 on there is none. */
  get share(): number {
    return Math.max((this.#next - this.#first) / this.#untils.length, this.#namedChars / RESULT_CHARS_TOTAL_MAX);
  }

  has(key: string, now: Millis): boolean {
    this.#hashOf(key);
    return this.#keys.has(this.#hash[0]!, this.#hash[1]!, now);
  }

  /** The key under which a deed was handled before; null: it was not. */
  find(deed: string, { idempotencyKey }: Envelope, now: Millis): string | null {
    if (this.has(deed, now)) return deed;
    return now < this.#bareUntil && isBare(idempotencyKey) && this.has(idempotencyKey, now) ? idempotencyKey : null;
  }

  /** Handled, and not yet durable. */
  isPending(key: string): boolean {
    return this.#pending.has(key);
  }

  /** What the first message with this key was answered; null = nothing, or nobody knows any more. */
  resultOf(key: string): Json {
    const result = this.#named.get(key)?.result ?? null;
    return result === null ? null : (JSON.parse(result) as Json);
  }

  /** Without a place left, which only a room's message to another can find, the message's own record has to do: it goes with the deed. */
  take(key: string, ttl: Millis, result: string | null, agent: string | null, now: Millis, batch: Batch): void {
    if (this.#store({ key, until: now + Math.max(ttl + SKEW, KEEP_MIN), result }, agent, now, batch))
      this.#pending.set(key, true);
  }

  /** What another host handled for an agent that comes here. False: there is no place for it. */
  inherit(handled: host.Handled, agent: string, now: Millis, batch: Batch): boolean {
    return this.has(handled.key, now) || handled.until <= now || this.#store(handled, agent, now, batch);
  }

  /** What was handled for an agent, after that key; from the first on where it is forgotten by now. */
  handledFor(agent: string, after: string | null, most: number): readonly host.Handled[] {
    const all = [...this.#named].filter(([, kept]) => kept.agent === agent);
    const from = all.findIndex(([key]) => key === after) + 1;
    return all.slice(from, from + most).map(([key, { until, result }]) => ({ key, until, result }));
  }

  /** The batch of what was taken is durable. */
  durable(key: string): void {
    this.#pending.delete(key);
  }

  /** Lets go of what is over, with the records. Bounded: a full table empties over several turns. */
  forget(now: Millis, batch: Batch): void {
    const most = this.#first + FORGET_PER_CALL_MAX;
    while (this.#first < this.#next && this.#first < most && this.#untils[this.#first % this.#untils.length]! <= now) {
      batch.put(host.HOST_ROOM, HOST_RECORD_VERSION, TABLE, this.#name(this.#first), null);
      this.#first += 1;
    }
    this.#forgetAnswers(now, batch);
    if (this.#named.size === 0) return;
    for (const [key, kept] of this.#named) {
      if (kept.until > now) break;
      this.#named.delete(key);
      this.#answers.delete(key);
      this.#namedChars -= charsOf(key, kept);
    }
  }

  #forgetAnswers(now: Millis, batch: Batch): void {
    let left = FORGET_PER_CALL_MAX;
    for (const [key, { number, at }] of this.#answers) {
      if (this.#namedChars <= RESULT_CHARS_TOTAL_MAX / 2 || at + ANSWERED_MS > now || left === 0) return;
      left -= 1;
      const { result, until, agent } = this.#named.get(key)!;
      const kept = { until, result: null, agent };
      this.#answers.delete(key);
      this.#namedChars -= result!.length;
      if (agent === null) this.#named.delete(key);
      else this.#named.set(key, kept);
      if (number < this.#first) continue; // its record is gone
      batch.putText(host.HOST_ROOM, HOST_RECORD_VERSION, TABLE, this.#name(number), textOf(key, kept));
    }
  }

  /** Records come in the order of their numbers. Those that have gone between them count as over. */
  load(name: string, value: Json, now: Millis, batch: Batch): void {
    const { key, until, result = null, agent = null } = value as unknown as Stored;
    const number = Number(name);
    if (this.#next === 0) this.#first = this.#next = number;
    while (this.#next < number) this.#untils[this.#next++ % this.#untils.length] = 0;
    if (until <= now) return batch.put(host.HOST_ROOM, HOST_RECORD_VERSION, TABLE, name, null);
    assert(
      this.#keep(key, { until, result, agent }, now),
      `the store has more idempotency keys than this host's limit of ${this.#untils.length}: raise idempotencyKeysMax`,
    );
  }

  #hashOf(key: string): void {
    if (key === this.#hashed) return;
    hashKey(this.#secret, key, this.#hash);
    this.#hashed = key;
  }

  #store({ key, until, result }: host.Handled, agent: string | null, now: Millis, batch: Batch): boolean {
    const kept = { until, result, agent };
    if (!this.#keep(key, kept, now)) return false;
    batch.addText(host.HOST_ROOM, HOST_RECORD_VERSION, TABLE, this.#name(this.#next - 1), textOf(key, kept));
    return true;
  }

  #keep(key: string, kept: Kept, now: Millis): boolean {
    const { until } = kept;
    this.#hashOf(key);
    if (this.#next - this.#first >= this.#untils.length) return false;
    if (this.#keys.add(this.#hash[0]!, this.#hash[1]!, until, now) === 'full') return false;
    if (isBare(key)) this.#bareUntil = Math.max(this.#bareUntil, until);
    this.#untils[this.#next % this.#untils.length] = until;
    this.#next += 1;
    if (kept.result === null && kept.agent === null) return true;
    this.#named.set(key, kept);
    this.#namedChars += charsOf(key, kept);
    if (kept.result !== null) this.#answers.set(key, { number: this.#next - 1, at: now });
    return true;
  }

  #name(number: number): string {
    return String(number).padStart(16, '0');
  }
}

/** Canonical, its fields being in order; faster than for any value. */
function textOf(key: string, { agent, result, until }: Kept): string {
  return JSON.stringify({ agent: agent ?? undefined, key, result: result ?? undefined, until });
}

function isBare(key: string): boolean {
  return !key.startsWith('["');
}

function charsOf(key: string, { result, agent }: Kept): number {
  return (result?.length ?? 0) + (agent === null ? 0 : key.length);
}
