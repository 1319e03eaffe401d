/** Recomputes a ledger in PostgreSQL from its rows and compares it with its checkpoints; and checks the blobs of a fleet. */
import { hash } from 'node:crypto';
import type { NoteKey } from '../../core/protocol/index.ts';
import { BLOB_FIELD } from '../../core/protocol/stored-payload.ts';
import type { StoreCipher } from '../embedded/crypto/store-cipher.ts';
import { CheckpointCheck, type DueCheckpoint } from '../embedded/store/checkpoint-check.ts';
import { EntryCheck, type LedgerVerdict } from '../embedded/store/ledger-check.ts';
import type { Queryable } from './database.ts';
import { entriesIn, FLEET_REALM, type LedgerHead, OF_FLEET, rowsOf, WHOLE_LOG } from './history-rows.ts';
import { openCheckpoint, recordedKeys } from './ledger-proofs.ts';

const FINDINGS_MAX = 100;
const BLOB_REFERENCE = `"${BLOB_FIELD.replaceAll(/[$.]/g, '[$&]')}":[{][^{}]*"sha256":"([0-9a-f]{64})"`;

/** A checkpoint from outside the database. */
export interface KeptNote {
  readonly note: string;
  /** Such as `the saved checkpoint`. */
  readonly what: string;
}

export interface LedgerEvidence {
  /** Read them before the snapshot begins, or they may be newer than it. */
  readonly kept: readonly KeptNote[];
  /** Default: the keys in the database. */
  readonly keys?: readonly NoteKey[] | undefined;
}

/** `head` must come from the same snapshot. */
export async function verifyLedger(
  snapshot: Queryable,
  head: LedgerHead,
  evidence: LedgerEvidence,
): Promise<Omit<LedgerVerdict, 'witnessed'>> {
  const check = new EntryCheck();
  const keys = evidence.keys ?? (await recordedKeys(snapshot, head));
  const query = `SELECT note, 'the checkpoint at ' || size AS what FROM skein.ledger_checkpoint WHERE host = $1`;
  const due: DueCheckpoint[] = [];
  for (const { note, what } of [...evidence.kept, ...(await snapshot.query<KeptNote>(query, [head.id]))]) {
    const opened = openCheckpoint(note, head, keys);
    if (!opened.ok) check.find(0, 'checkpoint', `${what}: ${opened.detail}`);
    else due.push({ note, what, ...opened.checkpoint });
  }
  const checkpoints = new CheckpointCheck(due, check.find);
  for await (const entry of entriesIn(snapshot, head, { ...WHOLE_LOG, after: [0, Number.MIN_SAFE_INTEGER] })) {
    check.next(entry);
    checkpoints.reached(check.range, null);
  }
  check.endsAt({ length: head.length, root: head.root, chain: null });
  checkpoints.finish(check.range.size);
  return { ...check.finish(), checkpoint: checkpoints.checkpoint, signed: checkpoints.signed };
}

export interface BlobVerdict {
  readonly blobs: number;
  /** Encrypted blobs that this process has no key for. */
  readonly unchecked: number;
  /** The first ones. */
  readonly findings: readonly string[];
}

/** Hashes every blob of the fleet, and looks up those that hold the payload of an unencrypted record. */
export async function verifyBlobs(
  snapshot: Queryable,
  fleet: string,
  cipher: StoreCipher | 'no-key' | null = null,
): Promise<BlobVerdict> {
  const findings: string[] = [];
  let [blobs, unchecked] = [0, 0];
  const decryptsTo = async (sha256: string): Promise<boolean> => {
    if (cipher === null || cipher === 'no-key') return false;
    const query = 'SELECT content FROM skein.blob WHERE owner = $1 AND sha256 = $2';
    const [row] = await snapshot.query<{ content: Buffer }>(query, [fleet, sha256]);
    const plain = await cipher.decryptBytes(row!.content).catch(() => null);
    return plain !== null && hash('sha256', plain) === sha256;
  };
  const hashed = `SELECT sha256, encode(sha256(content), 'hex') AS found FROM skein.blob WHERE owner = $1`;
  for await (const { sha256, found } of rowsOf<{ sha256: string; found: string }>(snapshot, hashed, [fleet])) {
    if (found !== sha256 && cipher === 'no-key') unchecked += 1;
    else blobs += 1;
    if (found === sha256 || cipher === 'no-key' || findings.length === FINDINGS_MAX) continue;
    if (!(await decryptsTo(sha256))) findings.push(`blob ${sha256} was changed: it does not match its hash`);
  }
  // A dead letter holds its message as text, with escaped quotes.
  const missing = `
    SELECT DISTINCT named[1] AS sha256 FROM skein.record r,
      regexp_matches(CASE WHEN "table" = 'dead' THEN replace(value, chr(92) || '"', '"') ELSE value END, $3, 'g') AS named
    WHERE r.host IN (SELECT id FROM skein.host WHERE ${OF_FLEET}) AND strpos(value, $4) > 0
      AND NOT EXISTS (SELECT 1 FROM skein.blob WHERE owner = $2 AND sha256 = named[1]) LIMIT ${FINDINGS_MAX}`;
  for (const { sha256 } of await snapshot.query<{ sha256: string }>(missing, [FLEET_REALM, fleet, BLOB_REFERENCE, BLOB_FIELD]))
    findings.push(`blob ${sha256} holds the payload of a stored message, but is missing`);
  return { blobs, unchecked, findings };
}
