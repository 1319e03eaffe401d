/**
 * Encryption at rest for the store of a single-process fleet. Values are encrypted ("sealed") with
 * a data key. The file `store.key` beside the store contains that key, itself encrypted ("wrapped")
 * with the user's master key.
 *
 * Readers see plaintext through temporary views that have the same names as the tables, and so
 * shadow them. Writers encrypt values themselves, and address the real tables as `main.record` and
 * so on. Data stored before the key existed is read unchanged.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { SkeinError } from '../../../core/kernel/errors.ts';
import { NewerStoreError, StoreError } from '../../../core/ports/store.ts';
import { hasLargeValueTable } from '../../../migrations/runtime/embedded/store-layouts.ts';
import { syncPathSync, writeAtomicSync } from '../atomic-file.ts';
import { localMasterKey } from '../crypto/master-key.ts';
import { asBuffer, StreamKey } from '../crypto/stream-key.ts';
import { defineExpanded } from './large-values.ts';

export const KEY_FILE = 'store.key';
const FORMAT = 1;
const TEXT_MARK = 'sealed.3.';
// Prefix of encrypted bytes; neither UTF-8 nor Zstandard starts like this.
const BYTES_MARK = Buffer.of(0xff, 0x53, 0x4b, 0x31);

interface KeyFile {
  readonly format: number;
  /** Where the master key was last found, such as `env:NAME`. It is not secret. */
  readonly source: string;
  /** The data key, encrypted with the master key. */
  readonly wrapped: string;
  /** True while data stored before the key existed is still unencrypted. */
  readonly hasPlainText?: boolean;
}

/** Cache of data keys, by their wrapped form. */
const dataKeyCache = new Map<string, DataKey>();
const keyByConnection = new WeakMap<DatabaseSync, DataKey>();

export class DataKey {
  readonly #bytes: Uint8Array;
  readonly #key: StreamKey;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#key = new StreamKey(bytes);
  }

  /** Derives a secret for another purpose from this key. */
  derive(purpose: string): string {
    return createHmac('sha256', this.#bytes).update(purpose).digest('hex');
  }

  seal(plain: Uint8Array): Buffer {
    return Buffer.concat([BYTES_MARK, this.#key.seal(plain, BYTES_MARK)]);
  }

  sealText(plain: Uint8Array | string): string {
    return (
      TEXT_MARK +
      this.seal(typeof plain === 'string' ? Buffer.from(plain) : plain).toString('base64')
    );
  }

  /**
   * Decrypts bytes. Plaintext is returned unchanged. Ciphertext that was tampered with is also
   * returned unchanged, and a later check of the data's hash rejects it.
   */
  open(stored: Uint8Array): Buffer {
    const bytes = asBuffer(stored);
    const isSealed = BYTES_MARK.equals(bytes.subarray(0, BYTES_MARK.length));
    return (
      (isSealed ? this.#key.open(bytes.subarray(BYTES_MARK.length), BYTES_MARK)?.plain : null) ??
      bytes
    );
  }

  openText(stored: string): string {
    return stored.startsWith(TEXT_MARK)
      ? this.open(Buffer.from(stored.slice(TEXT_MARK.length), 'base64')).toString()
      : stored;
  }
}

export function isEncrypted(directory: string): boolean {
  return existsSync(join(directory, KEY_FILE));
}

/**
 * Gives a host's directory a data key unless it has one. `source` says where the master key is,
 * such as `env:NAME`. `hasData` is true if the directory already contains unencrypted data. Throws
 * `SkeinError` if the master key is missing or wrong.
 */
export function encryptDirectory(directory: string, source: string, hasData = false): void {
  const master = localMasterKey(source);
  const known = readKeyFile(directory);
  if (known !== null && master.unwrap(known.wrapped) === null) {
    throw new SkeinError(
      'key-wrong',
      `the master key ${source} is wrong: ${directory} is encrypted under another, last given as ${known.source}`,
    );
  }
  if (known?.source === source) return;
  writeKeyFile(directory, {
    ...(known ?? { format: FORMAT, wrapped: master.wrap(randomBytes(32)), hasPlainText: hasData }),
    source,
  });
}

export function hasPlainText(directory: string): boolean {
  return readKeyFile(directory)?.hasPlainText === true;
}

export function markAllEncrypted(directory: string): void {
  writeKeyFile(directory, { ...readKeyFile(directory)!, hasPlainText: false });
}

function writeKeyFile(directory: string, file: KeyFile): void {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  writeAtomicSync(join(directory, KEY_FILE), JSON.stringify(file), { flush: true, mode: 0o600 });
  syncPathSync(directory);
}

/**
 * Returns the data key of a host's directory, or null if it is not encrypted. Throws `StoreError`
 * if no master key unwraps it.
 */
export function loadDataKey(directory: string): DataKey | null {
  const file = readKeyFile(directory);
  if (file === null) return null;
  const known = dataKeyCache.get(file.wrapped);
  if (known !== undefined) return known;
  for (const source of [
    file.source,
    process.env['SKEIN_KEY_SOURCE'] ?? 'env:SKEIN_ENCRYPTION_KEY',
  ]) {
    try {
      const bytes = localMasterKey(source).unwrap(file.wrapped);
      if (bytes !== null) {
        return dataKeyCache.set(file.wrapped, new DataKey(bytes)).get(file.wrapped)!;
      }
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error;
    }
  }
  const what = `${directory} is encrypted under the master key ${file.source}, which is missing or wrong`;
  throw new StoreError('failed', `${what}: set SKEIN_KEY_SOURCE or SKEIN_ENCRYPTION_KEY`);
}

/**
 * Creates the views through which a connection reads decrypted columns with their large values.
 * Every connection that reads records or the journal needs them. The store's tables must already
 * exist.
 */
export function decodeReads(database: DatabaseSync, path: string): void {
  const key = basename(path) === 'store.db' ? loadDataKey(dirname(path)) : null;
  const hasReferences = hasLargeValueTable(database);
  if (key === null && !hasReferences) return;
  const plain = (column: string): string => (key === null ? column : `unsealed(${column})`);
  const whole = (column: string, type: 'TEXT' | 'BLOB'): string => {
    const expanded = `CAST(expanded(CAST(${plain(column)} AS BLOB), ${column}_refs) AS ${type})`;
    return `${hasReferences ? `iif(${column}_refs IS NULL, ${plain(column)}, ${expanded})` : plain(column)} AS ${column}`;
  };
  defineExpanded(database, path, (stored) => key?.open(stored) ?? stored);
  database.exec(`
    CREATE TEMP VIEW record AS SELECT realm, host, room, "table", key, version, ${whole('value', 'TEXT')} FROM main.record;
    CREATE TEMP VIEW journal AS
      SELECT realm, host, incarnation, sequence, class, ${whole('inputs', 'TEXT')}, ${whole('writes', 'BLOB')} FROM main.journal`);
  if (key === null) return;
  keyByConnection.set(database, key);
  database.function('unsealed', { deterministic: true }, (stored) =>
    typeof stored === 'string'
      ? key.openText(stored)
      : (stored as Uint8Array).length === 0
        ? stored
        : key.open(stored as Uint8Array),
  );
  database.exec(`
    CREATE TEMP VIEW segment AS
      SELECT realm, host, first, count, leaves, nodes, headers, body_hashes, ends, unsealed(bodies) AS bodies FROM main.segment`);
}

/**
 * Removes the views of `decodeReads` meanwhile. VACUUM needs that, because it would try to rebuild
 * a table's indexes on its view.
 */
export function withoutViews(database: DatabaseSync, work: () => void): void {
  const views = database
    .prepare(`SELECT name, sql FROM temp.sqlite_schema WHERE type = 'view'`)
    .all();
  for (const { name } of views) database.exec(`DROP VIEW temp.${String(name)}`);
  try {
    work();
  } finally {
    for (const { sql } of views) {
      database.exec(String(sql).replace('CREATE VIEW', 'CREATE TEMP VIEW'));
    }
  }
}

/** Encrypts bytes for storage if this connection's store is encrypted. */
export function encryptForStore(database: DatabaseSync, plain: Uint8Array): Uint8Array {
  return keyByConnection.get(database)?.seal(plain) ?? plain;
}

/** Like `encryptForStore`, for a text column. */
export function encryptTextForStore<T extends Uint8Array | string>(
  database: DatabaseSync,
  plain: T,
): T | string {
  return keyByConnection.get(database)?.sealText(plain) ?? plain;
}

export function decryptFromStore(database: DatabaseSync, stored: Uint8Array): Uint8Array {
  return keyByConnection.get(database)?.open(stored) ?? stored;
}

export function decryptTextFromStore(database: DatabaseSync, stored: string): string {
  return keyByConnection.get(database)?.openText(stored) ?? stored;
}

function readKeyFile(directory: string): KeyFile | null {
  if (!isEncrypted(directory)) return null;
  const path = join(directory, KEY_FILE);
  let file: Partial<KeyFile> | null = null;
  try {
    file = JSON.parse(readFileSync(path, 'utf8')) as Partial<KeyFile> | null;
  } catch {
    // The invalid file is reported below.
  }
  if ((file?.format ?? 0) > FORMAT) {
    throw new NewerStoreError(
      `${path} has format ${file!.format}, this version reads ${FORMAT}: use a newer Skein`,
    );
  }
  if (typeof file?.source !== 'string' || typeof file.wrapped !== 'string') {
    throw new StoreError(
      'corrupt',
      `the key file ${path} cannot be read: restore it from a backup`,
    );
  }
  return file as KeyFile;
}
