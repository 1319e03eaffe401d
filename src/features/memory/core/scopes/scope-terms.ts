/**
 * The definition ("terms") of a memory scope, which all replicas must share from the start: its
 * fields, and how concurrent writes to each are merged.
 */
import { canonicalJson, hex, utf8 } from '../../../../core/kernel/index.ts';
import type { Crypto } from '../../../../core/protocol/index.ts';
import { FIELDS_MAX } from '../log/operation.ts';

/**
 * The CRDT type of a field.
 *
 * - `lww`: last writer wins. The other concurrent values stay readable.
 * - `mvr`: multi-value register. All concurrent values are shown, and different ones make the field
 *   contested.
 * - `aw-set`: add-wins set. An add survives a concurrent remove.
 * - `rw-set`: remove-wins set, for permissions and deny lists.
 * - `counter`: the sum of all authors' counts.
 * - `custom`: a named function merges the live values. A replica without it treats the field as
 *   `mvr`.
 */
export type FieldKind =
  | 'lww'
  | 'mvr'
  | 'aw-set'
  | 'rw-set'
  | 'counter'
  | { readonly custom: string };

export interface FieldTerms {
  readonly name: string;
  readonly kind: FieldKind;
}

export interface ScopeTerms {
  readonly name: string;
  /** Append only, because operations refer to a field by its index. */
  readonly fields: readonly FieldTerms[];
  /** Whether a delete wins over a concurrent write. By default the write wins. */
  readonly deleteWins?: boolean;
  /** Whether payloads are encrypted with a group key (see `group-keys.ts`). */
  readonly sealed?: boolean;
  /**
   * The only keys that may erase other authors' operations. By default every writer may, since it
   * can delete any record anyway.
   */
  readonly erasers?: readonly Uint8Array[];
  /** Only `hybrid-clock` is supported. `termsProblem` gives the reason. */
  readonly timestampSource?: string;
}

/** Returns why the terms are invalid, or null if they are valid. */
export function termsProblem({
  name,
  fields,
  timestampSource = 'hybrid-clock',
}: ScopeTerms): string | null {
  if (timestampSource !== 'hybrid-clock') {
    return `scope ${name} has the unsupported timestamp source ${timestampSource}: only hybrid-clock preserves causal order and time while offline`;
  }
  if (name.length === 0 || name.length > 256) return 'a scope name must have 1 to 256 characters';
  if (fields.length === 0 || fields.length > FIELDS_MAX) {
    return `scope ${name} has ${fields.length} fields: it must have 1 to ${FIELDS_MAX}`;
  }
  const names = new Set(fields.map((each) => each.name));
  if (names.size < fields.length) return `scope ${name} names a field twice`;
  return null;
}

/**
 * Hashes the terms. The hash seeds every log's chain, so an operation cannot be replayed in another
 * scope. Fields are left out, because more can be added later.
 */
export function scopeHash(
  { name, deleteWins = false, erasers = [], sealed = false }: ScopeTerms,
  primitives: Crypto,
): Uint8Array {
  const agreed = {
    name,
    deleteWins,
    erasers: erasers.map(hex).toSorted(),
    ...(sealed ? { sealed } : {}),
  };
  return primitives.hash(utf8(canonicalJson(agreed)));
}
