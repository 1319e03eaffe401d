/**
 * Prepares the payloads and results of a message's timeline for display. Encrypted fields are
 * masked, and a large value is either loaded whole or left out, never truncated.
 */
import { type Json, StorageError } from '../../../core/kernel/index.ts';
import { referencedBlob } from '../../../core/protocol/index.ts';
import type { Blobs } from '../../../runtime/embedded/blobs.ts';
import { isSharedResult } from '../engine/core/index.ts';
import { loadPayload } from '../engine/storage/payloads.ts';
import { readableValue } from '../engine/storage/values.ts';

const INLINE_BYTES_MAX = 4096;
const HIDDEN = '[encrypted]';
const SOURCE_PRUNED: ShownValue = {
  state: 'missing',
  reason: 'it repeats the result of an earlier step, which was pruned',
};

export interface StoredValue {
  readonly stored: Json;
  readonly blobs: Pick<Blobs, 'get'>;
  /** Whether `stored` is JSON text that must be parsed, as the result of a step is. */
  readonly isText?: boolean;
}

export type ShownValue =
  /** `hidden` names the encrypted fields whose values were replaced. */
  | { readonly state: 'shown'; readonly json: unknown; readonly hidden: readonly string[] }
  | { readonly state: 'large'; readonly bytes: number }
  | { readonly state: 'missing'; readonly reason: string };

export function previewValue(
  { stored, isText }: StoredValue,
  encrypted: readonly string[],
): ShownValue {
  if (isText === true && isSharedResult(stored)) return SOURCE_PRUNED;
  const blob = referencedBlob(stored);
  const bytes = blob?.bytes ?? Buffer.byteLength(JSON.stringify(stored));
  return blob !== null || bytes > INLINE_BYTES_MAX
    ? { state: 'large', bytes }
    : toShownValue(stored, isText, encrypted);
}

export async function loadValue(
  { stored, blobs, isText }: StoredValue,
  encrypted: readonly string[],
): Promise<ShownValue> {
  if (isText === true && isSharedResult(stored)) return SOURCE_PRUNED;
  try {
    return toShownValue(await loadPayload(blobs, stored, 'the value'), isText, encrypted);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    return {
      state: 'missing',
      reason: error.code === 'blob-missing' ? 'it was pruned or deleted' : error.message,
    };
  }
}

export function withoutEncrypted(value: Json, encrypted: readonly string[]): unknown {
  return toShownValue(value, false, encrypted).json;
}

function toShownValue(
  value: Json,
  isText: boolean | undefined,
  encrypted: readonly string[],
): ShownValue & { state: 'shown' } {
  const hidden = new Set<string>();
  // Like the encryption itself, this masks every property of that name, also in JSON inside a
  // string.
  const hide = (key: string, part: unknown): unknown => {
    if (encrypted.includes(key)) return hidden.add(key) && HIDDEN;
    if (typeof part !== 'string' || !encrypted.some((name) => part.includes(name))) return part;
    try {
      return JSON.stringify(JSON.parse(part, hide));
    } catch {
      return part;
    }
  };
  const text = isText === true ? (value as string) : JSON.stringify(value);
  return {
    state: 'shown',
    json: readableValue(encrypted.length === 0 ? JSON.parse(text) : JSON.parse(text, hide)),
    hidden: [...hidden],
  };
}
