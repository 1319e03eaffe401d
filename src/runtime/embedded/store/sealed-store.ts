/**
 * A store whose file can be read by nobody without its keys: values of chosen tables and the words of the ledger are sealed below
 * the port, so rooms and index know nothing of it. The ledger hashes what is written, so it is verified without a key. Every segment
 * (a scope of memory) has a data key of its own, kept in a small file beside the store and wrapped by a master key that is never
 * written. Rotating the master wraps the data keys anew; rotating a segment gives it a new key, and what is written from then on is
 * under that one; erasing a segment drops its keys, and with them every copy of what they sealed, in backups too.
 *
 *   value    "sealed.1.<key>.<base 64 of nonce, ciphertext and tag>"; room, table and record key are covered, of a body its entry's id
 *   keys     { segment: { key number: base 64 of nonce, wrapped key and tag } }
 */
import { randomBytes, scryptSync } from 'node:crypto';
import { closeSync, existsSync, fstatSync, fsyncSync, mkdirSync, openSync, readFileSync, writeSync } from 'node:fs';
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
const LEDGER = 'ledger'; // what `SegmentOf` is asked about for a body, with its kind and id
const READ_BY_VERIFIERS: ReadonlySet<LedgerDraft['kind']> = new Set(['membership', 'erasure']);

/** Names the segment of a record; null: it stays readable. */
export type SegmentOf = (room: string, table: string, key: string) => string | null;

export interface SegmentKeysOptions {
  readonly path: string;
  /** 32 bytes, from wherever the operator keeps it. */
  readonly master: Uint8Array;
}

const masters = new Map<string, Uint8Array>(); // one takes fifty milliseconds on purpose, and a command needs it several times

/** The master key that a passphrase stands for; `name`: of whose keys, so that two are never under the same one. */
export function masterOf(passphrase: string, name: string): Uint8Array {
  const key = `${name} ${passphrase}`;
  const master = masters.get(key) ?? scryptSync(passphrase, `skein ${name}`, 32);
  masters.set(key, master);
  return master;
}

export class SegmentKeys {
  readonly #path: string;
  #master: Uint8Array;
  readonly #keys = new Map<string, Map<number, Uint8Array>>();
  /** False after a write that failed: some of them may be in no file. */
  #isWritten = true;

  /** Throws `StoreError` where the master key is not the one that wrapped them. */
  constructor({ path, master }: SegmentKeysOptions) {
    this.#path = path;
    this.#master = master;
    if (!existsSync(path)) return;
    const wrapped = JSON.parse(readFileSync(path, 'utf8')) as Record<string, Record<string, string>>;
    for (const [segment, versions] of Object.entries(wrapped)) {
      const keys = new Map<number, Uint8Array>();
      for (const [number, text] of Object.entries(versions)) {
        const bytes = Buffer.from(text, 'base64');
        const key = openAtRest(master, bytes.subarray(0, NONCE_BYTES), utf8(`${segment} ${number}`), bytes.subarray(NONCE_BYTES));
        if (key === null)
          throw new StoreError(
            'failed',
            `${path} was encrypted with a different key: use the passphrase that it was created with`,
          );
        keys.set(Number(number), key);
      }
      this.#keys.set(segment, keys);
    }
  }

  seal(segment: string, associated: string, text: string): string {
    if (!this.#keys.has(segment)) this.rotate(segment);
    else if (!this.#isWritten) this.#write();
    const keys = this.#keys.get(segment)!;
    const number = Math.max(...keys.keys());
    const nonce = randomBytes(NONCE_BYTES); // one key seals far below 2^32 values before its segment is rotated
    const sealed = sealAtRest(keys.get(number)!, nonce, utf8(associated), utf8(text));
    return `${MARK}${number}.${Buffer.from(concat(nonce, sealed)).toString('base64')}`;
  }

  /** Null where the key was erased, or a bit of it is another. */
  open(segment: string, associated: string, sealed: string): string | null {
    const end = sealed.indexOf('.', MARK.length);
    const key = this.#keys.get(segment)?.get(Number(sealed.slice(MARK.length, end)));
    if (key === undefined) return null;
    const bytes = Buffer.from(sealed.slice(end + 1), 'base64');
    const text = openAtRest(key, bytes.subarray(0, NONCE_BYTES), utf8(associated), bytes.subarray(NONCE_BYTES));
    return text === null ? null : fromUtf8(text);
  }

  /** A key that was drawn elsewhere and is to be kept with these: the one of this name, or else what `bring` brings. */
  hold(name: string, bring: () => Uint8Array): Uint8Array {
    const known = this.#keys.get(name)?.get(1);
    if (known !== undefined) return known.slice();
    const key = bring();
    this.#keys.set(name, new Map([[1, key.slice()]]));
    this.#write();
    return key;
  }

  get segments(): Iterable<string> {
    return this.#keys.keys();
  }

  /** What is written from now on is under a new key; older values stay readable. */
  rotate(...segments: readonly string[]): void {
    for (const segment of segments) {
      const keys = this.#keys.get(segment) ?? new Map<number, Uint8Array>();
      keys.set(Math.max(0, ...keys.keys()) + 1, randomBytes(32));
      this.#keys.set(segment, keys);
    }
    this.#write();
  }

  /** Drops all keys but the newest: what is still under them is gone, in every copy. */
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

  /** Nobody reads what this segment held, on this disk or in any copy of it. */
  erase(segment: string): void {
    for (const key of this.#keys.get(segment)?.values() ?? []) key.fill(0);
    this.#keys.delete(segment);
    this.#write();
  }

  /** The data keys stay, under another master. */
  rewrap(master: Uint8Array): void {
    this.#master = master;
    this.#write();
  }

  /** Whole or not at all, and on the disk before anything is sealed with what is new in it. */
  #write(): void {
    this.#isWritten = false;
    const wrapped: Record<string, Record<string, string>> = {};
    for (const [segment, keys] of this.#keys) {
      wrapped[segment] = {};
      for (const [number, key] of keys) {
        const nonce = randomBytes(NONCE_BYTES);
        const bytes = concat(nonce, sealAtRest(this.#master, nonce, utf8(`${segment} ${number}`), key));
        wrapped[segment][number] = Buffer.from(bytes).toString('base64');
      }
    }
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
    // The file that it replaces has the keys that were dropped: its blocks are overwritten while somebody still knows them.
    const before = existsSync(this.#path) ? openSync(this.#path, 'r+') : null;
    try {
      // A fixed temporary name, so that no copy that a crash left keeps a key that is dropped later.
      writeAtomicSync(this.#path, canonicalJson(wrapped), { flush: true, mode: 0o600, temporary: `${this.#path}.new` });
      syncPathSync(dirname(this.#path)); // or a power cut gives the name back to what is overwritten next
      this.#isWritten = true;
      if (before === null) return;
      writeSync(before, new Uint8Array(fstatSync(before).size), 0, null, 0);
      fsyncSync(before);
    } finally {
      if (before !== null) closeSync(before);
    }
  }
}

export class SealedStore implements Store {
  readonly #store: Store;
  readonly #keys: SegmentKeys;
  readonly #segmentOf: SegmentOf;
  /** Whether something that belongs sealed was written before it was, and lies open. */
  exposed = false;

  constructor(store: Store, keys: SegmentKeys, segmentOf: SegmentOf) {
    this.#store = store;
    this.#keys = keys;
    this.#segmentOf = segmentOf;
  }

  get survives(): Survives {
    return this.#store.survives;
  }

  open(done: (error: StoreError | null, opened: Opened | null) => void, cold?: readonly TableName[]): void {
    this.#store.open((error, opened) => {
      if (opened === null) return done(error, null);
      this.exposed = opened.records.some(
        ({ room, table, key, value }) => !isSealed(value) && this.#segmentOf(room, table, key) !== null,
      );
      done(null, { ...opened, records: unsealed(opened.records, this.#keys, this.#segmentOf) });
    }, cold);
  }

  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void {
    const answers = queries.map((): StoredWrite[] => []);
    const read = (parts: readonly { readonly query: StoreQuery; readonly answer: StoredWrite[] }[]): void => {
      const asked = parts.map(({ query }) => query);
      this.#store.readRecords(asked, (error, stored) => {
        if (error !== null) return done(error, []);
        // Records whose key was erased are left out, and a short page would read as the last one.
        const short = parts.flatMap(({ query, answer }, i) => {
          const rows = stored[i]!;
          const readable = unsealed(rows, this.#keys, this.#segmentOf);
          answer.push(...readable);
          if ('keys' in query || rows.length < query.limit || readable.length === rows.length) return [];
          return { query: { ...query, after: rows.at(-1)!.key, limit: query.limit - readable.length }, answer };
        });
        if (short.length === 0) done(null, answers);
        else read(short);
      });
    };
    read(queries.map((query, i) => ({ query, answer: answers[i]! })));
  }

  commit(commit: Commit, done: (error: StoreError | null, sequence: number) => void): void {
    const writes = commit.writes.map((write) => {
      const { room, table, key, value } = write;
      const segment = value === null ? null : this.#segmentOf(room, table, key);
      if (segment === null || value === null) return write;
      return { ...write, value: JSON.stringify(this.#keys.seal(segment, `${room}/${table}/${key}`, value)) };
    });
    this.#store.commit({ ...commit, writes, entries: commit.entries.map((entry) => this.#sealedEntry(entry)) }, done);
  }

  #sealedEntry(entry: LedgerDraft): LedgerDraft {
    const segment = READ_BY_VERIFIERS.has(entry.kind) ? null : this.#segmentOf(LEDGER, entry.kind, entry.id);
    if (segment === null) return entry;
    return { ...entry, body: JSON.stringify(this.#keys.seal(segment, `${LEDGER}/${entry.id}`, entry.body)) };
  }

  close(done: () => void): void {
    this.#store.close(done);
  }
}

/** Records as rooms wrote them; what was erased with its key is not among them. */
export function unsealed(records: readonly StoredWrite[], keys: SegmentKeys, segmentOf: SegmentOf): readonly StoredWrite[] {
  return records.flatMap((record) => {
    const { room, table, key, value } = record;
    if (!isSealed(value)) return [record];
    const text = keys.open(segmentOf(room, table, key) ?? '', `${room}/${table}/${key}`, JSON.parse(value) as string);
    return text === null ? [] : [{ ...record, value: text }];
  });
}

/** Words of a ledger entry that stood there before anything was sealed. */
export function liesOpen({ header, body }: LedgerEntry): boolean {
  const kind = decodeLedgerHeader(header)?.kind;
  return body !== null && kind !== undefined && !READ_BY_VERIFIERS.has(kind) && !isSealed(fromUtf8(body));
}

export function isSealed(value: string): boolean {
  return value.startsWith(`"${MARK}`);
}
