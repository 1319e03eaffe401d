/**
 * Signed checkpoints of a ledger in PostgreSQL, and its Merkle inclusion and consistency proofs,
 * which read O(log n) rows each.
 *
 * A `note` is the signed text of a checkpoint, and its `origin` is the name of the ledger. A
 * `LedgerHead` has the ledger's length and root as of the last commit, and its newest note.
 */
import { equalBytes, hex, InvariantError } from '../../core/kernel/index.ts';
import type {
  Checkpoint,
  LedgerProofData,
  NoteKey,
  NoteSigner,
  OpenedNote,
} from '../../core/protocol/index.ts';
import { checkpointText, noteKey, openNote, signNote } from '../../core/protocol/checkpoint.ts';
import { ledgerNodes } from '../../core/protocol/ledger.ts';
import type { ReadMerkleNode } from '../../core/structures/index.ts';
import {
  checkConsistency,
  checkInclusion,
  consistencyPath,
  inclusionPath,
} from '../../core/structures/merkle.ts';
import { sha256 } from '../embedded/crypto/sha256.ts';
import { readKeys, verifySignature } from '../embedded/store/ledger/host-key.ts';
import { findEntryDefect } from '../embedded/store/ledger/ledger-check.ts';
import { findResumePoint, type ResumePoint } from '../embedded/store/ledger/ledger-resume.ts';
import { CHECKPOINT_EVERY, ledgerOrigin } from '../embedded/store/ledger/ledger-origin.ts';
import { type EntryProof, PrunedEntryError } from '../embedded/store/ledger/proof.ts';
import { withKeptCheckpoint } from '../embedded/store/ledger/saved-checkpoints.ts';
import type { StoredEntry } from '../embedded/store/ledger/segment.ts';
import { subtreeSize } from '../embedded/store/ledger/subtree-roots.ts';
import type { Database, Queryable } from './database.ts';
import {
  ENTRIES,
  isEncryptedLater,
  type EntryRow,
  type LedgerHead,
  storedEntry,
  type StoredHost,
} from './history-rows.ts';
import { keepCheckpoint } from './prune-collapse.ts';

type Root = Pick<Checkpoint, 'size' | 'root'>;
const PLACEHOLDER_NODE = new Uint8Array(32);

export function hostLedgerOrigin({ realm, host }: StoredHost): string {
  return ledgerOrigin(realm, host);
}

/** Returns the public keys of all nodes that have signed this ledger. */
export async function recordedKeys(
  from: Queryable,
  { id }: StoredHost,
): Promise<readonly NoteKey[]> {
  const rows = await from.query<{ key: string }>(
    'SELECT key FROM skein.ledger_key WHERE host = $1',
    [id],
  );
  return readKeys(rows.map(({ key }) => key).join('\n'));
}

/** Verifies a signed checkpoint, and that it belongs to this ledger. */
export function openCheckpoint(
  note: string,
  host: StoredHost,
  keys: readonly NoteKey[],
): OpenedNote {
  const opened = openNote(note, keys, verifySignature, sha256);
  if (!opened.ok || opened.checkpoint.origin === hostLedgerOrigin(host)) return opened;
  return {
    ok: false,
    detail: `it belongs to ${opened.checkpoint.origin}, but this ledger is ${hostLedgerOrigin(host)}`,
  };
}

/**
 * Signs a checkpoint of the ledger's current length and root, and stores it with the signer's
 * public key. Only one checkpoint is kept per `CHECKPOINT_EVERY` entries, so earlier ones in the
 * same interval are deleted.
 *
 * The checkpoint has no timestamp. A host moves between nodes, whose clocks differ, so timestamps
 * could not order its checkpoints.
 */
export async function signHead(
  database: Queryable,
  head: LedgerHead,
  signer: NoteSigner,
): Promise<string> {
  const note = signNote(
    checkpointText({ origin: hostLedgerOrigin(head), size: head.length, root: head.root }),
    signer,
    sha256,
  );
  await database.query(
    `WITH recorded AS (INSERT INTO skein.ledger_key VALUES ($1, $4) ON CONFLICT DO NOTHING),
      replaced AS (DELETE FROM skein.ledger_checkpoint WHERE host = $1 AND size > $5 AND size < $2)
     INSERT INTO skein.ledger_checkpoint VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`,
    [
      head.id,
      head.length,
      note,
      noteKey(signer, sha256),
      head.length - (head.length % CHECKPOINT_EVERY),
    ],
  );
  return note;
}

/** Returns the consistency proof that `later` extends `earlier`, or null if it does not. */
export async function consistencyProof(
  from: Queryable,
  host: StoredHost,
  earlier: Root,
  later: Root,
): Promise<readonly Uint8Array[] | null> {
  if (earlier.size === 0) return [];
  if (earlier.size >= later.size) {
    return earlier.size === later.size && equalBytes(earlier.root, later.root) ? [] : null;
  }
  const path = await withNodes(from, host, (nodes) =>
    consistencyPath(earlier.size, later.size, nodes, sha256),
  );
  const claim = {
    before: earlier.size,
    rootBefore: earlier.root,
    size: later.size,
    root: later.root,
  };
  return path !== null && checkConsistency({ ...claim, path }, sha256).ok ? path : null;
}

/**
 * Verifies the entries at `indexes` against the newest checkpoint, and returns a description of
 * each problem. Entries that no checkpoint covers yet are checked against the root of the last
 * commit.
 */
export async function checkEntries(
  from: Queryable,
  head: LedgerHead,
  indexes: readonly number[],
): Promise<readonly string[]> {
  const opened =
    head.note === null ? null : openCheckpoint(head.note, head, await recordedKeys(from, head));
  if (opened?.ok === false) return [`the newest checkpoint: ${opened.detail}`];
  const checkEntry = async (index: number): Promise<string | null> => {
    const entry = await entryAt(from, head, index);
    if (entry === null) return 'is missing';
    if (entry.pruned) return null;
    const defect = findEntryDefect(entry);
    if (defect !== null) return defect;
    const isSigned = opened !== null && index < opened.checkpoint.size;
    const { size, root } = isSigned ? opened.checkpoint : { size: head.length, root: head.root };
    const path = await withNodes(from, head, (nodes) => inclusionPath(index, size, nodes, sha256));
    if (path !== null && checkInclusion({ index, size, root, leaf: entry.leaf, path }, sha256).ok) {
      return null;
    }
    return `its proof does not lead to the root that was ${isSigned ? 'signed' : 'committed'} last`;
  };
  const problems: string[] = [];
  for (const index of indexes.toSorted((a, b) => a - b)) {
    const problem = await checkEntry(index);
    if (problem !== null) problems.push(`entry ${index}: ${problem}`);
  }
  return problems;
}

/**
 * Like `proveEntry`, for a proof that is given to a user: no retention will delete what verifies
 * its checkpoint.
 */
export async function issueProof(
  database: Database,
  head: LedgerHead,
  index: number,
): Promise<EntryProof | null> {
  const proof = await proveEntry(database, head, index);
  return proof && withKeptCheckpoint(proof, () => keepCheckpoint(database, head, proof.size));
}

/** Returns an inclusion proof, or null if the entry or a node on its path does not exist. */
export async function proveEntry(
  from: Queryable,
  head: LedgerHead,
  index: number,
): Promise<EntryProof | null> {
  const entry = await entryAt(from, head, index);
  if (entry === null) return null;
  if (entry.pruned) throw new PrunedEntryError(index);
  const opened =
    head.note === null ? null : openCheckpoint(head.note, head, await recordedKeys(from, head));
  const isSigned = opened?.ok === true && index < opened.checkpoint.size;
  const { size, root } = isSigned ? opened.checkpoint : { size: head.length, root: head.root };
  const path = await withNodes(from, head, (nodes) => inclusionPath(index, size, nodes, sha256));
  if (path === null) return null;
  return {
    origin: hostLedgerOrigin(head),
    index,
    header: hex(entry.header),
    bodyHash: hex(entry.bodyHash),
    body: entry.body === null || isEncryptedLater(entry.body) ? null : hex(entry.body),
    leaf: hex(entry.leaf),
    size,
    root: hex(root),
    path: path.map(hex),
    checkpoint: isSigned ? head.note : null,
  };
}

/**
 * Returns the point from which a verification can continue after `trusted`, or null. See
 * `findResumePoint`.
 */
export async function resumePoint(
  from: Queryable,
  host: StoredHost,
  trusted: Root,
  earlier: readonly Root[],
): Promise<ResumePoint | null> {
  const last = trusted.size < 2 ? null : await entryAt(from, host, trusted.size - 1);
  return last === null
    ? null
    : withNodes(from, host, (nodes) => findResumePoint(trusted, last, earlier, nodes));
}

/** Returns the entry, or the collapsed subtree that contains it. */
async function entryAt(
  from: Queryable,
  host: StoredHost,
  index: number,
): Promise<StoredEntry | null> {
  const [row] = await from.query<EntryRow>(
    `${ENTRIES} AND e.index >= $2 ORDER BY e.index LIMIT 1`,
    [host.id, index],
  );
  const entry = row === undefined ? null : storedEntry(host, row);
  return entry !== null && entry.index - (entry.pruned ? subtreeSize(entry) : 1) < index
    ? entry
    : null;
}

/**
 * Runs a synchronous Merkle computation whose tree nodes have to be fetched from the database.
 * `compute` runs twice: first on placeholders, to learn which tree nodes it reads, and then on the
 * fetched ones. Returns null if any are missing.
 */
async function withNodes<T>(
  from: Queryable,
  { id }: StoredHost,
  compute: (nodes: ReadMerkleNode) => T,
): Promise<T | null> {
  try {
    const needed: number[] = [];
    // A tree node is stored in the row of the last entry of its subtree. This computes that entry's
    // index.
    compute((level, index) => (needed.push((index + 1) * 2 ** level - 1), PLACEHOLDER_NODE));
    const query =
      'SELECT index, leaf, nodes FROM skein.ledger_entry WHERE host = $1 AND index = ANY($2)';
    const rows = await from.query<LedgerProofData & { index: string }>(query, [id, needed]);
    const rowsByIndex = new Map(rows.map((row) => [Number(row.index), row]));
    return needed.every((index) => rowsByIndex.has(index))
      ? compute(ledgerNodes((index) => rowsByIndex.get(index)!))
      : null;
  } catch (error) {
    // `ledgerNodes` throws this error if a row lacks a tree node that it should have.
    if (error instanceof InvariantError) return null;
    throw error;
  }
}
