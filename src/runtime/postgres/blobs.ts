/** Stores blobs as PostgreSQL rows, keyed by the SHA-256 of their plaintext. */
import { hash } from 'node:crypto';
import { errorMessage, SkeinError, StorageError } from '../../core/kernel/index.ts';
import type { StoreCipher } from '../embedded/crypto/store-cipher.ts';
import type { Blobs } from '../embedded/index.ts';
import type { Database } from './database.ts';
import { retryDuringOutage } from './outage.ts';

/** Updates `used_at`, so that garbage collection sees the recent use. */
const PUT =
  'INSERT INTO skein.blob VALUES ($1, $2, $3) ON CONFLICT (owner, sha256) DO UPDATE SET used_at = now()';
/** One statement, so that a crash cannot leave a blob without its user. */
const PUT_FOR_USER = `WITH stored AS (${PUT} RETURNING owner, sha256)
  INSERT INTO skein.blob_user SELECT owner, sha256, $4 FROM stored
  ON CONFLICT (owner, sha256, user_hash) DO UPDATE SET used_at = now()`;

/**
 * Returns the blobs of one `owner`, such as a fleet. Calls wait for an unavailable database until
 * `giveUp` is aborted.
 */
export function postgresBlobs(
  database: Database,
  owner: string,
  giveUp: AbortSignal,
  cipher?: StoreCipher | null,
): Blobs {
  const query = <Row>(text: string, ...values: unknown[]): Promise<Row[]> =>
    retryDuringOutage(() => database.query<Row>(text, [owner, ...values]), giveUp).catch(
      (cause: unknown) => {
        throw new StorageError(
          `a blob of ${owner} cannot be stored or read: ${errorMessage(cause)}`,
          { cause },
        );
      },
    );
  return {
    async put(content, user) {
      const bytes = Buffer.from(content);
      const sha256 = hash('sha256', bytes);
      const stored = cipher?.encryptBytes(bytes) ?? bytes;
      await (user === undefined
        ? query(PUT, sha256, stored)
        : query(PUT_FOR_USER, sha256, stored, user));
      return { sha256, bytes: bytes.length };
    },
    async get({ sha256 }) {
      const [row] = await query<{ content: Buffer }>(
        'SELECT content FROM skein.blob WHERE owner = $1 AND sha256 = $2',
        sha256,
      );
      // The blob may be unencrypted even if there is a cipher, so try the stored bytes first.
      if (row !== undefined && hash('sha256', row.content) === sha256) return row.content;
      const plain =
        row === undefined
          ? undefined
          : await cipher?.decryptBytes(row.content).catch(unlessUndecryptable);
      if (plain !== undefined && hash('sha256', plain) === sha256) return plain;
      const [state, code] =
        row === undefined
          ? (['missing', 'blob-missing'] as const)
          : (['corrupt', 'blob-damaged'] as const);
      throw new StorageError(
        `blob ${sha256} of ${owner} is ${state} in PostgreSQL at ${database.name}: restore it from a backup`,
        { code },
      );
    },
  };
}

function unlessUndecryptable(error: unknown): undefined {
  if (!(error instanceof SkeinError && error.code === 'undecryptable')) throw error;
  return undefined;
}
