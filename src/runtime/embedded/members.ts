/**
 * Who belongs to one realm: membership records in the register that its hosts share, folded by each of them in the same order
 * into one key ring. The operator of the directory lets hosts in, so whoever can read its seed can join; a key that is taken out
 * is out at every host as soon as it has read on. Keeps no secret and decides about no message.
 */
import { fromBase64, fromHex, base64, hex, type Millis, sha256 } from '../../core/kernel/index.ts';
import type { Register } from '../../core/ports/index.ts';
import {
  admitMember,
  type Crypto,
  KEY_LIFE_MAX,
  type KeyFact,
  KeyRing,
  type Refusal,
  revokeKey,
  type Signer,
} from '../../core/protocol/index.ts';
import type { Operator } from './halt/index.ts';

const PREFIX = 'member/';

export interface MembersOptions {
  readonly register: SharedRegister;
  readonly operator: Operator;
  readonly crypto: Crypto;
  readonly now: () => Millis;
}

/** A register that can bring its watchers up to date: at once where it is a file, when a server answered where it is none. */
export interface SharedRegister extends Register {
  refresh(): void | Promise<void>;
  close(): void;
}

/** One entry of the log: the record, and when it was written. */
interface Entry {
  readonly at: Millis;
  /** Base64. */
  readonly record: string;
}

export class Members {
  readonly ring: KeyRing;
  readonly #options: MembersOptions;
  /** What became of records that were written here. */
  readonly #answers = new Map<string, Refusal | null>();
  readonly #forget: () => void;
  readonly #facts: KeyFact[];
  #onFact: (fact: KeyFact) => void = () => {};
  #at: Millis = 0;

  constructor(options: MembersOptions) {
    const { operator, crypto, register } = options;
    this.#options = options;
    this.#facts = [{ authority: operator.name, publicKey: hex(operator.key.publicKey), at: 0 }];
    this.ring = new KeyRing([{ name: operator.name, publicKey: operator.key.publicKey }], crypto);
    this.#forget = register.watch(PREFIX, ({ key, value }) => value !== null && this.#read(key, value));
  }

  /** Reads on at once: before the first question, and for who meets somebody that it does not know yet. */
  refresh(): void | Promise<void> {
    return this.#options.register.refresh();
  }

  /** Tells whom it trusts and of every record that holds, from the first of the log on: for the ledger of a host. */
  follow(onFact: (fact: KeyFact) => void): void {
    this.#onFact = onFact;
    for (const fact of this.#facts) onFact(fact);
  }

  /** Lets a host or an agent in with the key that it signs with now, unless that one is active already. */
  async admit(member: string, key: Signer): Promise<void> {
    const now = this.#options.now();
    // A pending key was admitted while the clock was ahead.
    if (this.ring.isActive(key.id, now) || this.ring.keyAt(key.id, now)?.state === 'pending') return;
    const refused = await this.append(
      admitMember({ member, from: now, until: now + KEY_LIFE_MAX, key }, this.#options.operator.key),
    );
    if (refused !== null) throw new Error(`${member} was not admitted: ${refused.detail}`);
  }

  /** The operator takes a member out: whatever any of its keys signs or seals counts nowhere from now on. */
  async revoke(member: string): Promise<void> {
    const from = this.#options.now();
    const written = new Set<string>();
    await this.refresh();
    // Looked for anew after each record: until its key is out, a member can hand over to another.
    for (;;) {
      const left = this.ring
        .list()
        .find((row) => row.member === member && !written.has(row.id) && !this.ring.isRevoked(row.id, from));
      if (left === undefined) return;
      written.add(left.id);
      // oxlint-disable-next-line no-await-in-loop -- a member has a key or two
      await this.append(revokeKey({ member, from, about: fromHex(left.id)! }, this.#options.operator.key));
    }
  }

  /** Writes a record into the log; answers why it changes nothing, null when it holds. Every other host reads it within 50 ms. */
  async append(record: Uint8Array): Promise<Refusal | null> {
    const { register, now } = this.#options;
    const key = PREFIX + hex(sha256(record)).slice(0, 32);
    const entry: Entry = { at: now(), record: base64(record) };
    this.#answers.set(key, { reason: 'duplicate', detail: 'this record is already in the membership log' });
    try {
      await new Promise<void>((resolve, reject) =>
        register.swap(key, 0, JSON.stringify(entry), (error) => (error === null ? resolve() : reject(error))),
      );
      await register.refresh();
      return this.#answers.get(key)!;
    } finally {
      this.#answers.delete(key);
    }
  }

  close(): void {
    this.#forget();
  }

  /** In the order of the log, at the time of the entry: every host has the same ring. */
  #read(key: string, value: string): void {
    const { at, record } = JSON.parse(value) as Entry;
    this.#at = Math.max(this.#at, at);
    const bytes = fromBase64(record) ?? new Uint8Array(0);
    const refused = this.ring.apply(bytes, this.#at);
    if (refused === null) {
      const fact: KeyFact = { record: hex(bytes), at: this.#at };
      this.#facts.push(fact);
      this.#onFact(fact);
    }
    if (this.#answers.has(key)) this.#answers.set(key, refused);
  }
}
