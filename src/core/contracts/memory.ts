/**
 * What the room `memory` says and hears: engrams and what is done with them, conflicts, sharing, federations. Data and types only.
 * Confidence, authority and trust are in thousandths; times in ms. Who speaks is the source of the envelope, never a field.
 */
import type { Static, TSchema } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Count, Key, Permille, recordOf, Span, Time, Who, Word } from './words.ts';

export const MEMORY_ROOM = 'memory';
export { WHO_CHARS_MAX } from './words.ts';
export const TEXT_CHARS_MAX = 16_384; // a memory is a sentence or a page; what is longer lives in a file
const QUERY_CHARS_MAX = 262_144; // the whole text of a task
export const ENGRAM_TABLE = 'engram';
/** Scopes of which something was erased whose bytes may still be on the disk. Whoever owns the store takes the record out with them. */
export const ERASED_TABLE = 'erased';

const MEMORY_TYPES = ['instant', 'episodic', 'semantic', 'procedural'] as const;
export type MemoryType = (typeof MEMORY_TYPES)[number];
const MemoryType = Type.Unsafe<MemoryType>(Type.Enum([...MEMORY_TYPES]));

/**
 * How it is known. verified: a check that is not the author's confirmed it; observed: the author saw it; inferred: it follows from
 * its sources; reported: somebody else said so; assumed: nothing speaks for it yet. Contested is no status: it is seen at reading.
 */
const STATUSES = ['verified', 'observed', 'inferred', 'reported', 'assumed'] as const;
export type EpistemicStatus = (typeof STATUSES)[number];
const Status = Type.Unsafe<EpistemicStatus>(Type.Enum([...STATUSES]));

/** `<16 digits of the log>.<sequence, base 36>`: the same on every replica. */
export const EngramId = Type.String({ pattern: '^[0-9a-f]{16}\\.[0-9a-z]{1,7}$' });
/**
 * `instance` and `agent` are those of who speaks; `instance/<agent>/<instance>`, `agent/<agent>`, `collective/<id>`, `universal`
 * and `control/<id>` (who is in a federation) are whole names; a part of a scope has `|` and its own name behind that.
 */
export const ScopeName = Type.String({
  pattern: '^((instance|agent|collective|control)(/[!-~]{1,256})?|universal(\\|[!-~]{1,256})?)$',
});
const Text = Type.String({ minLength: 1, maxLength: TEXT_CHARS_MAX });
const Tag = Type.String({ minLength: 1, maxLength: 128 });
const Link = Type.Object({ kind: Tag, to: EngramId }, closed);
export type Link = Static<typeof Link>;
const Bytes = (maxLength: number) => Type.String({ maxLength, pattern: '^[A-Za-z0-9+/]*={0,2}$' });
/** What several edit at once: an update of Yjs, in base 64. */
const Document = Type.Optional(Bytes(131_072));
/** For agents that are there: what it tells of is in records. */
const notice = { durability: 'ephemeral', journal: 'window' } as const;
/** One conversation or process of an agent: what has the scope `instance` is only for it. */
const instance = Type.Optional(Key);
const list = <S extends TSchema>(of: S, maxItems: number) => Type.Optional(Type.Array(of, { maxItems }));
const or = <S extends TSchema>(of: S) => Type.Union([of, Type.Null()]);

/** The record that the room keeps up to date for whoever indexes and shows memories; derived from signed operations. */
export interface EngramRecord {
  readonly id: string;
  readonly scope: string;
  readonly type: MemoryType;
  readonly text: string;
  readonly subject: string | null;
  readonly relation: string | null;
  readonly object: string | null;
  readonly tags: readonly string[];
  /** Who said it, stamped by its host; `key/<16 digits>` where the key that signed may not speak for whom it names. */
  readonly author: string;
  readonly status: EpistemicStatus;
  /** As the author asserted it, at most his authority for it. What it is worth to a reader is computed when it is read. */
  readonly confidence: number;
  /** Never above that of any of its sources. */
  readonly authority: number;
  readonly at: number;
  readonly changed: number;
  /** When it is true, as far as the author says. */
  readonly validFrom: number | null;
  readonly validTo: number | null;
  readonly links: readonly Link[];
  readonly sources: readonly string[];
  /** More than one answer is live; `values` has them, the shown one first. */
  readonly contested: boolean;
  readonly values: readonly string[];
  readonly archived: boolean;
  /** Universal and not certified yet: somebody's proposal. */
  readonly proposed: boolean;
  /** Where it was copied from: `<scope>#<id>`. */
  readonly origin: string | null;
  readonly events: readonly EpisodeEvent[];
  /** Of a skill, over all who used this version. */
  readonly succeeded: number;
  readonly failed: number;
  /** An instant memory ends by itself. */
  readonly expires: number | null;
  /** What several edit at once, all their edits merged: an update of Yjs, in base 64. */
  readonly document: string | null;
  /** Set if it was imported: the key by which a later import recognizes it, and the author that the file named. */
  readonly imported?: { readonly key: string; readonly author: string | null };
}

const EpisodeEvent = Type.Object({ id: Key, at: Time, text: Type.String({ minLength: 1, maxLength: 4096 }) }, closed);
export interface EpisodeEvent extends Static<typeof EpisodeEvent> {
  /** Whose view of it this is. */
  readonly author?: string;
}

const assertion = {
  confidence: Type.Optional(Permille),
  status: Type.Optional(Status),
  validFrom: Type.Optional(Time),
  validTo: Type.Optional(Time),
  tags: list(Tag, 32),
  links: list(Link, 64),
  /** What it follows from. */
  sources: list(EngramId, 64),
};
const fact = { subject: Type.Optional(Word), relation: Type.Optional(Tag), object: Type.Optional(Word) };

const Learn = Type.Object(
  {
    type: Type.Optional(MemoryType),
    scope: Type.Optional(ScopeName),
    instance,
    text: Text,
    document: Document,
    ...fact,
    ...assertion,
  },
  closed,
);
const Experience = Type.Object(
  {
    scope: Type.Optional(ScopeName),
    instance,
    /** Adds to this episode; without it a new one begins. */
    episode: Type.Optional(EngramId),
    text: Type.Optional(Text),
    events: Type.Array(EpisodeEvent, { minItems: 1, maxItems: 32 }),
    ...assertion,
  },
  closed,
);
const Attend = Type.Object(
  { instance, text: Text, /** Default: ten minutes. */ keep: Type.Optional(Span), links: list(Link, 64) },
  closed,
);
const Revise = Type.Object(
  { id: EngramId, instance, text: Type.Optional(Text), document: Document, ...fact, ...assertion },
  closed,
);
/** The fields of a memory that a revision replaces. */
export type Revision = Omit<Static<typeof Revise>, 'id'>;
const Refine = Type.Object({ skill: EngramId, instance, text: Text, ...assertion }, closed);
const Tried = Type.Object({ skill: EngramId, instance, succeeded: Type.Boolean() }, closed);
const One = Type.Object({ id: EngramId, instance, reason: Type.Optional(Text) }, closed);
const Erase = Type.Object(
  { ...One.properties, /** False frees its space and leaves its copies. Default: true. */ copies: Type.Optional(Type.Boolean()) },
  closed,
);
const Archive = Type.Object({ id: EngramId, instance, archived: Type.Optional(Type.Boolean()) }, closed);
/** Parts of an engram that the receiver does not get to see; what is left is a memory of its own with this one as origin. */
const Transform = Type.Object(
  {
    /** Fields that are left out. */
    drop: list(Type.Enum(['subject', 'relation', 'object', 'tags', 'links', 'events', 'document', 'author']), 8),
    /** Words that are replaced by `[redacted]`, ignoring case, accents and Unicode form. A document goes only where nothing is replaced: nobody can look into it. */
    redact: list(Word, 256),
    /** E-mail addresses, telephone numbers, addresses of machines and card numbers too. */
    personal: Type.Optional(Type.Boolean()),
  },
  closed,
);
export type Transform = Static<typeof Transform>;
const Promote = Type.Object({ id: EngramId, instance, scope: ScopeName, transform: Type.Optional(Transform) }, closed);

/** What every intent of this room answers. */
export type MemoryAnswer =
  | {
      readonly ok: true;
      readonly id?: string;
      readonly scope?: string;
      /** Memories that say what was erased and stay, because they are in use. */
      readonly kept?: readonly string[];
      /** What a later reading can wait for. */ readonly token?: string;
    }
  | { readonly ok: false; readonly reason: MemoryRefusal; readonly message: string };
export type MemoryRefusal = 'denied' | 'not-found' | 'invalid' | 'region' | 'over-quota' | 'frozen' | 'unavailable';

export type LearnRequest = Static<typeof Learn>;
export const LearnIntent: Contract<LearnRequest> = builtInContract('memory.intent.learn.v1', Learn);
const Import = Type.Object(
  {
    ...Learn.properties,
    /** The id in the exporting memory, or a hash of the content. */
    key: Key,
    at: Type.Optional(Time),
    author: Type.Optional(Who),
    authority: Type.Optional(Permille),
    document: Type.Optional(Bytes(196_608)),
    origin: Type.Optional(Type.String({ minLength: 1, maxLength: 4096 })),
    // Revisions add to these lists, so they can be longer than in one `learn`.
    tags: list(Tag, 1024),
    links: list(Link, 1024),
    sources: list(EngramId, 1024),
    events: list(Type.Object({ ...EpisodeEvent.properties, author: Type.Optional(Who) }, closed), 4096),
    archived: Type.Optional(Type.Boolean()),
    succeeded: Type.Optional(Count),
    failed: Type.Optional(Count),
    /** Adds `links`, `sources` and `origin` to this imported memory instead of creating one. */
    into: Type.Optional(EngramId),
  },
  closed,
);
export type ImportRequest = Static<typeof Import>;
/** Stores an entry of a file with its original time and state. Policies see it as a `learn`. */
export const ImportIntent: Contract<ImportRequest> = builtInContract('memory.intent.import.v1', Import);
export const ExperienceIntent: Contract<Static<typeof Experience>> = builtInContract('memory.intent.experience.v1', Experience);
export const AttendIntent: Contract<Static<typeof Attend>> = builtInContract('memory.intent.attend.v1', Attend);
export const ReviseIntent: Contract<Static<typeof Revise>> = builtInContract('memory.intent.revise.v1', Revise);
export const RetractIntent: Contract<Static<typeof One>> = builtInContract('memory.intent.retract.v1', One);
export const ArchiveIntent: Contract<Static<typeof Archive>> = builtInContract('memory.intent.archive.v1', Archive);
/** Its words are gone on every replica, with its copies and what it was consolidated from; that there was something stays provable. */
export const EraseIntent: Contract<Static<typeof Erase>> = builtInContract('memory.intent.erase.v1', Erase, { minor: 1 });
/** Copies it into a wider scope, with its origin. */
export const PromoteIntent: Contract<Static<typeof Promote>> = builtInContract('memory.intent.promote.v1', Promote, { minor: 1 });
export const RefineIntent: Contract<Static<typeof Refine>> = builtInContract('memory.intent.refine.v1', Refine);
export const TriedIntent: Contract<Static<typeof Tried>> = builtInContract('memory.intent.tried.v1', Tried);

const Recall = Type.Object(
  {
    instance,
    /** Words; without them the newest. */
    text: Type.Optional(Type.String({ maxLength: QUERY_CHARS_MAX })),
    scopes: list(ScopeName, 64),
    types: list(MemoryType, 4),
    status: list(Status, 5),
    authors: list(Who, 64),
    tags: list(Tag, 32),
    /** Of the effective confidence. */
    confidenceMin: Type.Optional(Permille),
    since: Type.Optional(Time),
    until: Type.Optional(Time),
    /** True then; default: now. */
    validAt: Type.Optional(Time),
    archived: Type.Optional(Type.Boolean()),
    /** Steps along links. */
    hops: Type.Optional(Type.Integer({ minimum: 0, maximum: 3 })),
    limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100 })),
    /** Waits until what this token stands for is here: an answer to `learn` gave it. */
    after: Type.Optional(EngramId),
    /** Hears first what so many hosts know; without it, what this one does. */
    level: Type.Optional(Type.Unsafe<ConsistencyLevel>(Type.Enum(['one', 'quorum', 'all']))),
  },
  closed,
);
export type RecallRequest = Static<typeof Recall>;

/** Payload of the activity `memory.recall`: the request, and what of memory the speaker may see. */
export interface RecallSearch {
  readonly request: RecallRequest;
  /** Whole names. */
  readonly scopes: readonly string[];
  /** Trust in authors, in thousandths; `*` for all others. */
  readonly trust: Readonly<Record<string, number>>;
  readonly now: number;
  /** Leaves out proposals. Set in a consensus group. */
  readonly isAgreedOnly?: boolean;
}

export const RECALL_ACTIVITY = 'memory.recall';

const Remembered = Type.Object(
  {
    id: EngramId,
    scope: ScopeName,
    type: MemoryType,
    text: Type.String({ maxLength: TEXT_CHARS_MAX }),
    author: Who,
    /** Whose word its author took over. */
    from: Type.Optional(Who),
    status: Status,
    /** Effective: asserted, limited by authority, weighed by trust. */
    confidence: Permille,
    at: Time,
    contested: Type.Boolean(),
    /** Why it is among the answers, for people. */
    why: Type.String({ maxLength: 512 }),
  },
  closed,
);
export type Remembered = Static<typeof Remembered>;
const Recalled = Type.Object(
  {
    found: Type.Array(Remembered, { maxItems: 100 }),
    /** What was asked for and is not known, for people. */
    gaps: Type.Array(Type.String({ maxLength: 512 }), { maxItems: 16 }),
  },
  closed,
);
export type Recalled = Static<typeof Recalled>;
export const RecallIntent: Contract<Static<typeof Recall>> = builtInContract('memory.intent.recall.v1', Recall, {
  minor: 1,
  durability: 'ephemeral',
  journal: 'window',
});
export const RecalledEvent: Contract<Recalled> = builtInContract('memory.event.recalled.v1', Recalled, {
  durability: 'ephemeral',
  journal: 'window',
});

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
    /** Found, and did not fit. */
    left: Count,
    /** Set if the search failed or the context is incomplete: why, for people. */
    gaps: Type.Optional(Type.Array(Type.String({ maxLength: 512 }), { maxItems: 16 })),
  },
  closed,
);
export type BuiltContext = Static<typeof BuiltContext>;
export const ContextIntent: Contract<Static<typeof Context>> = builtInContract('memory.intent.context.v1', Context, {
  minor: 1,
  durability: 'ephemeral',
  journal: 'window',
});
export const ContextEvent: Contract<BuiltContext> = builtInContract('memory.event.context.v1', BuiltContext, {
  minor: 1,
  durability: 'ephemeral',
  journal: 'window',
});
const Consolidate = Type.Object({ instance, scope: Type.Optional(ScopeName) }, closed);
/** Makes of what was said often one memory with all of them as sources, and archives those. */
export const ConsolidateIntent: Contract<Static<typeof Consolidate>> = builtInContract(
  'memory.intent.consolidate.v1',
  Consolidate,
);

/** value: one field, several values; belief: one subject and relation, several objects; episodic: one event told twice by one author; skill: two newest versions. */
export const CONFLICT_KINDS = ['value', 'belief', 'episodic', 'skill'] as const;
export type ConflictKind = (typeof CONFLICT_KINDS)[number];
const Side = Type.Object(
  {
    id: EngramId,
    author: Who,
    text: Type.String({ maxLength: TEXT_CHARS_MAX }),
    confidence: Permille,
    at: Time,
    /** It was written on the host that tells. */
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
    /** What it is about, for people. */
    about: Type.String({ maxLength: 1024 }),
    /** Newest first. */
    sides: Type.Array(Side, { minItems: 2, maxItems: 16 }),
    /** Put to a person: the question, and until when an answer counts; then both stay. */
    question: or(
      Type.Object({ text: Type.String({ maxLength: 2048 }), options: Type.Array(Word, { maxItems: 16 }), until: Time }, closed),
    ),
  },
  closed,
);
export type Conflict = Static<typeof Conflict>;

/** A conflict as `onConflict` gets it. */
export interface ConflictToMerge extends Conflict {
  /** Newest first. The `text` of a fact starts with its `object` and a colon. `truncated`: many long sides did not fit. */
  readonly sides: (ConflictSide & { readonly object: string | null; readonly truncated: boolean })[];
}

/** What `onConflict` returns to give a fact a new text and a new value. */
export interface MergedFact {
  readonly text: string;
  readonly object: string;
}

/** What a person or a handler says: one side by its place, both, or words of its own. */
const Verdict = Type.Union([
  Type.Object({ take: Type.Enum(['local', 'remote', 'newest', 'highest-confidence', 'merge', 'both']) }, closed),
  Type.Object({ side: Type.Integer({ minimum: 0, maximum: 15 }) }, closed),
  Type.Object({ text: Text }, closed),
]);
export type Verdict = Static<typeof Verdict>;
const Resolve = Type.Object({ conflict: Key, verdict: Verdict }, closed);
const Resolved = Type.Object({ conflict: Key, scope: ScopeName, by: Who, how: Word }, closed);
export const ConflictEvent: Contract<Conflict> = builtInContract('memory.event.conflict.v1', Conflict, notice);
export const ResolveIntent: Contract<Static<typeof Resolve>> = builtInContract('memory.intent.resolve.v1', Resolve);
export const ResolvedEvent: Contract<Static<typeof Resolved>> = builtInContract('memory.event.resolved.v1', Resolved, notice);
export type Resolved = Static<typeof Resolved>;

/** Who answers for a host says who speaks at another one. */
export const MeetIntent: Contract<{ agent: string; host: string }> = builtInContract(
  'memory.intent.meet.v1',
  Type.Object({ agent: Who, host: Who }, closed),
);

const Permission = Type.Enum(['read', 'write']);
const Share = Type.Object(
  {
    ids: Type.Array(EngramId, { minItems: 1, maxItems: 32 }),
    instance,
    with: Who,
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
    subject: or(Word),
    relation: or(Tag),
    object: or(Word),
    tags: Type.Array(Tag, { maxItems: 32 }),
    author: Who,
    status: Status,
    confidence: Permille,
    authority: Permille,
    validFrom: Type.Optional(or(Time)),
    validTo: Type.Optional(or(Time)),
    links: list(Link, 1024),
    events: list(EpisodeEvent, 1024),
    document: Document,
  },
  closed,
);
export type SharedEngram = Static<typeof SharedEngram>;
const Offered = Type.Object(
  {
    share: Key,
    from: Who,
    with: Who,
    permission: Permission,
    engrams: Type.Array(SharedEngram, { maxItems: 32 }),
    /** Were offered by this share and are taken back. */
    gone: list(EngramId, 32),
  },
  closed,
);
const AcceptShare = Type.Object({ share: Key, from: Who, trust: Permille, scope: Type.Optional(ScopeName), instance }, closed);
export const ShareIntent: Contract<Static<typeof Share>> = builtInContract('memory.intent.share.v1', Share);
/** From the host of who shares to the host of who may accept. */
export const SharedEvent: Contract<Static<typeof Offered>> = builtInContract('memory.event.shared.v1', Offered, {
  orderingKey: 'share',
});
export const AcceptShareIntent: Contract<Static<typeof AcceptShare>> = builtInContract(
  'memory.intent.accept-share.v1',
  AcceptShare,
);

const Tell = Type.Object({ to: Who, text: Text, /** For answers: the question. */ question: Type.Optional(Key) }, closed);
const Ask = Type.Object({ to: Who, question: Text, /** Default: 30 s. */ timeout: Type.Optional(Span) }, closed);
const Told = Type.Object(
  { from: Who, to: Who, text: Text, question: or(Key), /** The other one waits until then. */ until: or(Time) },
  closed,
);
const Broadcast = Type.Object({ federation: Key, text: Text }, closed);
export const TellIntent: Contract<Static<typeof Tell>> = builtInContract('memory.intent.tell.v1', Tell);
export const AskIntent: Contract<Static<typeof Ask>> = builtInContract('memory.intent.ask.v1', Ask);
export const BroadcastIntent: Contract<Static<typeof Broadcast>> = builtInContract('memory.intent.broadcast.v1', Broadcast);
/** From host to host: a fact, a question with a time by which it wants its answer, or that answer. */
export const ToldEvent: Contract<Static<typeof Told>> = builtInContract('memory.event.told.v1', Told);
const Heard = Type.Object(
  { from: Who, /** null: nobody answered in time. */ text: or(Text), question: or(Key), until: or(Time) },
  closed,
);
export type Heard = Static<typeof Heard>;
/** To the agent itself, once its host has it. */
export const HeardEvent: Contract<Heard> = builtInContract('memory.event.heard.v1', Heard, notice);

/** relay: its host holds the scope and passes it on; of a sealed one it reads nothing. */
export const ROLES = ['leader', 'member', 'observer', 'relay'] as const;
export type FederationRole = (typeof ROLES)[number];
const Role = Type.Unsafe<FederationRole>(Type.Enum([...ROLES]));
const PublicKey = Type.String({ pattern: '^[0-9a-f]{64}$' });
const Member = Type.Object(
  {
    agent: Who,
    host: Who,
    key: PublicKey,
    /** Where keys of a sealed scope are boxed for its host (X25519). */
    box: Type.Optional(PublicKey),
    role: Role,
    trust: Permille,
    region: or(Tag),
  },
  closed,
);
export type FederationMember = Static<typeof Member>;

const Replica = Type.Object({ host: Who, key: PublicKey, region: or(Tag) }, closed);
export type Replica = Static<typeof Replica>;
const Partition = Type.Union([
  Type.Object({ by: Type.Literal('hash'), count: Type.Integer({ minimum: 2, maximum: 1024 }) }, closed),
  Type.Object({ by: Type.Literal('type') }, closed),
  /** For episodes: a part for each span of time. */
  Type.Object({ by: Type.Literal('time'), bucket: Span }, closed),
  /** By a tag that begins so: `team:` makes a part of each team. */
  Type.Object({ by: Type.Literal('tag'), begins: Tag }, closed),
]);
export type Partition = Static<typeof Partition>;
/** How the hosts of a scope share it. What is left out stays as it was. */
const placing = {
  /** How many hosts hold it, this one counted; the others take over when one of them is away. Null: all, as at first. */
  factor: Type.Optional(or(Type.Integer({ minimum: 1, maximum: 1000 }))),
  /** symmetric: everybody writes, as at first; primary: one host does, and the next one when it is away. */
  strategy: Type.Optional(Type.Enum(['symmetric', 'primary'])),
  /** Parts of it are scopes of their own, each held by `factor` hosts. Null: new memories go into the scope itself. */
  partition: Type.Optional(or(Partition)),
};
export type Placing = Pick<Replicate, keyof typeof placing>;
const Replicate = Type.Object(
  {
    scope: ScopeName,
    /** Other hosts that hold it too. */
    replicas: Type.Array(Replica, { maxItems: 1000 }),
    /** Keys of hosts that wrote to it and are not met from here: what they said is taken from whoever brings it. */
    authors: list(PublicKey, 1000),
    /** It never leaves this region. Null: it may be anywhere; left out it stays as it was, like all that follows. */
    region: Type.Optional(or(Tag)),
    ...placing,
  },
  closed,
);
export type Replicate = Static<typeof Replicate>;
export const ReplicateIntent: Contract<Replicate> = builtInContract('memory.intent.replicate.v1', Replicate);

/** Trust in what others say; numbers are thousandths, times ms. */
const TrustRules = Type.Union([
  Type.Object({ model: Type.Literal('uniform'), trust: Permille }, closed),
  Type.Object({ model: Type.Literal('per-agent'), agents: recordOf<number>(Permille), otherwise: Permille }, closed),
  Type.Object(
    { model: Type.Literal('reputation'), initial: Permille, decay: Permille, boost: Permille, penalty: Permille, bucket: Span },
    closed,
  ),
  Type.Object({ model: Type.Literal('transitive'), decay: Permille, hops: Type.Integer({ minimum: 1, maximum: 8 }) }, closed),
  /** What all who vouch for others think together, beginning with those who are trusted beforehand; the best one has 1000. */
  Type.Object({ model: Type.Literal('eigen-trust'), pretrusted: Type.Array(Who, { minItems: 1, maxItems: 64 }) }, closed),
]);
export type TrustRules = Static<typeof TrustRules>;
const Federate = Type.Object(
  {
    name: Type.String({ pattern: '^[a-z0-9][a-z0-9-]{0,62}$' }),
    /** Who may join, beside who founds it. */
    members: Type.Array(Type.Object({ agent: Who, role: Role, trust: Permille }, closed), { maxItems: 256 }),
    trust: TrustRules,
    region: Type.Optional(or(Tag)),
    ...placing,
    /** What is said is readable for members alone, whoever holds it. Who joins later reads `all`, or what comes `later`. */
    sealed: Type.Optional(Type.Enum(['all', 'later'])),
  },
  closed,
);
const Join = Type.Object(
  {
    /** As `federate` answered it: its name and who founded it. */
    federation: Key,
    role: Role,
    /** The host where it is led; left out: those that discovery finds. */
    via: Type.Optional(Who),
  },
  closed,
);
/** From the host of who wants to join to the host where the federation is led. */
const Application = Type.Object({ federation: Key, member: Member }, closed);
const Joined = Type.Object({ federation: Key, agent: Who, accepted: Type.Boolean(), reason: or(Word), region: or(Tag) }, closed);
export type Joined = Static<typeof Joined>;
const Leave = Type.Object({ federation: Key, agent: Type.Optional(Who) }, closed);
const Govern = Type.Object(
  {
    federation: Key,
    change: Type.Union([
      /** He may join; who has a role already gets this one. */
      Type.Object({ invite: Who, role: Role, trust: Permille }, closed),
      /** He is in it from now on, with keys that somebody brought by hand. One agent may speak from several hosts so. */
      Type.Object({ admit: Member }, closed),
      /** An agent, or one host. What it wrote and others had by then stands; nothing later counts, whenever it arrives. */
      Type.Object({ revoke: Who }, closed),
      Type.Object({ trust: TrustRules }, closed),
      /** A sealed federation gets a new key: what was written before stays readable for who could read it. */
      Type.Object({ rekey: Type.Literal(true) }, closed),
    ]),
  },
  closed,
);
export const FederateIntent: Contract<Static<typeof Federate>> = builtInContract('memory.intent.federate.v1', Federate);
export const JoinIntent: Contract<Static<typeof Join>> = builtInContract('memory.intent.join.v1', Join);
export const ApplyIntent: Contract<Static<typeof Application>> = builtInContract('memory.intent.apply.v1', Application);
/** From the host where it is led to that of who wants to join. */
export const JoinedEvent: Contract<Joined> = builtInContract('memory.event.joined.v1', Joined);
/** The same to the agent itself, and to who listens. */
export const AdmittedEvent: Contract<Joined> = builtInContract('memory.event.admitted.v1', Joined, notice);
export const LeaveIntent: Contract<Static<typeof Leave>> = builtInContract('memory.intent.leave.v1', Leave);
export const GovernIntent: Contract<Static<typeof Govern>> = builtInContract('memory.intent.govern.v1', Govern);

const Verify = Type.Object(
  { id: EngramId, instance, holds: Type.Boolean(), /** What was checked, and how: a command, a source. */ check: Text },
  closed,
);
/** Evidence about who said it: by somebody else than the author, once for each claim. */
export const VerifyIntent: Contract<Static<typeof Verify>> = builtInContract('memory.intent.verify.v1', Verify);

const soft = { durability: 'ephemeral', journal: 'none' } as const;

/** Logs that a replica knows of and how long they are: what somebody withholds is known of all the same. */
const Heads = Type.Object({ scope: ScopeName, heads: Bytes(65_536) }, closed);
export const HeadsState: Contract<Static<typeof Heads>> = builtInContract('memory.state.heads.v1', Heads, soft);

const Snapshot = Type.Object({ scope: ScopeName, part: Count }, closed);
const SnapshotPart = Type.Object({ scope: ScopeName, part: Count, of: Count, bytes: Bytes(262_144) }, closed);
/** Asked by who lacks operations that were cut everywhere else: one part after the other. */
export const SnapshotIntent: Contract<Static<typeof Snapshot>> = builtInContract('memory.intent.snapshot.v1', Snapshot, soft);
export const SnapshotEvent: Contract<Static<typeof SnapshotPart>> = builtInContract(
  'memory.event.snapshot.v1',
  SnapshotPart,
  soft,
);

/** one: another host has it; quorum: more than half of all that hold the scope, this one counted; all: every one. */
const LEVELS = ['one', 'quorum', 'all'] as const;
export type ConsistencyLevel = (typeof LEVELS)[number];
const Await = Type.Object(
  { token: EngramId, level: Type.Unsafe<ConsistencyLevel>(Type.Enum([...LEVELS])), within: Type.Optional(Span) },
  closed,
);
const Reached = Type.Object({ token: EngramId, reached: Type.Boolean(), held: Count, of: Count }, closed);
export type Reached = Static<typeof Reached>;
/** Tells when what was learned is held by so many hosts, or that time ran out before. */
export const AwaitIntent: Contract<Static<typeof Await>> = builtInContract('memory.intent.await.v1', Await, soft);
export const ReachedEvent: Contract<Static<typeof Reached>> = builtInContract('memory.event.reached.v1', Reached, soft);
