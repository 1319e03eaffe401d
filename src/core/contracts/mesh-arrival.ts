/**
 * The messages of a mesh operation, in which many agents prepare and then commit at one target time T. The *orchestrator* is the
 * root of the mesh, each *coordinator* manages some sectors, and *hosts* run the agents.
 *
 *   caller ─begin─▶ orchestrator ─instruct, turn─▶ coordinators ──prepare, retime──▶ hosts
 *   caller ◀result─ orchestrator ◀─────tally────── coordinators ◀prepared, committed─ hosts
 *
 * - An operation *invites* agents, and has one *slot* for each. If an agent is late, a *standby* agent may fill its slot.
 * - An agent either runs the user's module, with its functions `prepare`, `commit` and `abort`, or is *synthetic* (simulated).
 * - A commit counts only if it falls inside the *window*, which is `window_ms` before and after T.
 * - `epoch` increases each time that T is postponed. Commits from an older epoch do not count.
 *
 * Agents are numbered from 0, and their data travels in parallel arrays (*columns*) with one *row* per agent, so that one message
 * covers all agents of a host. Durations end in `_ms` or `_us`. Timestamps are converted to the receiver's clock.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Count, Key, Permille, Span, Text, Time, Identity, ShortText } from './field-schemas.ts';

/** The most rows in one message. 30,000 agents then take eight messages, and none takes over a millisecond to handle. */
export const ROWS_MAX = 4_096;
/**
 * The most characters of an answer in a message. A longer answer from an agent's module bypasses the bus, and the message carries
 * a placeholder.
 */
export const ANSWER_MAX = 200;
const ANSWERS_MAX = 32;
const PHASES_MAX = 8;

export const Agent = Type.Integer({ minimum: 0, maximum: 1_048_575 });
export const Agents = Type.Array(Agent, { maxItems: ROWS_MAX });
const Signed = Type.Integer({ minimum: -2_147_483_648, maximum: 2_147_483_647 });
const Column = Type.Array(Count, { maxItems: ROWS_MAX });
/** Agent classes, by expected latency: A edge, B serverless, C persistent, D GPU, E local, F people. */
const Classes = Type.Array(Type.Enum(['A', 'B', 'C', 'D', 'E', 'F']), { maxItems: 6 });
const Units = Type.Integer({ minimum: 0, maximum: 32_768 });
export const MeshCommand = Type.Enum(['observe', 'orient', 'decide', 'act', 'record', 'sync']);

/**
 * When agents that run a module commit. By default they commit at `target`, without waiting for the orchestrator's decision.
 * - `at-once`: as soon as their work is done. `target` is then the start, and `target + window_ms` the deadline.
 * - `decided`: at `target`, and only after the decision COMMIT (see `Turn`) has arrived.
 * - `decided-open`: like `decided`, but `target` is only the deadline. The actual T comes with the COMMIT.
 */
const Timing = Type.Enum(['at-once', 'decided', 'decided-open']);
export type Timing = Static<typeof Timing>;

/**
 * What the agents' modules did in a two-phase operation, in which agents prepare and then wait for the decision to commit or
 * abort. The counts add up to the number of invited agents.
 */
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

/** Selects the invited agents. The default is all except people, and each field narrows the selection. */
const Where = Type.Object(
  {
    /** Each agent has exactly one role, so `member` excludes cluster leads, and `lead` excludes coordinators. */
    role: Type.Optional(Type.Enum(['coordinator', 'lead', 'member'])),
    classes: Type.Optional(Classes),
    sectors: Type.Optional(Type.Array(Count, { maxItems: 4_096 })),
    clusters: Type.Optional(Type.Array(Count, { maxItems: ROWS_MAX })),
    agents: Type.Optional(Agents),
    /** Invites only this many of the matching agents, spread over the mesh. */
    sample: Type.Optional(Count),
  },
  closed,
);
const Needs = Type.Array(
  Type.Object({ capability: ShortText, level: Type.Optional(Type.Integer({ minimum: 1, maximum: 8 })) }, closed),
  { maxItems: 16 },
);

/** A caller's request to start an operation. */
const Begin = Type.Object(
  {
    operation: Key,
    // Decides which agents take part, and in how many phases.
    strategy: Type.Enum(['gather', 'pipelined', 'wave', 'parallel', 'priority-first', 'direct', 'pipeline']),
    where: Type.Optional(Where),
    needs: Type.Optional(Needs),
    /**
     * For the strategy `pipeline`, in which agents work one after another: the capabilities that each stage needs. A stage finds
     * the previous stage's answer in the payload's `before`.
     */
    stages: Type.Optional(Type.Array(Needs, { minItems: 1, maxItems: 16 })),
    verb: MeshCommand,
    payload: Type.Unknown(),
    /**
     * These two fields help to estimate the lead times. `weight` is the payload's relative cost, where 0 is normal and 4 is
     * heavy. `tokens` is the size of the prompt, which gives a better estimate for class D (GPU) agents.
     */
    weight: Type.Optional(Units),
    tokens: Type.Optional(Units),
    /** The target time T. Default: the earliest time at which `share` of the agents can be ready. */
    target: Type.Optional(Time),
    share: Type.Optional(Permille),
    /** The cost of an agent being late, relative to a cost of 1 for being early. It determines the lead times. Default: 32. */
    late_cost: Type.Optional(Type.Integer({ minimum: 1, maximum: 999 })),
    /** A commit counts if it is within this time before or after T. */
    window_ms: Type.Optional(Span),
    // The share of the invited agents that must commit, in thousandths.
    minimum: Type.Optional(Permille),
    timeout_ms: Type.Optional(Span),
    /** 0 is background, 1 normal, 2 urgent and 3 critical. */
    priority: Type.Optional(Type.Enum([0, 1, 2, 3])),
    /**
     * How long an operation that cannot start yet may be queued before it is refused. By default it waits until the mesh
     * recovers.
     */
    waits_ms: Type.Optional(Span),
    /** The person who approved the operation. A mesh that has lost many agents may require this. */
    approved_by: Type.Optional(Identity),
    timing: Type.Optional(Timing),
    /** The minimum time to wait for the slowest agents after the quorum is reached. Default: until the deadline. */
    grace_ms: Type.Optional(Span),
    /**
     * The most standbys that may be called, per thousand agents. It is always set for agents that run a module. Synthetic agents
     * need no such limit.
     */
    hedge: Type.Optional(Permille),
    /**
     * How many agents must commit, as a share in millionths (`ppm`) or as a number (`count`). If it is set, it is the only
     * condition for success: `minimum` and the limits on the number of conflicts do not apply.
     */
    quorum: Type.Optional(Type.Object({ ppm: Type.Optional(Count), count: Type.Optional(Count) }, closed)),
  },
  closed,
);
export type Begin = Static<typeof Begin>;
export type Where = Static<typeof Where>;

/**
 * The orchestrator's instruction to every coordinator. It is about 100 bytes plus the payload, regardless of the number of
 * agents.
 */
const Instruct = Type.Object(
  {
    operation: Key,
    epoch: Count,
    target: Time,
    window_ms: Span,
    /** The quantile of each agent's latency that is used as its lead time, in thousandths. */
    tau: Permille,
    weight: Units,
    tokens: Units,
    verb: MeshCommand,
    payload: Type.Unknown(),
    where: Where,
    needs: Type.Optional(Needs),
    /** An unresponsive coordinator whose clusters the receiver takes over as their backup. */
    stands_in_for: Type.Optional(Count),
    priority: Count,
    timing: Type.Optional(Timing),
    hedge: Type.Optional(Permille),
  },
  closed,
);
export type Instruct = Static<typeof Instruct>;

/** A coordinator tells a host which of its agents must prepare. */
const Prepare = Type.Object(
  {
    operation: Key,
    epoch: Count,
    target: Time,
    window_ms: Span,
    sent: Time,
    verb: MeshCommand,
    payload: Type.Unknown(),
    weight: Units,
    tokens: Units,
    /** The agents in run-length encoding: first agent, count, first agent, count, and so on. */
    runs: Type.Array(Count, { maxItems: ROWS_MAX }),
    /** For standbys, the agent whose slot each one fills, in the order of `runs`. */
    stands_for: Type.Optional(Agents),
    timing: Type.Optional(Timing),
  },
  closed,
);
export type Prepare = Static<typeof Prepare>;

/** A host reports the agents that have answered a `Prepare`. */
const Prepared = Type.Object(
  {
    operation: Key,
    epoch: Count,
    agents: Agents,
    stands_for: Type.Optional(Agents),
    /**
     * The next three columns split up each agent's latency. `forward_us` is the delivery time, counted from the `sent` of
     * `Prepare`. `wait_us` is the time in the agent's queue, and `service_us` the time for the work itself.
     */
    forward_us: Type.Array(Signed, { maxItems: ROWS_MAX }),
    wait_us: Column,
    service_us: Column,
    /** An upper bound on the offset between these agents' clocks and their host's. */
    bound_us: Count,
    /** The column indexes of the agents that received the instruction but cannot carry it out. */
    conflicts: Type.Optional(Column),
    /** For a question, each agent's answer. */
    answers: Type.Optional(Type.Array(Type.String({ maxLength: ANSWER_MAX }), { maxItems: ROWS_MAX })),
  },
  closed,
);
export type Prepared = Static<typeof Prepared>;

/** A host reports the agents that have committed. */
const Committed = Type.Object(
  {
    operation: Key,
    epoch: Count,
    agents: Agents,
    stands_for: Type.Optional(Agents),
    /** Each agent's commit time minus T, on its own clock. Negative if it was early. */
    off_us: Type.Array(Signed, { maxItems: ROWS_MAX }),
    /** Only in reply to a `Recount`: the slots that no agent is working on, and for which no commit will be reported. */
    nothing: Type.Optional(Agents),
    /**
     * Agents that had prepared, and whose `abort` ran after an ABORT. Like `missed` and `failed`, it is used only in two-phase
     * operations, and lists no agent that is in `agents`.
     */
    aborted: Type.Optional(Agents),
    /** Agents that were not prepared in time, or had no decision at T. */
    missed: Type.Optional(Agents),
    /** Agents whose `commit` threw. */
    failed: Type.Optional(Agents),
  },
  closed,
);
export type Committed = Static<typeof Committed>;

/**
 * Asks a host about slots whose commit reports are overdue. `owners` lists the invited agents of those slots. The host reports
 * their commits again, and lists the slots that no agent is working on.
 */
const Recount = Type.Object({ operation: Key, owners: Agents }, closed);
export type Recount = Static<typeof Recount>;

/** The orchestrator's decision, sent to the coordinators: move T (`SLIDE`), abort or commit. */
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

/** Forwards a `Turn` from a coordinator to a host. `STAND_DOWN` cancels only the listed agents. */
const Retime = Type.Object(
  {
    operation: Key,
    epoch: Count,
    action: Type.Enum(['SLIDE', 'ABORT', 'STAND_DOWN', 'COMMIT']),
    target: Time,
    /** The agents that stand down, and the slots that they would have filled. */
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

/**
 * One coordinator's cumulative counts of agents for an operation. Each tally replaces the previous one. Of the `invited` agents:
 * - `ready` have prepared.
 * - `conflict` cannot carry out the instruction.
 * - `transit` have not answered yet.
 * - `late` cannot be ready by T.
 * - `abstained` take no part, for example because they are offline.
 *
 * `extra` is the number of standbys that were called.
 */
const Tally = Type.Object(
  {
    operation: Key,
    epoch: Count,
    /** `coordinator` owns the counted sectors. `by` is the sender, which differs if a backup has taken over. */
    coordinator: Count,
    by: Count,
    /** Increases with each tally, so that the receiver can ignore older ones. */
    sequence: Count,
    invited: Count,
    ready: Count,
    conflict: Count,
    transit: Count,
    late: Count,
    abstained: Count,
    committed: Count,
    extra: Count,
    /**
     * Two predictions. `ready_at` is when all agents in `transit` should be ready, and `heard_at` is when the last commit report
     * should have arrived.
     */
    ready_at: Time,
    heard_at: Time,
    /**
     * `unheard` counts ready agents whose commit has not been reported yet, and `outside` those that committed outside the
     * window.
     */
    unheard: Type.Optional(Count),
    outside: Type.Optional(Count),
    outcomes: Type.Optional(Outcomes),
    answers: Type.Optional(Answers),
    /** The reason, if no agent could be invited. */
    why: Type.Optional(Text),
  },
  closed,
);
export type Tally = Static<typeof Tally>;

/** The result of one phase of an operation, with the same counts of agents as `Tally`. */
const Phase = Type.Object(
  {
    name: ShortText,
    status: Type.Enum(['SUCCESS', 'PARTIAL', 'ABORTED']),
    target: Time,
    took_ms: Span,
    /** The share of the invited agents that must commit, in thousandths. */
    minimum: Type.Optional(Permille),
    invited: Count,
    ready: Count,
    conflict: Count,
    transit: Count,
    late: Count,
    abstained: Count,
    committed: Count,
    extra: Count,
    /** The number of commits that was predicted at the last decision point before T. */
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
    /** Advice on what to do next, or empty if no action is needed. */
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

const ephemeralDelivery = { durability: 'ephemeral', journal: 'none', signing: 'session', ttlMax: 30_000 } as const;

/** Has no idempotency key, because a repeated request must reach the actor, which replies with the operation's result again. */
export const BeginIntent: Contract<Begin> = builtInContract('mesh.intent.begin.v1', Begin);
export const InstructIntent: Contract<Instruct> = builtInContract('mesh.intent.instruct.v1', Instruct, {
  ...ephemeralDelivery,
  journal: 'window',
});
export const PrepareIntent: Contract<Prepare> = builtInContract('mesh.intent.prepare.v1', Prepare, ephemeralDelivery);
export const PreparedEvent: Contract<Prepared> = builtInContract('mesh.event.prepared.v1', Prepared, ephemeralDelivery);
export const CommittedEvent: Contract<Committed> = builtInContract('mesh.event.committed.v1', Committed, ephemeralDelivery);
export const RecountIntent: Contract<Recount> = builtInContract('mesh.intent.recount.v1', Recount, ephemeralDelivery);
export const TurnIntent: Contract<Turn> = builtInContract('mesh.intent.turn.v1', Turn, {
  ...ephemeralDelivery,
  journal: 'window',
});
export const RetimeIntent: Contract<Retime> = builtInContract('mesh.intent.retime.v1', Retime, ephemeralDelivery);
export const TallyEvent: Contract<Tally> = builtInContract('mesh.event.tally.v1', Tally, ephemeralDelivery);
export const ResultEvent: Contract<Result> = builtInContract('mesh.event.result.v1', Result);
