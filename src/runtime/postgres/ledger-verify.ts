/**
 * Verifies a ledger in PostgreSQL by recomputing it from its rows and comparing it with its
 * checkpoints. Also verifies a fleet's blobs.
 */
import { hash } from 'node:crypto';
import type { StoredWrite } from '../../core/ports/index.ts';
import { parseNote } from '../../core/protocol/checkpoint.ts';
import type { NoteKey } from '../../core/protocol/index.ts';
import { BLOB_FIELD } from '../../core/protocol/stored-payload.ts';
import type { StoreCipher } from '../embedded/crypto/store-cipher.ts';
import { asBuffer } from '../embedded/crypto/stream-key.ts';
import { CheckpointCheck, type DueCheckpoint } from '../embedded/store/ledger/checkpoint-check.ts';
import { JournalCheck } from '../embedded/store/history/journal-check.ts';
import { DIGESTED_REALM } from '../embedded/store/history/journal.ts';
import {
  EntryCheck,
  type LedgerVerdict,
  withJournal,
} from '../embedded/store/ledger/ledger-check.ts';
import type { ResumePoint, TreeHead } from '../embedded/store/ledger/ledger-resume.ts';
import type { Queryable } from './database.ts';
import {
  entriesIn,
  FLEET_REALM,
  isEncryptedLater,
  journalIn,
  type LedgerHead,
  OF_FLEET,
  type Span,
  streamRows,
  WHOLE_LOG,
} from './history-rows.ts';
import { wholeValueSql } from './large-value-tables.ts';
import { openCheckpoint, recordedKeys, resumePoint } from './ledger-proofs.ts';

const FINDINGS_MAX = 100;
/**
 * A regular expression for a reference to a blob in a record's JSON. It captures the blob's hash.
 */
const BLOB_REFERENCE = `"${BLOB_FIELD.replaceAll(/[$.]/g, '[$&]')}":[{][^{}]*"sha256":"([0-9a-f]{64})"`;

/** A signed checkpoint that was saved outside the database. */
export interface KeptNote {
  readonly note: string;
  /** The checkpoint's name in problem reports, such as `the saved checkpoint`. */
  readonly what: string;
}

export interface LedgerEvidence {
  /**
   * Checkpoints saved outside the database. Read them before the database snapshot begins, or they
   * may cover entries that the snapshot lacks.
   */
  readonly kept: readonly KeptNote[];
  /** The public keys that may sign checkpoints. Default: the keys in the database. */
  readonly keys?: readonly NoteKey[] | undefined;
  /**
   * Decrypts the journal and the records. `no-key` means that they are encrypted but the key is
   * unavailable, so they are not checked.
   */
  readonly cipher?: StoreCipher | 'no-key' | null;
  /**
   * Continues from this checkpoint, which was verified before. The ledger is verified in full if
   * that is not possible, or if anything is wrong.
   */
  readonly since?: TreeHead | undefined;
  /** Called with the hash of each blob that a checked commit refers to. */
  readonly onBlob?: ((sha256: string) => void) | undefined;
}

type Verdict = Omit<LedgerVerdict, 'witnessed'> & { readonly uncheckedBodies?: number };

/**
 * Verifies one ledger: recomputes its Merkle tree entry by entry, and compares the root with each
 * checkpoint on reaching that checkpoint's size. `head` has the ledger's committed length and root,
 * and must have been read from `snapshot`.
 *
 * The ledgers of fleets and flows (`DIGESTED_REALM`) also contain a digest of each commit, so their
 * journal and records are checked too.
 */
export async function verifyLedger(
  snapshot: Queryable,
  head: LedgerHead,
  evidence: LedgerEvidence,
): Promise<Verdict> {
  const { since, kept } = evidence;
  if (since !== undefined) {
    const earlier = kept
      .flatMap(({ note }) => parseNote(note)?.checkpoint ?? [])
      .filter(({ size }) => size < since.size);
    const point = await resumePoint(snapshot, head, since, earlier);
    const verdict = point === null ? null : await checkLedger(snapshot, head, evidence, point);
    // A skipped entry may explain what looks wrong in the later ones, so only the full verification
    // reports problems.
    if (verdict?.sound === true) return verdict;
  }
  return checkLedger(snapshot, head, evidence, null);
}

/** Verifies the whole ledger, or only what follows `point`. */
async function checkLedger(
  snapshot: Queryable,
  head: LedgerHead,
  evidence: LedgerEvidence,
  point: ResumePoint | null,
): Promise<Verdict> {
  const check = new EntryCheck(point?.range);
  // A full verification starts below index 0, so that even a row with a negative index is checked.
  const skipped = point === null ? Number.MIN_SAFE_INTEGER + 1 : check.length;
  const entries: Span = { ...WHOLE_LOG, after: [0, skipped - 1] };
  const { cipher = null } = evidence;
  const host = { ...head, cipher: cipher === 'no-key' ? null : cipher };
  let uncheckedBodies = 0;
  const keys = evidence.keys ?? (await recordedKeys(snapshot, head));
  const query = `SELECT note, 'the checkpoint at ' || size AS what FROM skein.ledger_checkpoint WHERE host = $1 AND size > $2`;
  const openedCheckpoints: DueCheckpoint[] = [];
  for (const { note, what } of [
    ...evidence.kept,
    ...(await snapshot.query<KeptNote>(query, [head.id, skipped])),
  ]) {
    const opened = openCheckpoint(note, head, keys);
    // `check.find` records a finding (a problem) at a ledger index.
    if (!opened.ok) {
      check.find(0, 'checkpoint', `${what}: ${opened.detail}`);
    } else if (opened.checkpoint.size > skipped) {
      openedCheckpoints.push({ note, what, ...opened.checkpoint });
    }
  }
  const checkpoints = new CheckpointCheck(openedCheckpoints, check.find);
  for await (const entry of entriesIn(snapshot, host, entries)) {
    const isBodyUnchecked = cipher === 'no-key' && isEncryptedLater(entry.body);
    if (isBodyUnchecked) uncheckedBodies += 1;
    check.next(isBodyUnchecked ? { ...entry, isBodyUnchecked } : entry);
    checkpoints.reached(check.range, null);
  }
  check.endsAt({ length: head.length, root: head.root });
  checkpoints.finish(check.range.size);
  const verdict = {
    ...check.finish(),
    checkpoint: checkpoints.checkpoint,
    signed: checkpoints.signed,
  };
  if (uncheckedBodies > 0) return { ...verdict, uncheckedBodies };
  if (!verdict.sound || head.realm !== DIGESTED_REALM || cipher === 'no-key') return verdict;
  const journal = await checkJournal(snapshot, head, cipher, entries, point?.journalAfter ?? null);
  for (const sha256 of journal.blobs.keys()) evidence.onBlob?.(sha256);
  return withJournal(verdict, journal);
}

/**
 * Checks the journal and the records against the commit digests in the ledger. Also checks that
 * every blob that the journal refers to exists. With `after`, it checks only the later commits, and
 * the records and blobs that they wrote.
 */
async function checkJournal(
  snapshot: Queryable,
  head: LedgerHead,
  cipher: StoreCipher | null,
  entries: Span,
  after: ResumePoint['journalAfter'] | null,
): Promise<JournalCheck> {
  const check = new JournalCheck(cipher, after !== null);
  // Tampered ciphertext is passed on undecrypted, so that it is reported as a digest mismatch.
  const decrypt = (text: string): string => {
    try {
      return cipher?.decrypt(text) ?? text;
    } catch {
      return text;
    }
  };
  const commits: Span =
    after === null ? WHOLE_LOG : { ...WHOLE_LOG, after: [after.incarnation, after.sequence] };
  const rows = journalIn(snapshot, { ...head, cipher: null }, commits);
  let row = await rows.next();
  // The ledger and the journal are read side by side. After `check` has read a commit's digest from
  // the ledger, this feeds it the journal rows up to that commit.
  const checkRowsUpToDigest = async (): Promise<void> => {
    for (; row.done !== true && check.isDue(row.value); row = await rows.next()) {
      check.row(
        cipher === null
          ? row.value
          : { ...row.value, inputs: Buffer.from(decrypt(asBuffer(row.value.inputs).toString())) },
      );
    }
  };
  for await (const entry of entriesIn(snapshot, head, entries)) {
    if (check.entry(entry)) await checkRowsUpToDigest();
  }
  check.endLedger();
  await checkRowsUpToDigest();
  const records = `SELECT room AS actor, "table", key, version, ${wholeValueSql('r')} AS value FROM skein.record r WHERE host = $1`;
  const written = [...check.written.values()];
  const byKey = `${records} AND (room, "table", key) IN (SELECT * FROM unnest($2::text[], $3::text[], $4::bytea[]))`;
  const keys = [
    written.map(({ actor }) => actor),
    written.map(({ table }) => table),
    written.map(({ key }) => Buffer.from(key)),
  ];
  const [query, values] = after === null ? [records, [head.id]] : [byKey, [head.id, ...keys]];
  for await (const { key, value, ...record } of streamRows<
    Omit<StoredWrite, 'key'> & { key: Buffer }
  >(snapshot, query, values)) {
    check.record({ ...record, key: key.toString(), value: decrypt(value) });
  }
  const missingBlobsQuery = `SELECT named FROM unnest($2::text[]) AS named
    WHERE NOT EXISTS (SELECT 1 FROM skein.blob WHERE owner = $1 AND sha256 = named) LIMIT ${FINDINGS_MAX}`;
  for (const { named } of await snapshot.query<{ named: string }>(missingBlobsQuery, [
    // A host's name is `<fleet>/<partition>`, and blobs belong to the fleet.
    head.name.split('/')[0],
    [...check.blobs.keys()],
  ])) {
    const { index } = check.blobs.get(named)!;
    check.findings.push({
      index,
      problem: 'blob',
      detail: `entry ${index}: blob ${named} is missing`,
    });
  }
  return check;
}

export interface BlobVerdict {
  readonly blobs: number;
  /** The number of encrypted blobs for which this process has no key. */
  readonly unchecked: number;
  /**
   * Descriptions of the problems found: at most `FINDINGS_MAX` changed blobs, and as many missing
   * ones.
   */
  readonly findings: readonly string[];
}

/**
 * Checks the hash of every blob of the fleet, and that each blob referenced by an unencrypted
 * record exists. With `only`, it just checks the hashes of those blobs.
 */
export async function verifyBlobs(
  snapshot: Queryable,
  fleet: string,
  cipher: StoreCipher | 'no-key' | null = null,
  only: readonly string[] | null = null,
): Promise<BlobVerdict> {
  const findings: string[] = [];
  let blobs = 0;
  let unchecked = 0;
  const decryptsTo = async (sha256: string): Promise<boolean> => {
    if (cipher === null || cipher === 'no-key') return false;
    const query = 'SELECT content FROM skein.blob WHERE owner = $1 AND sha256 = $2';
    const [row] = await snapshot.query<{ content: Buffer }>(query, [fleet, sha256]);
    const plain = await cipher.decryptBytes(row!.content).catch(() => null);
    return plain !== null && hash('sha256', plain) === sha256;
  };
  const blobHashesQuery = `SELECT sha256, encode(sha256(content), 'hex') AS found FROM skein.blob
    WHERE owner = $1 AND ($2::text[] IS NULL OR sha256 = ANY($2))`;
  for await (const { sha256, found } of streamRows<{ sha256: string; found: string }>(
    snapshot,
    blobHashesQuery,
    [fleet, only],
  )) {
    // A blob is named by the hash of its plaintext, so a mismatch means that it is either encrypted
    // or changed.
    if (found !== sha256 && cipher === 'no-key') unchecked += 1;
    else blobs += 1;
    if (found === sha256 || cipher === 'no-key' || findings.length === FINDINGS_MAX) continue;
    if (!(await decryptsTo(sha256))) {
      findings.push(`blob ${sha256} was changed: it does not match its hash`);
    }
  }
  if (only !== null) return { blobs, unchecked, findings };
  // Finds blobs that a record refers to but that do not exist. A dead letter contains its message
  // as a JSON string, so its quotes are unescaped first.
  const missing = `
    SELECT DISTINCT named[1] AS sha256 FROM (SELECT host, "table", ${wholeValueSql('stored')} AS value FROM skein.record stored) r,
      regexp_matches(CASE WHEN "table" = 'dead' THEN replace(value, chr(92) || '"', '"') ELSE value END, $3, 'g') AS named
    WHERE r.host IN (SELECT id FROM skein.host WHERE ${OF_FLEET}) AND strpos(value, $4) > 0
      AND NOT EXISTS (SELECT 1 FROM skein.blob WHERE owner = $2 AND sha256 = named[1]) LIMIT ${FINDINGS_MAX}`;
  for (const { sha256 } of await snapshot.query<{ sha256: string }>(missing, [
    FLEET_REALM,
    fleet,
    BLOB_REFERENCE,
    BLOB_FIELD,
  ])) {
    findings.push(`blob ${sha256} holds the payload of a stored message, but is missing`);
  }
  return { blobs, unchecked, findings };
}
