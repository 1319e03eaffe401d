/**
 * What hosts say to each other and what a person says to one: acknowledgements of what is durable, and what to do with a dead
 * letter. Data and types only.
 */
import type { Static } from 'typebox';
import type { Id } from '../kernel/index.ts';
import type { Diagnosis } from '../ports/index.ts';
import type { Contract, Envelope, RefusalReason } from '../protocol/index.ts';
import { builtInContract } from '../protocol/contract.ts';
import { DEED_CHARS_MAX } from '../protocol/envelope.ts';
import { REFUSALS } from '../protocol/refusal.ts';
import { Type } from '../protocol/schema.ts';

const closed = { additionalProperties: false } as const;
const MessageId = Type.String({ pattern: '^[0-9a-f]{32}$' });
const Reason = Type.Unsafe<RefusalReason>(Type.Enum(Object.keys(REFUSALS)));

export const RESULT_CHARS_MAX = 4096; // of canonical JSON: an answer, not a document
export const ACKS_MAX = 256; // one frame of messages is answered by one

export const Acknowledgement = Type.Object(
  {
    /** The message. */
    id: MessageId,
    /** null: it was handled, now or before, and that is durable. */
    refusal: Type.Union([Type.Null(), Type.Object({ reason: Reason, detail: Type.String({ maxLength: 4096 }) }, closed)]),
    /** Canonical JSON of what the room answered; null = nothing. */
    result: Type.Union([Type.Null(), Type.String({ maxLength: RESULT_CHARS_MAX })]),
    /** moved: the epoch under which it was sent. An answer to an earlier copy says nothing about the place of the later one. */
    epoch: Type.Optional(Type.Integer({ minimum: 0 })),
  },
  closed,
);
export type Acknowledgement = Static<typeof Acknowledgement>;

const AckData = Type.Object({ acks: Type.Array(Acknowledgement, { minItems: 1, maxItems: ACKS_MAX }) }, closed);
/** Of durable messages between hosts. Ephemeral itself: when it is lost, the message comes again and is answered again. */
export const Ack: Contract<Static<typeof AckData>> = builtInContract('host.event.ack.v1', AckData, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});

const LetterKey = Type.Object({ key: Type.String({ minLength: 1, maxLength: 1024 }) }, closed);
/** Hands a dead letter in again, through the same gates as the first time. Its ttl counts anew: a person decided. */
export const RetryDead: Contract<Static<typeof LetterKey>> = builtInContract('host.intent.retry-dead-letter.v1', LetterKey);
const Restart = Type.Object({ ...LetterKey.properties, from: Type.String({ maxLength: 200 }) }, closed);
/** Like `RetryDead`, but repeats work: from the step of this name, or from the start if it is empty. */
export const RestartDead: Contract<Static<typeof Restart>> = builtInContract('host.intent.restart-dead-letter.v1', Restart);

/** The `from` of `RestartDead` reaches the actor in the envelope's `session`, after this prefix. */
export const RESTART_PREFIX = 'from:';

export function retriedFrom({ session }: Envelope): string | undefined {
  return session.startsWith(RESTART_PREFIX) ? session.slice(RESTART_PREFIX.length) : undefined;
}
/** Gives a dead letter up for good; the ledger says so. */
export const DropDead: Contract<Static<typeof LetterKey>> = builtInContract('host.intent.drop-dead-letter.v1', LetterKey);

const AgentName = Type.String({ pattern: '^agent:[!-~]+$', maxLength: 255 });
/** A message that was handled, by the name of its deed: whoever brings it again has had it. */
export const Handled = Type.Object(
  {
    key: Type.String({ maxLength: DEED_CHARS_MAX }),
    /** When it may be forgotten. */
    until: Type.Integer({ minimum: 0 }),
    /** Canonical JSON of what the room answered; null = nothing. */
    result: Type.Union([Type.Null(), Type.String({ maxLength: RESULT_CHARS_MAX })]),
  },
  closed,
);
export type Handled = Static<typeof Handled>;
export const HANDLED_MAX = 64; // with an answer of full size each, a quarter of a frame

const AdoptData = Type.Object(
  {
    agent: AgentName,
    /** Messages for it come in here that were sent under this epoch of the directory or a later one. Null: not yet, more is to come. */
    since: Type.Union([Type.Null(), Type.Integer({ minimum: 0 })]),
    /** What was handled for it where it was. */
    handled: Type.Array(Handled, { maxItems: HANDLED_MAX }),
  },
  closed,
);
export type Adopt = Static<typeof AdoptData>;
/** An agent lives here from now on. */
export const AdoptAgent: Contract<Adopt> = builtInContract('host.intent.adopt-agent.v1', AdoptData);
const ReleaseData = Type.Object({ agent: AgentName }, closed);
/** An agent lives here no more: what is sent to it is answered `moved`. */
export const ReleaseAgent: Contract<Static<typeof ReleaseData>> = builtInContract('host.intent.release-agent.v1', ReleaseData);

const BreachData = Type.Object(
  {
    /** `unknown-position`, `drawdown`: a rule of governance may know it. */
    breach: Type.String({ pattern: '^[a-z][a-z0-9-]{0,63}$' }),
    /** What has to stop, `venue/x`; null = whatever the host that hears it does. */
    scope: Type.Union([Type.Null(), Type.String({ minLength: 1, maxLength: 256 })]),
    detail: Type.String({ maxLength: 1024 }),
  },
  closed,
);
export type Breach = Static<typeof BreachData>;
/** Something is not as it must be. One report halts for some breaches, for others it takes more, from different sources. */
export const Breach: Contract<Breach> = builtInContract('host.event.breach.v1', BreachData, { ttlMax: 60_000 });

/** Name under which a host keeps its own records, and the room that `query` answers for. */
export const HOST_ROOM = 'host';
/** Table of the dead letters in it, under their keys. */
export const DEAD_TABLE = 'dead';

/** One try that did not succeed. */
export interface DeadTry {
  readonly at: number;
  readonly reason: RefusalReason;
  readonly detail: string;
}

/** What a host gave up on: a message it could not handle, one that its receiver never took, or a timer. */
export interface DeadLetter extends Diagnosis {
  /** `in/<id>`, `own/<id>`, `out/<id>` or `timer/<room>/<key>`. */
  readonly key: string;
  /** in: it came from outside; own: from a room of this host to another; out: to another host. */
  readonly kind: 'in' | 'own' | 'out' | 'timer';
  /** The room that failed or that sent it. */
  readonly room: string;
  /** Contract of the message; '' for a timer. */
  readonly type: string;
  readonly source: string;
  readonly audience: string;
  /** Why it was given up last. */
  readonly reason: RefusalReason;
  readonly detail: string;
  readonly at: number;
  /** The last 16. */
  readonly history: readonly DeadTry[];
  readonly triesTotal: number;
  /** The envelope as JSON, as it came; null for a timer, and for a message of more than 20 MiB. */
  readonly bytes: string | null;
  /** Its order among the messages to one peer; null: none was asked for. */
  readonly order: string | null;
  readonly gated: boolean;
  /** A person asked for it while the host was down: it is handed in when the host opens. */
  readonly retry?: true;
  /** With `retry`: the `from` of `RestartDead`. */
  readonly retryFrom?: string;
}

/** Whether a retry is sure to repeat no finished step. */
export function resumes({ resume }: DeadLetter): boolean {
  return resume !== undefined && resume.isMismatch === undefined;
}

/** The message that a letter holds: what the ledger says of the letter, it says about that. Null: it was a timer. */
export function messageIn({ kind, key }: Pick<DeadLetter, 'kind' | 'key'>): Id | null {
  return kind === 'timer' ? null : (key.slice(kind.length + 1) as Id);
}

export type HostQuestion =
  /** In the order of their keys; at most 100 from after `after`. */
  | { readonly kind: 'dead-letters'; readonly after: string | null }
  | { readonly kind: 'dead-letter'; readonly key: string }
  | { readonly kind: 'outbox' }
  | { readonly kind: 'agents' }
  /** What was handled for an agent here, also after it left: at most 64 after the key `after`. */
  | { readonly kind: 'handled'; readonly agent: string; readonly after: string | null };
export type HostAnswer =
  | { readonly kind: 'dead-letters'; readonly letters: readonly DeadLetter[]; readonly total: number }
  | { readonly kind: 'dead-letter'; readonly letter: DeadLetter | null }
  | {
      readonly kind: 'outbox';
      readonly peers: readonly { readonly audience: string; readonly pending: number; readonly bytes: number }[];
    }
  | { readonly kind: 'agents'; readonly agents: readonly string[] }
  | { readonly kind: 'handled'; readonly handled: readonly Handled[] };
