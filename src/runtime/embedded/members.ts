/**
 * Tracks which hosts and agents are members of a realm. The shared coordination store (`Register`)
 * has a log of membership records, each a signed statement that admits or revokes a key. Every host
 * applies them in the same order, and so builds the same key ring: the members' public keys and
 * when each is valid.
 *
 * The operator's key signs admissions, so anyone who can read that private key can join. A
 * revocation takes effect on each host as soon as the host reads it.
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

/**
 * A coordination store whose `refresh` brings its watchers up to date: synchronously for a file,
 * asynchronously for a server.
 */
export interface SharedRegister extends Register {
  refresh(): void | Promise<void>;
  close(): void;
}

/** One entry of the log: a record and the time it was written. */
interface Entry {
  readonly at: Millis;
  /** The signed record, in base64. */
  readonly record: string;
}

export class Members {
  readonly ring: KeyRing;
  readonly #options: MembersOptions;
  /**
   * The result of applying each record that this host is appending, by its key in the coordination
   * store. Null means that the record was accepted.
   */
  readonly #appendResults = new Map<string, Refusal | null>();
  readonly #unwatch: () => void;
  /**
   * The operator's key and every accepted record so far, each in the form in which a ledger entry
   * stores it.
   */
  readonly #facts: KeyFact[];
  #onFact: (fact: KeyFact) => void = () => {};
  /**
   * The latest timestamp of any applied entry. Records are applied at this time, so it never goes
   * backwards.
   */
  #latestEntryTime: Millis = 0;

  constructor(options: MembersOptions) {
    const { operator, crypto, register } = options;
    this.#options = options;
    this.#facts = [{ authority: operator.name, publicKey: hex(operator.key.publicKey), at: 0 }];
    this.ring = new KeyRing([{ name: operator.name, publicKey: operator.key.publicKey }], crypto);
    this.#unwatch = register.watch(
      PREFIX,
      ({ key, value }) => value !== null && this.#applyEntry(key, value),
    );
  }

  /** Reads new records now. Call it before first using the ring, and on meeting an unknown peer. */
  refresh(): void | Promise<void> {
    return this.#options.register.refresh();
  }

  /**
   * Reports the trusted operator key and every accepted record, past and future, so that a host can
   * add them to its ledger.
   */
  follow(onFact: (fact: KeyFact) => void): void {
    this.#onFact = onFact;
    for (const fact of this.#facts) onFact(fact);
  }

  /** Admits a host or an agent with its current signing key, unless that key is already active. */
  async admit(member: string, key: Signer): Promise<void> {
    const now = this.#options.now();
    // A key is `pending` if its validity starts in the future, which happens if it was admitted
    // while the clock was ahead.
    if (this.ring.isActive(key.id, now) || this.ring.keyAt(key.id, now)?.state === 'pending') {
      return;
    }
    const refused = await this.append(
      admitMember(
        { member, from: now, until: now + KEY_LIFE_MAX, key },
        this.#options.operator.key,
      ),
    );
    if (refused !== null) throw new Error(`${member} was not admitted: ${refused.detail}`);
  }

  /**
   * Revokes all of a member's keys as the operator. From now on, no host accepts anything that they
   * authenticate.
   */
  async revoke(member: string): Promise<void> {
    const from = this.#options.now();
    const written = new Set<string>();
    await this.refresh();
    // Search again after each record, because the member can rotate to a new key until its current
    // one is revoked.
    for (;;) {
      const unrevoked = this.ring
        .list()
        .find(
          (row) =>
            row.member === member && !written.has(row.id) && !this.ring.isRevoked(row.id, from),
        );
      if (unrevoked === undefined) return;
      written.add(unrevoked.id);
      await this.append(
        revokeKey({ member, from, about: fromHex(unrevoked.id)! }, this.#options.operator.key),
      );
    }
  }

  /**
   * Appends a record to the log. Returns why it was rejected, or null if it was accepted. Other
   * hosts read it within 50 ms.
   */
  async append(record: Uint8Array): Promise<Refusal | null> {
    const { register, now } = this.#options;
    const key = PREFIX + hex(sha256(record)).slice(0, 32);
    const entry: Entry = { at: now(), record: base64(record) };
    // `#applyEntry` replaces this result when the new record arrives. If it never does, the record
    // was already in the log.
    this.#appendResults.set(key, {
      reason: 'duplicate',
      detail: 'this record is already in the membership log',
    });
    try {
      await new Promise<void>((resolve, reject) =>
        register.swap(key, 0, JSON.stringify(entry), (error) =>
          error === null ? resolve() : reject(error),
        ),
      );
      await register.refresh();
      return this.#appendResults.get(key)!;
    } finally {
      this.#appendResults.delete(key);
    }
  }

  close(): void {
    this.#unwatch();
  }

  /**
   * Applies a record in log order and at the entry's own timestamp, so that every host builds the
   * same ring.
   */
  #applyEntry(key: string, value: string): void {
    const { at, record } = JSON.parse(value) as Entry;
    this.#latestEntryTime = Math.max(this.#latestEntryTime, at);
    const bytes = fromBase64(record) ?? new Uint8Array(0);
    const refused = this.ring.apply(bytes, this.#latestEntryTime);
    if (refused === null) {
      const fact: KeyFact = { record: hex(bytes), at: this.#latestEntryTime };
      this.#facts.push(fact);
      this.#onFact(fact);
    }
    if (this.#appendResults.has(key)) this.#appendResults.set(key, refused);
  }
}
