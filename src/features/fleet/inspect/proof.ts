/**
 * Implements `skein proof`: exports the history of one input message, with the Merkle proofs that
 * link it to signed ledger checkpoints. design/formats/ledger.md describes the format.
 *
 * The ledger holds a digest of each commit, computed from one hash for each *part* of the commit
 * (an input or a write). A proof can therefore reveal the parts about this message, and give only
 * the hashes of the others. The hashes are salted, so that a hidden part cannot be guessed from its
 * hash.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { MentionsPage } from '../../../core/ports/history.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import { fromHistory } from '../../../runtime/embedded/store/history/history.ts';
import { sourceJournalRow } from '../../../runtime/embedded/store/history/history-mentions.ts';
import { recordBlobRefs } from '../../../runtime/embedded/store/history/journal-check.ts';
import {
  type JournalPartContent,
  digestId,
  journalParts,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import type { JournalRow } from '../../../runtime/embedded/store/history/journal-rows.ts';
import type { EntryProof } from '../../../runtime/embedded/store/ledger/proof.ts';
import { reportKey, type SectorReport, type SignedReport } from '../mesh/sector-report.ts';
import { idsOfContent, idsOfEntry } from '../users/ownership.ts';
import { Facts } from './facts.ts';
import type { FleetSource, PartitionReader, StoredOutline } from './source.ts';

const SIGNED_WITHIN_MS = 25_000; // a running host signs a checkpoint every 10 s
const POLL_MS = 250;

export const MESSAGE_PROOF = 'skein.message-proof.v1';

export interface MessageProof {
  readonly schema: typeof MESSAGE_PROOF;
  readonly keys: string[];
  /** The ledger entries about the messages. */
  readonly entries: EntryProof[];
  /**
   * The commits that involve the messages, each with the ledger entry that has its digest. A
   * revealed part is a salt and a text, and a hidden part is a hash.
   */
  readonly commits: {
    readonly entry: EntryProof;
    readonly parts: readonly (string | readonly [salt: string, text: string])[];
  }[];
  /** Signed reports of what the mesh's members answered or did. */
  readonly reports: SignedReport[];
  /** The members' keys in the reports that have since been revoked, according to the ledger. */
  readonly revocations?: readonly { readonly key: string; readonly at: number }[];
  /**
   * The name of the shard whose commits these are. A verifier checks it against the name of the
   * signed ledger.
   */
  readonly shard?: string;
  /** Large payloads by their SHA-256, in base 64. */
  readonly blobs: Record<string, string>;
  /** Describes the parts of the history that cannot be proved. */
  readonly missing: string[];
}

export function emptyProof(): MessageProof {
  return {
    schema: MESSAGE_PROOF,
    keys: [],
    entries: [],
    commits: [],
    reports: [],
    blobs: {},
    missing: [],
  };
}

/**
 * Builds the proof for `subject`: a message id, an id that the sender chose, an idempotency key, or
 * the id of an action or gather. Returns null if nothing is recorded under it.
 */
export async function proveMessage(
  source: FleetSource,
  { agents }: StoredOutline,
  subject: string,
): Promise<MessageProof | null> {
  const facts = new Facts(source);
  await facts.follow(
    subject,
    agents.map(({ name }) => name),
  );
  const proof: MessageProof = { ...emptyProof(), missing: [...source.unread] };
  if (!facts.isComplete) proof.missing.push('the history is too large for one proof');
  const ids = new Set([...facts.ids, ...facts.envelopes.keys()]);
  for (const partition of source.partitions) await addPartition(proof, partition, ids, facts);
  const isMessage = proof.commits.length + proof.entries.length > 0;
  const hasReports = await addReports(proof, source, new Set([reportKey(subject), ...ids]));
  if (!isMessage && !hasReports) return null;
  if (isMessage && facts.messages.size + facts.envelopes.size === 0) {
    proof.missing.push('its inputs and results were erased or pruned');
  }
  const revocations = await findRevocations(proof.reports, source);
  return {
    ...proof,
    ...(revocations.length > 0 && { revocations }),
    keys: [...new Set(proof.keys)],
    missing: [...new Set(proof.missing)],
  };
}

/** Finds the ledger entries that revoke the keys with which members have signed. */
async function findRevocations(
  reports: readonly SignedReport[],
  { partitions }: FleetSource,
): Promise<NonNullable<MessageProof['revocations']>> {
  const keys = new Set(
    reports.flatMap(({ text }) =>
      ((JSON.parse(text) as SectorReport).statements ?? []).map(({ key }) => key),
    ),
  );
  const revoked = new Map<string, number>();
  for (const partition of partitions) {
    for (const { body } of (await readAllMentions(partition, Array.from(keys, reportKey)))
      .entries) {
      const text = body === null ? '{}' : Buffer.from(body).toString();
      const {
        event,
        public_key: key,
        at,
      } = JSON.parse(text) as { event?: string; public_key: string; at: number };
      if (event === 'revoked' && keys.has(key)) revoked.set(key, at);
    }
  }
  return Array.from(revoked, ([key, at]) => ({ key, at }));
}

async function addPartition(
  proof: MessageProof,
  partition: PartitionReader,
  ids: ReadonlySet<string>,
  facts: Facts,
): Promise<void> {
  const found = await readAllMentions(partition, [...ids, ...facts.correlations]);
  const rows = new Map<string, JournalRow>();
  // Several inputs can share a journal row, so deduplicate the rows by their primary key.
  for (const row of found.inputs.map(sourceJournalRow)) {
    rows.set([row.incarnation, row.sequence, row.class].join(), row);
  }
  const isDeletion = (content: JournalPartContent): boolean =>
    'write' in content && content.write.value === null;
  const isShown = (content: JournalPartContent): boolean =>
    !isDeletion(content) &&
    !mayHoldState(content) &&
    idsOfContent(content).some((id) => ids.has(id));
  await addCommits(proof, partition, [...rows.values()], isShown);
  for (const { index, body, partition: holder } of [...facts.entries.values()].toSorted(
    (a, b) => a.index - b.index,
  )) {
    if (holder === partition && idsOfEntry(body).some((id) => ids.has(id))) {
      proof.entries.push(await signedProof(partition, index));
    }
  }
}

/**
 * Adds the signed reports in which nodes state what their members did in a mesh operation. A report
 * is included if `keys` has its operation's `reportKey`, or the id of the message whose handler
 * started the operation. Returns false if there are none.
 */
async function addReports(
  proof: MessageProof,
  { partitions }: FleetSource,
  keys: ReadonlySet<string>,
): Promise<boolean> {
  let isFound = false;
  for (const partition of partitions) {
    for (const { body } of (await readAllMentions(partition, [...keys])).entries) {
      const entry = JSON.parse(body === null ? '{}' : Buffer.from(body).toString()) as Record<
        string,
        string
      >;
      const { sector_report: key, caller, node, digest, bytes } = entry;
      if (key === undefined || !(keys.has(key) || keys.has(caller!))) continue;
      isFound = true;
      const blob = { sha256: Buffer.from(digest!, 'base64').toString('hex'), bytes: Number(bytes) };
      // The report is a blob. Try every partition's blob store, because the partitions of different
      // regions use different databases.
      const read = await partitions
        .reduce((last, { blobs }) => last.catch(() => blobs.get(blob)), partition.blobs.get(blob))
        .catch(errorMessage);
      if (typeof read === 'string') {
        proof.missing.push(
          `a report of sector/${node ?? 'local'} was erased or is unreadable: ${read}`,
        );
      } else {
        proof.reports.push(JSON.parse(read.toString()) as SignedReport);
      }
    }
  }
  for (const { key } of proof.reports) proof.keys.push(key);
  return isFound;
}

/**
 * Adds the commits of these journal rows to the proof, revealing only the parts that `isShown`
 * selects.
 */
export async function addCommits(
  proof: MessageProof,
  partition: PartitionReader,
  rows: readonly JournalRow[],
  isShown: (content: JournalPartContent) => boolean,
): Promise<void> {
  const rowDigestId = ({ incarnation, sequence }: JournalRow): string =>
    digestId(partition.host.slice(-12), incarnation, sequence);
  const { entries: digests } = await readAllMentions(partition, rows.map(rowDigestId));
  const indexes = new Map(
    digests.map(({ header, index }) => [decodeLedgerHeader(header)?.id, index]),
  );
  for (const row of rows) {
    const index = indexes.get(rowDigestId(row));
    if (index === undefined) {
      proof.missing.push('some commits have no digest, because none was written or it was pruned');
      continue;
    }
    const parts = journalParts(row, partition.cipher);
    const shown = new Set(parts.filter(({ content }) => content !== null && isShown(content)));
    if (shown.size === 0) continue;
    const entry = await signedProof(partition, index);
    proof.commits.push({
      entry,
      parts: parts.map((part) => (shown.has(part) ? [part.salt, part.text] : part.leaf)),
    });
    for (const { content } of shown) {
      for (const blob of 'write' in content! ? recordBlobRefs(content.write.value!) : []) {
        proof.blobs[blob.sha256] ??= (await partition.blobs.get(blob)).toString('base64');
      }
    }
  }
  if (rows.length > 0) proof.keys.push(...(await partition.keys()));
}

/**
 * Whether a part may include an agent's state. Such parts are not revealed, since the state may
 * contain data from other messages.
 */
function mayHoldState(content: JournalPartContent): boolean {
  if ('write' in content) return content.write.table === 'activity';
  const input: object = 'input' in content ? content.input.input : content.element;
  const { state, outcome } = input as {
    readonly state?: unknown;
    readonly outcome?: { readonly value?: { readonly state?: unknown } };
  };
  return (state ?? outcome?.value?.state) != null;
}

/** Returns all journal inputs and ledger entries of a partition that mention one of the keys. */
async function readAllMentions(
  { history }: PartitionReader,
  keys: readonly string[],
): Promise<Omit<MentionsPage, 'cursor'>> {
  const pages: MentionsPage[] = [];
  while (keys.length > 0 && pages.at(-1)?.cursor !== null) {
    pages.push(
      await fromHistory((done) => history.mentions(keys, pages.at(-1)?.cursor ?? null, done)),
    );
  }
  return {
    inputs: pages.flatMap(({ inputs }) => inputs),
    entries: pages.flatMap(({ entries }) => entries),
  };
}

/**
 * Returns the inclusion proof of a ledger entry, waiting until a signed checkpoint covers the
 * entry.
 */
async function signedProof(partition: PartitionReader, index: number): Promise<EntryProof> {
  for (
    const until = performance.now() + SIGNED_WITHIN_MS;
    performance.now() < until;
    await sleep(POLL_MS)
  ) {
    const proof = await partition.prove(index);
    if (proof === null) {
      throw new SkeinError(
        'not-found',
        `${partition.ledger} lacks its entry ${index}: run skein verify`,
      );
    }
    if (proof.checkpoint !== null) return proof;
  }
  throw new SkeinError(
    'not-running',
    `entry ${index} of ${partition.ledger} is not signed yet: start the fleet, which signs it`,
  );
}
