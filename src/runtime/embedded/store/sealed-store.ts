/**
 * A `Store` wrapper that encrypts ("seals") the values of chosen tables and the bodies of ledger
 * entries, transparently to actors and indexes. The ledger hashes the ciphertext, so it can be
 * verified without a key.
 *
 * Records are grouped into segments, such as the scopes of a memory, and each segment has its own
 * data key. The data keys are kept in a small file beside the store, encrypted ("wrapped") with a
 * master key that is never stored. Rotating the master key rewraps the data keys. Rotating a
 * segment gives it a new key for later writes. Erasing a segment destroys its keys, which makes
 * every copy of its data unreadable, including backups.
 *
 *   value   "sealed.1.<key number>.<base64 of nonce, ciphertext and tag>"
 *           The associated data is the actor, table and record key, or the id of the ledger entry.
 *   keys    { segment: { key number: base64 of nonce, wrapped key and tag } }
 */
import { randomBytes, scryptSync } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { canonicalJson, concat, fromUtf8, utf8 } from '../../../core/kernel/index.ts';
import type {
  Commit,
  LedgerDraft,
  LedgerEntry,
  Opened,
  RecordsRead,
  Store,
  StoredWrite,
  StoreQuery,
  Survives,
  TableName,
} from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import { syncPathSync, writeAtomicSync } from '../atomic-file.ts';
import { openAtRest, sealAtRest } from '../crypto/aes-gcm.ts';

const NONCE_BYTES = 12;
const MARK = 'sealed.1.';
// A `SegmentResolver` gets this in place of the actor for a ledger entry, then the entry's kind and
// id.
const LEDGER = 'ledger';
/**
 * The kinds of ledger entry that are never encrypted, because verification must read them without a
 * key.
 */
const READ_BY_VERIFIERS: ReadonlySet<LedgerDraft['kind']> = new Set(['membership', 'erasure']);

/** Returns the segment of a record, or null if the record is not encrypted. */
export type SegmentResolver = (actor: string, table: string, key: string) => string | null;

export interface SegmentKeysOptions {
  readonly path: string;
  /** The 32-byte master key, supplied by the operator. */
  readonly master: Uint8Array;
}

// A cache, because scrypt takes 50 ms and a command needs the key several times.
const masters = new Map<string, Uint8Array>();

/**
 * Derives a master key from a passphrase. `name` is the salt, so different stores never share a
 * master key.
 */
export function deriveMasterKey(passphrase: string, name: string): Uint8Array {
  const key = `${name} ${passphrase}`;
  const master = masters.get(key) ?? scryptSync(passphrase, `skein ${name}`, 32);
  masters.set(key, master);
  return master;
}

/**
 * The data keys of all segments, and the file that stores them. Each segment's keys are numbered
 * from 1.
 */
export class SegmentKeys {
  readonly #path: string;
  #master: Uint8Array;
  readonly #keys = new Map<string, Map<number, Uint8Array>>();
  /** False after a failed write, when some keys may exist only in memory. */
  #isWritten = true;

  /** Throws `StoreError` if the keys were wrapped by a different master key. */
  constructor({ path, master }: SegmentKeysOptions) {
    this.#path = path;
    this.#master = master;
    if (!existsSync(path)) return;
    const wrapped = JSON.parse(readFileSync(path, 'utf8')) as Record<
      string,
      Record<string, string>
    >;
    for (const [segment, versions] of Object.entries(wrapped)) {
      const keys = new Map<number, Uint8Array>();
      for (const [number, text] of Object.entries(versions)) {
        const bytes = Buffer.from(text, 'base64');
        const key = openAtRest(
          master,
          bytes.subarray(0, NONCE_BYTES),
          utf8(`${segment} ${number}`),
          bytes.subarray(NONCE_BYTES),
        );
        if (key === null) {
          throw new StoreError(
            'failed',
            `${path} was encrypted with a different key: use the passphrase that it was created with`,
          );
        }
        keys.set(Number(number), key);
      }
      this.#keys.set(segment, keys);
    }
  }

  /**
   * Encrypts a value with the segment's newest key, creating one if needed. `associated` is
   * authenticated but not stored.
   */
  seal(segment: string, associated: string, text: string): string {
    if (!this.#keys.has(segment)) this.rotate(segment);
    else if (!this.#isWritten) this.#write();
    const keys = this.#keys.get(segment)!;
    const number = Math.max(...keys.keys());
    // A random nonce is safe, because a key encrypts far fewer than 2^32 values.
    const nonce = randomBytes(NONCE_BYTES);
    const sealed = sealAtRest(keys.get(number)!, nonce, utf8(associated), utf8(text));
    return `${MARK}${number}.${Buffer.from(concat(nonce, sealed)).toString('base64')}`;
  }

  /** Decrypts a value. Returns null if its key was erased or authentication fails. */
  open(segment: string, associated: string, sealed: string): string | null {
    const end = sealed.indexOf('.', MARK.length);
    const key = this.#keys.get(segment)?.get(Number(sealed.slice(MARK.length, end)));
    if (key === undefined) return null;
    const bytes = Buffer.from(sealed.slice(end + 1), 'base64');
    const text = openAtRest(
      key,
      bytes.subarray(0, NONCE_BYTES),
      utf8(associated),
      bytes.subarray(NONCE_BYTES),
    );
    return text === null ? null : fromUtf8(text);
  }

  /**
   * Returns an extra key, which belongs to no segment but is kept in the same file under `name`. If
   * there is none yet, it stores the result of `create`.
   */
  getOrAdd(name: string, create: () => Uint8Array): Uint8Array {
    const known = this.#keys.get(name)?.get(1);
    if (known !== undefined) return known.slice();
    const key = create();
    this.#keys.set(name, new Map([[1, key.slice()]]));
    this.#write();
    return key;
  }

  get segments(): Iterable<string> {
    return this.#keys.keys();
  }

  /** Adds a new key for later writes to each segment. Older values stay readable. */
  rotate(...segments: readonly string[]): void {
    for (const segment of segments) {
      const keys = this.#keys.get(segment) ?? new Map<number, Uint8Array>();
      keys.set(Math.max(0, ...keys.keys()) + 1, randomBytes(32));
      this.#keys.set(segment, keys);
    }
    this.#write();
  }

  /**
   * Destroys all but the newest key of each segment. Data still encrypted under them becomes
   * unreadable in every copy.
   */
  retire(...segments: readonly string[]): void {
    for (const segment of segments) {
      const keys = this.#keys.get(segment);
      const newest = Math.max(0, ...(keys?.keys() ?? []));
      for (const [number, key] of keys ?? []) {
        if (number === newest) continue;
        key.fill(0);
        keys!.delete(number);
      }
    }
    this.#write();
  }

  /** Destroys all keys of a segment, which makes its data unreadable in every copy. */
  erase(segment: string): void {
    for (const key of this.#keys.get(segment)?.values() ?? []) key.fill(0);
    this.#keys.delete(segment);
    this.#write();
  }

  /** Wraps the same data keys under a new master key. */
  rewrap(master: Uint8Array): void {
    this.#master = master;
    this.#write();
  }

  /**
   * Writes the key file atomically and durably. It must succeed before a new key encrypts anything.
   */
  #write(): void {
    this.#isWritten = false;
    const wrapped: Record<string, Record<string, string>> = {};
    for (const [segment, keys] of this.#keys) {
      wrapped[segment] = {};
      for (const [number, key] of keys) {
        const nonce = randomBytes(NONCE_BYTES);
        const bytes = concat(
          nonce,
          sealAtRest(this.#master, nonce, utf8(`${segment} ${number}`), key),
        );
        wrapped[segment][number] = Buffer.from(bytes).toString('base64');
      }
    }
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
    // The old file contains the destroyed keys. Keep it open, so that its blocks can be overwritten
    // after the rename.
    const oldFile = existsSync(this.#path) ? openSync(this.#path, 'r+') : null;
    try {
      // Use a fixed temporary name, so that a file left by a crash cannot preserve a key that is
      // destroyed later.
      writeAtomicSync(this.#path, canonicalJson(wrapped), {
        flush: true,
        mode: 0o600,
        temporary: `${this.#path}.new`,
      });
      // Otherwise a power failure could restore the old file after it is zeroed.
      syncPathSync(dirname(this.#path));
      this.#isWritten = true;
      if (oldFile === null) return;
      writeSync(oldFile, new Uint8Array(fstatSync(oldFile).size), 0, null, 0);
      fsyncSync(oldFile);
    } finally {
      if (oldFile !== null) closeSync(oldFile);
    }
  }
}

export class SealedStore implements Store {
  readonly #store: Store;
  readonly #keys: SegmentKeys;
  readonly #resolveSegment: SegmentResolver;
  /**
   * True if the store had plaintext records that should be encrypted, written before encryption was
   * enabled.
   */
  hasPlaintextRecords = false;

  constructor(store: Store, keys: SegmentKeys, resolveSegment: SegmentResolver) {
    this.#store = store;
    this.#keys = keys;
    this.#resolveSegment = resolveSegment;
  }

  get survives(): Survives {
    return this.#store.survives;
  }

  open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold?: readonly TableName[],
  ): void {
    this.#store.open((error, opened) => {
      if (opened === null) return done(error, null);
      this.hasPlaintextRecords = opened.records.some(
        ({ actor, table, key, value }) =>
          !isSealed(value) && this.#resolveSegment(actor, table, key) !== null,
      );
      done(null, {
        ...opened,
        records: decryptSegmentRecords(opened.records, this.#keys, this.#resolveSegment),
      });
    }, cold);
  }

  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void {
    const answers = queries.map((): StoredWrite[] => []);
    const read = (
      parts: readonly { readonly query: StoreQuery; readonly answer: StoredWrite[] }[],
    ): void => {
      const partQueries = parts.map(({ query }) => query);
      this.#store.readRecords(partQueries, (error, stored) => {
        if (error !== null) return done(error, []);
        // Records whose key was erased are skipped, which leaves a page short. The caller would
        // mistake a short page for the last one, so query again for the missing number of records.
        const refillQueries = parts.flatMap(({ query, answer }, i) => {
          const rows = stored[i]!;
          const readable = decryptSegmentRecords(rows, this.#keys, this.#resolveSegment);
          answer.push(...readable);
          if ('keys' in query || rows.length < query.limit || readable.length === rows.length) {
            return [];
          }
          return {
            query: { ...query, after: rows.at(-1)!.key, limit: query.limit - readable.length },
            answer,
          };
        });
        if (refillQueries.length === 0) done(null, answers);
        else read(refillQueries);
      });
    };
    read(queries.map((query, i) => ({ query, answer: answers[i]! })));
  }

  commit(commit: Commit, done: (error: StoreError | null, sequence: number) => void): void {
    const writes = commit.writes.map((write) => {
      const { actor, table, key, value } = write;
      const segment = value === null ? null : this.#resolveSegment(actor, table, key);
      if (segment === null || value === null) return write;
      return {
        ...write,
        value: JSON.stringify(this.#keys.seal(segment, `${actor}/${table}/${key}`, value)),
      };
    });
    this.#store.commit(
      { ...commit, writes, entries: commit.entries.map((entry) => this.#sealedEntry(entry)) },
      done,
    );
  }

  #sealedEntry(entry: LedgerDraft): LedgerDraft {
    const segment = READ_BY_VERIFIERS.has(entry.kind)
      ? null
      : this.#resolveSegment(LEDGER, entry.kind, entry.id);
    if (segment === null) return entry;
    return {
      ...entry,
      body: JSON.stringify(this.#keys.seal(segment, `${LEDGER}/${entry.id}`, entry.body)),
    };
  }

  close(done: () => void): void {
    this.#store.close(done);
  }
}

/** Decrypts records, omitting those whose key was erased. */
export function decryptSegmentRecords(
  records: readonly StoredWrite[],
  keys: SegmentKeys,
  resolveSegment: SegmentResolver,
): readonly StoredWrite[] {
  return records.flatMap((record) => {
    const { actor, table, key, value } = record;
    if (!isSealed(value)) return [record];
    const text = keys.open(
      resolveSegment(actor, table, key) ?? '',
      `${actor}/${table}/${key}`,
      JSON.parse(value) as string,
    );
    return text === null ? [] : [{ ...record, value: text }];
  });
}

/**
 * Whether a ledger entry has a plaintext body that should be encrypted, written before encryption
 * was enabled.
 */
export function hasPlaintextBody({ header, body }: LedgerEntry): boolean {
  const kind = decodeLedgerHeader(header)?.kind;
  return (
    body !== null && kind !== undefined && !READ_BY_VERIFIERS.has(kind) && !isSealed(fromUtf8(body))
  );
}

export function isSealed(value: string): boolean {
  return value.startsWith(`"${MARK}`);
}
