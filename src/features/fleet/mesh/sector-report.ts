/**
 * Signs and stores a sector report, which says what one node's mesh members answered or did in one
 * action or gather. The node signs once for all of them. The report is stored as a blob and the
 * ledger gets only its hash, so the traffic between nodes does not grow with the number of members.
 * design/formats/ledger.md describes the format.
 */
import { hash, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { canonicalJson, equalJson, type Json } from '../../../core/kernel/index.ts';
import { noteKey, type NoteSigner } from '../../../core/protocol/checkpoint.ts';
import { BLOB_FIELD } from '../../../core/protocol/stored-payload.ts';
import { hostId } from '../../../platform/host-address.ts';
import { type Blobs, fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { sha256 } from '../../../runtime/embedded/crypto/sha256.ts';
import { signerBeside } from '../../../runtime/embedded/store/ledger/host-key.ts';
import { ledgerOrigin } from '../../../runtime/embedded/store/ledger/ledger-origin.ts';
import type { ClusterNode } from '../cluster/types.ts';
import type { SignedStatement } from '../keys/statement.ts';
import { operationCaller, partitionDirectory } from '../names.ts';

/** How long a report waits for an unavailable database. */
const OUTAGE_MS = 30_000;

export interface SectorReport {
  readonly fleet: string;
  /** Null in an embedded fleet. */
  readonly node: string | null;
  readonly id: string;
  readonly type: string;
  readonly kind: 'outcome' | 'answer';
  readonly time: number;
  /**
   * A random value that is hashed with each answer, so that equal answers have different hashes in
   * different reports.
   */
  readonly salt: string;
  /**
   * The members' names, grouped by what they replied: by their outcome in an action, or by the
   * `answerHash` of their answer.
   */
  readonly members: Readonly<Record<string, readonly string[]>>;
  /**
   * What members have signed with their own keys. The node thereby states that those were their
   * keys.
   */
  readonly statements?: readonly SignedStatement[];
  /** The members of which `statements` has two different answers to one call. */
  readonly contradicted?: readonly string[];
}

export interface SignedReport {
  /** A `SectorReport` as JSON. */
  readonly text: string;
  readonly key: string;
  readonly signature: string;
}

export interface MemberReplies extends Pick<
  SectorReport,
  'id' | 'type' | 'kind' | 'statements' | 'contradicted'
> {
  readonly replies: readonly (readonly [member: string, value: Json])[];
}

/**
 * Where reports are stored: in the cluster's database if `cluster` is set, and otherwise in the
 * state directory.
 */
export interface ReportPlace {
  readonly home: string;
  readonly cluster?:
    | Pick<ClusterNode, 'name' | 'fleet' | 'session' | 'database' | 'cipher'>
    | undefined;
}

/** Signs and stores a report, and returns its ledger entry. */
export async function storeReport(
  fleet: string,
  place: ReportPlace,
  { replies, statements = [], ...operation }: MemberReplies,
): Promise<{ entry: Json; blob: Json }> {
  const { signer, blobs } = await openSignerAndBlobs(fleet, place);
  const salt = randomUUID();
  const node = place.cluster?.name ?? null;
  const members: Record<string, string[]> = {};
  // Members often give the same answer, so a run of equal answers is hashed once.
  let last: readonly [value: Json, group: string[]] | undefined;
  for (const [name, value] of replies) {
    if (last === undefined || !equalJson(last[0], value)) {
      last = [
        value,
        (members[operation.kind === 'answer' ? answerHash(salt, value) : (value as string)] ??= []),
      ];
    }
    last[1].push(name);
  }
  const signed = statements.length === 0 ? {} : { statements };
  const text = JSON.stringify({
    fleet,
    node,
    ...operation,
    time: Date.now(),
    salt,
    members,
    ...signed,
  } satisfies SectorReport);
  const signature = Buffer.from(signer.sign(signedBytes(text))).toString('base64');
  const blob = await blobs.put(
    JSON.stringify({ text, key: noteKey(signer, sha256), signature } satisfies SignedReport),
  );
  const caller = operationCaller(operation.id)?.message ?? null;
  // Use base64, because a hexadecimal hash in the ledger counts as a reference and would keep the
  // blob from being erased.
  const digest = Buffer.from(blob.sha256, 'hex').toString('base64');
  return {
    entry: { sector_report: reportKey(operation.id), caller, node, digest, bytes: blob.bytes },
    blob: { [BLOB_FIELD]: { ...blob } },
  };
}

/**
 * Converts an operation's id or a member's key to the form of a message id, which the index of the
 * ledger can look up.
 */
export function reportKey(id: string): string {
  return hash('sha256', id).slice(0, 32);
}

export function answerHash(salt: string, answer: Json): string {
  return hash('sha256', salt + canonicalJson(answer));
}

/**
 * Returns the bytes to sign. The same key also signs checkpoints, so the prefix ensures that a
 * report's signature is never valid for a checkpoint (domain separation).
 */
export function signedBytes(text: string): Buffer {
  return Buffer.from(`skein sector report 1\n${text}`);
}

/** Returns the blob store and a signer with the key that this node signs its ledgers with. */
async function openSignerAndBlobs(
  fleet: string,
  { home, cluster }: ReportPlace,
): Promise<{ signer: NoteSigner; blobs: Blobs }> {
  if (cluster === undefined) {
    const directory = partitionDirectory(home, fleet, 0);
    const signer = signerBeside(
      join(directory, 'store.db'),
      ledgerOrigin('flow', hostId('flow', fleet)),
    );
    return { signer, blobs: fileBlobs(join(directory, 'blobs')) };
  }
  const { postgresBlobs } = await import('../../../runtime/postgres/blobs.ts');
  const { nodeSigner, nodeWitnessPath } = await import('../../../runtime/postgres/witness.ts');
  return {
    signer: nodeSigner(
      nodeWitnessPath(home, fleet),
      `skein/sector/${fleet}/${encodeURIComponent(cluster.name)}`,
    ),
    blobs: postgresBlobs(
      cluster.database,
      fleet,
      AbortSignal.timeout(OUTAGE_MS),
      await cluster.cipher(),
    ),
  };
}
