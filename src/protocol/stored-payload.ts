/** The stored form of a large payload: its small fields, and one reserved field that names the blob with the rest. */
import type { Contract } from './contract.ts';

export const BLOB_FIELD = '$skein.blob.v1';

export interface PayloadBlob {
  readonly sha256: string;
  readonly bytes: number;
  /** The dotted paths of the fields that are in the blob; null if there are too many to list, or the value is no object. */
  readonly moved: readonly string[] | null;
}

/** The blob that a stored payload names, or null if the payload is all there. */
export function blobOf(stored: unknown): PayloadBlob | null {
  const blob = (stored as { readonly [BLOB_FIELD]?: Partial<PayloadBlob> | null } | null | undefined)?.[BLOB_FIELD];
  const isBlob = typeof blob?.sha256 === 'string' && /^[0-9a-f]{64}$/.test(blob.sha256) && Number.isSafeInteger(blob.bytes);
  return isBlob && (blob.moved === null || Array.isArray(blob.moved)) ? (blob as PayloadBlob) : null;
}

/**
 * The same contract, with the same hash, for a host that carries stored payloads. A payload that names a blob passes its check:
 * the whole value is validated where the blob is written and where it is read.
 */
export function carryingBlobs<C extends Contract>(contract: C): C {
  const check = (value: unknown): boolean => blobOf(value) !== null || contract.check(value);
  return Object.freeze({ ...contract, hash: contract.hash, check });
}
