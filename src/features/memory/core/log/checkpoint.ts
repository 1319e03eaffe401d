/**
 * Checkpoints of a memory scope, which are unrelated to those of the ledger. A checkpoint is a
 * signed Merkle root over the scope's sorted records (one per memory), taken at a frontier (the
 * length of every log). Another replica at the same frontier can use it to verify that it derived
 * the same state. A sync cannot prove that, because it compares only 64-bit digests.
 */
import { concat, equalBytes, utf8 } from '../../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import { merkleLeaf, MerkleRange, type MerkleHash } from '../../../../core/structures/merkle.ts';
import { makeDot, type KeptRecord, type LocalDot } from './live-record.ts';
import { ByteReader, ByteWriter } from './byte-codec.ts';
import { AUTHOR_BYTES } from './operation.ts';
import { frontier } from '../sync/reconcile.ts';
import type { Scope } from '../scopes/scope.ts';
import { compareLogs, liveItems } from './record-view.ts';

const DOMAIN = utf8('skein memory checkpoint 1');

export interface Checkpoint {
  /** SHA-256 of the sorted frontier. */
  readonly frontier: Uint8Array;
  readonly root: Uint8Array;
  readonly records: number;
  /** The signer's public key. The caller decides whether to trust it. */
  readonly author: Uint8Array;
  readonly signature: Uint8Array;
}

/**
 * Encodes a record identically on every replica: its id, then the position, timestamp and value of
 * each live item. An item is one field change of an operation, and is live until a later operation
 * supersedes it.
 */
export function recordBytes(scope: Scope, record: LocalDot): Uint8Array {
  const writer = new ByteWriter();
  const { author, epoch, sequence } = scope.toGlobalDot(record);
  writer.raw(author);
  writer.varint(epoch);
  writer.varint(sequence);
  for (const each of liveItems(scope.fold.record(record)!, scope.logs)) {
    writer.raw(each.log.name.author);
    const stamp = each.log.stamp(each.sequence);
    for (const number of [
      each.log.name.epoch,
      each.sequence,
      each.item,
      stamp.ms,
      stamp.count,
      each.field,
      each.action,
    ]) {
      writer.varint(number);
    }
    writer.varint(each.bytes.length);
    writer.raw(each.bytes);
  }
  return writer.toBytes();
}

/**
 * Whether a record has live items. A record that never changed is stored as a plain number, and
 * always has some.
 */
function isLive(record: KeptRecord | null): boolean {
  return typeof record === 'number' || (record !== null && record.live.length > 0);
}

/** Returns the records that have live items, in an order that is the same on every replica. */
export function sortedRecords(scope: Scope): readonly LocalDot[] {
  const sorted: LocalDot[] = [];
  for (const log of scope.logs.toSorted(compareLogs)) {
    // A log keeps its records in two places: the array `log.records`, which starts at the
    // compaction point `log.base`, and the map `log.early`, which has those before and after the
    // array's range.
    const early = [...log.early]
      .filter(([, record]) => isLive(record))
      .map(([sequence]) => sequence);
    const dense = log.records.flatMap((record, i) => (isLive(record) ? [log.base + i] : []));
    const older = early.filter((each) => each < log.base);
    const later = early.filter((each) => each >= log.base);
    const byNumber = (a: number, b: number): number => a - b;
    for (const sequence of [...older.toSorted(byNumber), ...dense, ...later.toSorted(byNumber)]) {
      sorted.push(makeDot(log.index, sequence));
    }
  }
  return sorted;
}

/** Encodes the whole state. Replicas with the same set of operations produce the same bytes. */
export function stateBytes(scope: Scope): Uint8Array {
  return concat(...sortedRecords(scope).map((record) => recordBytes(scope, record)));
}

/**
 * Creates and signs a checkpoint. All local writes must already be signed. Takes O(records) time,
 * so run it outside the actor's turn for a large scope.
 */
export function makeCheckpoint(scope: Scope, keys: KeyPair): Checkpoint {
  const primitives = scope.options.crypto;
  const range = buildMerkleRange(scope);
  const unsigned = {
    frontier: frontierHash(scope),
    root: range.root(),
    records: range.size,
    author: keys.publicKey,
  };
  return {
    ...unsigned,
    signature: primitives.sign(keys.secretKey, signedBytes(scope.hash, unsigned)),
  };
}

/**
 * Compares the scope with a checkpoint. `forged` means that the signature is invalid.
 * `other-frontier` means that this replica has a different set of operations, so the states cannot
 * be compared.
 */
export function compareCheckpoint(
  scope: Scope,
  checkpoint: Checkpoint,
): 'same' | 'other-state' | 'other-frontier' | 'forged' {
  if (!isSigned(scope.hash, checkpoint, scope.options.crypto)) return 'forged';
  if (!equalBytes(frontierHash(scope), checkpoint.frontier)) return 'other-frontier';
  const range = buildMerkleRange(scope);
  return range.size === checkpoint.records && equalBytes(range.root(), checkpoint.root)
    ? 'same'
    : 'other-state';
}

export function encodeCheckpoint({
  frontier: at,
  root,
  records,
  author,
  signature,
}: Checkpoint): Uint8Array {
  const writer = new ByteWriter();
  for (const each of [at, root, author, signature]) writer.raw(each);
  writer.varint(records);
  return writer.toBytes();
}

/** Returns null if the bytes are not a well-formed checkpoint. */
export function decodeCheckpoint(bytes: Uint8Array): Checkpoint | null {
  const reader = new ByteReader(bytes.slice());
  const at = reader.raw(32);
  const root = reader.raw(32);
  const author = reader.raw(AUTHOR_BYTES);
  const signature = reader.raw(64);
  const records = reader.varint();
  return reader.failed || reader.at !== reader.end
    ? null
    : { frontier: at, root, author, signature, records };
}

function buildMerkleRange(scope: Scope): MerkleRange {
  const hash = merkleHasher(scope.options.crypto);
  const range = new MerkleRange(hash);
  for (const record of sortedRecords(scope)) {
    range.append(merkleLeaf(recordBytes(scope, record), hash));
  }
  return range;
}

function merkleHasher(primitives: Crypto): MerkleHash {
  return (bytes) => primitives.hash(bytes);
}

function isSigned(scopeHash: Uint8Array, checkpoint: Checkpoint, primitives: Crypto): boolean {
  return primitives.verify(
    checkpoint.author,
    signedBytes(scopeHash, checkpoint),
    checkpoint.signature,
  );
}

function signedBytes(
  scopeHash: Uint8Array,
  { frontier: at, root, records }: Omit<Checkpoint, 'signature' | 'author'>,
): Uint8Array {
  const count = new ByteWriter();
  count.varint(records);
  return concat(DOMAIN, scopeHash, at, root, count.toBytes());
}

function frontierHash(scope: Scope): Uint8Array {
  return scope.options.crypto.hash(frontier(scope));
}
