/**
 * The stored form of a large payload: its small fields, and one reserved field that names the blob
 * with the rest.
 */
import { copyJson, getField } from '../kernel/index.ts';
import type { Contract } from './schemas/contract.ts';

export const BLOB_FIELD = '$skein.blob.v1';

/** The blob that a stored payload refers to, or null if the payload is complete. */
export function referencedBlob(
  stored: unknown,
): { readonly sha256: string; readonly bytes: number } | null {
  const blob = getField(stored, BLOB_FIELD);
  if (blob === undefined) return null;
  const sha256 = getField(blob, 'sha256');
  const bytes = getField(blob, 'bytes');
  return typeof sha256 === 'string' && /^[0-9a-f]{64}$/.test(sha256) && typeof bytes === 'number'
    ? { sha256, bytes }
    : null;
}

/**
 * Wraps a contract, keeping its hash, so that a payload which refers to a blob also passes
 * validation. The whole value was validated before the blob was written.
 */
export function carryingBlobs<C extends Contract>(contract: C): C {
  const check = (value: unknown): boolean =>
    referencedBlob(value) !== null || contract.check(value);
  const parse = (value: unknown, what = contract.type): unknown =>
    referencedBlob(value) === null ? contract.parse(value, what) : copyJson(value, what);
  return Object.freeze({ ...contract, hash: contract.hash, check, parse });
}
