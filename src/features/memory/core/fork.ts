/**
 * Creates and verifies proofs of a fork (equivocation): an author signed two different operations at the same position of its
 * log.
 *
 * A proof is self-contained, so replicas can forward it and need not trust its sender. It has the hash chain value before the
 * fork, and two branches of headers and payload hashes, each ending in a head that the author signed. It contains no payloads, so
 * it reveals no encrypted or erased data.
 */
import { equalBytes } from '../../../core/kernel/index.ts';
import type { Crypto } from '../../../core/protocol/index.ts';
import { ByteReader, ByteWriter } from './lanes.ts';
import { firstOf, headStatement, type Log, type Segment, segmentOffsets, SIGNATURE_BYTES, step } from './log.ts';
import { AUTHOR_BYTES, EPOCH_MAX, type LogName, OperationReader, SEQUENCE_MAX } from './operation.ts';

export const FORK_BYTES_MAX = 4_194_304; // per proof; a branch between two signatures is far shorter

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

/** Builds a proof that a segment and the log differ from `at` on. Returns null if the log's author did not sign the segment. */
export function proveFork(log: Log, theirs: Segment, at: number, primitives: Crypto): Uint8Array | null {
  const ours = log.segment(at, 0);
  const before = log.chainBefore(at);
  const other = branchOf(theirs, log.stamp(theirs.from - 1), at, primitives);
  if (ours === null || other === null || !holds(log.first, log.name, before, at, other, primitives)) return null;
  const own = branchOf(ours, log.stamp(at - 1), at, primitives)!;
  const to = new ByteWriter();
  to.raw(log.name.author);
  to.whole(log.name.epoch);
  to.whole(at);
  to.raw(before);
  writeBranch(to, own);
  writeBranch(to, other);
  return to.taken();
}

/** Reads what a proof claims without verifying it, so that the caller can skip the signature checks for a known fork. */
export function claimedFork(proof: Uint8Array): Fork {
  const from = new ByteReader(proof);
  return { name: { author: from.raw(AUTHOR_BYTES).slice(), epoch: from.whole() }, at: from.whole() };
}

/** Verifies a proof for the scope with this hash. Returns null if it is invalid. Never throws. */
export function checkFork(proof: Uint8Array, scope: Uint8Array, primitives: Crypto): Fork | null {
  if (proof.length > FORK_BYTES_MAX) return null;
  const from = new ByteReader(proof);
  const author = from.raw(AUTHOR_BYTES).slice();
  const epoch = from.whole();
  const at = from.whole();
  const before = from.raw(32);
  if (from.bad || epoch > EPOCH_MAX || at > SEQUENCE_MAX) return null;
  const branches = [readBranch(from), readBranch(from)] as const;
  if (from.bad || from.at !== from.end || branches[0] === null || branches[1] === null) return null;
  const [a, b] = branches;
  if (equalBytes(a.headers[0]!, b.headers[0]!) && equalBytes(a.hashes[0]!, b.hashes[0]!)) return null;
  const name = { author, epoch };
  const first = firstOf(name, scope, primitives);
  return holds(first, name, before, at, a, primitives) && holds(first, name, before, at, b, primitives) ? { name, at } : null;
}

/**
 * Identifies each branch of a verified proof by the first four bytes of the chain after its first operation, as `Log.lowAt` does.
 */
export function branchesOf(proof: Uint8Array, primitives: Crypto): readonly number[] {
  const from = new ByteReader(proof, AUTHOR_BYTES);
  from.whole(); // epoch
  from.whole(); // sequence
  const before = from.raw(32);
  return [readBranch(from)!, readBranch(from)!].map(({ headers: [header], hashes: [hash] }) => {
    const chain = step(before, header!, 0, header!.length, hash!, primitives);
    return new DataView(chain.buffer, chain.byteOffset).getInt32(0);
  });
}

/** Whether the author signed the end of this branch. */
function holds(first: Uint8Array, name: LogName, before: Uint8Array, at: number, branch: Branch, primitives: Crypto): boolean {
  let chain = before;
  for (const [i, header] of branch.headers.entries()) {
    chain = step(chain, header, 0, header.length, branch.hashes[i]!, primitives);
  }
  const head = headStatement(first, at + branch.headers.length, chain, branch.ms, branch.count);
  return primitives.verify(name.author, head, branch.signature);
}

/**
 * Extracts a segment's headers and payload hashes from `at` on, or returns null if it is malformed. `stamp` is the timestamp
 * before the segment.
 */
function branchOf(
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
    operation.header(new ByteReader(segment.bytes, offsets[i]), ms, count, Infinity);
    ({ ms, count } = operation);
    if (segment.from + i < at) continue;
    headers.push(segment.bytes.slice(offsets[i], operation.payload));
    const payload = segment.bytes.slice(operation.payload, offsets[i + 1]);
    hashes.push(stripped.has(segment.from + i) ? payload : primitives.hash(payload));
  }
  return { headers, hashes, ms, count, signature: segment.signature };
}

function writeBranch(to: ByteWriter, { headers, hashes, ms, count, signature }: Branch): void {
  to.whole(headers.length);
  for (const [i, header] of headers.entries()) {
    to.whole(header.length);
    to.raw(header);
    to.raw(hashes[i]!);
  }
  to.whole(ms);
  to.whole(count);
  to.raw(signature);
}

function readBranch(from: ByteReader): Branch | null {
  const length = from.whole();
  if (length === 0 || length * 33 > from.end - from.at) return null;
  const headers: Uint8Array[] = [];
  const hashes: Uint8Array[] = [];
  for (let i = 0; i < length && !from.bad; i++) {
    headers.push(from.raw(from.whole()));
    hashes.push(from.raw(32));
  }
  const ms = from.whole();
  const count = from.whole();
  const signature = from.raw(SIGNATURE_BYTES);
  return from.bad || count > 65_535 ? null : { headers, hashes, ms, count, signature };
}
