/**
 * An operation of the mesh from its beginning to its result. Agents are dense numbers and travel in columns: one message tells, or
 * speaks for, all agents of a host in one tick, never one agent. Spans end in `_ms` or `_us`. Every instant is on the clock of whoever hears
 * it: the sender, who knows how far the two are apart, has translated it.
 *
 *   asker ─begin─▶ orchestrator ─instruct, turn─▶ coordinators ─prepare, retime─▶ hosts
 *   asker ◀result─ orchestrator ◀─────tally────── coordinators ◀prepared, committed─ hosts
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Count, Key, Permille, Span, Text, Time, Who, Word } from './words.ts';

/** Rows of one message: 30,000 agents of a host in one tick are eight messages, and none is handled for longer than a millisecond. */
export const ROWS_MAX = 4_096;
/** Characters of an answer in a message. A longer answer of a module travels beside the bus; the message carries a stand-in. */
export const ANSWER_MAX = 200;
const ANSWERS_MAX = 32;
const PHASES_MAX = 8;

export const Agent = Type.Integer({ minimum: 0, maximum: 1_048_575 });
export const Agents = Type.Array(Agent, { maxItems: ROWS_MAX });
const Signed = Type.Integer({ minimum: -2_147_483_648, maximum: 2_147_483_647 });
const Column = Type.Array(Count, { maxItems: ROWS_MAX });
const Classes = Type.Array(Type.Enum(['A', 'B', 'C', 'D', 'E', 'F']), { maxItems: 6 });
const Units = Type.Integer({ minimum: 0, maximum: 32_768 });
export const MeshVerb = Type.Enum(['observe', 'orient', 'decide', 'act', 'record', 'sync']);

/**
 * When agents that run a module commit. Absent: at `target`, without a decision.
 * - `at-once`: as soon as the call returns. `target` is the start, and `target + window_ms` the deadline.
 * - `decided`: at `target`, and only after a COMMIT has arrived.
 * - `decided-open`: like `decided`, but `target` is only the deadline, and the COMMIT names T.
 */
const Timing = Type.Enum(['at-once', 'decided', 'decided-open']);
export type Timing = Static<typeof Timing>;

/** What user code did in a two-phase operation. The counts add up to the invited agents. */
const Outcomes = Type.Object(
  {
    /** `commit` returned, inside the window or not. */
    committed: Count,
    /** Prepared, and `abort` was called because the decision was to abort. */
    aborted: Count,
    /** Offline, halted, not prepared in time, or without the decision at T. */
    missed: Count,
    /** `prepare` or `commit` threw. */
    failed: Count,
    /** Prepared, but no report arrived: it may have committed. */
    unknown: Count,
  },
  closed,
);
export type Outcomes = Static<typeof Outcomes>;

/** Who is invited: everybody but people, narrowed by each field that is there. */
const Where = Type.Object(
  {
    /** Everybody has one: a coordinator is no lead, a member neither. */
    role: Type.Optional(Type.Enum(['coordinator', 'lead', 'member'])),
    classes: Type.Optional(Classes),
    sectors: Type.Optional(Type.Array(Count, { maxItems: 4_096 })),
    clusters: Type.Optional(Type.Array(Count, { maxItems: ROWS_MAX })),
    agents: Type.Optional(Agents),
    /** So many of them, spread over the mesh. */
    sample: Type.Optional(Count),
  },
  closed,
);
const Needs = Type.Array(
  Type.Object({ capability: Word, level: Type.Optional(Type.Integer({ minimum: 1, maximum: 8 })) }, closed),
  { maxItems: 16 },
);

const Begin = Type.Object(
  {
    operation: Key,
    strategy: Type.Enum(['gather', 'pipelined', 'wave', 'parallel', 'priority-first', 'direct', 'pipeline']),
    where: Type.Optional(Where),
    needs: Type.Optional(Needs),
    /** Of a pipeline: what each stage has to be able to do, in order. From the second on, the payload says in `before` what the last one
     *  answered. */
    stages: Type.Optional(Type.Array(Needs, { minItems: 1, maxItems: 16 })),
    verb: MeshVerb,
    payload: Type.Unknown(),
    /** How heavy the payload is: 0 usual, 4 heavy; for class D the tokens of its prompt, which say more. */
    weight: Type.Optional(Units),
    tokens: Type.Optional(Units),
    /** T itself; without it the first T at which `share` is ready. */
    target: Type.Optional(Time),
    share: Type.Optional(Permille),
    /** What a slot costs that is late, where one that waits for T costs 1: how early agents are told follows from it. Default 32. */
    late_cost: Type.Optional(Type.Integer({ minimum: 1, maximum: 999 })),
    /** Half of the window around T in which a commit counts. */
    window_ms: Type.Optional(Span),
    minimum: Type.Optional(Permille),
    timeout_ms: Type.Optional(Span),
    /** 0 background, 1 usual, 2 urgent, 3 critical. */
    priority: Type.Optional(Type.Enum([0, 1, 2, 3])),
    /** What cannot begin yet is refused after this; without it, it begins whenever the mesh is better. */
    waits_ms: Type.Optional(Span),
    /** A person who said yes, where the mode of the mesh asks for one. */
    approved_by: Type.Optional(Who),
    timing: Type.Optional(Timing),
    /** How long the slowest agents are waited for once the quorum is reached, at least. Absent: until the deadline. */
    grace_ms: Type.Optional(Span),
    /** Standby calls allowed, per thousand agents. Always set for agents that run a module; synthetic ones need no budget. */
    hedge: Type.Optional(Permille),
    /** Replaces `minimum` and the limits on conflicts: a share in millionths, or a number of agents. */
    quorum: Type.Optional(Type.Object({ ppm: Type.Optional(Count), count: Type.Optional(Count) }, closed)),
  },
  closed,
);
export type Begin = Static<typeof Begin>;
export type Where = Static<typeof Where>;

/** What every coordinator hears: about 100 bytes and the payload, however many agents it is for. */
const Instruct = Type.Object(
  {
    operation: Key,
    epoch: Count,
    target: Time,
    window_ms: Span,
    /** Quantile of the leads, in thousandths. */
    tau: Permille,
    weight: Units,
    tokens: Units,
    verb: MeshVerb,
    payload: Type.Unknown(),
    where: Where,
    needs: Type.Optional(Needs),
    /** A coordinator that is silent: for whoever is the second parent of its clusters. */
    stands_in_for: Type.Optional(Count),
    priority: Count,
    timing: Type.Optional(Timing),
    hedge: Type.Optional(Permille),
  },
  closed,
);
export type Instruct = Static<typeof Instruct>;

const Prepare = Type.Object(
  {
    operation: Key,
    epoch: Count,
    target: Time,
    window_ms: Span,
    sent: Time,
    verb: MeshVerb,
    payload: Type.Unknown(),
    weight: Units,
    tokens: Units,
    /** Agents as runs: first, how many, first, how many. All of a host are a few numbers. */
    runs: Type.Array(Count, { maxItems: ROWS_MAX }),
    /** For standbys, by agent in the order of the runs: whose slot it is. */
    stands_for: Type.Optional(Agents),
    timing: Type.Optional(Timing),
  },
  closed,
);
export type Prepare = Static<typeof Prepare>;

const Prepared = Type.Object(
  {
    operation: Key,
    epoch: Count,
    agents: Agents,
    stands_for: Type.Optional(Agents),
    /** Received minus `sent`. */
    forward_us: Type.Array(Signed, { maxItems: ROWS_MAX }),
    wait_us: Column,
    service_us: Column,
    /** By how much the clocks by which they will commit may be off that of their host. */
    bound_us: Count,
    /** Indexes into the columns of those who heard and cannot. */
    conflicts: Type.Optional(Column),
    /** To a question: a text for each agent. */
    answers: Type.Optional(Type.Array(Type.String({ maxLength: ANSWER_MAX }), { maxItems: ROWS_MAX })),
  },
  closed,
);
export type Prepared = Static<typeof Prepared>;

const Committed = Type.Object(
  {
    operation: Key,
    epoch: Count,
    agents: Agents,
    stands_for: Type.Optional(Agents),
    /** After T, on the own clock; negative: before. */
    off_us: Type.Array(Signed, { maxItems: ROWS_MAX }),
    /** Of those whom a recount was about: their agents are not at it, and nothing will come. */
    nothing: Type.Optional(Agents),
    /** Two-phase operations; none of these is in `agents`. Prepared agents whose `abort` ran after an ABORT. */
    aborted: Type.Optional(Agents),
    /** Agents that were not prepared in time, or had no decision at T. */
    missed: Type.Optional(Agents),
    /** Agents whose `commit` threw. */
    failed: Type.Optional(Agents),
  },
  closed,
);
export type Committed = Static<typeof Committed>;

/** To a host, when everybody's word should be in and some is not: whoever committed in these slots says so again, and who is not even
 *  at it is named. */
const Recount = Type.Object({ operation: Key, owners: Agents }, closed);
export type Recount = Static<typeof Recount>;

const Turn = Type.Object(
  {
    operation: Key,
    epoch: Count,
    action: Type.Enum(['SLIDE', 'ABORT', 'COMMIT']),
    target: Time,
  },
  closed,
);
export type Turn = Static<typeof Turn>;

/** To a host what a turn is to a coordinator. */
const Retime = Type.Object(
  {
    operation: Key,
    epoch: Count,
    action: Type.Enum(['SLIDE', 'ABORT', 'STAND_DOWN', 'COMMIT']),
    target: Time,
    /** Who stands down, and for whom they would have committed. */
    agents: Type.Optional(Agents),
    stands_for: Type.Optional(Agents),
  },
  closed,
);
export type Retime = Static<typeof Retime>;

const Answers = Type.Array(
  Type.Object({ answer: Type.String({ maxLength: ANSWER_MAX }), count: Count, example: Agent }, closed),
  { maxItems: ANSWERS_MAX },
);

/** Running totals of one coordinator: the last one it sent is all of it. */
const Tally = Type.Object(
  {
    operation: Key,
    epoch: Count,
    /** Whose sectors these are, and who speaks for them: another one where it was silent. */
    coordinator: Count,
    by: Count,
    /** Goes up with each; an older one says nothing. */
    sequence: Count,
    invited: Count,
    ready: Count,
    conflict: Count,
    transit: Count,
    late: Count,
    abstained: Count,
    committed: Count,
    extra: Count,
    /** The last of those in transit are expected by then, and the last word about a commit. */
    ready_at: Time,
    heard_at: Time,
    /** Ready, and nothing is known of their commit yet; committed, and not in the window. */
    unheard: Type.Optional(Count),
    outside: Type.Optional(Count),
    outcomes: Type.Optional(Outcomes),
    answers: Type.Optional(Answers),
    /** Where nobody could be invited. */
    why: Type.Optional(Text),
  },
  closed,
);
export type Tally = Static<typeof Tally>;

const Phase = Type.Object(
  {
    name: Word,
    status: Type.Enum(['SUCCESS', 'PARTIAL', 'ABORTED']),
    target: Time,
    took_ms: Span,
    /** Of those who are invited, so many of a thousand have to commit. */
    minimum: Type.Optional(Permille),
    invited: Count,
    ready: Count,
    conflict: Count,
    transit: Count,
    late: Count,
    abstained: Count,
    committed: Count,
    extra: Count,
    /** As many were counted on when the last word before T was due. */
    forecast: Count,
    outcomes: Type.Optional(Outcomes),
    why: Text,
  },
  closed,
);
export type Phase = Static<typeof Phase>;

const Result = Type.Object(
  {
    operation: Key,
    status: Type.Enum(['SUCCESS', 'PARTIAL', 'FAILED_AT_SECTOR', 'COMPLETE', 'ABORTED', 'REFUSED']),
    /** What to do next; empty where there is nothing to do. */
    recommendation: Text,
    decision: Type.Enum(['PROCEED', 'WAIT', 'RESOLVE_CONFLICTS', 'RETRY']),
    confidence: Permille,
    took_ms: Span,
    phases: Type.Array(Phase, { maxItems: PHASES_MAX * 2 }),
    answers: Answers,
  },
  closed,
);
export type Result = Static<typeof Result>;

const light = { durability: 'ephemeral', journal: 'none', signing: 'session', ttlMax: 30_000 } as const;

/** Whoever asks again for the same operation gets its result again, from the room: no deed that a host may keep from it. */
export const BeginIntent: Contract<Begin> = builtInContract('mesh.intent.begin.v1', Begin);
export const InstructIntent: Contract<Instruct> = builtInContract('mesh.intent.instruct.v1', Instruct, {
  ...light,
  journal: 'window',
});
export const PrepareIntent: Contract<Prepare> = builtInContract('mesh.intent.prepare.v1', Prepare, light);
export const PreparedEvent: Contract<Prepared> = builtInContract('mesh.event.prepared.v1', Prepared, light);
export const CommittedEvent: Contract<Committed> = builtInContract('mesh.event.committed.v1', Committed, light);
export const RecountIntent: Contract<Recount> = builtInContract('mesh.intent.recount.v1', Recount, light);
export const TurnIntent: Contract<Turn> = builtInContract('mesh.intent.turn.v1', Turn, { ...light, journal: 'window' });
export const RetimeIntent: Contract<Retime> = builtInContract('mesh.intent.retime.v1', Retime, light);
export const TallyEvent: Contract<Tally> = builtInContract('mesh.event.tally.v1', Tally, light);
export const ResultEvent: Contract<Result> = builtInContract('mesh.event.result.v1', Result);
