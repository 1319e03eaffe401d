/**
 * Checks single ledger entries by their inclusion proofs, in O(log n) reads each. It cannot find
 * entries that were removed.
 */
import type { DatabaseSync } from 'node:sqlite';
import { InvariantError } from '../../../../core/kernel/index.ts';
import type { LedgerEntry } from '../../../../core/ports/index.ts';
import { openNote } from '../../../../core/protocol/checkpoint.ts';
import { ledgerNodes } from '../../../../core/protocol/ledger.ts';
import { checkInclusion, inclusionPath } from '../../../../core/structures/merkle.ts';
import { sha256 } from '../../crypto/sha256.ts';
import type { HostRow } from '../database.ts';
import { readPublicKeyFile, readKeys, verifySignature } from './host-key.ts';
import { findEntryDefect } from './ledger-check.ts';
import { latestCheckpointCovering } from './proof.ts';
import { SEGMENT_ENTRIES_MAX, Segments } from './segment.ts';

/**
 * Checks the entries at `indexes` against the newest signed checkpoint, and returns a description
 * of each problem. Entries that no checkpoint covers yet are checked against the root of the last
 * commit.
 */
export function checkEntries(
  database: DatabaseSync,
  path: string,
  indexes: readonly number[],
): readonly string[] {
  const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow;
  const newest = latestCheckpointCovering(database, owner, 0);
  const verifiedNote =
    newest === null
      ? null
      : openNote(newest.note, readKeys(readPublicKeyFile(path)), verifySignature, sha256);
  if (verifiedNote?.ok === false) {
    return [`the checkpoint at ${newest!.size}: ${verifiedNote.detail}`];
  }
  // `Segments` reads the stored ledger. Its `place` returns an entry's leaf and Merkle nodes, which
  // exist even after pruning.
  const segments = new Segments(database, owner);
  const nodes = ledgerNodes(
    (index) => segments.place(index) ?? { leaf: new Uint8Array(32), nodes: new Uint8Array(0) },
  );
  let loadedEntries: readonly LedgerEntry[] = [];
  const checkEntry = (index: number): string | null => {
    if (!loadedEntries.some((one) => one.index === index)) {
      loadedEntries = segments.entries(index, SEGMENT_ENTRIES_MAX);
    }
    const entry = loadedEntries.find((one) => one.index === index);
    // If its hash remains, it was pruned meanwhile.
    if (entry === undefined) return segments.place(index) === null ? 'is missing' : null;
    const defect = findEntryDefect({
      ...entry,
      realm: owner.realm,
      host: owner.host,
      misfit: null,
    });
    if (defect !== null) return defect;
    const isSigned = verifiedNote !== null && index < verifiedNote.checkpoint.size;
    const { size, root } = isSigned
      ? verifiedNote.checkpoint
      : { size: owner.ledger_length, root: owner.ledger_root };
    try {
      if (
        checkInclusion(
          { index, size, root, leaf: entry.leaf, path: inclusionPath(index, size, nodes, sha256) },
          sha256,
        ).ok
      ) {
        return null;
      }
    } catch (error) {
      if (!(error instanceof InvariantError)) throw error;
    }
    return `its proof does not lead to the root that was ${isSigned ? 'signed' : 'committed'} last`;
  };
  return indexes
    .toSorted((a, b) => a - b)
    .flatMap((index) => {
      const problem = checkEntry(index);
      return problem === null ? [] : [`entry ${index}: ${problem}`];
    });
}
