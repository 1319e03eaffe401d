/** Converts between the rows of the key registry and the revocations in the list of erasures. */
import { KeyFile } from '../keys/key-file.ts';
import { type KeyRow, rowsOf } from '../keys/key-rows.ts';
import { readRevocations } from './erasure-file.ts';
import type { RevocationNote } from './types.ts';

/**
 * Includes the keys that were rotated to a revoked key, because a backup may have one of them as
 * the current key.
 */
export function findRevocations(rows: readonly KeyRow[]): RevocationNote[] {
  const keys = [...rowsOf('key', rows)];
  const predecessors = Map.groupBy(keys, ([, { next }]) => next);
  const names = Map.groupBy(rowsOf('name', rows), ([, { key }]) => key);
  const times = new Map(
    keys.filter(([, { ended }]) => ended === 'revoked').map(([key, { at }]) => [key, at]),
  );
  for (const [key, at] of times) {
    for (const [earlier] of predecessors.get(key) ?? []) times.set(earlier, at);
  }
  return Array.from(times, ([key, at]) => ({
    key,
    members: (names.get(key) ?? []).map(([name]) => name).toSorted(),
    at,
  }));
}

/** The revocations that a fleet's directory knows of. A key may appear twice. */
export async function readLocalRevocations(directory: string): Promise<RevocationNote[]> {
  return [...findRevocations(await new KeyFile(directory).read()), ...readRevocations(directory)];
}

/**
 * The rows that add the revocations to `stored`. A name's row keeps its earlier token from
 * enrolling another key.
 */
export function missingRevocationRows(
  stored: readonly KeyRow[],
  notes: readonly RevocationNote[],
): KeyRow[] {
  const revoked = new Set(findRevocations(stored).map(({ key }) => key));
  const ids = new Set(stored.map(([id]) => id));
  const rows = new Map<string, KeyRow[1]>();
  for (const { key, members, at } of notes.toSorted((a, b) => a.at - b.at)) {
    if (!revoked.has(key)) rows.set(`key/${key}`, { ended: 'revoked', at });
    for (const name of members) {
      if (!ids.has(`name/${name}`)) rows.set(`name/${name}`, { key, since: at });
    }
  }
  return [...rows];
}
