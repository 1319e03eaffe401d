/**
 * The binary format of ledger entries, which are the leaves of a Merkle log
 * (`structures/merkle.ts`):
 *
 *   leaf = SHA-256(0x00 || header || SHA-256(body))
 *
 * The body is stored separately, so it can be erased without invalidating proofs. Each entry also
 * stores the inner nodes that it completes, so any proof needs O(log n) reads. The caller supplies
 * the hash function.
 *
 * The header has 96 bytes and is big-endian:
 *
 *   offset  size  field
 *   0       1     layout version (1)
 *   1       1     kind
 *   2       2     zero
 *   4       4     body length
 *   8       8     index in this log
 *   16      8     host time in ms
 *   24      8     commit sequence number
 *   32      4     incarnation
 *   36      4     zero
 *   40      16    entry id
 *   56      16    causation id, or zeros for none
 *   72      6     host id
 *   78      2     zero
 *   80      16    first half of SHA-256(realm)
 */
import { assert } from '../kernel/assert.ts';
import { concat, fromHex, fromUtf8, hex } from '../kernel/bytes.ts';
import type { Millis } from '../kernel/time.ts';
import type { ReadMerkleNode } from '../structures/index.ts';

export const LEDGER_HEADER_BYTES: number = 96;
export const LEDGER_HASH_BYTES: number = 32;
// Equal to the size limit of a frame of messages between hosts.
export const LEDGER_BODY_BYTES_MAX: number = 1024 * 1024;

/** The kinds of entry. The numbers are stored on disk, so never change or reuse one. */
export const LEDGER_KINDS = {
  'host.started': 1,
  'host.stopped': 2,
  'input.refused': 3,
  'activity.intent': 4,
  'activity.outcome': 5,
  decision: 6,
  cost: 7,
  effect: 8,
  halt: 9,
  config: 10,
  checkpoint: 11,
  erasure: 12,
  'clock.stepped': 13,
  membership: 14,
  'split-view': 15,
} as const;
export type LedgerKind = keyof typeof LEDGER_KINDS;

export interface LedgerHeader {
  readonly kind: LedgerKind;
  readonly bodyLength: number;
  readonly index: number;
  readonly time: Millis;
  readonly commit: number;
  readonly incarnation: number;
  /** 32 hexadecimal digits. */
  readonly id: string;
  readonly causation: string | null;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /** The first 16 bytes of SHA-256 of the realm's name. */
  readonly realmHash: Uint8Array;
}

export type Hash = (bytes: Uint8Array) => Uint8Array;

/**
 * Encodes a header. Throws `InvariantError` if a number does not fit its field, because it would
 * otherwise wrap silently in a permanent record.
 */
export function encodeLedgerHeader(header: LedgerHeader): Uint8Array {
  const bytes = new Uint8Array(LEDGER_HEADER_BYTES);
  const view = new DataView(bytes.buffer);
  writeIncarnationFields(bytes, view, header);
  const ids = new Uint8Array(32);
  ids.set(idBytes(header.id, 16));
  if (header.causation !== null) ids.set(idBytes(header.causation, 16), 16);
  writeEntryFields(
    bytes,
    view,
    { ...header, kind: LEDGER_KINDS[header.kind], ids },
    header.bodyLength,
  );
  return bytes;
}

/** The header fields that are the same for all entries of one host incarnation. */
export type LedgerIncarnationFields = Pick<LedgerHeader, 'incarnation' | 'host' | 'realmHash'>;

/** The header fields that differ between entries. */
export interface LedgerEntryFields {
  /** As in `LEDGER_KINDS`. */
  readonly kind: number;
  readonly time: Millis;
  readonly commit: number;
  readonly index: number;
  /** Id and causation, 16 bytes each; zeros for no causation. */
  readonly ids: Uint8Array;
}

function writeIncarnationFields(
  bytes: Uint8Array,
  view: DataView,
  { incarnation, host, realmHash }: LedgerIncarnationFields,
): void {
  assertFieldFits('incarnation', incarnation, 0xffff_ffff);
  assert(realmHash.length >= 16, `a realm hash of ${realmHash.length} bytes is shorter than 16`);
  view.setUint8(0, 1);
  view.setUint32(32, incarnation);
  bytes.set(idBytes(host, 6), 72);
  bytes.set(realmHash.subarray(0, 16), 80);
}

function writeEntryFields(
  bytes: Uint8Array,
  view: DataView,
  fields: LedgerEntryFields,
  bodyLength: number,
): void {
  assertFieldFits('body length', bodyLength, LEDGER_BODY_BYTES_MAX);
  assertFieldFits('index', fields.index, Number.MAX_SAFE_INTEGER);
  assertFieldFits('time', fields.time, Number.MAX_SAFE_INTEGER);
  assertFieldFits('commit sequence', fields.commit, Number.MAX_SAFE_INTEGER);
  view.setUint8(1, fields.kind);
  view.setUint32(4, bodyLength);
  setUint64(view, 8, fields.index);
  setUint64(view, 16, fields.time);
  setUint64(view, 24, fields.commit);
  bytes.set(fields.ids, 40);
}

/**
 * Encodes many headers of one incarnation without allocating. Each `write` overwrites the buffer
 * that the previous one returned.
 */
export class LedgerWriter {
  readonly #header = new Uint8Array(LEDGER_HEADER_BYTES);
  readonly #view: DataView = new DataView(this.#header.buffer);

  constructor(incarnationFields: LedgerIncarnationFields) {
    writeIncarnationFields(this.#header, this.#view, incarnationFields);
  }

  write(fields: LedgerEntryFields, bodyLength: number): Uint8Array {
    writeEntryFields(this.#header, this.#view, fields, bodyLength);
    return this.#header;
  }
}

const KIND_NAMES: ReadonlyMap<number, LedgerKind> = new Map(
  Object.entries(LEDGER_KINDS).map(([name, number]) => [number, name as LedgerKind]),
);
const NO_ID = '0'.repeat(32);

/** Reads a header's kind number (see `LEDGER_KINDS`) without decoding the rest. */
export function readLedgerKind(header: Uint8Array, at = 0): number {
  return header[at + 1] ?? 0;
}

/** Returns null if the bytes are not a valid header. */
export function decodeLedgerHeader(bytes: Uint8Array): LedgerHeader | null {
  const kind = KIND_NAMES.get(readLedgerKind(bytes));
  if (bytes.length !== LEDGER_HEADER_BYTES || bytes[0] !== 1 || kind === undefined) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const causation = hex(bytes.subarray(56, 72));
  return {
    kind,
    bodyLength: view.getUint32(4),
    index: Number(view.getBigUint64(8)),
    time: Number(view.getBigUint64(16)),
    commit: Number(view.getBigUint64(24)),
    incarnation: view.getUint32(32),
    id: hex(bytes.subarray(40, 56)),
    causation: causation === NO_ID ? null : causation,
    host: hex(bytes.subarray(72, 78)),
    realmHash: bytes.slice(80, 96),
  };
}

/** Writes a 64-bit integer without allocating a bigint. */
function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, Math.floor(value / 0x1_0000_0000));
  view.setUint32(at + 4, value % 0x1_0000_0000);
}

function assertFieldFits(name: string, value: number, max: number): void {
  // Hot path: return before the message is built.
  if (Number.isInteger(value) && value >= 0 && value <= max) return;
  assert(false, `a ledger header cannot hold the ${name} ${value}: 0..${max}`);
}

function idBytes(text: string, length: number): Uint8Array {
  const bytes = fromHex(text);
  assert(
    bytes !== null && bytes.length === length,
    `"${text}" is not ${length * 2} hexadecimal digits`,
  );
  return bytes;
}

const LEAF_PREFIX = new Uint8Array([0x00]);
export const LEDGER_LEAF_BYTES: number = 1 + LEDGER_HEADER_BYTES + LEDGER_HASH_BYTES;
const scratch = new Uint8Array(LEDGER_LEAF_BYTES); // its first byte stays 0, the leaf prefix

export function ledgerLeaf(header: Uint8Array, body: Uint8Array, hash: Hash): Uint8Array {
  return ledgerLeafFromHash(header, hash(body), hash);
}

/**
 * Builds the inputs of the leaf hashes for a batch, `LEDGER_LEAF_BYTES` each, from concatenated
 * headers and body hashes.
 */
export function ledgerLeafInputs(headers: Uint8Array, bodyHashes: Uint8Array): Uint8Array {
  const count = headers.length / LEDGER_HEADER_BYTES;
  // zero-filled, so each row already starts with the leaf prefix.
  const inputs = new Uint8Array(count * LEDGER_LEAF_BYTES);
  for (let i = 0; i < count; i++) {
    const at = i * LEDGER_LEAF_BYTES + 1;
    inputs.set(headers.subarray(i * LEDGER_HEADER_BYTES, (i + 1) * LEDGER_HEADER_BYTES), at);
    inputs.set(
      bodyHashes.subarray(i * LEDGER_HASH_BYTES, (i + 1) * LEDGER_HASH_BYTES),
      at + LEDGER_HEADER_BYTES,
    );
  }
  return inputs;
}

/** Computes a leaf from the body's hash, which is kept when the body is erased. */
export function ledgerLeafFromHash(
  header: Uint8Array,
  bodyHash: Uint8Array,
  hash: Hash,
): Uint8Array {
  if (header.length !== LEDGER_HEADER_BYTES || bodyHash.length !== LEDGER_HASH_BYTES) {
    return hash(concat(LEAF_PREFIX, header, bodyHash));
  } // a damaged entry; its hash only has to mismatch
  scratch.set(header, 1);
  scratch.set(bodyHash, 1 + LEDGER_HEADER_BYTES);
  return hash(scratch);
}

/**
 * Parses the body of an `erasure` entry, `{"erased":[3,4],...}`, and returns the listed indexes.
 * They name the entries whose bodies were erased in the same transaction. `own` is the index of the
 * erasure entry itself, and only lower indexes are returned.
 */
export function erasedIndexes(body: Uint8Array, own: number): readonly number[] {
  let value: unknown;
  try {
    value = JSON.parse(fromUtf8(body));
  } catch {
    return [];
  }
  const erased: unknown =
    typeof value === 'object' && value !== null && 'erased' in value ? value.erased : [];
  if (!Array.isArray(erased)) return [];
  return erased.filter(
    (index): index is number => Number.isSafeInteger(index) && index >= 0 && index < own,
  );
}

/**
 * What a Merkle proof needs from one entry. `nodes` holds the roots of the complete subtrees that
 * end at this entry, from level 1 up, 32 bytes each.
 *
 * A complete subtree of pruned entries can be *collapsed* into its last entry. `leaf` is then the
 * subtree's root, and `nodes` has only the nodes above it. The number of missing nodes gives the
 * subtree's level.
 */
export interface LedgerProofData {
  readonly leaf: Uint8Array;
  readonly nodes: Uint8Array;
}

/**
 * The level of the hash in an entry's `leaf`: 0, or above for a collapsed subtree of 2^level
 * entries that ends at `index`.
 */
export function collapsedLevel(index: number, nodes: Uint8Array): number {
  let completed = 0;
  for (let rest = index; rest % 2 === 1; rest = (rest - 1) / 2) completed += 1;
  return Math.max(0, completed - Math.floor(nodes.length / LEDGER_HASH_BYTES));
}

/**
 * Returns a function that reads the Merkle node at a level and index. Each node is stored with the
 * last entry of its subtree. The function throws `InvariantError` if that entry lacks the node.
 */
export function ledgerNodes(readProofData: (index: number) => LedgerProofData): ReadMerkleNode {
  return (level, index) => {
    let width = 1;
    for (let i = 0; i < level; i++) width *= 2;
    const last = (index + 1) * width - 1;
    const { leaf, nodes } = readProofData(last);
    const above = level - collapsedLevel(last, nodes);
    const node =
      above > 0 ? nodes.subarray((above - 1) * LEDGER_HASH_BYTES, above * LEDGER_HASH_BYTES) : leaf;
    assert(
      above >= 0 && node.length === LEDGER_HASH_BYTES,
      `entry ${last} does not hold its node of level ${level}`,
    );
    return node;
  };
}
