/**
 * Checkpoints of a memory scope: a signed Merkle root over its sorted records, taken at a frontier (the length of every log). A
 * replica at the same frontier can use one to verify that it derived the same state. The 64-bit digests used in a sync can detect
 * a difference, but only a checkpoint rules one out cryptographically.
 */
import { concat, equalBytes, utf8 } from '../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../core/protocol/index.ts';
import { type MerkleHash, merkleLeaf, MerkleRange } from '../../../core/structures/index.ts';
import { dotOf, type KeptRecord, type LocalDot } from './live-record.ts';
import { ByteReader, ByteWriter } from './lanes.ts';
import { AUTHOR_BYTES } from './operation.ts';
import { frontier } from './reconcile.ts';
import type { Scope } from './scope.ts';
import { compareLogs, liveItems } from './view.ts';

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
 * Encodes a record identically on every replica: its id, then the position, timestamp and value of each live (not superseded)
 * item.
 */
export function recordBytes(scope: Scope, record: LocalDot): Uint8Array {
  const to = new ByteWriter();
  const { author, epoch, sequence } = scope.dotOf(record);
  to.raw(author);
  to.whole(epoch);
  to.whole(sequence);
  for (const each of liveItems(scope.fold.record(record)!, scope.logs)) {
    to.raw(each.log.name.author);
    const stamp = each.log.stamp(each.sequence);
    for (const number of [each.log.name.epoch, each.sequence, each.item, stamp.ms, stamp.count, each.field, each.action]) {
      to.whole(number);
    }
    to.whole(each.bytes.length);
    to.raw(each.bytes);
  }
  return to.taken();
}

function isLive(record: KeptRecord | null): boolean {
  return typeof record === 'number' || (record !== null && record.live.length > 0);
}

/** Returns the records that have live items, in an order that is the same on every replica. */
export function sortedRecords(scope: Scope): readonly LocalDot[] {
  const sorted: LocalDot[] = [];
  for (const log of scope.logs.toSorted(compareLogs)) {
    const early = [...log.early].filter(([, record]) => isLive(record)).map(([sequence]) => sequence);
    const dense = log.records.flatMap((record, i) => (isLive(record) ? [log.base + i] : []));
    const [older, later] = [early.filter((each) => each < log.base), early.filter((each) => each >= log.base)];
    const byNumber = (a: number, b: number): number => a - b;
    for (const sequence of [...older.toSorted(byNumber), ...dense, ...later.toSorted(byNumber)]) {
      sorted.push(dotOf(log.index, sequence));
    }
  }
  return sorted;
}

/** Encodes the whole state. Replicas with the same set of operations produce the same bytes. */
export function stateBytes(scope: Scope): Uint8Array {
  return concat(...sortedRecords(scope).map((record) => recordBytes(scope, record)));
}

/**
 * Creates and signs a checkpoint. All local writes must already be signed. Takes O(records) time, so run it outside the actor's
 * turn for a large scope.
 */
export function makeCheckpoint(scope: Scope, keys: KeyPair): Checkpoint {
  const primitives = scope.options.crypto;
  const range = rangeOf(scope);
  const unsigned = { frontier: frontierHash(scope), root: range.root(), records: range.size, author: keys.publicKey };
  return { ...unsigned, signature: primitives.sign(keys.secretKey, statement(scope.hash, unsigned)) };
}

/**
 * Compares the scope with a checkpoint. `forged` means that the signature is invalid. `other-frontier` means that this replica
 * has a different set of operations, so the states cannot be compared.
 */
export function compareCheckpoint(scope: Scope, checkpoint: Checkpoint): 'same' | 'other-state' | 'other-frontier' | 'forged' {
  if (!isSigned(scope.hash, checkpoint, scope.options.crypto)) return 'forged';
  if (!equalBytes(frontierHash(scope), checkpoint.frontier)) return 'other-frontier';
  const range = rangeOf(scope);
  return range.size === checkpoint.records && equalBytes(range.root(), checkpoint.root) ? 'same' : 'other-state';
}

export function encodeCheckpoint({ frontier: at, root, records, author, signature }: Checkpoint): Uint8Array {
  const to = new ByteWriter();
  for (const each of [at, root, author, signature]) to.raw(each);
  to.whole(records);
  return to.taken();
}

/** Returns null if the bytes are not a well-formed checkpoint. */
export function decodeCheckpoint(bytes: Uint8Array): Checkpoint | null {
  const from = new ByteReader(bytes.slice());
  const [at, root, author, signature] = [from.raw(32), from.raw(32), from.raw(AUTHOR_BYTES), from.raw(64)];
  const records = from.whole();
  return from.bad || from.at !== from.end ? null : { frontier: at, root, author, signature, records };
}

function rangeOf(scope: Scope): MerkleRange {
  const hash = hashOf(scope.options.crypto);
  const range = new MerkleRange(hash);
  for (const record of sortedRecords(scope)) range.append(merkleLeaf(recordBytes(scope, record), hash));
  return range;
}

function hashOf(primitives: Crypto): MerkleHash {
  return (bytes) => primitives.hash(bytes);
}

function isSigned(scopeHash: Uint8Array, checkpoint: Checkpoint, primitives: Crypto): boolean {
  return primitives.verify(checkpoint.author, statement(scopeHash, checkpoint), checkpoint.signature);
}

function statement(scopeHash: Uint8Array, { frontier: at, root, records }: Omit<Checkpoint, 'signature' | 'author'>): Uint8Array {
  const count = new ByteWriter();
  count.whole(records);
  return concat(DOMAIN, scopeHash, at, root, count.taken());
}

function frontierHash(scope: Scope): Uint8Array {
  return scope.options.crypto.hash(frontier(scope));
}
