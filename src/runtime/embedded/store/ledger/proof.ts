/**
 * Builds the inclusion proof for one ledger entry, as a document that can be checked without Skein
 * or the ledger. The header and body hash give the leaf, the path leads from the leaf to the Merkle
 * root, and a signed checkpoint vouches for that root.
 */
import type { DatabaseSync } from 'node:sqlite';
import { hex } from '../../../../core/kernel/index.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import { parseNote } from '../../../../core/protocol/checkpoint.ts';
import { ledgerNodes } from '../../../../core/protocol/ledger.ts';
import { inclusionPath, merkleRoot } from '../../../../core/structures/merkle.ts';
import type { HostRow } from '../database.ts';
import { ledgerOrigin } from './ledger-origin.ts';
import { withSnapshot } from '../reading.ts';
import { keepCheckpoint, withKeptCheckpoint } from './saved-checkpoints.ts';
import { Segments } from './segment.ts';
import { sha256 } from '../../crypto/sha256.ts';

/** All bytes are in lower-case hexadecimal. */
export interface EntryProof {
  /** Identifies the ledger, as in its checkpoints. */
  readonly origin: string;
  readonly index: number;
  readonly header: string;
  readonly bodyHash: string;
  /** Null if the body was erased. */
  readonly body: string | null;
  readonly leaf: string;
  /** The number of entries in the Merkle tree whose root is `root`. */
  readonly size: number;
  readonly root: string;
  /** Sibling hashes, from the leaf upwards. */
  readonly path: readonly string[];
  /** A signed note with the size and root, or null if no checkpoint covers the entry yet. */
  readonly checkpoint: string | null;
  /** Set if the store could not record that this checkpoint must stay verifiable. */
  readonly checkpointWarning?: string;
}

export class PrunedEntryError extends StoreError {
  constructor(index: number) {
    super('failed', `entry ${index} was pruned: prove it from an earlier backup`);
  }
}

/**
 * Returns the proof in at most 2 log2(n) reads, or null if the entry does not exist . Throws
 * `StoreError` if the file cannot be read, and `PrunedEntryError` if the entry was pruned.
 */
export function proveEntry(path: string, index: number): EntryProof | null {
  return withSnapshot(path, (database) => {
    const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
    if (owner === undefined) return null;
    const { realm, host } = owner;
    // `Segments` reads the stored ledger. Its `place` returns an entry's leaf and Merkle nodes,
    // which exist even after pruning.
    const segments = new Segments(database, owner);
    const [entry] = segments.entries(index, 1);
    if (entry?.index !== index) {
      if (segments.place(index) !== null) throw new PrunedEntryError(index);
      return null;
    }
    const note = latestCheckpointCovering(database, owner, index);
    const size = note?.size ?? owner.ledger_length;
    const nodes = ledgerNodes((at) => {
      const place = segments.place(at);
      if (place === null) {
        throw new StoreError('corrupt', `${path} is missing ledger entry ${at}: run skein verify`);
      }
      return place;
    });
    return {
      origin: ledgerOrigin(realm, host),
      index,
      header: hex(entry.header),
      bodyHash: hex(entry.bodyHash),
      body: entry.body === null ? null : hex(entry.body),
      leaf: hex(nodes(0, index)),
      size,
      root: hex(merkleRoot(size, nodes, sha256)),
      path: inclusionPath(index, size, nodes, sha256).map(hex),
      checkpoint: note?.note ?? null,
    };
  });
}

/**
 * Like `proveEntry`, for a proof that is given to a user: no retention will delete what verifies
 * its checkpoint.
 */
export async function issueProof(path: string, index: number): Promise<EntryProof | null> {
  const proof = proveEntry(path, index);
  return proof && withKeptCheckpoint(proof, () => keepCheckpoint(path, proof.size));
}

/**
 * Returns the newest checkpoint that covers the entry, or null if there is none or it is malformed.
 */
export function latestCheckpointCovering(
  database: DatabaseSync,
  { realm, host, ledger_length: length }: HostRow,
  index: number,
): { readonly size: number; readonly note: string } | null {
  const row = database
    .prepare(
      'SELECT size, note FROM checkpoint WHERE realm = ? AND host = ? AND size > ? AND size <= ? ORDER BY size DESC LIMIT 1',
    )
    .get(realm, host, index, length) as unknown as { size: number; note: string } | undefined;
  return row !== undefined && parseNote(row.note)?.checkpoint.size === row.size ? row : null;
}
