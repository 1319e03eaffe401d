/**
 * Verifies a stored ledger from its bytes, using only the file and public keys:
 * - It recomputes every body hash, leaf and Merkle node.
 * - It checks each header against its position.
 * - It checks each signed checkpoint against the root at its size.
 * - It compares the end of the ledger with the last commit.
 *
 * The file alone cannot reveal a history that was rewritten with the host's own key, or a tail that
 * was removed together with its checkpoints. The machine's witness, or a checkpoint saved
 * elsewhere, reveals both.
 *
 * An entry has a binary header and a body, and its leaf is the hash of both.
 * `core/protocol/ledger.ts` lists the header's byte offsets. A note is the signed text of a
 * checkpoint, and its origin is the line that identifies the ledger.
 */
import { dirname, join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import {
  concat,
  equalBytes,
  hex,
  errorMessage,
  type Millis,
} from '../../../../core/kernel/index.ts';
import type { PruneRecord } from '../../../../core/ports/history.ts';
import type { StoredWrite } from '../../../../core/ports/index.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import type { KeyRow, NoteKey, OpenedNote } from '../../../../core/protocol/index.ts';
import { noteKey, openNote, parseNote, splitNotes } from '../../../../core/protocol/checkpoint.ts';
import { KeyHistory } from '../../../../core/protocol/identity/key-history.ts';
import {
  erasedIndexes,
  LEDGER_HEADER_BYTES,
  LEDGER_KINDS,
  ledgerLeafFromHash,
  ledgerNodes,
} from '../../../../core/protocol/ledger.ts';
import { MerkleRange } from '../../../../core/structures/merkle.ts';
import { readBlobSync } from '../../blobs.ts';
import { CheckpointCheck, type DueCheckpoint } from './checkpoint-check.ts';
import { hasJournalDigests } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import { type HostRow, readStoreLayout } from '../database.ts';
import { nodeCrypto } from '../../crypto/node-crypto.ts';
import { readPublicKeyFile, keysBeside, readKeys, verifySignature } from './host-key.ts';
import { CHECKPOINT_EVERY, ledgerOrigin } from './ledger-origin.ts';
import { parsePruneRecord, Ranges } from '../pruning/prune-record.ts';
import { withSnapshot } from '../reading.ts';
import { segmentEntries, Segments, type StoredEntry, storedEntries } from './segment.ts';
import { subtreeSize } from './subtree-roots.ts';
import { sha256 } from '../../crypto/sha256.ts';
import { DamagedBlockError } from '../history/history-blocks.ts';
import { JournalCheck, type JournalVerdict } from '../history/journal-check.ts';
import { journalRows, journalRowsAfter } from '../history/journal-rows.ts';
import { findDamagedLargeValues } from '../large-value-check.ts';
import { findResumePoint, type ResumePoint, type TreeHead } from './ledger-resume.ts';
import { DIGESTED_REALM } from '../history/journal.ts';
import { readWitness, WITNESS_NAME, type WitnessReading } from './witness.ts';

export interface LedgerFinding {
  /** The index in the ledger. The entries before it are intact. */
  readonly index: number;
  /**
   * The kind of problem. Among them:
   *
   * - `foreign`: an entry or the whole ledger belongs to another host.
   * - `checkpoint`: a checkpoint was altered or belongs to another ledger.
   * - `membership`: a key was never admitted.
   * - `unnamed`: the saved checkpoint does not cover this ledger, which is no evidence of damage.
   * - `pruned`: the hashes that a saved checkpoint needs were collapsed, which is no evidence of
   *   damage either.
   * - `record`, `blob`: a fleet's stored data does not match the ledger.
   */
  readonly problem:
    | 'changed'
    | 'dropped'
    | 'reordered'
    | 'truncated'
    | 'foreign'
    | 'checkpoint'
    | 'membership'
    | 'unnamed'
    | 'pruned'
    | 'record'
    | 'blob';
  readonly detail: string;
}

export interface LedgerVerdict {
  /** True if no problem was found. */
  readonly sound: boolean;
  readonly entries: number;
  /**
   * The number of entries whose body was erased by a later entry. Their position and hash are still
   * verified.
   */
  readonly erased: number;
  /** Descriptions of the first erased entries, each with the entry that erased it. */
  readonly erasures: readonly string[];
  /** Entries of which only hashes are kept, because another entry records that they were pruned. */
  readonly pruned: number;
  /** Merkle root of all entries, 64 hexadecimal digits. */
  readonly root: string;
  /** The newest valid checkpoint, as a signed note, or null if there is none. */
  readonly checkpoint: string | null;
  /** The number of entries that this checkpoint covers. */
  readonly signed: number;
  /** The witness's latest countersignature, or null if there is none. */
  readonly witnessed: { readonly by: string; readonly size: number; readonly at: Millis } | null;
  /** Which key belonged to which member and when, according to the `membership` entries. */
  readonly keys: readonly KeyRow[];
  /** The result of the journal check, for a fleet or flow. */
  readonly journal?: JournalVerdict;
  /**
   * Set if the verification continued from a checkpoint: the number of entries at the start that
   * were not read. The counts and `keys` then describe only the later entries.
   */
  readonly skipped?: number;
  /** The first 100 findings. */
  readonly findings: readonly LedgerFinding[];
}

export interface VerifyOptions {
  /** Public keys, one per line. Default: those stored beside the store. */
  readonly keys?: string;
  /**
   * The text of signed checkpoints saved elsewhere, possibly of several ledgers. This ledger must
   * extend the one that was saved for it.
   */
  readonly against?: string;
  /** Path of the witness's database. */
  readonly witness?: string;
  /** The name under which the witness knows the ledger expected here, such as `run/12`. */
  readonly name?: string;
  /**
   * Continues from a state that was verified before, instead of reading the whole ledger: this size
   * and root, or with `against` the checkpoint in that option. The ledger is verified in full if
   * that is not possible, or if anything is wrong.
   */
  readonly since?: TreeHead | 'against';
}

/** Verification needs only hashes and signatures, so the MAC function is never called. */
const primitives = nodeCrypto(() => {
  throw new Error('a ledger has no session codes');
});
const FINDINGS_MAX = 100; // enough to show a pattern; the first one matters most

export type ReportFinding = (
  index: number,
  problem: LedgerFinding['problem'],
  detail: string,
) => void;

/** The checks that need only the entries in order, independent of where they are stored. */
export class EntryCheck {
  readonly #findings: LedgerFinding[] = [];
  /** Reports a finding. */
  readonly find: ReportFinding = (index, problem, detail) => {
    if (this.#findings.length < FINDINGS_MAX) {
      this.#findings.push({ index, problem, detail: `entry ${index}: ${detail}` });
    }
  };
  readonly #order = new OrderCheck(this.find);
  readonly #tree: TreeCheck;
  readonly #skipped: number;
  readonly #erasures = new ErasureCheck();
  readonly #prunings = new PruningCheck();
  readonly #members = new KeyHistory(primitives);

  /** `start` is the Merkle tree of the entries that are skipped. */
  constructor(start: MerkleRange = new MerkleRange(sha256)) {
    this.#tree = new TreeCheck(this.find, start);
    this.#skipped = this.#order.length = start.size;
  }

  get length(): number {
    return this.#order.length;
  }

  /** The Merkle tree of the entries so far. */
  get range(): MerkleRange {
    return this.#tree.range;
  }

  /** The key that signs checkpoints, as declared by the entries so far. */
  get namedKey(): string | null {
    return this.#members.checkpoints;
  }

  /**
   * The ledger sizes that are inside a collapsed subtree, so that no checkpoint can be kept for
   * them.
   */
  get collapsedSizes(): Ranges {
    return new Ranges(this.#prunings.collapsed.map(([from, to]) => [from + 1, to]));
  }

  next(row: StoredEntry): void {
    const count = row.pruned ? subtreeSize(row) : 1;
    this.#order.next(row, count);
    this.#prunings.next(row, count);
    if (!row.pruned) this.#erasures.next(row);
    const defect = row.pruned ? null : findEntryDefect(row);
    if (defect !== null) this.find(row.index, 'changed', defect);
    this.#tree.next(row, count, defect === null);
    // Byte 1 of a header is the entry's kind, and its time starts at byte 16.
    if (row.header[1] === LEDGER_KINDS.membership && row.body !== null) {
      const refused =
        this.#skipped > 0
          ? 'it changes the keys, which only a full verification can check'
          : this.#members.next(row.body, Number(asDataView(row.header).getBigUint64(16)));
      if (refused !== null) this.find(row.index, 'membership', refused);
    }
  }

  /**
   * Compares the end of the ledger with the length and the root that the last commit recorded.
   * `last` is null if there was none.
   */
  endsAt(last: { readonly length: number; readonly root: Uint8Array } | null): void {
    const length = last?.length ?? 0;
    if (this.length < length) {
      this.find(
        this.length,
        'truncated',
        `${length} entries were committed, the log ends after ${this.length}`,
      );
    } else if (this.length > length) {
      this.find(
        length,
        'changed',
        `only ${length} entries were committed, the log holds ${this.length}`,
      );
    } else if (last !== null && !equalBytes(this.range.root(), last.root)) {
      this.find(length, 'changed', 'the log does not end with the root that was committed last');
    }
  }

  finish(): Omit<LedgerVerdict, 'checkpoint' | 'signed' | 'witnessed'> {
    const erased = this.#erasures.finish(this.find);
    const pruned = this.#prunings.finish(this.find);
    // Some reports show only the first finding, so one that is no evidence of damage comes last.
    const isHarmless = ({ problem }: LedgerFinding): number => Number(problem === 'pruned');
    const findings = this.#findings.toSorted(
      (a, b) => isHarmless(a) - isHarmless(b) || a.index - b.index,
    );
    const root = hex(this.range.root());
    const keys = this.#members.keys();
    const skipped = this.#skipped > 0 ? { skipped: this.#skipped } : {};
    return {
      sound: findings.length === 0,
      entries: this.length,
      ...erased,
      pruned,
      root,
      keys,
      findings,
      ...skipped,
    };
  }
}

/** Verifies the ledger in a store. Throws `StoreError` if the file cannot be read at all. */
export function verifyLedger(path: string, options: VerifyOptions = {}): LedgerVerdict {
  // Read the witness first. Beside a running host, it could otherwise have seen entries newer than
  // the snapshot.
  const seen = options.witness === undefined ? null : readWitness(options.witness);
  return withSnapshot(path, (database) => verifySnapshot(database, path, { ...options, seen }));
}

/** `seen` is what the witness had before the snapshot began. */
type SnapshotOptions = VerifyOptions & { readonly seen: WitnessReading | null };

/** Like `verifyLedger`, for a snapshot that `withSnapshot` has opened. */
export function verifySnapshot(
  database: DatabaseSync,
  path: string,
  options: SnapshotOptions,
): LedgerVerdict {
  const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
  try {
    const tail = owner === undefined ? null : findTail(database, path, owner, options);
    const verdict = tail === null ? null : checkStore(database, path, owner, options, tail);
    // A skipped entry may explain what looks wrong in the later ones, so only the full verification
    // reports problems.
    if (verdict?.sound === true) return verdict;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
  }
  return checkStore(database, path, owner, options, null);
}

/** The part of a ledger that a continued verification reads. */
interface Tail extends ResumePoint {
  readonly entries: () => Generator<StoredEntry>;
}

function findTail(
  database: DatabaseSync,
  path: string,
  owner: HostRow,
  options: SnapshotOptions,
): Tail | null {
  if (options.since === undefined) return null;
  const ownCheckpoints = (notes: readonly string[]): TreeHead[] =>
    notes
      .flatMap((note) => parseNote(note)?.checkpoint ?? [])
      .filter(({ origin }) => origin === ledgerOrigin(owner.realm, owner.host));
  const saved = ownCheckpoints(splitNotes(options.against ?? ''));
  const trusted = options.since === 'against' ? saved[0] : options.since;
  if (trusted === undefined || trusted.size < 2) return null;
  const segments = new Segments(database, owner);
  function* entries(): Generator<StoredEntry> {
    const from = trusted!.size - 1;
    for (const row of segments.rows(from)) {
      for (const entry of segmentEntries(row, owner)) if (entry.index >= from) yield entry;
    }
  }
  const [last] = entries();
  if (last?.index !== trusted.size - 1) return null;
  const outside = [...saved, ...ownCheckpoints(options.seen?.logs.map(({ note }) => note) ?? [])];
  const nodes = ledgerNodes(
    (index) => segments.place(index) ?? { leaf: new Uint8Array(32), nodes: new Uint8Array(0) },
  );
  const point = findResumePoint(
    trusted,
    last,
    outside.filter(({ size }) => size < trusted.size),
    nodes,
  );
  return point === null ? null : { ...point, entries };
}

/** Verifies the whole store, or only its `tail`. */
function checkStore(
  database: DatabaseSync,
  path: string,
  owner: HostRow | undefined,
  options: SnapshotOptions,
  tail: Tail | null,
): LedgerVerdict {
  const check = new EntryCheck(tail?.range);
  const { find: report } = check;
  const from = tail === null ? Number.MIN_SAFE_INTEGER : check.length + 1;
  const notes = new CheckpointNotesCheck(database, path, owner, options, report, from);
  const checkpoints = new CheckpointCheck(
    notes.due.filter(({ size }) => size >= from),
    report,
  );
  const onDamage = ({ message }: Error): void => report(check.length, 'changed', message);
  for (const row of tail?.entries() ?? storedEntries(database, { onDamage })) {
    if (row.realm !== owner?.realm || row.host !== owner.host) {
      report(
        row.index,
        'foreign',
        `is filed under host ${row.host} of realm ${row.realm}, which does not own this file`,
      );
      continue;
    }
    check.next(row);
    checkpoints.reached(check.range, check.namedKey);
  }
  check.endsAt(
    owner === undefined ? null : { length: owner.ledger_length, root: owner.ledger_root },
  );
  checkpoints.finish(check.range.size);
  notes.finish(check.range.size, owner, check.collapsedSizes);
  const verdict = {
    ...check.finish(),
    checkpoint: checkpoints.checkpoint,
    signed: checkpoints.signed,
    witnessed: notes.witnessed,
  };
  // Only the ledgers of fleets contain digests of their journal.
  const hasDigests =
    owner?.realm === DIGESTED_REALM && hasJournalDigests(readStoreLayout(database, path));
  if (!verdict.sound || !hasDigests) return verdict;
  // The journal and the records cannot be read reliably without their large values. In a tail, the
  // digests cover those values.
  const damage = tail === null ? [...findDamagedLargeValues(database)].slice(0, FINDINGS_MAX) : [];
  if (damage.length === 0) return withJournal(verdict, checkJournal(database, path, owner, tail));
  return {
    ...verdict,
    sound: false,
    findings: damage.map((detail) => ({ index: 0, problem: 'record', detail })),
  };
}

/**
 * Adds the results of the journal check, which are meaningful only if the ledger itself is intact.
 */
export function withJournal<V extends Pick<LedgerVerdict, 'sound' | 'findings' | 'journal'>>(
  verdict: V,
  check: JournalCheck,
): V {
  const journal = check.finish();
  return {
    ...verdict,
    journal,
    sound: check.findings.length === 0,
    findings: check.findings.slice(0, FINDINGS_MAX),
  };
}

/**
 * Checks the journal against the digests in the ledger, the records against the journal, and the
 * blobs against their hashes. With `tail`, it checks only the commits in it, and the records and
 * blobs that they wrote.
 */
function checkJournal(
  database: DatabaseSync,
  path: string,
  owner: HostRow,
  tail: Tail | null,
): JournalCheck {
  const check = new JournalCheck(null, tail !== null);
  const rows =
    tail === null ? journalRows(database) : journalRowsAfter(database, tail.journalAfter);
  try {
    let row = rows.next();
    const checkDueRows = (): void => {
      for (; row.done !== true && check.isDue(row.value); row = rows.next()) check.row(row.value);
    };
    for (const entry of tail?.entries() ?? storedEntries(database, { onDamage: () => {} })) {
      if (check.entry(entry)) checkDueRows();
    }
    check.endLedger();
    checkDueRows();
  } catch (error) {
    if (!(error instanceof DamagedBlockError)) throw error;
    const damaged = new JournalCheck();
    damaged.findings.push({ index: 0, problem: 'record', detail: error.message });
    return damaged;
  }
  const records = 'SELECT room AS actor, "table", key, version, value FROM record';
  if (tail === null) {
    for (const record of database.prepare(records).iterate()) {
      check.record(record as unknown as StoredWrite);
    }
  }
  const byKey = database.prepare(
    `${records} WHERE realm = ? AND host = ? AND room = ? AND "table" = ? AND key = ?`,
  );
  for (const { actor, table, key } of check.written.values()) {
    const record = byKey.get(owner.realm, owner.host, actor, table, key);
    if (record !== undefined) check.record(record as unknown as StoredWrite);
  }
  for (const { index, ...blob } of check.blobs.values()) {
    try {
      readBlobSync(join(dirname(path), 'blobs'), blob);
    } catch (error) {
      check.findings.push({
        index,
        problem: 'blob',
        detail: `entry ${index}: ${errorMessage(error)}`,
      });
    }
  }
  return check;
}

/**
 * Checks one entry for internal consistency. Returns a description of the problem, or null.
 * `misfit` is a defect that was already found in the table row that stores the entry.
 */
export function findEntryDefect({
  realm,
  host,
  header,
  body,
  bodyHash,
  leaf,
  misfit,
  isBodyUnchecked,
}: Omit<StoredEntry, 'chain'>): string | null {
  // Header byte 0 is the header's own format version, byte 1 the kind, and offset 4 the body's
  // length. The host id is at offset 72, and half of the realm's hash at offset 80.
  if (header.length !== LEDGER_HEADER_BYTES || header[0] !== 1) {
    return 'its header is not in layout 1';
  }
  if (!equalBytes(ledgerLeafFromHash(header, bodyHash, sha256), leaf)) {
    return 'its header, body hash and leaf do not match';
  }
  const hasBody = body !== null && isBodyUnchecked !== true;
  if (hasBody && !equalBytes(sha256(body), bodyHash)) return 'its body does not match its hash';
  if (hasBody && asDataView(header).getUint32(4) !== body.length) {
    return 'its body length does not match its header';
  }
  if (!KINDS.has(header[1]!)) return `its kind ${header[1]} does not exist`;
  if (misfit !== null) return misfit;
  if (hex(header.subarray(72, 78)) !== host) return 'its header names another host';
  if (!equalBytes(header.subarray(80, 96), sha256(Buffer.from(realm)).subarray(0, 16))) {
    return 'its header names another realm';
  }
  return null;
}

const KINDS: ReadonlySet<number> = new Set(Object.values(LEDGER_KINDS));

function asDataView(header: Uint8Array): DataView {
  return new DataView(header.buffer, header.byteOffset, header.byteLength);
}

/** Checks the Merkle nodes. A change is reported once, not for every later entry. */
class TreeCheck {
  readonly #report: ReportFinding;
  readonly range: MerkleRange;
  #nodesMatch = true;

  constructor(report: ReportFinding, range: MerkleRange) {
    this.#report = report;
    this.range = range;
  }

  next({ index, leaf, nodes }: StoredEntry, count: number, isEntryIntact: boolean): void {
    // A subtree is out of place only after missing entries, which `OrderCheck` reports.
    const completed = this.range.append(leaf, this.range.size % count === 0 ? count : 1);
    if (this.#nodesMatch && !equalBytes(concat(...completed), nodes)) {
      this.#nodesMatch = false;
      if (isEntryIntact) {
        this.#report(
          index,
          'changed',
          'its Merkle nodes do not match its leaves: this entry or an earlier one was replaced',
        );
      }
    }
  }
}

/**
 * Checks that checkpoints are signed by a known key, and that none is missing where one was due.
 */
class CheckpointNotesCheck {
  readonly #report: ReportFinding;
  readonly #keys: readonly NoteKey[];
  readonly #origin: string | null;
  /**
   * The validly signed checkpoints, whose roots `CheckpointCheck` then compares with the entries.
   */
  readonly due: DueCheckpoint[] = [];
  readonly #sizes = new Set<number>();
  /** The file's checkpoints of a smaller size are not read. */
  readonly #from: number;
  /** True if a checkpoint in the file has a witness's signature. */
  #countersigned = false;
  witnessed: LedgerVerdict['witnessed'] = null;

  constructor(
    database: DatabaseSync,
    path: string,
    owner: HostRow | undefined,
    options: SnapshotOptions,
    report: ReportFinding,
    from: number,
  ) {
    const { keys, against, witness, name, seen } = options;
    this.#report = report;
    this.#from = from;
    this.#origin = owner === undefined ? null : ledgerOrigin(owner.realm, owner.host);
    this.#keys = readKeys(keys ?? readPublicKeyFile(path));
    const rows = database
      .prepare('SELECT size, note FROM checkpoint WHERE size >= ? ORDER BY size')
      .all(from);
    for (const { size, note } of rows as unknown as readonly { size: number; note: string }[]) {
      this.#addCheckpoint(note, `the checkpoint at ${size}`, size);
    }
    if (against !== undefined) this.#addSavedCheckpoint(splitNotes(against));
    if (witness !== undefined) this.#checkWitness(witness, seen, name);
  }

  /**
   * Picks this ledger's checkpoint from the saved ones, which may cover many ledgers. A single
   * saved note is always checked, so that one of another ledger is reported as such.
   */
  #addSavedCheckpoint(savedNotes: readonly string[]): void {
    const ownNote =
      savedNotes.find((note) => note.startsWith(`${this.#origin}\n`)) ??
      (savedNotes.length > 1 ? null : (savedNotes[0] ?? ''));
    if (ownNote !== null) this.#addCheckpoint(ownNote, 'the saved checkpoint', null);
    else this.#report(0, 'unnamed', 'the saved checkpoint does not cover this ledger');
  }

  /**
   * Compares the ledger with the last checkpoint that the witness countersigned (`logs`), and
   * reports conflicting histories that the witness rejected (`splits`).
   */
  #checkWitness(path: string, reading: WitnessReading | null, name: string | undefined): void {
    const known = reading?.logs.find(({ origin }) => origin === this.#origin);
    const sameName = reading?.logs.filter((log) => log.name === name) ?? [];
    if (sameName.length > 0 && sameName.every(({ origin }) => origin !== this.#origin)) {
      this.#report(
        0,
        'foreign',
        `belongs to ${this.#origin}, but the witness knows ${name} as ${sameName[0]!.origin}`,
      );
    }
    for (const { detail } of reading?.splits.filter(({ origin }) => origin === this.#origin) ??
      []) {
      this.#report(
        0,
        'checkpoint',
        `the witness saw a different history of this ledger: ${detail}`,
      );
    }
    if (known !== undefined) {
      const opened = this.#addCheckpoint(
        known.note,
        'the checkpoint that the witness countersigned',
        null,
        keysBeside(path),
      );
      const seen = opened?.witnesses[0];
      if (opened === null) return;
      if (seen === undefined) {
        this.#report(
          0,
          'checkpoint',
          'the checkpoint that the witness keeps has no valid countersignature',
        );
      } else {
        this.witnessed = { by: seen.name, size: opened.checkpoint.size, at: seen.at };
      }
    } else if (this.#countersigned) {
      // The witness may have countersigned this ledger for the first time since it was read, so
      // read it again.
      if (readWitness(path)?.logs.some(({ origin }) => origin === this.#origin) === true) return;
      this.#report(
        0,
        'dropped',
        `the ledger was countersigned, but ${path} has no record of it: restore that file`,
      );
    }
  }

  /**
   * Verifies a note's signature, origin and size, and adds it to `due`. `size` is the size under
   * which the store has filed it, or null for a note from elsewhere. Returns null after reporting a
   * problem.
   */
  #addCheckpoint(
    note: string,
    what: string,
    size: number | null,
    witnesses: readonly NoteKey[] = [],
  ): (OpenedNote & { ok: true }) | null {
    const opened = openNote(note, [...this.#keys, ...witnesses], verifySignature, sha256);
    if (size !== null) this.#sizes.add(size);
    if (!opened.ok) return this.#reportCheckpoint(size, `${what}: ${opened.detail}`);
    const { checkpoint } = opened;
    if (checkpoint.origin !== this.#origin) {
      return this.#reportCheckpoint(
        size,
        `${what} belongs to ${checkpoint.origin}, but this ledger is ${this.#origin}`,
      );
    }
    if (size !== null && checkpoint.size !== size) {
      return this.#reportCheckpoint(
        size,
        `${what} is stored at the wrong position: it signs ${checkpoint.size} entries`,
      );
    }
    this.due.push({
      size: checkpoint.size,
      root: checkpoint.root,
      note,
      what,
      key: noteKey(opened.key, sha256),
    });
    this.#countersigned ||=
      size !== null && parseNote(note)!.signatures.some(({ name }) => name === WITNESS_NAME);
    return opened;
  }

  #reportCheckpoint(size: number | null, detail: string): null {
    this.#report(size ?? 0, 'checkpoint', detail);
    return null;
  }

  /**
   * Reports missing checkpoints. One is due at every `CHECKPOINT_EVERY` entries, and at the end if
   * the host closed the store (which clears `instance`).
   */
  finish(length: number, owner: HostRow | undefined, collapsedSizes: Ranges): void {
    if (owner === undefined) return;
    for (let size = CHECKPOINT_EVERY; size <= length; size += CHECKPOINT_EVERY) {
      if (size >= this.#from && !this.#sizes.has(size) && !collapsedSizes.has(size)) {
        this.#report(size, 'dropped', `the checkpoint at ${size} is missing`);
      }
    }
    if (owner.instance === null && length > 0 && !this.#sizes.has(length)) {
      this.#report(
        length,
        'dropped',
        `the checkpoint at ${length}, signed when the host closed, is missing`,
      );
    }
  }
}

/** Checks that every missing body is accounted for by an erasure entry. */
class ErasureCheck {
  readonly #missing: number[] = [];
  readonly #erasedBy = new Map<number, number>();

  next({ index, header, body }: StoredEntry): void {
    if (body === null) {
      this.#missing.push(index);
    } else if (header[1] === LEDGER_KINDS.erasure) {
      for (const one of erasedIndexes(body, index)) this.#erasedBy.set(one, index);
    }
  }

  finish(report: ReportFinding): Pick<LedgerVerdict, 'erased' | 'erasures'> {
    const erased = this.#missing.filter((index) => this.#erasedBy.has(index));
    for (const index of this.#missing) {
      if (!this.#erasedBy.has(index)) {
        report(index, 'dropped', 'its body is missing, and no entry records an erasure');
      }
    }
    const erasures = erased
      .slice(0, FINDINGS_MAX)
      .map((index) => `entry ${index}: body erased by entry ${this.#erasedBy.get(index)}`);
    return { erased: erased.length, erasures };
  }
}

/**
 * Checks that a later entry records the pruning of every entry that is reduced to its hash, and the
 * collapse of every subtree.
 */
class PruningCheck {
  readonly #missing: [from: number, to: number][] = [];
  readonly collapsed: (readonly [from: number, to: number])[] = [];
  readonly #records: PruneRecord[] = [];

  next({ index, header, body, pruned }: StoredEntry, count: number): void {
    const last = this.#missing.at(-1);
    const first = index + 1 - count;
    if (count > 1) this.collapsed.push([first, index + 1]);
    if (pruned && last?.[1] === first) last[1] += count;
    else if (pruned) this.#missing.push([first, index + 1]);
    const record =
      header[1] === LEDGER_KINDS.erasure && body !== null ? parsePruneRecord(body, index) : null;
    if (record !== null) this.#records.push(record);
  }

  finish(report: ReportFinding): number {
    const check = (
      gone: PruneRecord['pruned'],
      records: readonly PruneRecord[],
      detail: string,
    ): void => {
      const recorded = new Ranges(records.flatMap(({ pruned }) => pruned));
      for (const [from, to] of gone) {
        const index = recorded.firstOutside(from);
        if (index < to) report(index, 'dropped', detail);
      }
    };
    check(
      this.#missing,
      this.#records,
      'only its hash is left, and no entry records that it was pruned',
    );
    const collapsing = this.#records.filter(({ collapse }) => collapse);
    check(
      this.collapsed,
      collapsing,
      'its hash is gone, and no entry records that it was collapsed',
    );
    return this.#missing.reduce((sum, [from, to]) => sum + to - from, 0);
  }
}

/**
 * Checks that indexes have no gaps, that each header names its own index, and that commits and
 * incarnations never decrease.
 */
class OrderCheck {
  readonly #report: ReportFinding;
  #incarnation = 0;
  #commit = 0;
  length = 0;

  constructor(report: ReportFinding) {
    this.#report = report;
  }

  /**
   * `count` is the number of entries that end with this one: more than 1 for a collapsed subtree.
   */
  next({ index, header }: StoredEntry, count: number): void {
    const first = index + 1 - count;
    if (first !== this.length) {
      this.#report(
        this.length,
        'dropped',
        first <= this.length + 1 ? 'is missing' : `is missing, up to entry ${first - 1}`,
      );
    }
    this.length = index + 1;
    if (header.length !== LEDGER_HEADER_BYTES) return;
    const view = asDataView(header);
    // The header has the entry's index at offset 8, its commit at offset 24 and its incarnation at
    // offset 32.
    const headerIndex = Number(view.getBigUint64(8));
    if (headerIndex !== index) {
      this.#report(index, 'reordered', `was written as entry ${headerIndex}`);
    }
    const incarnation = view.getUint32(32);
    const commit = Number(view.getBigUint64(24));
    if (
      incarnation < this.#incarnation ||
      (incarnation === this.#incarnation && commit < this.#commit)
    ) {
      this.#report(index, 'reordered', 'comes from an earlier commit than the entry before it');
    }
    this.#incarnation = incarnation;
    this.#commit = commit;
  }
}
