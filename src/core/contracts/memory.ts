/**
 * The contracts and records of the `memory` actor: storing and recalling memories, conflicts,
 * sharing, replication, and federations (groups of agents that share scopes). Stored names call a
 * memory an *engram*, and `sealed` means encrypted.
 *
 * Three numbers, all in thousandths, rate a memory. *Confidence* is how sure its author is.
 * *Authority* is the upper limit on that confidence. *Trust* is the weight that a reader gives to
 * the author. Times are in ms. The acting agent is always the envelope's source, never a field of
 * the message.
 */
import type { Static, TSchema } from 'typebox';
import type { Contract } from '../protocol/index.ts';
import { builtInContract } from '../protocol/schemas/contract.ts';
import { Type } from '../protocol/schemas/schema.ts';
import type { TableOf } from '../ports/index.ts';
import {
  closed,
  Count,
  Key,
  Permille,
  recordSchema,
  Span,
  Time,
  Identity,
  ShortText,
} from './field-schemas.ts';
import type { Metadata, MetadataFilter } from './memory-metadata.ts';

export const MEMORY_ACTOR = 'memory';
export { WHO_CHARS_MAX } from './field-schemas.ts';
// A memory is at most a few pages; longer content belongs in a file.
export const TEXT_CHARS_MAX = 16_384;
export const USER_CHARS_MAX = 512; // a longer id of an end user is shortened
const QUERY_CHARS_MAX = 262_144; // enough for the whole text of a task
export const ENGRAM_TABLE: TableOf<'engram', EngramRecord> = 'engram';
/**
 * The table of scopes whose erased content may still be on disk. The store's owner scrubs the file
 * and then deletes the record.
 */
export const ERASED_TABLE = 'erased';

/**
 * `instant`: a short-lived note. `episodic`: an *episode*, which is a sequence of events.
 * `semantic`: a fact. `procedural`: a *skill*, which describes how to do something.
 */
const MEMORY_TYPES = ['instant', 'episodic', 'semantic', 'procedural'] as const;
export type MemoryType = (typeof MEMORY_TYPES)[number];
const MemoryType = Type.Unsafe<MemoryType>(Type.Enum([...MEMORY_TYPES]));

/**
 * How a memory is known. `verified`: an independent check confirmed it. `observed`: the author saw
 * it. `inferred`: it follows from its sources. `reported`: a third party stated it. `assumed`:
 * there is no evidence yet. Whether a memory has conflicting values (`contested`) is not a status,
 * and is determined when the memory is read.
 */
const STATUSES = ['verified', 'observed', 'inferred', 'reported', 'assumed'] as const;
export type EpistemicStatus = (typeof STATUSES)[number];
const Status = Type.Unsafe<EpistemicStatus>(Type.Enum([...STATUSES]));

/**
 * A memory's id, the same on every replica:
 * `<16 hex digits of the log id>.<sequence number in base 36>`.
 */
export const EngramId = Type.String({ pattern: '^[0-9a-f]{16}\\.[0-9a-z]{1,7}$' });
/**
 * A scope name. The full forms are `instance/<agent>/<instance>`, `agent/<agent>`,
 * `collective/<id>`, `universal` and `control/<id>`, which stores a federation's membership. Bare
 * `instance` and `agent` refer to the sender's own scopes. A scope can be split (see `Partition`),
 * and each piece is then named `<scope>|<partition>`.
 */
export const ScopeName = Type.String({
  pattern: '^((instance|agent|collective|control)(/[!-~]{1,256})?|universal(\\|[!-~]{1,256})?)$',
});
const Text = Type.String({ minLength: 1, maxLength: TEXT_CHARS_MAX });
const Tag = Type.String({ minLength: 1, maxLength: 128 });
const Link = Type.Object({ kind: Tag, to: EngramId }, closed);
export type Link = Static<typeof Link>;
const Bytes = (maxLength: number) => Type.String({ maxLength, pattern: '^[A-Za-z0-9+/]*={0,2}$' });
/** A collaboratively edited document, as a base64 Yjs update. */
const Document = Type.Optional(Bytes(131_072));
/**
 * Delivery options for best-effort notifications to running agents. The underlying data is in
 * records, so nothing is lost if a notification is missed.
 */
const notificationTerms = { durability: 'ephemeral', journal: 'window' } as const;
/**
 * Names one conversation or process of an agent. Memories in the scope `instance` are visible only
 * to it.
 */
const instance = Type.Optional(Key);
/** The actor validates the content of both. */
const metadata = Type.Optional(Type.Unsafe<Metadata>({ type: 'object' }));
const filter = Type.Optional(Type.Unsafe<MetadataFilter>({ type: 'object' }));
const optionalArray = <S extends TSchema>(of: S, maxItems: number) =>
  Type.Optional(Type.Array(of, { maxItems }));
const nullable = <S extends TSchema>(of: S) => Type.Union([of, Type.Null()]);

/**
 * The materialized form of a memory, for indexing and display. The actor derives it from the signed
 * operations.
 */
export interface EngramRecord {
  readonly id: string;
  readonly scope: string;
  readonly type: MemoryType;
  readonly text: string;
  readonly subject: string | null;
  readonly relation: string | null;
  readonly object: string | null;
  readonly tags: readonly string[];
  /**
   * The author, as confirmed by the signature of the author's host. An operation may name an author
   * for whom its signing key may not act. This field then identifies the key instead, as
   * `key/<16 digits>`.
   */
  readonly author: string;
  readonly status: EpistemicStatus;
  /**
   * The confidence that the author asserted, capped by `authority`. The effective confidence for a
   * reader is computed on recall.
   */
  readonly confidence: number;
  /**
   * The upper limit on `confidence`. It is never higher than the authority of any memory in
   * `sources`.
   */
  readonly authority: number;
  readonly at: number;
  readonly changed: number;
  /** The period during which the memory is true, according to the author. */
  readonly validFrom: number | null;
  readonly validTo: number | null;
  readonly links: readonly Link[];
  readonly sources: readonly string[];
  /**
   * True if it has several conflicting values. `values` lists them, with the displayed one first.
   */
  readonly contested: boolean;
  readonly values: readonly string[];
  readonly archived: boolean;
  /**
   * True for a memory that was proposed for the `universal` scope, but has not been accepted into
   * it yet.
   */
  readonly proposed: boolean;
  /** The memory that it was copied from, as `<scope>#<id>`. */
  readonly origin: string | null;
  readonly events: readonly EpisodeEvent[];
  /** For a skill, the outcomes of all uses of this version by any agent. */
  readonly succeeded: number;
  readonly failed: number;
  /** When a memory of type `instant` expires. */
  readonly expires: number | null;
  /** The collaboratively edited document with all edits merged, as a base64 Yjs update. */
  readonly document: string | null;
  /** Absent if it is empty. */
  readonly metadata?: Metadata;
  /**
   * Set if the memory was imported from a file. `key` lets a later import recognize it, and
   * `author` is the author named in the file. `holders` identifies the further notes that have the
   * same paragraph.
   */
  readonly imported?: {
    readonly key: string;
    readonly author: string | null;
    readonly holders?: readonly string[];
  };
  /** The id of the end user whose memory it is. A memory without one belongs to no end user. */
  readonly user?: string;
}

const EpisodeEvent = Type.Object(
  { id: Key, at: Time, text: Type.String({ minLength: 1, maxLength: 4096 }) },
  closed,
);
export interface EpisodeEvent extends Static<typeof EpisodeEvent> {
  /** The agent that gave this account of the event. */
  readonly author?: string;
}

const assertion = {
  confidence: Type.Optional(Permille),
  status: Type.Optional(Status),
  /**
   * From this time on, the fact ends other values of its subject and relation, even if that is not
   * functional.
   */
  validFrom: Type.Optional(Time),
  validTo: Type.Optional(Time),
  tags: optionalArray(Tag, 32),
  links: optionalArray(Link, 64),
  /** The memories that this one is derived from. */
  sources: optionalArray(EngramId, 64),
};
const fact = {
  subject: Type.Optional(ShortText),
  relation: Type.Optional(Tag),
  object: Type.Optional(ShortText),
};

const content = {
  type: Type.Optional(MemoryType),
  scope: Type.Optional(ScopeName),
  instance,
  text: Text,
  document: Document,
  metadata,
  ...fact,
  ...assertion,
};
const Learn = Type.Object(
  {
    ...content,
    /**
     * The memories that this one makes untrue. They must be in its scope, and their validity ends
     * where its own starts.
     */
    replaces: Type.Optional(Type.Union([EngramId, Type.Array(EngramId, { maxItems: 64 })])),
  },
  closed,
);
/** Records events in an episode. */
const Experience = Type.Object(
  {
    scope: Type.Optional(ScopeName),
    instance,
    /** The episode to add the events to. If absent, a new episode is created. */
    episode: Type.Optional(EngramId),
    text: Type.Optional(Text),
    events: Type.Array(EpisodeEvent, { minItems: 1, maxItems: 32 }),
    ...assertion,
  },
  closed,
);
/** Stores a short-lived memory of type `instant`. */
const Attend = Type.Object(
  {
    instance,
    text: Text,
    /** How long to keep it. Default: ten minutes. */ keep: Type.Optional(Span),
    links: optionalArray(Link, 64),
  },
  closed,
);
const Revise = Type.Object(
  {
    id: EngramId,
    instance,
    text: Type.Optional(Text),
    document: Document,
    metadata,
    ...fact,
    ...assertion,
  },
  closed,
);
/** The fields of a memory that a revision replaces. */
export type Revision = Omit<Static<typeof Revise>, 'id'>;
/** Stores an improved version of a skill. */
const Refine = Type.Object({ skill: EngramId, instance, text: Text, ...assertion }, closed);
/** Records whether one use of a skill succeeded. */
const Tried = Type.Object({ skill: EngramId, instance, succeeded: Type.Boolean() }, closed);
const MemoryRef = Type.Object({ id: EngramId, instance, reason: Type.Optional(Text) }, closed);
const Erase = Type.Object(
  {
    ...MemoryRef.properties,
    /** If false, the copies that sharing or promoting made of the memory are kept. Default: true. */ copies:
      Type.Optional(Type.Boolean()),
  },
  closed,
);
const Archive = Type.Object(
  { id: EngramId, instance, archived: Type.Optional(Type.Boolean()) },
  closed,
);
/**
 * What to remove from a memory when it is shared or promoted. The result is a separate memory with
 * this one as its origin.
 */
const Transform = Type.Object(
  {
    /** Fields that are left out. */
    drop: optionalArray(
      Type.Enum(['subject', 'relation', 'object', 'tags', 'links', 'events', 'document', 'author']),
      8,
    ),
    /**
     * Words that are replaced by `[redacted]`, ignoring case, accents and Unicode form. A document
     * is opaque and cannot be redacted, so it is left out whenever redaction is requested.
     */
    redact: optionalArray(ShortText, 256),
    /** Also redacts email addresses, telephone numbers, network addresses and card numbers. */
    personal: Type.Optional(Type.Boolean()),
  },
  closed,
);
export type Transform = Static<typeof Transform>;
const Promote = Type.Object(
  { id: EngramId, instance, scope: ScopeName, transform: Type.Optional(Transform) },
  closed,
);

/** The reply to any intent of this actor. */
export type MemoryAnswer =
  | {
      readonly ok: true;
      readonly id?: string;
      readonly scope?: string;
      /**
       * After an erasure, the memories that also contain the erased content, but were kept because
       * they are in use.
       */
      readonly kept?: readonly string[];
      /** A read-your-writes token that a later recall can wait for. */ readonly token?: string;
    }
  | {
      readonly ok: false;
      readonly reason: MemoryRefusal;
      readonly message: string;
      /** With `not-found`: the memory to act on, if that is what was not found. */
      readonly missingId?: string;
      /** With `denied`: the scope that the agent may not add memories to, if that is the cause. */
      readonly deniedScope?: string;
    };
export type MemoryRefusal =
  | 'denied'
  | 'not-found'
  | 'invalid'
  | 'region'
  | 'over-quota'
  | 'frozen'
  | 'unavailable';

export type LearnRequest = Static<typeof Learn>;
export const LearnIntent: Contract<LearnRequest> = builtInContract(
  'memory.intent.learn.v1',
  Learn,
  { minor: 1 },
);
/** The kind of link in which a memory stores its `replaces`. */
export const REPLACES_LINK = 'fact:replaces';

/** Returns the request with `replaces` turned into links, the form in which it is stored. */
export function withReplacesAsLinks({
  replaces = [],
  ...request
}: LearnRequest): Omit<LearnRequest, 'replaces'> {
  const links = [replaces].flat().map((to) => ({ kind: REPLACES_LINK, to }));
  return links.length === 0 ? request : { ...request, links: [...(request.links ?? []), ...links] };
}
export const HOLDERS_MAX = 256;
const Import = Type.Object(
  {
    ...content,
    /**
     * Lets a later import recognize the entry: its id in the store that exported it, or a hash of
     * its content.
     */
    key: Key,
    at: Type.Optional(Time),
    author: Type.Optional(Identity),
    authority: Type.Optional(Permille),
    document: Type.Optional(Bytes(196_608)),
    origin: Type.Optional(Type.String({ minLength: 1, maxLength: 4096 })),
    // Revisions add to these lists, so they can be longer than in one `learn`.
    tags: optionalArray(Tag, 1024),
    links: optionalArray(Link, 1024),
    sources: optionalArray(EngramId, 1024),
    events: optionalArray(
      Type.Object({ ...EpisodeEvent.properties, author: Type.Optional(Identity) }, closed),
      4096,
    ),
    archived: Type.Optional(Type.Boolean()),
    succeeded: Type.Optional(Count),
    failed: Type.Optional(Count),
    /** Adds `links`, `sources` and `origin` to this imported memory instead of creating one. */
    into: Type.Optional(EngramId),
    /**
     * With `into`, the import keys of all notes that have this paragraph. The first becomes the
     * memory's key.
     */
    holders: Type.Optional(Type.Array(Key, { minItems: 1, maxItems: HOLDERS_MAX })),
  },
  closed,
);
export type ImportRequest = Static<typeof Import>;
/**
 * Imports one memory from an exported file, with its original time and state. Policies treat it as
 * a `LearnIntent`.
 */
export const ImportIntent: Contract<ImportRequest> = builtInContract(
  'memory.intent.import.v1',
  Import,
  { minor: 1 },
);
export const ExperienceIntent: Contract<Static<typeof Experience>> = builtInContract(
  'memory.intent.experience.v1',
  Experience,
);
export const AttendIntent: Contract<Static<typeof Attend>> = builtInContract(
  'memory.intent.attend.v1',
  Attend,
);
export const ReviseIntent: Contract<Static<typeof Revise>> = builtInContract(
  'memory.intent.revise.v1',
  Revise,
  { minor: 1 },
);
export const RetractIntent: Contract<Static<typeof MemoryRef>> = builtInContract(
  'memory.intent.retract.v1',
  MemoryRef,
);
export const ArchiveIntent: Contract<Static<typeof Archive>> = builtInContract(
  'memory.intent.archive.v1',
  Archive,
);
/**
 * Erases a memory's content on every replica, along with its copies and the memories that it was
 * consolidated from. Proof that it existed remains.
 */
export const EraseIntent: Contract<Static<typeof Erase>> = builtInContract(
  'memory.intent.erase.v1',
  Erase,
  { minor: 1 },
);
/** Copies a memory into a wider scope, and records its origin. */
export const PromoteIntent: Contract<Static<typeof Promote>> = builtInContract(
  'memory.intent.promote.v1',
  Promote,
  { minor: 1 },
);
export const RefineIntent: Contract<Static<typeof Refine>> = builtInContract(
  'memory.intent.refine.v1',
  Refine,
);
export const TriedIntent: Contract<Static<typeof Tried>> = builtInContract(
  'memory.intent.tried.v1',
  Tried,
);

const Recall = Type.Object(
  {
    instance,
    /** The search text. Without it, the newest memories are returned. */
    text: Type.Optional(Type.String({ maxLength: QUERY_CHARS_MAX })),
    scopes: optionalArray(ScopeName, 64),
    types: optionalArray(MemoryType, 4),
    status: optionalArray(Status, 5),
    authors: optionalArray(Identity, 64),
    tags: optionalArray(Tag, 32),
    /** Conditions on the metadata. */
    filter,
    /** The minimum effective confidence. */
    confidenceMin: Type.Optional(Permille),
    since: Type.Optional(Time),
    until: Type.Optional(Time),
    /** Returns only memories that are valid at this time. Default: now. */
    validAt: Type.Optional(Time),
    archived: Type.Optional(Type.Boolean()),
    /** How many links to follow from each match. */
    hops: Type.Optional(Type.Integer({ minimum: 0, maximum: 3 })),
    limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100 })),
    /**
     * A token from the reply to `learn`. The recall waits until that write has reached this
     * replica.
     */
    after: Type.Optional(EngramId),
    /**
     * How many replicas to sync with before searching. By default only the local replica is used.
     */
    level: Type.Optional(Type.Unsafe<ConsistencyLevel>(Type.Enum(['one', 'quorum', 'all']))),
  },
  closed,
);
export type RecallRequest = Static<typeof Recall>;

/**
 * The payload of the activity `memory.recall`: the request, and the scopes that the requester may
 * read.
 */
export interface RecallSearch {
  readonly request: RecallRequest;
  /** Full scope names. */
  readonly scopes: readonly string[];
  /** Trust by author, in thousandths. The key `*` is the default. */
  readonly trust: Readonly<Record<string, number>>;
  readonly now: number;
  /**
   * Leaves out memories that are only proposed. Set if the replicas form a consensus group, which
   * votes on proposals.
   */
  readonly isAgreedOnly?: boolean;
}

export const RECALL_ACTIVITY = 'memory.recall';

const Remembered = Type.Object(
  {
    id: EngramId,
    scope: ScopeName,
    type: MemoryType,
    text: Type.String({ maxLength: TEXT_CHARS_MAX }),
    author: Identity,
    /** The original author, if this memory is a copy of another agent's memory. */
    from: Type.Optional(Identity),
    /** The id of the end user whose memory it is, if that is known. */
    user: Type.Optional(Type.String({ maxLength: USER_CHARS_MAX })),
    status: Status,
    /** The effective confidence: the asserted value, capped by authority and weighted by trust. */
    confidence: Permille,
    at: Time,
    contested: Type.Boolean(),
    /** A readable explanation of why it matched. */
    why: Type.String({ maxLength: 512 }),
  },
  closed,
);
export type Remembered = Static<typeof Remembered>;
const Recalled = Type.Object(
  {
    found: Type.Array(Remembered, { maxItems: 100 }),
    /** Readable notes on what the query asked for but the memory could not supply. */
    gaps: Type.Array(Type.String({ maxLength: 512 }), { maxItems: 16 }),
  },
  closed,
);
export type Recalled = Static<typeof Recalled>;
export const RecallIntent: Contract<Static<typeof Recall>> = builtInContract(
  'memory.intent.recall.v1',
  Recall,
  {
    minor: 2,
    durability: 'ephemeral',
    journal: 'window',
  },
);
export const RecalledEvent: Contract<Recalled> = builtInContract(
  'memory.event.recalled.v1',
  Recalled,
  {
    minor: 1,
    durability: 'ephemeral',
    journal: 'window',
  },
);

/**
 * Asks for relevant memories as one text for a model's prompt, of at most `tokens` tokens. The
 * reply is a `BuiltContext`.
 */
const Context = Type.Object(
  {
    instance,
    tokens: Type.Integer({ minimum: 16, maximum: 1_000_000 }),
    text: Type.Optional(Type.String({ maxLength: QUERY_CHARS_MAX })),
  },
  closed,
);
const BuiltContext = Type.Object(
  {
    text: Type.String({ maxLength: 4_194_304 }),
    /** Estimated: one for every three bytes of UTF-8. */
    tokens: Count,
    engrams: Type.Array(EngramId, { maxItems: 1000 }),
    /** The number of matching memories that did not fit. */
    left: Count,
    /** Readable reasons why the search failed or the context is incomplete. */
    gaps: Type.Optional(Type.Array(Type.String({ maxLength: 512 }), { maxItems: 16 })),
  },
  closed,
);
export type BuiltContext = Static<typeof BuiltContext>;
export const ContextIntent: Contract<Static<typeof Context>> = builtInContract(
  'memory.intent.context.v1',
  Context,
  {
    minor: 1,
    durability: 'ephemeral',
    journal: 'window',
  },
);
export const ContextEvent: Contract<BuiltContext> = builtInContract(
  'memory.event.context.v1',
  BuiltContext,
  {
    minor: 1,
    durability: 'ephemeral',
    journal: 'window',
  },
);
const Consolidate = Type.Object({ instance, scope: Type.Optional(ScopeName) }, closed);
/** Merges repeated memories into one that has them all as sources, and archives the originals. */
export const ConsolidateIntent: Contract<Static<typeof Consolidate>> = builtInContract(
  'memory.intent.consolidate.v1',
  Consolidate,
);

/**
 * `value`: one field has several values. `belief`: one subject and relation have several objects.
 * `episodic`: one author gave two accounts of an event. `skill`: a skill has two latest versions.
 */
export const CONFLICT_KINDS = ['value', 'belief', 'episodic', 'skill'] as const;
export type ConflictKind = (typeof CONFLICT_KINDS)[number];
/** One of the conflicting versions. */
const Side = Type.Object(
  {
    id: EngramId,
    author: Identity,
    text: Type.String({ maxLength: TEXT_CHARS_MAX }),
    confidence: Permille,
    at: Time,
    /** True if it was written on the host that reports the conflict. */
    local: Type.Boolean(),
  },
  closed,
);
export type ConflictSide = Static<typeof Side>;
const Conflict = Type.Object(
  {
    /** The same on every replica that sees the same conflict. */
    id: Key,
    scope: ScopeName,
    kind: Type.Unsafe<ConflictKind>(Type.Enum([...CONFLICT_KINDS])),
    /** A readable description of the subject. */
    about: Type.String({ maxLength: 1024 }),
    /** Newest first. */
    sides: Type.Array(Side, { minItems: 2, maxItems: 16 }),
    /**
     * Set if a person has been asked to decide. Without an answer by `until`, all sides are kept.
     */
    question: nullable(
      Type.Object(
        {
          text: Type.String({ maxLength: 2048 }),
          options: Type.Array(ShortText, { maxItems: 16 }),
          until: Time,
        },
        closed,
      ),
    ),
  },
  closed,
);
export type Conflict = Static<typeof Conflict>;

/** A conflict in the form that is passed to the application's `onConflict` callback. */
export interface ConflictToMerge extends Conflict {
  /**
   * Newest first. The `text` of a fact starts with its `object` and a colon. `truncated` is set if
   * the text was shortened to fit the message.
   */
  readonly sides: (ConflictSide & {
    readonly object: string | null;
    readonly truncated: boolean;
  })[];
}

/** What `onConflict` returns to give a fact a new text and a new value. */
export interface MergedFact {
  readonly text: string;
  readonly object: string;
}

/**
 * How a person or a handler resolves a conflict: by a strategy, by the index of a side, or with new
 * text.
 */
const Verdict = Type.Union([
  Type.Object(
    { take: Type.Enum(['local', 'remote', 'newest', 'highest-confidence', 'merge', 'both']) },
    closed,
  ),
  Type.Object({ side: Type.Integer({ minimum: 0, maximum: 15 }) }, closed),
  Type.Object({ text: Text }, closed),
]);
export type Verdict = Static<typeof Verdict>;
const Resolve = Type.Object({ conflict: Key, verdict: Verdict }, closed);
const Resolved = Type.Object(
  { conflict: Key, scope: ScopeName, by: Identity, how: ShortText },
  closed,
);
export const ConflictEvent: Contract<Conflict> = builtInContract(
  'memory.event.conflict.v1',
  Conflict,
  notificationTerms,
);
export const ResolveIntent: Contract<Static<typeof Resolve>> = builtInContract(
  'memory.intent.resolve.v1',
  Resolve,
);
export const ResolvedEvent: Contract<Static<typeof Resolved>> = builtInContract(
  'memory.event.resolved.v1',
  Resolved,
  notificationTerms,
);
export type Resolved = Static<typeof Resolved>;

/** An operator declares which host an agent runs on. */
export const MeetIntent: Contract<{ agent: string; host: string }> = builtInContract(
  'memory.intent.meet.v1',
  Type.Object({ agent: Identity, host: Identity }, closed),
);

const Permission = Type.Enum(['read', 'write']);
const Share = Type.Object(
  {
    ids: Type.Array(EngramId, { minItems: 1, maxItems: 32 }),
    instance,
    with: Identity,
    permission: Permission,
    transform: Type.Optional(Transform),
  },
  closed,
);
const SharedEngram = Type.Object(
  {
    id: EngramId,
    scope: ScopeName,
    type: MemoryType,
    text: Text,
    subject: nullable(ShortText),
    relation: nullable(Tag),
    object: nullable(ShortText),
    tags: Type.Array(Tag, { maxItems: 32 }),
    author: Identity,
    status: Status,
    confidence: Permille,
    authority: Permille,
    validFrom: Type.Optional(nullable(Time)),
    validTo: Type.Optional(nullable(Time)),
    links: optionalArray(Link, 1024),
    events: optionalArray(EpisodeEvent, 1024),
    document: Document,
  },
  closed,
);
export type SharedEngram = Static<typeof SharedEngram>;
const Offered = Type.Object(
  {
    share: Key,
    from: Identity,
    with: Identity,
    permission: Permission,
    engrams: Type.Array(SharedEngram, { maxItems: 32 }),
    /** Memories that this share offered earlier and now withdraws. */
    gone: optionalArray(EngramId, 32),
  },
  closed,
);
const AcceptShare = Type.Object(
  { share: Key, from: Identity, trust: Permille, scope: Type.Optional(ScopeName), instance },
  closed,
);
export const ShareIntent: Contract<Static<typeof Share>> = builtInContract(
  'memory.intent.share.v1',
  Share,
);
/** Sent from the sharing agent's host to the recipient's host. */
export const SharedEvent: Contract<Static<typeof Offered>> = builtInContract(
  'memory.event.shared.v1',
  Offered,
  {
    orderingKey: 'share',
  },
);
export const AcceptShareIntent: Contract<Static<typeof AcceptShare>> = builtInContract(
  'memory.intent.accept-share.v1',
  AcceptShare,
);

const Tell = Type.Object(
  { to: Identity, text: Text, /** The question that this answers. */ question: Type.Optional(Key) },
  closed,
);
const Ask = Type.Object(
  { to: Identity, question: Text, /** Default: 30 s. */ timeout: Type.Optional(Span) },
  closed,
);
const AgentMessage = Type.Object(
  {
    from: Identity,
    to: Identity,
    text: Text,
    question: nullable(Key),
    /** The deadline for answering a question. */ until: nullable(Time),
  },
  closed,
);
const Broadcast = Type.Object({ federation: Key, text: Text }, closed);
export const TellIntent: Contract<Static<typeof Tell>> = builtInContract(
  'memory.intent.tell.v1',
  Tell,
);
export const AskIntent: Contract<Static<typeof Ask>> = builtInContract('memory.intent.ask.v1', Ask);
export const BroadcastIntent: Contract<Static<typeof Broadcast>> = builtInContract(
  'memory.intent.broadcast.v1',
  Broadcast,
);
/**
 * Carries a direct message between the hosts of two agents: a statement, a question with a
 * deadline, or an answer.
 */
export const ToldEvent: Contract<Static<typeof AgentMessage>> = builtInContract(
  'memory.event.told.v1',
  AgentMessage,
);
const Heard = Type.Object(
  {
    from: Identity,
    /** Null if the question timed out. */ text: nullable(Text),
    question: nullable(Key),
    until: nullable(Time),
  },
  closed,
);
export type Heard = Static<typeof Heard>;
/** Delivers a direct message from a host to its own agent. */
export const HeardEvent: Contract<Heard> = builtInContract(
  'memory.event.heard.v1',
  Heard,
  notificationTerms,
);

/**
 * The roles of a federation's members. The host of a `relay` member only stores and forwards the
 * data, and cannot read encrypted content.
 */
export const ROLES = ['leader', 'member', 'observer', 'relay'] as const;
export type FederationRole = (typeof ROLES)[number];
const Role = Type.Unsafe<FederationRole>(Type.Enum([...ROLES]));
const PublicKey = Type.String({ pattern: '^[0-9a-f]{64}$' });
const Member = Type.Object(
  {
    agent: Identity,
    host: Identity,
    key: PublicKey,
    /**
     * The X25519 public key with which the keys of an encrypted scope are wrapped for this member's
     * host.
     */
    box: Type.Optional(PublicKey),
    role: Role,
    trust: Permille,
    region: nullable(Tag),
  },
  closed,
);
export type FederationMember = Static<typeof Member>;

const Replica = Type.Object(
  {
    host: Identity,
    key: PublicKey,
    region: nullable(Tag),
    /**
     * Set if the host replicates the scope only for as long as it reads a federation together with
     * this host.
     */
    isFederated: Type.Optional(Type.Literal(true)),
  },
  closed,
);
export type Replica = Static<typeof Replica>;
const Partition = Type.Union([
  Type.Object(
    { by: Type.Literal('hash'), count: Type.Integer({ minimum: 2, maximum: 1024 }) },
    closed,
  ),
  Type.Object({ by: Type.Literal('type') }, closed),
  /** For episodes: one partition for each time bucket. */
  Type.Object({ by: Type.Literal('time'), bucket: Span }, closed),
  /** By tag prefix. For example, `team:` creates one partition for each team. */
  Type.Object({ by: Type.Literal('tag'), begins: Tag }, closed),
]);
export type Partition = Static<typeof Partition>;
/** How a scope is placed on hosts. Omitted fields keep their current values. */
const placementFields = {
  /**
   * The replication factor, including this host. Other hosts take over when a replica is down. Null
   * (the default) means all hosts.
   */
  factor: Type.Optional(nullable(Type.Integer({ minimum: 1, maximum: 1000 }))),
  /**
   * `symmetric` (the default): every host writes. `primary`: one host writes, with failover to the
   * next.
   */
  strategy: Type.Optional(Type.Enum(['symmetric', 'primary'])),
  /**
   * Splits the scope into partitions, each a scope of its own on `factor` hosts. With null, new
   * memories go into the scope itself.
   */
  partition: Type.Optional(nullable(Partition)),
};
export type Placing = Pick<Replicate, keyof typeof placementFields>;
const Replicate = Type.Object(
  {
    scope: ScopeName,
    /** The other hosts that replicate the scope. */
    replicas: Type.Array(Replica, { maxItems: 1000 }),
    /**
     * Public keys of writers that this host does not sync with directly. Their operations are
     * accepted from any peer.
     */
    authors: optionalArray(PublicKey, 1000),
    /**
     * The region that the data must not leave, or null for no restriction. If omitted, the current
     * setting is kept.
     */
    region: Type.Optional(nullable(Tag)),
    ...placementFields,
  },
  closed,
);
export type Replicate = Static<typeof Replicate>;
export const ReplicateIntent: Contract<Replicate> = builtInContract(
  'memory.intent.replicate.v1',
  Replicate,
  { minor: 1 },
);

/**
 * The model that decides how much other agents' memories are trusted. In the `reputation` model, an
 * agent starts at `initial`. Each confirmed memory adds `boost`, and each refuted one subtracts
 * `penalty`. That evidence fades by the factor `decay` every `bucket` ms. The other amounts are in
 * thousandths.
 */
const TrustRules = Type.Union([
  Type.Object({ model: Type.Literal('uniform'), trust: Permille }, closed),
  Type.Object(
    {
      model: Type.Literal('per-agent'),
      agents: recordSchema<number>(Permille),
      otherwise: Permille,
    },
    closed,
  ),
  Type.Object(
    {
      model: Type.Literal('reputation'),
      initial: Permille,
      decay: Permille,
      boost: Permille,
      penalty: Permille,
      bucket: Span,
    },
    closed,
  ),
  Type.Object(
    {
      model: Type.Literal('transitive'),
      decay: Permille,
      hops: Type.Integer({ minimum: 1, maximum: 8 }),
    },
    closed,
  ),
  /**
   * EigenTrust: global trust computed from the agents' ratings of each other, seeded by
   * `pretrusted`. The most trusted agent gets 1000.
   */
  Type.Object(
    {
      model: Type.Literal('eigen-trust'),
      pretrusted: Type.Array(Identity, { minItems: 1, maxItems: 64 }),
    },
    closed,
  ),
]);
export type TrustRules = Static<typeof TrustRules>;
const Federate = Type.Object(
  {
    name: Type.String({ pattern: '^[a-z0-9][a-z0-9-]{0,62}$' }),
    /** The agents that may join, besides the founder. */
    members: Type.Array(Type.Object({ agent: Identity, role: Role, trust: Permille }, closed), {
      maxItems: 256,
    }),
    trust: TrustRules,
    region: Type.Optional(nullable(Tag)),
    ...placementFields,
    /**
     * Encrypts the content so that only members can read it. New members can read `all` of it, or
     * only what is written `later`.
     */
    sealed: Type.Optional(Type.Enum(['all', 'later'])),
  },
  closed,
);
const Join = Type.Object(
  {
    /** The id that `federate` returned, made of the federation's name and its founder. */
    federation: Key,
    role: Role,
    /** The host of the federation's leader. By default it is found by discovery. */
    via: Type.Optional(Identity),
  },
  closed,
);
/** A request to join, sent from the applicant's host to the leader's host. */
const Application = Type.Object({ federation: Key, member: Member }, closed);
const Joined = Type.Object(
  {
    federation: Key,
    agent: Identity,
    accepted: Type.Boolean(),
    reason: nullable(ShortText),
    region: nullable(Tag),
  },
  closed,
);
export type Joined = Static<typeof Joined>;
const Leave = Type.Object({ federation: Key, agent: Type.Optional(Identity) }, closed);
const Govern = Type.Object(
  {
    federation: Key,
    change: Type.Union([
      /** Allows an agent to join, or changes the role of an existing member. */
      Type.Object({ invite: Identity, role: Role, trust: Permille }, closed),
      /**
       * Adds a member directly, with keys that were exchanged out of band. This also lets one agent
       * act from several hosts.
       */
      Type.Object({ admit: Member }, closed),
      /**
       * Revokes an agent or one host. Its writes that others had already received remain valid, and
       * all later ones are ignored.
       */
      Type.Object({ revoke: Identity }, closed),
      Type.Object({ trust: TrustRules }, closed),
      /** Rotates an encrypted federation's key. Earlier content stays readable with the old key. */
      Type.Object({ rekey: Type.Literal(true) }, closed),
    ]),
  },
  closed,
);
export const FederateIntent: Contract<Static<typeof Federate>> = builtInContract(
  'memory.intent.federate.v1',
  Federate,
);
export const JoinIntent: Contract<Static<typeof Join>> = builtInContract(
  'memory.intent.join.v1',
  Join,
);
export const ApplyIntent: Contract<Static<typeof Application>> = builtInContract(
  'memory.intent.apply.v1',
  Application,
);
/** The reply to a request to join, sent from the leader's host to the applicant's host. */
export const JoinedEvent: Contract<Joined> = builtInContract('memory.event.joined.v1', Joined);
/**
 * Forwards a `JoinedEvent` from the applicant's host to the applicant itself and to any listeners.
 */
export const AdmittedEvent: Contract<Joined> = builtInContract(
  'memory.event.admitted.v1',
  Joined,
  notificationTerms,
);
export const LeaveIntent: Contract<Static<typeof Leave>> = builtInContract(
  'memory.intent.leave.v1',
  Leave,
);
export const GovernIntent: Contract<Static<typeof Govern>> = builtInContract(
  'memory.intent.govern.v1',
  Govern,
);

const Verify = Type.Object(
  {
    id: EngramId,
    instance,
    holds: Type.Boolean(),
    /** What was checked and how, such as a command or a source. */ check: Text,
  },
  closed,
);
/**
 * Confirms (`holds` is true) or refutes a memory, as evidence for its author's reputation. The
 * sender must not be the author, and repeating a verification of the same statement does not count
 * again.
 */
export const VerifyIntent: Contract<Static<typeof Verify>> = builtInContract(
  'memory.intent.verify.v1',
  Verify,
);

const bestEffortTerms = { durability: 'ephemeral', journal: 'none' } as const;

/**
 * The operation logs that a replica knows of and their lengths. Gossiping these reveals operations
 * that a peer withholds.
 */
const Heads = Type.Object({ scope: ScopeName, heads: Bytes(65_536) }, closed);
export const HeadsState: Contract<Static<typeof Heads>> = builtInContract(
  'memory.state.heads.v1',
  Heads,
  bestEffortTerms,
);

const Snapshot = Type.Object({ scope: ScopeName, part: Count }, closed);
/** A snapshot is sent in pieces. This is the piece number `part`, out of `of` pieces. */
const SnapshotPart = Type.Object(
  { scope: ScopeName, part: Count, of: Count, bytes: Bytes(262_144) },
  closed,
);
/**
 * Requests one part of a snapshot. Sent by a replica that lacks operations which the others have
 * compacted.
 */
export const SnapshotIntent: Contract<Static<typeof Snapshot>> = builtInContract(
  'memory.intent.snapshot.v1',
  Snapshot,
  bestEffortTerms,
);
export const SnapshotEvent: Contract<Static<typeof SnapshotPart>> = builtInContract(
  'memory.event.snapshot.v1',
  SnapshotPart,
  bestEffortTerms,
);

/**
 * How many replicas must have a write. `one`: one other host. `quorum`: a majority, including this
 * host. `all`: every replica.
 */
const LEVELS = ['one', 'quorum', 'all'] as const;
export type ConsistencyLevel = (typeof LEVELS)[number];
const Await = Type.Object(
  {
    token: EngramId,
    level: Type.Unsafe<ConsistencyLevel>(Type.Enum([...LEVELS])),
    within: Type.Optional(Span),
  },
  closed,
);
/**
 * The reply to `Await`. `token` identifies the write, `held` is the number of replicas that have
 * it, and `of` is the number of all replicas of the scope.
 */
const Reached = Type.Object(
  { token: EngramId, reached: Type.Boolean(), held: Count, of: Count },
  closed,
);
export type Reached = Static<typeof Reached>;
/**
 * Requests a `ReachedEvent` when a write has reached the consistency level, or when the wait times
 * out.
 */
export const AwaitIntent: Contract<Static<typeof Await>> = builtInContract(
  'memory.intent.await.v1',
  Await,
  bestEffortTerms,
);
export const ReachedEvent: Contract<Static<typeof Reached>> = builtInContract(
  'memory.event.reached.v1',
  Reached,
  bestEffortTerms,
);
