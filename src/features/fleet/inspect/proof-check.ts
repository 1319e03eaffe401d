/**
 * Verifies a message proof, the output of `skein proof`, offline. A proof is a chain of evidence:
 * - A signed checkpoint and a Merkle path prove that an entry is in a ledger.
 * - Some entries hold the digest of a commit. The digest is computed from one hash for each *part*
 *   of the commit (an input or a write), so a proof can reveal some parts and give only the hashes
 *   of the others. The hashes are salted, so that a hidden part cannot be guessed from its hash.
 * - Separately, each node signs reports on what its sector's members did in the mesh.
 */
import { hash } from 'node:crypto';
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { equalBytes, type Json, errorMessage } from '../../../core/kernel/index.ts';
import { noteKey, type NoteKey, openNote } from '../../../core/protocol/checkpoint.ts';
import {
  decodeLedgerHeader,
  type LedgerHeader,
  ledgerLeafFromHash,
} from '../../../core/protocol/ledger.ts';
import { checkInclusion } from '../../../core/structures/merkle.ts';
import { hostId } from '../../../platform/host-address.ts';
import { sha256 } from '../../../runtime/embedded/crypto/sha256.ts';
import { readKeys, verifySignature } from '../../../runtime/embedded/store/ledger/host-key.ts';
import { recordBlobRefs } from '../../../runtime/embedded/store/history/journal-check.ts';
import { digestOfLeaves, hashPart } from '../../../runtime/embedded/store/history/journal-parts.ts';
import type { EntryProof } from '../../../runtime/embedded/store/ledger/proof.ts';
import { SignatureError } from '../keys/verify.ts';
import { type SectorReport, signedBytes, type SignedReport } from '../mesh/sector-report.ts';
import { MESSAGE_PROOF, type MessageProof } from './proof.ts';
import {
  reportedMessages,
  type SentMessage,
  sentMessages,
  type SignedRecord,
} from './proof-senders.ts';
import { type Contradiction, findContradictions, memberSignatures } from './proof-statements.ts';

export interface ProvedFact {
  readonly time: number;
  /** The kind of a ledger entry, the table of a record, or `input`. */
  readonly kind: string;
  readonly key: string | null;
  readonly value: Json;
}

/**
 * If the proof is valid (`sound`), the `facts` that it proves and the messages that agents `sent`.
 * Otherwise `finding` says what is wrong.
 */
export type ProofVerdict =
  | {
      readonly sound: true;
      readonly signedBy: readonly string[];
      readonly facts: readonly ProvedFact[];
      readonly sent: readonly SentMessage[];
      /**
       * The members that have signed two different answers to one call. Absent if there are none.
       */
      readonly contradictions?: readonly Contradiction[];
      /** The sectors' reports that were ignored, because their keys are not trusted. */
      readonly untrustedReports: number;
    }
  | { readonly sound: false; readonly finding: string };

const SALT = /^[A-Za-z0-9+/]{24}$/;
const LEAF = /^[A-Za-z0-9+/]{43}=$/;

/**
 * Verifies a proof. `trusted` has one public key per line. If it is null, the keys in the proof
 * itself are trusted.
 */
export function checkMessageProof(text: string, trusted: string | null): ProofVerdict {
  try {
    const proof = JSON.parse(text) as MessageProof;
    requireValid(
      proof?.schema === MESSAGE_PROOF,
      `it is not a document of the schema ${MESSAGE_PROOF}`,
    );
    const keys = readKeys(trusted ?? proof.keys.join('\n'));
    const signers = new Set<string>();
    const verify = (entry: EntryProof): VerifiedEntry => verifyEntry(entry, keys, signers);
    const records: SignedRecord[] = [];
    const facts = [
      ...proof.commits.flatMap(({ entry, parts }) => {
        const verified = verify(entry);
        const found = verifyCommitParts(verified, parts, proof.blobs);
        const origin = {
          host: verified.header.id.slice(0, 12),
          signer: verified.signer,
          shard: verifiedShardName(proof, verified.signer),
        };
        for (const { kind, ...fact } of found) records.push({ ...origin, ...fact, table: kind });
        return found;
      }),
      ...proof.entries
        .map(verify)
        .map(({ header: { time, kind }, body }) => ({ time, kind, key: null, value: body })),
    ];
    const reports = (proof.reports ?? []).map((report) =>
      verifyReport(report, keys, proof.revocations),
    );
    const reported = reports.flatMap((report) => report?.sent ?? []);
    const contradictions = reports.flatMap((report) => report?.contradictions ?? []);
    const untrustedReports = reports.filter((report) => report === null).length;
    for (const report of reports) if (report !== null) signers.add(report.signedBy);
    requireValid(
      facts.length + reported.length + contradictions.length > 0,
      untrustedReports > 0 ? 'no known key signed its reports' : 'it proves nothing',
    );
    for (const [name, content] of Object.entries(proof.blobs)) {
      requireValid(
        hash('sha256', Buffer.from(content, 'base64')) === name,
        `the blob ${name} was changed`,
      );
    }
    return {
      sound: true,
      signedBy: [...signers],
      facts: facts.toSorted((a, b) => a.time - b.time),
      sent: [...sentMessages(records), ...reported],
      ...(contradictions.length > 0 && { contradictions }),
      untrustedReports,
    };
  } catch (error) {
    return {
      sound: false,
      finding:
        error instanceof InvalidProofError
          ? error.message
          : `it is malformed: ${errorMessage(error)}`,
    };
  }
}

/**
 * A proof may state that it comes from a shard. Returns that shard's name, or null if the proof
 * names none. Throws unless the shard is the signer. That can be checked because the signer's key
 * name contains a realm and a host id, and a shard's host id is a hash of the shard's name.
 */
function verifiedShardName({ shard }: MessageProof, signer: string): string | null {
  if (shard === undefined) return null;
  const [, realm = '', host] = signer.split(/[/+]/);
  requireValid(
    hostId(decodeURIComponent(realm), shard) === host,
    `it is not signed by the shard ${shard}`,
  );
  return shard;
}

/**
 * Verifies a sector's report and returns its messages, or null if its key is not trusted. Keys are
 * compared by their bytes, because a node's single key is listed under the name of each ledger that
 * the node has signed.
 */
function verifyReport(
  { text, key, signature }: SignedReport,
  keys: readonly NoteKey[],
  revocations: MessageProof['revocations'],
): { signedBy: string; sent: SentMessage[]; contradictions: Contradiction[] } | null {
  const [claimed] = readKeys(key);
  const isSigned =
    claimed !== undefined &&
    verifySignature(claimed.publicKey, signedBytes(text), Buffer.from(signature, 'base64'));
  requireValid(isSigned, "a sector's report was changed");
  const same = keys.filter(
    ({ publicKey, witness }) => witness !== true && equalBytes(publicKey, claimed.publicKey),
  );
  const trusted = same.find(({ name }) => name === claimed.name) ?? same[0];
  if (trusted === undefined) return null;
  const report = JSON.parse(text) as SectorReport;
  const signedBy = noteKey(trusted, sha256);
  try {
    const signatures = memberSignatures(report, revocations);
    return {
      signedBy,
      sent: reportedMessages(report, signedBy, signatures),
      contradictions: findContradictions(report, signatures),
    };
  } catch (error) {
    throw error instanceof SignatureError
      ? new InvalidProofError(`a member's statement is invalid: ${error.message}`)
      : error;
  }
}

interface VerifiedEntry {
  readonly header: LedgerHeader;
  readonly signer: string;
  readonly body: Json;
}

/**
 * Verifies that an entry is in a ledger whose checkpoint one of `keys` has signed, and adds that
 * key to `signers`.
 */
function verifyEntry(
  proof: EntryProof,
  keys: readonly NoteKey[],
  signers: Set<string>,
): VerifiedEntry {
  const bytes = (text: string): Buffer => Buffer.from(text, 'hex');
  const { index } = proof;
  const header = decodeLedgerHeader(bytes(proof.header));
  requireValid(header?.index === index, `entry ${index} has the header of another`);
  const bodyHash = bytes(proof.bodyHash);
  requireValid(
    proof.body === null || equalBytes(sha256(bytes(proof.body)), bodyHash),
    `the body of entry ${index} was changed`,
  );
  const verified = openNote(proof.checkpoint ?? '', keys, verifySignature, sha256);
  if (!verified.ok) {
    throw new InvalidProofError(`the checkpoint of entry ${index}: ${verified.detail}`);
  }
  const { size, root, origin } = verified.checkpoint;
  const leaf = ledgerLeafFromHash(bytes(proof.header), bodyHash, sha256);
  const isIncluded = checkInclusion(
    { index, size, root, leaf, path: proof.path.map(bytes) },
    sha256,
  ).ok;
  requireValid(isIncluded && origin === proof.origin, `entry ${index} is not in the signed ledger`);
  const signer = noteKey(verified.key, sha256);
  signers.add(signer);
  return {
    header,
    signer,
    body:
      proof.body === null
        ? '(erased)'
        : (parseJson(bytes(proof.body).toString(), '(encrypted)') as Json),
  };
}

/**
 * Verifies that a commit's parts match the digest in its ledger entry, and returns the revealed
 * ones. A revealed part is `[salt, text]`, and a hidden part is its hash.
 */
function verifyCommitParts(
  { header: { index, kind, time }, body }: VerifiedEntry,
  parts: MessageProof['commits'][number]['parts'],
  blobs: MessageProof['blobs'],
): ProvedFact[] {
  // Enforce the fixed lengths of salts and hashes, so that no character can be shifted from one
  // field to the next.
  const isWellFormed = parts.every((part) =>
    typeof part === 'string' ? LEAF.test(part) : SALT.test(part[0]),
  );
  const digest = digestOfLeaves(
    parts.map((part) => (typeof part === 'string' ? part : hashPart(...part))),
  );
  // Commit digests are in ledger entries of the kind `checkpoint`. These are not the signed
  // checkpoints.
  const isRecorded =
    kind === 'checkpoint' && Object.values(Object(body) as object).includes(digest);
  requireValid(isWellFormed && isRecorded, `an input or result of entry ${index} was changed`);
  return parts.flatMap((part): ProvedFact[] => {
    if (typeof part === 'string') return [];
    // A part is a `write` (actor, table and key) with its `value`, an `input`, or one `element` of
    // an input's list.
    const {
      write,
      value = null,
      input,
      element,
    } = JSON.parse(part[1]) as Partial<Record<string, Json>> & { write?: string[] };
    if (write === undefined) {
      return [{ time, kind: 'input', key: null, value: input ?? element ?? null }];
    }
    for (const { sha256: name } of recordBlobRefs(JSON.stringify(value))) {
      requireValid(name in blobs, `the blob ${name} is missing`);
    }
    return [{ time, kind: write[1]!, key: write[2]!, value }];
  });
}

class InvalidProofError extends Error {}

function requireValid(condition: boolean, finding: string): asserts condition {
  if (!condition) throw new InvalidProofError(finding);
}
