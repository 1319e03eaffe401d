/**
 * Verifies the tables of `large-values.ts`: each value against its hash, and each count against the
 * rows that refer to the value.
 */
import { hash } from 'node:crypto';
import type { DatabaseSync } from 'node:sqlite';
import { decryptFromStore } from './encryption.ts';
import { parseReferences } from './large-values.ts';
import { hasLargeValueTable } from '../../../migrations/runtime/embedded/store-layouts.ts';

const REFERRING_ROWS = `
  SELECT 'the record ' || json_quote(room || '/' || "table" || '/' || key) AS name, value_refs AS refs
    FROM main.record WHERE value_refs IS NOT NULL
  UNION ALL SELECT 'commit ' || incarnation || '/' || sequence, inputs_refs FROM main.journal WHERE inputs_refs IS NOT NULL
  UNION ALL SELECT 'commit ' || incarnation || '/' || sequence, writes_refs FROM main.journal WHERE writes_refs IS NOT NULL`;
const VALUES = `
  SELECT id, value, hash, refs FROM large_value LEFT JOIN large_value_count USING (id)
  UNION ALL SELECT id, NULL, hash, refs FROM large_value_count WHERE id NOT IN (SELECT id FROM large_value)`;

type StoredValue = {
  id: number;
  value: Uint8Array | null;
  hash: Uint8Array | null;
  refs: number | null;
};
/** `first` names one of the rows that refer to a value. */
type Uses = { count: number; readonly first: string };

/** Yields a sentence for each damaged value. The connection needs `decodeReads`. */
export function* findDamagedLargeValues(database: DatabaseSync): Generator<string> {
  if (!hasLargeValueTable(database)) return;
  const uses = new Map<number, Uses>();
  for (const { name, refs = null } of database.prepare(REFERRING_ROWS).iterate()) {
    try {
      for (const [, id] of parseReferences(refs)) {
        const known = uses.get(id) ?? { count: 0, first: String(name) };
        known.count += 1;
        uses.set(id, known);
      }
    } catch {
      yield `${String(name)} has an unreadable list of large values`;
    }
  }
  const describe = (id: number, problem: string): string =>
    `the large value ${id}${uses.has(id) ? `, which is part of ${uses.get(id)!.first},` : ''} ${problem}`;
  for (const row of database.prepare(VALUES).iterate()) {
    const stored = row as StoredValue;
    const problem = findProblem(database, stored, uses.get(stored.id)?.count ?? 0);
    if (problem !== null) yield describe(stored.id, problem);
    uses.delete(stored.id);
  }
  for (const id of uses.keys()) yield describe(id, 'is missing');
}

function findProblem(
  database: DatabaseSync,
  { value, hash: expected, refs }: StoredValue,
  count: number,
): string | null {
  if (value === null) return 'is missing';
  if (expected === null) return 'has lost its hash and its reference count';
  if (refs !== count) return `has a reference count of ${refs} instead of ${count}`;
  if (count === 0) return 'was not deleted with its last reference';
  try {
    return hash('sha256', decryptFromStore(database, value), 'buffer').equals(expected)
      ? null
      : 'does not match its hash';
  } catch {
    return 'cannot be decrypted';
  }
}
