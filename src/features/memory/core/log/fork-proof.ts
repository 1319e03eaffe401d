/**
 * Creates and verifies proofs of a fork (equivocation): an author signed two different operations
 * at the same position of its log.
 *
 * A log is a hash chain over each operation's header and payload hash. Its author signs heads: a
 * length, with the chain value and the hybrid timestamp (`ms`, `count`) at that length. A `Segment`
 * is a range of a log that ends in such a signature.
 *
 * A proof is self-contained, so replicas can forward it and need not trust its sender. It has the
 * chain value before the fork, and two branches of headers and payload hashes, each ending in a
 * signed head. It contains no payloads, so it reveals no encrypted or erased data.
 */
import { equalBytes } from '../../../../core/kernel/index.ts';
import type { Crypto } from '../../../../core/protocol/index.ts';
import { ByteReader, ByteWriter } from './byte-codec.ts';
import {
  initialChain,
  headStatement,
  type Log,
  type Segment,
  segmentOffsets,
  SIGNATURE_BYTES,
  extendChain,
} from './log.ts';
import {
  AUTHOR_BYTES,
  EPOCH_MAX,
  type LogName,
  OperationReader,
  SEQUENCE_MAX,
} from './operation.ts';

// Per proof; a branch between two signatures is far shorter.
export const FORK_BYTES_MAX = 4_194_304;

export interface Fork {
  readonly name: LogName;
  /** The first sequence number that has two versions. */
  readonly at: number;
}

interface Branch {
  readonly headers: readonly Uint8Array[];
  readonly hashes: readonly Uint8Array[];
  readonly ms: number;
  readonly count: number;
  readonly signature: Uint8Array;
}

/**
 * Builds a proof that a peer's segment and the local log differ from sequence number `at` on.
 * Returns null if the log's author did not sign the segment.
 */
export function proveFork(
  log: Log,
  theirs: Segment,
  at: number,
  primitives: Crypto,
): Uint8Array | null {
  const ours = log.segment(at, 0);
  const before = log.chainBefore(at);
  const other = segmentToBranch(theirs, log.stamp(theirs.from - 1), at, primitives);
  if (
    ours === null ||
    other === null ||
    !isBranchSigned(log.first, log.name, before, at, other, primitives)
  ) {
    return null;
  }
  const own = segmentToBranch(ours, log.stamp(at - 1), at, primitives)!;
  const writer = new ByteWriter();
  writer.raw(log.name.author);
  writer.varint(log.name.epoch);
  writer.varint(at);
  writer.raw(before);
  writeBranch(writer, own);
  writeBranch(writer, other);
  return writer.toBytes();
}

/**
 * Reads what a proof claims without verifying it, so that the caller can skip the signature checks
 * for a known fork.
 */
export function claimedFork(proof: Uint8Array): Fork {
  const reader = new ByteReader(proof);
  return {
    name: { author: reader.raw(AUTHOR_BYTES).slice(), epoch: reader.varint() },
    at: reader.varint(),
  };
}

/** Verifies a proof for the scope with this hash. Returns null if it is invalid. Never throws. */
export function checkFork(proof: Uint8Array, scope: Uint8Array, primitives: Crypto): Fork | null {
  if (proof.length > FORK_BYTES_MAX) return null;
  const reader = new ByteReader(proof);
  const author = reader.raw(AUTHOR_BYTES).slice();
  const epoch = reader.varint();
  const at = reader.varint();
  const before = reader.raw(32);
  if (reader.failed || epoch > EPOCH_MAX || at > SEQUENCE_MAX) return null;
  const branches = [readBranch(reader), readBranch(reader)] as const;
  if (reader.failed || reader.at !== reader.end || branches[0] === null || branches[1] === null) {
    return null;
  }
  const [a, b] = branches;
  if (equalBytes(a.headers[0]!, b.headers[0]!) && equalBytes(a.hashes[0]!, b.hashes[0]!)) {
    return null;
  }
  const name = { author, epoch };
  const first = initialChain(name, scope, primitives);
  return isBranchSigned(first, name, before, at, a, primitives) &&
    isBranchSigned(first, name, before, at, b, primitives)
    ? { name, at }
    : null;
}

/**
 * Returns an id for each branch of a verified proof: the first four bytes of the chain value after
 * the branch's first operation. `Log.lowAt` gives the same number for the branch that a replica
 * holds.
 */
export function branchIds(proof: Uint8Array, primitives: Crypto): readonly number[] {
  const reader = new ByteReader(proof, AUTHOR_BYTES);
  reader.varint(); // epoch
  reader.varint(); // sequence
  const before = reader.raw(32);
  return [readBranch(reader)!, readBranch(reader)!].map(({ headers: [header], hashes: [hash] }) => {
    const chain = extendChain(before, header!, 0, header!.length, hash!, primitives);
    return new DataView(chain.buffer, chain.byteOffset).getInt32(0);
  });
}

/**
 * Whether the author signed the end of this branch. `first` is the log's initial chain value, and
 * `before` is the chain value before the fork.
 */
function isBranchSigned(
  first: Uint8Array,
  name: LogName,
  before: Uint8Array,
  at: number,
  branch: Branch,
  primitives: Crypto,
): boolean {
  let chain = before;
  for (const [i, header] of branch.headers.entries()) {
    chain = extendChain(chain, header, 0, header.length, branch.hashes[i]!, primitives);
  }
  const head = headStatement(first, at + branch.headers.length, chain, branch.ms, branch.count);
  return primitives.verify(name.author, head, branch.signature);
}

/**
 * Extracts a segment's headers and payload hashes from `at` on, or returns null if it is malformed.
 * `stamp` is the timestamp before the segment.
 */
function segmentToBranch(
  segment: Segment,
  stamp: { readonly ms: number; readonly count: number },
  at: number,
  primitives: Crypto,
): Branch | null {
  const offsets = segmentOffsets(segment, stamp, segment.count);
  if (offsets === null || offsets.at(-1) !== segment.bytes.length) return null;
  const headers: Uint8Array[] = [];
  const hashes: Uint8Array[] = [];
  const operation = new OperationReader();
  const stripped = new Set(segment.stripped);
  let { ms, count } = stamp;
  for (let i = 0; i < segment.count; i++) {
    operation.readHeader(new ByteReader(segment.bytes, offsets[i]), ms, count, Infinity);
    ({ ms, count } = operation);
    if (segment.from + i < at) continue;
    headers.push(segment.bytes.slice(offsets[i], operation.payload));
    const payload = segment.bytes.slice(operation.payload, offsets[i + 1]);
    hashes.push(stripped.has(segment.from + i) ? payload : primitives.hash(payload));
  }
  return { headers, hashes, ms, count, signature: segment.signature };
}

function writeBranch(writer: ByteWriter, { headers, hashes, ms, count, signature }: Branch): void {
  writer.varint(headers.length);
  for (const [i, header] of headers.entries()) {
    writer.varint(header.length);
    writer.raw(header);
    writer.raw(hashes[i]!);
  }
  writer.varint(ms);
  writer.varint(count);
  writer.raw(signature);
}

function readBranch(reader: ByteReader): Branch | null {
  const length = reader.varint();
  // Each operation takes at least a length byte and a 32-byte hash, so a false count cannot force a
  // long loop.
  if (length === 0 || length * 33 > reader.end - reader.at) return null;
  const headers: Uint8Array[] = [];
  const hashes: Uint8Array[] = [];
  for (let i = 0; i < length && !reader.failed; i++) {
    headers.push(reader.raw(reader.varint()));
    hashes.push(reader.raw(32));
  }
  const ms = reader.varint();
  const count = reader.varint();
  const signature = reader.raw(SIGNATURE_BYTES);
  return reader.failed || count > 65_535 ? null : { headers, hashes, ms, count, signature };
}
