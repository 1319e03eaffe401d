/**
 * Verifies a simulated host's ledger at the end of a simulation. It recomputes the whole Merkle
 * log, and compares it with two checkpoints: one signed when the faults stopped, and one at the
 * end. It also checks the proofs between them, and that every activity seen to start has a ledger
 * entry. It trusts nothing that the store computed, and always uses real SHA-256.
 */
import { concat, equalBytes, fromUtf8, sha256, utf8 } from '../../../core/kernel/index.ts';
import type { LedgerEntry } from '../../../core/ports/index.ts';
import {
  type Checkpoint,
  checkpointText,
  type Crypto,
  decodeLedgerHeader,
  type KeyPair,
  ledgerLeafFromHash,
  ledgerNodes,
  openNote,
  signNote,
} from '../../../core/protocol/index.ts';
import {
  checkConsistency,
  checkInclusion,
  consistencyPath,
  inclusionPath,
  MerkleRange,
} from '../../../core/structures/index.ts';

export class LedgerWatch {
  readonly #crypto: Crypto;
  readonly #host: string;
  readonly #realmHash: Uint8Array;
  readonly #origin: string;
  readonly #keys: KeyPair;
  /** Signed checkpoints, oldest first. */
  readonly #signedCheckpoints: string[] = [];
  /** The key and fencing token of every activity seen to start. */
  readonly #began = new Set<string>();

  constructor(crypto: Crypto, realm: string, host: string) {
    this.#crypto = crypto;
    this.#host = host;
    this.#realmHash = sha256(utf8(realm)).subarray(0, 16);
    this.#origin = `skein/${realm}/${host}`;
    this.#keys = crypto.keyPair(crypto.hash(utf8(`simulated ledger of ${host}`)));
  }

  /** Records that an activity started, so that the ledger must have an entry for it. */
  began(key: string, fence: number): void {
    this.#began.add(`${key} ${fence}`);
  }

  /** Signs a checkpoint of the ledger's current state, as the host would. */
  sign(entries: readonly LedgerEntry[]): void {
    const range = new MerkleRange(sha256);
    for (const { leaf } of entries) range.append(leaf);
    const { publicKey, secretKey } = this.#keys;
    const signer = {
      name: this.#origin,
      publicKey,
      sign: (bytes: Uint8Array) => this.#crypto.sign(secretKey, bytes),
    };
    const text = checkpointText({ origin: this.#origin, size: range.size, root: range.root() });
    this.#signedCheckpoints.push(signNote(text, signer, sha256));
  }

  /** Returns the first problem with the ledger, or null. */
  verify(entries: readonly LedgerEntry[]): string | null {
    const signed: Checkpoint[] = [];
    for (const note of this.#signedCheckpoints) {
      const keys = [{ name: this.#origin, publicKey: this.#keys.publicKey }];
      const opened = openNote(
        note,
        keys,
        (key, bytes, tag) => this.#crypto.verify(key, bytes, tag),
        sha256,
      );
      if (!opened.ok) return opened.detail;
      signed.push(opened.checkpoint);
    }
    return this.#checkEntries(entries, signed) ?? checkProofs(entries, signed);
  }

  /**
   * Rebuilds the Merkle tree entry by entry, comparing its root with each checkpoint when it
   * reaches that size. Also checks that every started activity has an `activity.intent` entry.
   */
  #checkEntries(entries: readonly LedgerEntry[], signed: readonly Checkpoint[]): string | null {
    const unrecordedActivities = new Set(this.#began);
    const range = new MerkleRange(sha256);
    const uncheckedCheckpoints = [...signed];
    for (let index = 0; ; index++) {
      for (; uncheckedCheckpoints[0]?.size === index; uncheckedCheckpoints.shift()) {
        if (!equalBytes(uncheckedCheckpoints[0].root, range.root())) {
          return `entry ${index}: the log before it is not the one that was signed`;
        }
      }
      const entry = entries[index];
      if (entry === undefined) break;
      const defect = this.#findEntryDefect(entry, index) ?? checkNodes(entry, range);
      if (defect !== null) return `entry ${index}: ${defect}`;
      if (entry.body === null || decodeLedgerHeader(entry.header)?.kind !== 'activity.intent') {
        continue;
      }
      const { key, fence } = JSON.parse(fromUtf8(entry.body)) as { key: string; fence: number };
      unrecordedActivities.delete(`${key} ${fence}`);
    }
    if (uncheckedCheckpoints.length > 0) {
      return `it ends after ${entries.length} entries, ${uncheckedCheckpoints[0]!.size} were signed`;
    }
    const [first] = unrecordedActivities;
    return first === undefined ? null : `${first} started without a ledger entry`;
  }

  #findEntryDefect({ header, bodyHash, body, leaf }: LedgerEntry, index: number): string | null {
    const read = decodeLedgerHeader(header);
    if (read === null) return 'its header cannot be read';
    if (read.index !== index) return `it was written as entry ${read.index}`;
    if (read.host !== this.#host || !equalBytes(read.realmHash, this.#realmHash)) {
      return 'it belongs to another host';
    }
    if (body !== null && (body.length !== read.bodyLength || !equalBytes(sha256(body), bodyHash))) {
      return 'its body is not the one that was written';
    }
    return equalBytes(ledgerLeafFromHash(header, bodyHash, sha256), leaf)
      ? null
      : 'its header, body and leaf do not match';
  }
}

/**
 * Appends the entry's leaf to the tree, and checks that the inner nodes stored with the entry are
 * those that this creates.
 */
function checkNodes({ leaf, nodes }: LedgerEntry, range: MerkleRange): string | null {
  return equalBytes(concat(...range.append(leaf)), nodes)
    ? null
    : 'its inner nodes are not those of its leaves';
}

/**
 * Checks the proofs an auditor would ask for: that each checkpoint extends the previous one, and
 * that the last includes an entry.
 */
function checkProofs(
  entries: readonly LedgerEntry[],
  signed: readonly Checkpoint[],
): string | null {
  const read = ledgerNodes((index) => entries[index]!);
  for (const [n, { size, root }] of signed.entries()) {
    const before = signed[n - 1];
    if (before === undefined || before.size === 0) continue;
    const path = consistencyPath(before.size, size, read, sha256);
    const continued = checkConsistency(
      { before: before.size, rootBefore: before.root, size, root, path },
      sha256,
    );
    if (!continued.ok) {
      return `the log of ${size} entries does not extend that of ${before.size}: ${continued.reason}`;
    }
  }
  const last = signed.at(-1);
  if (last === undefined || last.size === 0) return null;
  const index = Math.floor(last.size / 2);
  const path = inclusionPath(index, last.size, read, sha256);
  const included = checkInclusion(
    { index, size: last.size, leaf: entries[index]!.leaf, root: last.root, path },
    sha256,
  );
  return included.ok ? null : `entry ${index} cannot be proven: ${included.reason}`;
}
