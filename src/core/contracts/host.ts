/**
 * The contracts and record types of a host itself: acknowledgements of durable messages, operator
 * commands for dead letters, moving agents between hosts, and reports of safety violations
 * (*breaches*).
 *
 * The *directory* maps each agent to its current host. A *directory epoch* is a number that
 * increases whenever an agent moves.
 */
import type { Static } from 'typebox';
import type { Id, AnswerTo, QuestionOf } from '../kernel/index.ts';
import type { Diagnosis, TableOf } from '../ports/index.ts';
import type { Contract, Envelope, RefusalReason } from '../protocol/index.ts';
import { builtInContract } from '../protocol/schemas/contract.ts';
import { IDENTITY_KEY_CHARS_MAX } from '../protocol/transport/envelope.ts';
import { REFUSALS } from '../protocol/refusal.ts';
import { Type } from '../protocol/schemas/schema.ts';

const closed = { additionalProperties: false } as const;
const MessageId = Type.String({ pattern: '^[0-9a-f]{32}$' });
const Reason = Type.Unsafe<RefusalReason>(Type.Enum(Object.keys(REFUSALS)));

export const RESULT_CHARS_MAX = 4096; // characters of canonical JSON in a message's result
export const ACKS_MAX = 256; // enough to acknowledge a whole frame of messages at once

export const Acknowledgement = Type.Object(
  {
    /** The id of the acknowledged message. */
    id: MessageId,
    /** Why the message was rejected, or null if it has been handled durably, now or earlier. */
    refusal: Type.Union([
      Type.Null(),
      Type.Object({ reason: Reason, detail: Type.String({ maxLength: 4096 }) }, closed),
    ]),
    /** The actor's result as canonical JSON, or null if there is none. */
    result: Type.Union([Type.Null(), Type.String({ maxLength: RESULT_CHARS_MAX })]),
    /**
     * For the refusal `moved`: the directory epoch under which the message was sent. A sender that
     * has already resent the message under a newer epoch ignores the refusal.
     */
    epoch: Type.Optional(Type.Integer({ minimum: 0 })),
  },
  closed,
);
export type Acknowledgement = Static<typeof Acknowledgement>;

const AckData = Type.Object(
  { acks: Type.Array(Acknowledgement, { minItems: 1, maxItems: ACKS_MAX }) },
  closed,
);
/**
 * Acknowledges durable messages between hosts. It is not durable itself: if it is lost, the message
 * is resent and acknowledged again.
 */
export const Ack: Contract<Static<typeof AckData>> = builtInContract('host.event.ack.v1', AckData, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});

const LetterKey = Type.Object({ key: Type.String({ minLength: 1, maxLength: 1024 }) }, closed);
/**
 * Resubmits a dead letter through the same checks as the original message. Its TTL restarts,
 * because an operator requested the retry.
 */
export const RetryDead: Contract<Static<typeof LetterKey>> = builtInContract(
  'host.intent.retry-dead-letter.v1',
  LetterKey,
);
const Restart = Type.Object(
  { ...LetterKey.properties, from: Type.String({ maxLength: 200 }) },
  closed,
);
/**
 * Like `RetryDead`, but also repeats finished steps of the handler: from the step that `from`
 * names, or from the start if `from` is empty.
 */
export const RestartDead: Contract<Static<typeof Restart>> = builtInContract(
  'host.intent.restart-dead-letter.v1',
  Restart,
);

/**
 * When a message is resubmitted by `RestartDead`, the envelope's `session` field is set to this
 * prefix followed by `from`. That tells the actor where to restart.
 */
export const RESTART_PREFIX = 'from:';

/**
 * The `from` of the `RestartDead` that resubmitted this message, or undefined if the message was
 * not restarted.
 */
export function retriedFrom({ session }: Envelope): string | undefined {
  const rest = withoutRetrier(session);
  return rest.startsWith(RESTART_PREFIX) ? rest.slice(RESTART_PREFIX.length) : undefined;
}

/**
 * If a person retries a letter that has `resume`, their name goes before the rest of the envelope's
 * `session`.
 */
const RETRIER = /^retrier:("(?:[^"\\]|\\.)*") /;

export function withRetrier(session: string, person: string | undefined): string {
  return person === undefined ? session : `retrier:${JSON.stringify(person)} ${session}`;
}

export function withoutRetrier(session: string): string {
  return session.replace(RETRIER, '');
}

export function retriedBy({ session }: Envelope): string | undefined {
  const quoted = RETRIER.exec(session)?.[1];
  return quoted === undefined ? undefined : (JSON.parse(quoted) as string);
}

/** Discards a dead letter permanently and records that in the ledger. */
export const DropDead: Contract<Static<typeof LetterKey>> = builtInContract(
  'host.intent.drop-dead-letter.v1',
  LetterKey,
);

const AgentName = Type.String({ pattern: '^agent:[!-~]+$', maxLength: 255 });
/**
 * The deduplication record of a handled message. A later message with the same `key` is a
 * duplicate.
 */
export const Handled = Type.Object(
  {
    key: Type.String({ maxLength: IDENTITY_KEY_CHARS_MAX }),
    /** When the record expires. */
    until: Type.Integer({ minimum: 0 }),
    /** The actor's result as canonical JSON, or null if there is none. */
    result: Type.Union([Type.Null(), Type.String({ maxLength: RESULT_CHARS_MAX })]),
  },
  closed,
);
export type Handled = Static<typeof Handled>;
export const HANDLED_MAX = 64; // at the maximum result size, this many fill a quarter of a frame

const AdoptData = Type.Object(
  {
    agent: AgentName,
    /**
     * The directory epoch of the move. The host accepts the agent's messages that were sent under
     * this epoch or a later one. A long `handled` list is split over several messages, and `since`
     * is null in all but the last.
     */
    since: Type.Union([Type.Null(), Type.Integer({ minimum: 0 })]),
    /** The agent's deduplication records from its previous host. */
    handled: Type.Array(Handled, { maxItems: HANDLED_MAX }),
  },
  closed,
);
export type Adopt = Static<typeof AdoptData>;
/** Makes the receiving host the owner of an agent. */
export const AdoptAgent: Contract<Adopt> = builtInContract('host.intent.adopt-agent.v1', AdoptData);
const ReleaseData = Type.Object({ agent: AgentName }, closed);
/** Removes an agent from the receiving host, which then rejects its messages as `moved`. */
export const ReleaseAgent: Contract<Static<typeof ReleaseData>> = builtInContract(
  'host.intent.release-agent.v1',
  ReleaseData,
);

const BreachData = Type.Object(
  {
    /** The kind of violation that halt rules match on, such as `unknown-position` or `drawdown`. */
    breach: Type.String({ pattern: '^[a-z][a-z0-9-]{0,63}$' }),
    /** The scope to halt, such as `venue/x`, or null for the receiving host. */
    scope: Type.Union([Type.Null(), Type.String({ minLength: 1, maxLength: 256 })]),
    detail: Type.String({ maxLength: 1024 }),
  },
  closed,
);
export type Breach = Static<typeof BreachData>;
/**
 * Reports a safety violation. Some kinds trigger a halt at once, and others only after reports from
 * several sources.
 */
export const Breach: Contract<Breach> = builtInContract('host.event.breach.v1', BreachData, {
  ttlMax: 60_000,
});

/** The actor name under which a host stores its own records and answers queries. */
export const HOST_ACTOR = 'host';
/** The host's table of dead letters, by their keys. */
export const DEAD_TABLE: TableOf<'dead', DeadLetter> = 'dead';
/** The number of dead letters in a full page. */
export const LETTERS_PAGE = 100;
/**
 * The host's index of dead letters, by their keys. The key `DEAD_INDEX_STATE` has a
 * `DeadIndexState`.
 */
export const DEAD_INDEX_TABLE: TableOf<'dead-index', DeadIndexState | DeadIndexEntry> =
  'dead-index';
export const DEAD_INDEX_STATE = 'state';
export interface DeadIndexState {
  /**
   * How many invalid records the store has lost to make space for newer ones. It no longer grows.
   */
  readonly invalidDropped: number;
}
/** A letter has at most one of these fields. */
export interface DeadIndexEntry {
  /** An outgoing message that its sender can withdraw: the `revocationName`. */
  readonly revocable?: string;
  /** A timer: its failures so far, because the same timer can fail again after a restart. */
  readonly tries?: Pick<DeadLetter, 'history' | 'triesTotal'>;
}
/**
 * Has a `DeadMark` under the key of each letter that was retried or dropped while its host was
 * stopped.
 */
export const DEAD_MARK_TABLE: TableOf<'dead-mark', DeadMark> = 'dead-mark';
/**
 * `retry`: the letter has the field `retry`. Otherwise the letter is deleted, and its actor has yet
 * to release what it kept. The stored field `room` names that actor.
 */
export type DeadMark = 'retry' | { readonly room: string; readonly message: MessageRoute };
/** The fields of a message from which its actor can tell which of its records the message needs. */
export type MessageRoute = Pick<Envelope, 'id' | 'type' | 'audience' | 'correlation'>;

/**
 * The contract in which a source hands over a record that does not match the source's own contract,
 * or reports a gap.
 */
export const INVALID_RECORD_TYPE = 'skein.event.invalid-record.v1';

/**
 * Whether a letter has a source's invalid record. The report of a gap has the same contract. The
 * message tells them apart, because a refused retry replaces the letter's `detail`.
 */
export function isInvalidRecord({ type, bytes }: Pick<DeadLetter, 'type' | 'bytes'>): boolean {
  if (type !== INVALID_RECORD_TYPE) return false;
  // The `problem` of a large record may be in a blob. That of a gap never is.
  const problem = /"problem":"((?:[^"\\]|\\.){0,4000})/.exec(bytes ?? '')?.[1] ?? '';
  return problem.includes(' is invalid: ') || !problem.includes(' has a gap: ');
}

/** The route of the message in a letter that an actor gave up on. Null for other letters. */
export function letterRoute({ kind, bytes }: DeadLetter): MessageRoute | null {
  if (kind !== 'own' || bytes === null) return null;
  try {
    const { id, type, audience, correlation } = JSON.parse(bytes) as Envelope;
    return [id, type, audience, correlation].every((one) => typeof one === 'string')
      ? { id, type, audience, correlation }
      : null;
  } catch {
    return null; // a letter that was modified in the store can still be dropped
  }
}

/** One failed attempt. */
export interface DeadTry {
  readonly at: number;
  readonly reason: RefusalReason;
  readonly detail: string;
}

/**
 * Something that the host gave up on: a message that it could not handle, a message that the
 * receiver never accepted, or a timer.
 */
export interface DeadLetter extends Diagnosis {
  /** `in/<id>`, `own/<id>`, `out/<id>` or `timer/<actor>/<key>`. */
  readonly key: string;
  /**
   * `in`: received from outside. `own`: sent between actors of this host. `out`: sent to another
   * host.
   */
  readonly kind: 'in' | 'own' | 'out' | 'timer';
  /** The actor that failed to handle it, or that sent it. Stored and shown as `room`. */
  readonly room: string;
  /** The message's contract, or '' for a timer. */
  readonly type: string;
  readonly source: string;
  readonly audience: string;
  /** The reason for the latest failure. */
  readonly reason: RefusalReason;
  readonly detail: string;
  readonly at: number;
  /** The last 16 attempts. */
  readonly history: readonly DeadTry[];
  readonly triesTotal: number;
  /** The original envelope as JSON. Null for a timer, and for a message of more than 20 MiB. */
  readonly bytes: string | null;
  /** The message's ordering key, or null if it has none. */
  readonly order: string | null;
  /** True if the message's contract requires an approval from the policy gate. */
  readonly gated: boolean;
  /**
   * An operator requested a retry while the host was down. The host resubmits the message when it
   * starts.
   */
  readonly retry?: true;
  /** Only with `retry`: the step from which to repeat work, as in the `from` of `RestartDead`. */
  readonly retryFrom?: string;
  /** Only with `retry`: the person who has requested it. */
  readonly retryBy?: string;
}

/**
 * Whether a retry continues after the handler's finished steps, without repeating any. That needs
 * the stored step results (`resume`, a field of `Diagnosis`), and they must still match the
 * handler's code (no `isMismatch`).
 */
export function resumes({ resume }: DeadLetter): boolean {
  return resume !== undefined && resume.isMismatch === undefined && resume.from === undefined;
}

/**
 * Why a retry from the step `from`, or a plain one, would only replay a stored failure. Null if it
 * can get further.
 */
export function findFutileRetry(
  { key, resume }: DeadLetter,
  from: string | undefined,
): string | null {
  if (from !== undefined || resume?.from === undefined) return null;
  const quoted = /^\w[\w.-]*$/.test(resume.from)
    ? resume.from
    : `'${resume.from.replaceAll("'", "'\\''")}'`;
  const flag = resume.from.startsWith('-') ? `--from=${quoted}` : `--from ${quoted}`;
  return `a plain retry of ${key} would fail again: the handler threw the failure of ${JSON.stringify(resume.step)} after further steps, so that failure is stored. To run it and the later steps again: skein dlq retry ${key} ${flag} (in a program, the option from: ${JSON.stringify(resume.from)}). If the later steps undid earlier ones, such as a lock, start from those instead`;
}

/**
 * The id of the message in a dead letter, or null for a timer. Ledger entries about the letter use
 * this id as their cause.
 */
export function letterMessageId({ kind, key }: Pick<DeadLetter, 'kind' | 'key'>): Id | null {
  return kind === 'timer' ? null : (key.slice(kind.length + 1) as Id);
}

export interface HostQueries {
  /** Lists up to 100 dead letters in key order, starting after `after`. */
  'dead-letters'(question: {
    after: string | null;
  }): Readonly<{ kind: 'dead-letters'; letters: readonly DeadLetter[]; total: number }>;
  'dead-letter'(question: {
    key: string;
  }): Readonly<{ kind: 'dead-letter'; letter: DeadLetter | null }>;
  /** Whether the retry of this dead letter has been accepted, but has not reached its actor yet. */
  retrying(question: { key: string }): Readonly<{ kind: 'retrying'; isRetrying: boolean }>;
  outbox(): Readonly<{
    kind: 'outbox';
    peers: readonly Readonly<{ audience: string; pending: number; bytes: number }>[];
  }>;
  /**
   * The reply that a duplicate would get, as JSON text, or null if there is none. `key` is a
   * `messageIdentityKey`.
   */
  reply(question: { key: string }): Readonly<{ kind: 'reply'; reply: string | null }>;
  agents(): Readonly<{ kind: 'agents'; agents: readonly string[] }>;
  /**
   * Lists up to 64 deduplication records of an agent, starting after `after`. Works even after the
   * agent has left this host.
   */
  handled(question: {
    agent: string;
    after: string | null;
  }): Readonly<{ kind: 'handled'; handled: readonly Handled[] }>;
}

export type HostQuestion = QuestionOf<HostQueries, keyof HostQueries, 'kind'>;
export type HostAnswer = AnswerTo<HostQueries>;
