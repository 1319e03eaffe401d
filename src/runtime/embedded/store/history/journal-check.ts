/**
 * Verifies that a fleet's journal and records were not tampered with. For each commit, the ledger
 * has an entry with a digest of its journal rows. This check compares the rows with those digests,
 * and the current records with the last writes in the rows.
 *
 * A row consists of parts: its single inputs and writes. Each part has a salted hash, its `leaf`,
 * and the digest covers the leaves. So one part can be erased, leaving only its leaf, without
 * changing the digest.
 *
 * The caller drives a `JournalCheck` in this order:
 *
 * 1. Call `entry` for each ledger entry. Whenever it returns true, call `row` for the next journal
 *    rows as long as `isDue` accepts them.
 * 2. Call `endLedger`, and then `row` for the remaining rows.
 * 3. Call `record` for each current record, and then `finish`.
 *
 * Memory use grows with the number of records, not with the length of the history.
 */
import { parseJsonObject } from '../../../../core/kernel/parse-json.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import type { BlobRef, StoredWrite } from '../../../../core/ports/index.ts';
import { decodeLedgerHeader } from '../../../../core/protocol/ledger.ts';
import { BLOB_FIELD, referencedBlob } from '../../../../core/protocol/stored-payload.ts';
import type { StoreCipher } from '../../crypto/store-cipher.ts';
import { asBuffer } from './history-blocks.ts';
import {
  digestOfLeaves,
  type ErasedParts,
  hashPart,
  type Part,
  journalParts,
  writeText,
} from './journal-parts.ts';
import { comparePositions, type JournalRow, type Position } from './journal-rows.ts';
import { parsePruneRecord } from '../pruning/prune-record.ts';
import type { StoredEntry } from '../ledger/segment.ts';

const FINDINGS_MAX = 100;

/** How much of a fleet's stored data its ledger covers. */
export interface JournalVerdict {
  /** The journaled commits that match their digests. */
  readonly commits: number;
  /** The records that match the journal. */
  readonly records: number;
  /** The records last written in pruned history, or by a commit that has no digest. */
  readonly uncoveredRecords: number;
  /** The inputs and writes that were erased with a user's data, as recorded in the ledger. */
  readonly erasedParts: number;
  /** History from before this time was pruned; 0 if none was. */
  readonly prunedBefore: number;
}

/** What the ledger says about one commit, with the index and time of that ledger entry. */
interface Digests extends Position {
  readonly index: number;
  readonly time: number;
  /** The digest of the commit's permanent row (class 0). */
  readonly journal: string;
  /**
   * The digest of its second row, if any, which has the inputs that are kept only up to a size
   * limit.
   */
  readonly window?: string;
  /** Set once the permanent row has been found in the journal. */
  hasRow?: true;
}

export class JournalCheck {
  /**
   * The blobs that the journal refers to, by hash, each with the ledger index of a commit that
   * refers to it.
   */
  readonly blobs: Map<string, BlobRef & { readonly index: number }> = new Map();
  readonly findings: {
    readonly index: number;
    readonly problem: 'record' | 'blob';
    readonly detail: string;
  }[] = [];
  /**
   * For a check that starts in mid-history: the records that its commits wrote or deleted. Pass
   * only those to `record`.
   */
  readonly written: Map<string, Pick<StoredWrite, 'actor' | 'table' | 'key'>> = new Map();
  readonly #isContinued: boolean;
  readonly #cipher: StoreCipher | null | undefined;
  readonly #counts = {
    commits: 0,
    records: 0,
    uncoveredRecords: 0,
    erasedParts: 0,
    prunedBefore: 0,
  };
  /**
   * The last write of each record since the most recent gap in the history. `at` is the write's
   * position in its commit, and `index` is the ledger index of the commit's digest.
   */
  readonly #lastWrites = new Map<
    string,
    { readonly salt: string; readonly leaf: string; readonly at: number; readonly index: number }
  >();
  /**
   * Erased parts whose erasure entry has not been seen yet, each with the ledger index of its
   * commit.
   */
  readonly #unexplainedErasures = new Map<string, number>();
  /**
   * The newest commits whose journal row is missing. Older ones need not be remembered: if these
   * were pruned, so were the older ones.
   */
  #missingCommits: Digests[] = [];
  /** The commit whose journal rows are expected next. */
  #current: Digests | null = null;
  /** The commit of the last ledger entry, as `<incarnation>/<sequence>`. */
  #lastCommitName = '';
  /** True if any commit so far could not be verified, for example because it was pruned. */
  #hasGap = false;
  /**
   * True if entries since the last digest are pruned or have no digest, so that rows without a
   * digest are expected.
   */
  #isAfterGap = false;
  /** True if entries of the last commit have been seen, but not yet its digest. */
  #isAwaitingDigest = false;
  #hasDigests = false;
  #ledgerLength = 0;

  constructor(cipher?: StoreCipher | null, isContinued = false) {
    this.#isContinued = isContinued;
    this.#cipher = cipher;
  }

  /**
   * Processes a ledger entry. Returns true if it contains a commit's digest, so that journal rows
   * are now due.
   */
  entry({ index, header, body, pruned }: StoredEntry): boolean {
    this.#ledgerLength = index + 1;
    const decoded = pruned ? null : decodeLedgerHeader(header);
    const commit = `${decoded?.incarnation}/${decoded?.commit}`;
    if (this.#current !== null) this.#endCommit();
    // A gap begins at a pruned or unreadable entry, or if the previous commit ended without a
    // digest.
    if (decoded === null || (commit !== this.#lastCommitName && this.#isAwaitingDigest)) {
      this.#markGap();
    }
    // Commit 0 is not a real commit: its entry only declares a new signing key.
    if (decoded === null || decoded.commit === 0) return false;
    this.#lastCommitName = commit;
    this.#isAwaitingDigest = true;
    // An `erasure` entry explains what is missing: old commits that were pruned, or single parts
    // that were erased.
    if (decoded.kind === 'erasure' && body !== null) this.#applyErasure(body, index);
    // A digest entry has the kind `checkpoint`, and names itself as its cause.
    const digests =
      decoded.kind === 'checkpoint' && decoded.causation === decoded.id ? parseBody(body) : {};
    if (typeof digests['journal'] !== 'string') return false;
    const { incarnation, commit: sequence, time } = decoded;
    this.#current = {
      ...(digests as Pick<Digests, 'journal' | 'window'>),
      incarnation,
      sequence,
      index,
      time,
    };
    this.#isAwaitingDigest = false;
    this.#hasDigests = true;
    return true;
  }

  /** Whether this journal row should be passed to `row` before the next ledger entry. */
  isDue(row: Position): boolean {
    return this.#current === null || comparePositions(row, this.#current) <= 0;
  }

  /** Call after the last entry. All remaining rows are then due. */
  endLedger(): void {
    if (this.#current !== null) this.#endCommit();
    if (this.#isAwaitingDigest) this.#markGap();
  }

  /**
   * Checks a journal row against its digest, and remembers its writes. Rows with sequence 0 are not
   * commits.
   */
  row(row: JournalRow): void {
    if (row.sequence === 0) return;
    const digests = this.#current;
    if (digests === null || comparePositions(row, digests) !== 0) {
      if (!this.#isAfterGap) {
        this.#report(
          digests?.index ?? this.#ledgerLength,
          `${commitName(row)} is in the journal, but not in the ledger`,
        );
      }
      return;
    }
    if (row.class === 0) digests.hasRow = true;
    const parts = decodedParts(row, this.#cipher);
    if (
      parts === null ||
      digestOfLeaves(parts.map(({ leaf }) => leaf)) !==
        (row.class === 0 ? digests.journal : digests.window)
    ) {
      this.#markGap(); // otherwise every record that it wrote would be reported too
      return this.#report(
        digests.index,
        `the inputs or writes of ${commitName(row)} were changed in the journal`,
      );
    }
    if (row.class === 0) this.#counts.commits += 1;
    for (const [position, part] of parts.entries()) {
      if (part.content !== null) {
        this.#applyPart(part, digests.index);
      } else {
        this.#counts.erasedParts += 1;
        this.#unexplainedErasures.set(
          [row.incarnation, row.sequence, row.class, position].join(),
          digests.index,
        );
      }
    }
  }

  /**
   * Checks a current record against its last journaled write. The caller must have decrypted the
   * value.
   */
  record(record: StoredWrite): void {
    const name = recordName(record);
    const written = this.#lastWrites.get(name);
    this.#lastWrites.delete(name);
    if (written === undefined && (this.#hasGap || !this.#hasDigests)) {
      this.#counts.uncoveredRecords += 1;
    } else if (written === undefined) {
      this.#report(this.#ledgerLength, `the record ${name} was added: no commit has written it`);
    } else if (hashPart(written.salt, writeText(record, written.at)) === written.leaf) {
      this.#counts.records += 1;
    } else {
      this.#report(written.index, `the record ${name} differs from what was committed`);
    }
  }

  finish(): JournalVerdict {
    for (const [name, { index }] of this.#lastWrites) {
      this.#report(index, `the record ${name} was deleted without a commit`);
    }
    for (const one of this.#missingCommits) {
      if (one.time >= this.#counts.prunedBefore) {
        this.#report(one.index, `${commitName(one)} was deleted from the journal`);
      }
    }
    for (const index of new Set(this.#unexplainedErasures.values())) {
      this.#report(
        index,
        'an input or write of its commit is missing, and no entry records an erasure',
      );
    }
    return this.#counts;
  }

  #applyPart({ content, salt, leaf }: Part, index: number): void {
    if (content === null || !('write' in content)) return;
    const { write } = content;
    if (this.#isContinued) {
      this.written.set(recordName(write), {
        actor: write.actor,
        table: write.table,
        key: write.key,
      });
    }
    if (write.value === null) return void this.#lastWrites.delete(recordName(write));
    this.#lastWrites.set(recordName(write), { salt, leaf, at: content.index, index });
    for (const blob of recordBlobRefs(write.value)) this.blobs.set(blob.sha256, { ...blob, index });
  }

  /** Finishes the current commit. If its row was not found, that leaves a gap in the history. */
  #endCommit(): void {
    const digests = this.#current!;
    this.#current = null;
    this.#isAfterGap = false;
    if (digests.hasRow === true) return;
    this.#lastWrites.clear();
    this.#hasGap = true;
    if (this.#missingCommits.push(digests) > 2 * FINDINGS_MAX) {
      this.#missingCommits = this.#missingCommits
        .toSorted((a, b) => a.time - b.time)
        .slice(-FINDINGS_MAX);
    }
  }

  /**
   * Notes a gap in the history. Earlier writes may have been overwritten in it, so they no longer
   * prove anything about records.
   */
  #markGap(): void {
    if (this.#lastWrites.size > 0) this.#lastWrites.clear();
    this.#hasGap = true;
    this.#isAfterGap = true;
    this.#isAwaitingDigest = false;
  }

  #applyErasure(body: Uint8Array, index: number): void {
    this.#counts.prunedBefore = Math.max(
      this.#counts.prunedBefore,
      parsePruneRecord(body, index)?.before ?? 0,
    );
    const { parts } = parseBody(body);
    // Each item is a journal row's incarnation, sequence and class, followed by the positions of
    // its erased parts.
    for (const row of Array.isArray(parts) ? (parts as ErasedParts) : []) {
      for (const position of row.slice(3)) {
        this.#unexplainedErasures.delete([...row.slice(0, 3), position].join());
      }
    }
  }

  #report(index: number, detail: string): void {
    if (this.findings.length < FINDINGS_MAX) {
      this.findings.push({ index, problem: 'record', detail: `entry ${index}: ${detail}` });
    }
  }
}

/**
 * Returns the references to blobs in a record of the flow actor. Only the fields that store a
 * payload are examined, so user data that merely resembles a reference is ignored.
 */
export function recordBlobRefs(text: string): BlobRef[] {
  if (!text.includes(`"${BLOB_FIELD}":`)) return [];
  const record = JSON.parse(text) as Readonly<Record<string, Json>> & {
    readonly message?: { readonly data?: Json };
  };
  return [record, record['data'], record['value'], record['text'], record.message?.data].flatMap(
    (one) => referencedBlob(one ?? null) ?? [],
  );
}

function decodedParts(row: JournalRow, cipher: StoreCipher | null | undefined): Part[] | null {
  try {
    return journalParts(row, cipher);
  } catch {
    return null;
  }
}

function parseBody(body: Uint8Array | null): Readonly<Record<string, unknown>> {
  return (body && parseJsonObject(asBuffer(body).toString())) ?? {};
}

function recordName({ actor, table, key }: Pick<StoredWrite, 'actor' | 'table' | 'key'>): string {
  return JSON.stringify(`${actor}/${table}/${key}`);
}

function commitName({ incarnation, sequence }: Position): string {
  return `commit ${incarnation}/${sequence}`;
}
