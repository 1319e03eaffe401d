/**
 * Attributes the messages in a verified proof (see `skein proof`) to the agents that sent them.
 * Only a record that the sender's own host signed counts, because a receiver could write any name
 * into its copy. Does no I/O.
 */
import { canonicalJson, type Json } from '../../../core/kernel/index.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import { textHash } from '../keys/verify.ts';
import { answerHash, type SectorReport } from '../mesh/sector-report.ts';
import type { MemberSignature } from './proof-statements.ts';

/** A record in a verified commit. */
export interface SignedRecord {
  /** The id of the host whose ledger has it. */
  readonly host: string;
  readonly signer: string;
  /** The host's shard name, if it is a shard. */
  readonly shard: string | null;
  readonly time: number;
  readonly table: string;
  readonly key: string | null;
  readonly value: Json;
}

export interface SentMessage {
  readonly time: number;
  readonly agent: string;
  /**
   * What was sent:
   * - `message`: an emitted or sent message.
   * - `reply`: the result of the message `id`, returned to another partition.
   * - `outcome`: what a mesh member did in the action `id`.
   * - `answer`: what a mesh member replied in the gather `id`.
   */
  readonly kind: 'message' | 'reply' | SectorReport['kind'];
  readonly id: string;
  /** The contract; null for a reply. */
  readonly type: string | null;
  readonly data: Json;
  /** The key of the ledger in which the sender's host recorded it. */
  readonly signedBy: string;
  /** The other partitions that it was sent to. */
  readonly toPartitions: readonly number[];
  /** The address to which a shard sent it. */
  readonly to?: string;
  /**
   * The member's own signatures of its commit, or of its answers in this gather. Absent if it has
   * no key.
   */
  readonly memberSignatures?: readonly MemberSignature[];
}

/**
 * Matches an agent's address, and captures its host id and its name. In a record that is sent to
 * another partition, `.` stands for the sending host.
 */
const AGENT_ADDRESS = /^(?:\.|host:[^/]+\/([0-9a-f]{12}))\/flow\/(.+)$/;

export function sentMessages(records: readonly SignedRecord[]): SentMessage[] {
  const copies = records
    .toSorted((a, b) => a.time - b.time)
    .flatMap((record) => sentMessageInRecord(record) ?? []);
  const groups = Map.groupBy(copies, ({ kind, id, agent, type, signedBy }) =>
    JSON.stringify([kind, id, agent, type, signedBy]),
  );
  return [...groups.values()].map((same) => ({
    ...same[0]!,
    toPartitions: [...new Set(same.flatMap((copy) => copy.toPartitions))],
  }));
}

export function reportedMessages(
  { time, kind, id, type, salt, members }: SectorReport,
  signedBy: string,
  signatures: ReadonlyMap<string, readonly MemberSignature[]>,
): SentMessage[] {
  return Object.entries(members).flatMap(([value, names]) => {
    const data = kind === 'answer' ? { salt, sha256: value } : value;
    return names.map((agent) => {
      // Of the outcomes, a member signs only a commit.
      const memberSignatures =
        kind === 'answer' || value === 'committed' ? signatures.get(agent) : undefined;
      return {
        time,
        agent,
        kind,
        id,
        type,
        data,
        signedBy,
        toPartitions: [],
        ...(memberSignatures && { memberSignatures }),
      };
    });
  });
}

/**
 * Whether a mesh member answered a gather with `answer`. A proof has only a salted hash of each
 * answer, so the hashes are compared.
 */
export function matchesAnswer({ kind, data }: SentMessage, answer: Json): boolean {
  return (
    kind === 'answer' &&
    answerHash(asFields(data)['salt'] as string, answer) === asFields(data)['sha256']
  );
}

/**
 * Keeps only the member's signatures that cover `answer`. They cover a text, so `json`, the
 * caller's spelling of the answer, is tried besides the usual ones.
 */
export function withSignaturesOf(message: SentMessage, answer: Json, json: string): SentMessage {
  const spellings = [canonicalJson(answer), JSON.stringify(answer), json];
  const memberSignatures = message.memberSignatures?.filter(({ answer: signed }) =>
    spellings.some((text) => signed !== undefined && textHash(signed.salt, text) === signed.sha256),
  );
  return { ...message, ...(memberSignatures && { memberSignatures }) };
}

/**
 * Returns the message in a record if the record's own host sent it, and otherwise null. Four tables
 * hold messages:
 * - `peer-outbox`: to another shard
 * - `outbound`: to another partition, whose number begins the record's key
 * - `payload`: queued for an agent
 * - `output`: the output log
 */
function sentMessageInRecord({
  host,
  shard,
  signer: signedBy,
  time,
  table,
  key,
  value,
}: SignedRecord): SentMessage | null {
  if (table === 'peer-outbox' && shard !== null && value !== null) {
    const { id, type, data, audience: to } = asFields(value)['envelope'] as unknown as Envelope;
    return {
      time,
      agent: shard,
      kind: 'message',
      id,
      type,
      data: data as Json,
      signedBy,
      toPartitions: [],
      to,
    };
  }
  if (!['payload', 'output', 'outbound'].includes(table)) return null;
  const toPartitions = table === 'outbound' ? [Number.parseInt(key!, 10)] : [];
  const record = asFields(value);
  // An `ended` record is a reply. Its `key` field is `<agent>/<message id>`, and an id has 32
  // characters.
  if (table === 'outbound' && record['is'] === 'ended') {
    const item = record['key'] as string;
    const data = asFields(record['ending'])['value'];
    const reply = {
      agent: item.slice(0, -33),
      kind: 'reply',
      id: item.slice(-32),
      type: null,
    } as const;
    return data === undefined ? null : { time, ...reply, data, signedBy, toPartitions };
  }
  const {
    id,
    type,
    source,
    data = null,
  } = table === 'payload' ? record : asFields(record['message']);
  if (typeof id !== 'string' || typeof type !== 'string' || typeof source !== 'string') return null;
  const [, sourceHost = host, agent] = AGENT_ADDRESS.exec(source) ?? [];
  if (agent === undefined) return null;
  // Exclude the copies that a receiver has stored. `source` alone does not reveal them, because a
  // receiver writes its own host there. A generated message id, however, always begins with the id
  // of the host that created the message.
  const isOriginal = sourceHost === host && (table === 'outbound' || id.startsWith(host));
  return isOriginal
    ? { time, agent, kind: 'message', id, type, data, signedBy, toPartitions }
    : null;
}

/** Returns a stored value as an object. A small message is stored as JSON text, and is parsed. */
function asFields(value: Json | undefined): Partial<Record<string, Json>> {
  return Object(typeof value === 'string' ? JSON.parse(value) : value) as Partial<
    Record<string, Json>
  >;
}
