/**
 * Encrypts the values that a store writes, transparently to its callers. The ledger hashes the
 * ciphertext, so it can be verified without a key.
 */
import type { Commit, StoredWrite } from '../../../core/ports/index.ts';

export interface StoreCipher {
  /** Set if `encrypt` covers only the properties with these names. */
  readonly fields?: readonly string[] | undefined;
  /**
   * Takes JSON text and returns JSON text, in which the whole value or some fields have become
   * strings of ciphertext.
   */
  encrypt(json: string): string;
  /**
   * Returns the exact text that `encrypt` was given. Unencrypted text passes through. Throws if
   * decryption fails.
   */
  decrypt(json: string): string;
  encryptBytes(plain: Uint8Array): Buffer;
  decryptBytes(sealed: Uint8Array): Promise<Buffer>;
  /** Loads the keys that other processes have added. Call it before reading what they wrote. */
  refresh(): Promise<void>;
}

/**
 * Encrypts a commit's records and ledger entries. Ledger entries of the kinds `membership` and
 * `erasure` stay readable, because verifying the ledger needs them and they contain no message
 * payload.
 */
export function encryptCommit(cipher: StoreCipher | null | undefined, commit: Commit): Commit {
  if (cipher == null) return commit;
  return {
    ...commit,
    writes: commit.writes.map((write) =>
      write.value === null ? write : { ...write, value: cipher.encrypt(write.value) },
    ),
    entries: commit.entries.map((entry) =>
      entry.kind === 'membership' || entry.kind === 'erasure'
        ? entry
        : { ...entry, body: cipher.encrypt(entry.body) },
    ),
  };
}

export function encryptJournal(
  cipher: StoreCipher | null | undefined,
  texts: Readonly<Record<'full' | 'window', string | null>>,
): typeof texts {
  const { full, window } = texts;
  return cipher == null
    ? texts
    : { full: full && cipher.encrypt(full), window: window && cipher.encrypt(window) };
}

export function decryptRecords(
  cipher: StoreCipher | null | undefined,
  records: StoredWrite[],
): StoredWrite[] {
  return cipher == null
    ? records
    : records.map((record) => ({ ...record, value: cipher.decrypt(record.value) }));
}
