/**
 * Detects duplicate messages, by storing the idempotency key and the result of each durable message
 * that was handled. A key is written in the transaction of its message and is valid for max(ttl +
 * clock skew, 24 h). A periodic *sweep* deletes expired keys.
 *
 * Keys are cold records (read from the store on demand), so only the disk limits their number. A
 * message waits for the lookup of its key unless a bounded cache can answer. Each key is stored
 * under its keyed hash:
 *
 *   seen/<hash>                 { until, result }         one for each key
 *   seen/@<agent hash><hash>    { key, until, result }    a copy for an agent, so that its keys can move with it
 *   seen-state/state            the secret of the hash, and the progress of the sweep
 *
 * While messages with one key are in progress, they share a `Slot` in memory, with these fields:
 * - `name`: the key's hash.
 * - `users`: a reference count.
 * - `kept`: the stored record, null if there is none, or undefined while the lookup runs.
 * - `isPending`: the message was handled, but that is not durable yet.
 */
import { host } from '../contracts/index.ts';
import { canonicalJson, type Json, type Millis, HighChurnMap, sha256Hex } from '../kernel/index.ts';
import { READ_RECORDS_MAX } from '../ports/cold-records.ts';
import type { StoredWrite, StoreQuery } from '../ports/index.ts';
import { type TableOf, recordValue } from '../ports/tables.ts';
import { hashKey, type KeySecret } from '../structures/key-table.ts';
import { type Batch, HOST_RECORD_VERSION } from './batch.ts';
import { type StoredKey, KeyCache } from './key-cache.ts';
import { isUnexpired, Lookup, Slot } from './key-lookup.ts';

/** The tolerated difference between the clocks of two hosts. */
export const SKEW: Millis = 2000;
export const KEYS_TABLE = 'seen';
export const KEYS_STATE_TABLE: TableOf<'seen-state', State> = 'seen-state';
const KEEP_MIN: Millis = 24 * 60 * 60 * 1000;
// Four sweeps in a key's shortest lifetime, so a key is deleted at most 6 h after it expires.
const SWEEP_EVERY: Millis = KEEP_MIN / 4;
const SWEEP_PAGE = 512;

/** Handles the records of a read in a later turn. */
export type OnRecords = (records: readonly StoredWrite[], now: Millis, batch: Batch) => void;

export interface DedupeOptions {
  readonly read: (query: StoreQuery, onRecords: OnRecords) => void;
  /** Called once, if the store has no secret yet. */
  readonly secret: () => string;
  readonly cacheMax: number | undefined;
}

interface State {
  /** 32 hexadecimal digits. */
  readonly secret: string;
  /**
   * `sweepAt` is when the next sweep is due. `sweptTo` is the last record that an unfinished sweep
   * has reached, or ''.
   */
  readonly sweepAt: Millis;
  readonly sweptTo: string;
}

export class Dedupe {
  readonly #options: DedupeOptions;
  readonly #cache: KeyCache;
  readonly #slots = new HighChurnMap<string, Slot>();
  #unrequested: Slot[] = [];
  /** Null until the first key is stored. */
  #state: State | null = null;
  #secret: { readonly text: string; readonly first: KeySecret; readonly second: KeySecret } | null =
    null;
  readonly #hash = new Int32Array(2);
  /** The store had keys when it was opened, so the cache does not know them all. */
  #hasOlderKeys = false;
  #isSweeping = false;

  constructor(options: DedupeOptions) {
    this.#options = options;
    this.#cache = new KeyCache(options.cacheMax);
  }

  /** Must be called before any other method. */
  loadState(value: Json): void {
    this.#state = recordValue(KEYS_STATE_TABLE, value);
    this.#hasOlderKeys = true;
  }

  /**
   * Starts to look up whether a message was handled before. `identityKey` includes the sender and
   * the audience.
   */
  lookUp(identityKey: string): Lookup {
    return new Lookup(identityKey, this.#acquireSlot(identityKey));
  }

  /** Answers the lookups of a key from memory, until `storePinned` has written it. */
  pin(identityKey: string, kept: StoredKey): Slot {
    const name = this.#recordKey(identityKey);
    const slot = this.#slots.get(name) ?? new Slot(name, null);
    if (!isUnexpired(slot.kept, kept.until)) slot.kept = kept;
    slot.users += 1;
    this.#slots.set(name, slot);
    return slot;
  }

  storePinned(slot: Slot, now: Millis, batch: Batch): void {
    if (isUnexpired(slot.kept, now)) this.#write(slot.name, slot.kept!, batch);
    this.#releaseSlot(slot);
  }

  /** Records that the message was handled. Release the lookup once the batch is durable. */
  recordHandled(
    { deed: identityKey, slot }: Lookup,
    ttl: Millis,
    result: string | null,
    agent: string | null,
    now: Millis,
    batch: Batch,
  ): void {
    slot.kept = { until: now + Math.max(ttl + SKEW, KEEP_MIN), result };
    slot.isPending = true;
    this.#write(slot.name, slot.kept, batch);
    if (agent !== null) this.#writeForAgent(agent, slot.name, identityKey, slot.kept, batch);
  }

  /**
   * Ends a lookup. `wasTaken` means that `recordHandled` was called with it, and that its write is
   * now durable.
   */
  release({ slot }: Lookup, wasTaken: boolean): void {
    if (wasTaken) slot.isPending = false;
    this.#releaseSlot(slot);
  }

  /** Stores a key from another host, when its agent moves from that host to this one. */
  inherit({ key, until, result }: host.Handled, agent: string, now: Millis, batch: Batch): void {
    if (until <= now) return;
    const name = this.#recordKey(key);
    const slot = this.#slots.get(name);
    const known = slot?.kept ?? this.#cache.get(name);
    const kept = isUnexpired(known, until) ? known! : { until, result };
    if (slot !== undefined) slot.kept = kept;
    this.#cache.set(name, kept);
    this.#write(name, kept, batch);
    this.#writeForAgent(agent, name, key, kept, batch);
  }

  /** Selects one page of the keys that were handled for an agent. `parseHandledKeys` decodes it. */
  handledQuery(agent: string, after: string | null): StoreQuery {
    const prefix = `@${this.#recordKey(agent)}`;
    const from = after === null ? {} : { after: prefix + this.#recordKey(after) };
    return { actor: host.HOST_ACTOR, table: KEYS_TABLE, prefix, ...from, limit: host.HANDLED_MAX };
  }

  /**
   * Selects the record of one key, which `parseReply` decodes. Null if the key is known to be
   * absent.
   */
  keyQuery(identityKey: string): StoreQuery | null {
    if (this.#state === null) return null;
    const name = this.#recordKey(identityKey);
    const isAbsent =
      !this.#hasOlderKeys &&
      !this.#cache.hasEvicted &&
      !this.#slots.has(name) &&
      this.#cache.get(name) === undefined;
    return isAbsent ? null : { actor: host.HOST_ACTOR, table: KEYS_TABLE, keys: [name] };
  }

  /**
   * Asks the store for the keys of all lookups that were started since the last call, in batches.
   */
  flush(): void {
    if (this.#unrequested.length === 0) return;
    // A slot without users belongs to a message that was refused.
    const toRead = this.#unrequested.filter(({ users }) => users > 0);
    this.#unrequested = [];
    for (let at = 0; at < toRead.length; at += READ_RECORDS_MAX) {
      const slots = toRead.slice(at, at + READ_RECORDS_MAX);
      this.#options.read(
        { actor: host.HOST_ACTOR, table: KEYS_TABLE, keys: slots.map(({ name }) => name) },
        (records) => {
          const found = new Map(records.map(({ key, value }) => [key, parseStoredKey(value)]));
          for (const slot of slots) {
            if (slot.kept === undefined) slot.kept = found.get(slot.name) ?? null;
          }
        },
      );
    }
  }

  /** Starts to delete expired keys, if that is due. */
  sweepIfDue(now: Millis): void {
    if (!this.#isSweeping && this.#state !== null && now >= this.#state.sweepAt) {
      this.#sweep(this.#state.sweptTo);
    }
  }

  #sweep(after: string): void {
    this.#isSweeping = true;
    this.#options.read(
      { actor: host.HOST_ACTOR, table: KEYS_TABLE, prefix: '', after, limit: SWEEP_PAGE },
      (records, now, batch) => {
        const expired = records.filter(({ value }) => !isUnexpired(parseStoredKey(value), now));
        for (const { key } of expired) {
          batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, KEYS_TABLE, key, null);
        }

        if (records.length < SWEEP_PAGE) {
          this.#isSweeping = false;
          return this.#saveState(
            { ...this.#state!, sweepAt: now + SWEEP_EVERY, sweptTo: '' },
            batch,
          );
        }

        const sweptTo = records.at(-1)!.key;
        if (expired.length > 0) this.#saveState({ ...this.#state!, sweptTo }, batch);
        this.#sweep(sweptTo);
      },
    );
  }

  #acquireSlot(key: string): Slot {
    const name = this.#recordKey(key);
    let slot = this.#slots.get(name);
    if (slot === undefined) {
      // If the cache has every key ever stored, a miss proves that the key is new, and no read is
      // needed.
      const isAbsentIfUncached = !this.#hasOlderKeys && !this.#cache.hasEvicted;
      slot = new Slot(name, this.#cache.get(name) ?? (isAbsentIfUncached ? null : undefined));
      this.#slots.set(name, slot);
      if (slot.kept === undefined) this.#unrequested.push(slot);
    }
    slot.users += 1;
    return slot;
  }

  #releaseSlot(slot: Slot): void {
    slot.users -= 1;
    if (slot.users > 0) return;
    this.#slots.delete(slot.name);
    if (slot.kept !== null && slot.kept !== undefined) this.#cache.set(slot.name, slot.kept);
  }

  #write(name: string, { until, result }: StoredKey, batch: Batch): void {
    // The first sweep is due when the first key expires.
    if (this.#state === null) {
      this.#saveState({ secret: this.#secrets().text, sweepAt: until, sweptTo: '' }, batch);
    }
    const text = result === null ? `{"until":${until}}` : canonicalJson({ result, until });
    batch.putText(host.HOST_ACTOR, HOST_RECORD_VERSION, KEYS_TABLE, name, text);
  }

  #writeForAgent(
    agent: string,
    name: string,
    key: string,
    { until, result }: StoredKey,
    batch: Batch,
  ): void {
    batch.put(
      host.HOST_ACTOR,
      HOST_RECORD_VERSION,
      KEYS_TABLE,
      `@${this.#recordKey(agent)}${name}`,
      { key, result, until },
    );
  }

  #saveState(state: State, batch: Batch): void {
    this.#state = state;
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, KEYS_STATE_TABLE, 'state', { ...state });
  }

  /**
   * The name under which a key is stored: a 128-bit keyed hash, made of two 64-bit hashes. The
   * store does not encrypt record names, so they must not reveal the sender's key.
   */
  #recordKey(key: string): string {
    const { first, second } = this.#secrets();
    const hash = this.#hash;
    hashKey(first, key, hash);
    const a = hash[0]!;
    const b = hash[1]!;
    hashKey(second, key, hash);
    return base32([a, b, hash[0]!, hash[1]!]);
  }

  #secrets(): { readonly text: string; readonly first: KeySecret; readonly second: KeySecret } {
    if (this.#secret !== null) return this.#secret;
    const text = this.#state?.secret ?? sha256Hex(this.#options.secret()).slice(0, 32);
    const word = (n: number): number => Number.parseInt(text.slice(n * 8, n * 8 + 8), 16);
    return (this.#secret = { text, first: [word(0), word(1)], second: [word(2), word(3)] });
  }
}

/** Decodes the records that `handledQuery` selected. */
export function parseHandledKeys(records: readonly StoredWrite[]): readonly host.Handled[] {
  return records.map(({ value }) => JSON.parse(value) as host.Handled);
}

/** Decodes the record that `keyQuery` selected. */
export function parseReply([record]: readonly StoredWrite[], now: Millis): string | null {
  const stored = record === undefined ? null : parseStoredKey(record.value);
  return isUnexpired(stored, now) ? stored!.result : null;
}

/** Base 32, with the digits `0`-`9` and `a`-`v`. */
function base32(words: readonly number[]): string {
  const codes: number[] = [];
  for (const word of words) {
    for (let shift = 0; shift < 32; shift += 5) {
      const digit = (word >>> shift) & 31;
      codes.push(digit + (digit < 10 ? 0x30 : 0x57));
    }
  }
  return String.fromCharCode(...codes);
}

function parseStoredKey(text: string): StoredKey {
  const { until, result = null } = JSON.parse(text) as { until: Millis; result?: string | null };
  return { until, result };
}
