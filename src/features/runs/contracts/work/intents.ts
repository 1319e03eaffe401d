/**
 * The messages that start and control a run, in which coding agents work on a list of tasks. The
 * run's *tip* is the head of its branch, `fence` is an attempt's number, and `by` names the person
 * who acts.
 */
import type { Static } from 'typebox';
import type { Contract } from '../../../../core/protocol/index.ts';
import { builtInContract } from '../../../../core/protocol/schemas/contract.ts';
import { Type } from '../../../../core/protocol/schemas/schema.ts';
import { AttachedImages, closed, Count, Name, Policy, Sha } from './fields.ts';
import { Standings } from './reputation.ts';
import { FailOn, Limits, RunSpec, TaskSpec } from './specs.ts';

/** `why` is shown to the user as the reason that the run stopped. */
const Control = Type.Object(
  { run: Name, why: Type.Optional(Type.String({ maxLength: 500 })) },
  closed,
);

export const REPLY_CHARS_MAX = 8000;
const Reply = Type.Object(
  {
    run: Name,
    task: Name,
    /** An idempotency key: the run accepts each id only once. */
    id: Name,
    by: Name,
    /** May be empty if there is an edit. */
    text: Type.String({ maxLength: REPLY_CHARS_MAX }),
    images: Type.Optional(AttachedImages),
    /**
     * Set if the person edited the task's change by hand. `change` is the edited commit, and `base`
     * is its parent. `step` is the value of `TaskRecord.step` at that time, which shows whether the
     * task has moved on since.
     */
    edit: Type.Optional(Type.Object({ change: Sha, base: Sha, step: Count }, closed)),
    /**
     * Set if the reply carries no message, and instead asks to merge `commit` once the task is
     * ready. `replaces` is the commit of an earlier merge that was abandoned, and that `commit`
     * includes. `MergeRequest` describes the other fields.
     */
    merge: Type.Optional(
      Type.Object(
        {
          commit: Sha,
          replaces: Type.Optional(Sha),
          pick: Type.Optional(Sha),
          rejection: Type.Optional(Type.String({ maxLength: REPLY_CHARS_MAX })),
        },
        closed,
      ),
    ),
  },
  closed,
);
export type Reply = Static<typeof Reply>;
/** A person's message to a task of a live run. */
export const ReplyIntent: Contract<Reply> = builtInContract('work.intent.reply.v1', Reply, {
  minor: 2,
});

const Review = Type.Object(
  {
    run: Name,
    task: Name,
    /**
     * The commit with the reviewed diff. The decision is ignored if the task's held change is a
     * different one.
     */
    change: Sha,
    decision: Type.Union([Type.Literal('approve'), Type.Literal('reject')]),
    /** For a rejection, the feedback for the next attempt. */
    comment: Type.String({ maxLength: 8000 }),
    by: Name,
    /**
     * True if the run had ended, and the sender started its host again for this decision. The
     * sender keeps it running until the change is ready.
     */
    reopen: Type.Boolean(),
    /** Only with `reopen`: the policy set that is now active. */
    policy: Type.Optional(Policy),
    /**
     * Only with `reopen`: the other tasks that a person has dismissed. The session does not
     * continue them.
     */
    dismissed: Type.Optional(Type.Array(Name)),
  },
  closed,
);
export type Review = Static<typeof Review>;
/**
 * A person's decision about a held change. On a run that has ended it starts no agent: see
 * `Resume.rejection`.
 */
export const ReviewIntent: Contract<Review> = builtInContract('work.intent.review.v1', Review, {
  minor: 1,
});

const Resume = Type.Object(
  {
    run: Name,
    limits: Limits,
    failOn: Type.Optional(FailOn),
    policy: Type.Optional(Policy),
    /** The tree of the run's tip. Given only if the run's record lacks it. */
    tipTree: Type.Optional(Sha),
    // The agents' current reputations, computed from other runs.
    standings: Type.Optional(Standings),
    /**
     * Set if the session is started only to handle this reply. Unlike a normal resume, it does not
     * retry the other `open` tasks.
     */
    reply: Type.Optional(Reply),
    /** Like `reply`, for a person's rejection of a held change. */
    rejection: Type.Optional(Review),
    /**
     * Set if the session is started only to resolve a conflict of this task. No other task starts.
     */
    only: Type.Optional(Name),
    /**
     * Set if the last session stopped only for its share of the daily budget. This one keeps its
     * deadline, and retries nothing.
     */
    isNextShare: Type.Optional(Type.Literal(true)),
    /** The tasks that a person has dismissed. The session does not continue them. */
    dismissed: Type.Optional(Type.Array(Name)),
    /** The person for whom a server resumed the run. */
    by: Type.Optional(Name),
  },
  closed,
);
export type Resume = Static<typeof Resume>;

export const RunIntent: Contract<RunSpec> = builtInContract('work.intent.run.v1', RunSpec, {
  idempotency: 'run',
  orderingKey: 'run',
  minor: 6,
});
/** Running work finishes and lands; nothing new starts. */
export const DrainIntent: Contract<Static<typeof Control>> = builtInContract(
  'work.intent.drain.v1',
  Control,
);
/** Everything in flight is cancelled; the run can be resumed. */
export const KillIntent: Contract<Static<typeof Control>> = builtInContract(
  'work.intent.kill.v1',
  Control,
);
/** Starts a new session with a fresh time limit. Interrupted tasks continue. */
export const ResumeIntent: Contract<Static<typeof Resume>> = builtInContract(
  'work.intent.resume.v1',
  Resume,
  { minor: 5 },
);

const Hold = Type.Object(
  { run: Name, scopes: Type.Array(Type.String({ maxLength: 256 }), { maxItems: 1024 }) },
  closed,
);
/**
 * The complete list of the run's halted scopes. Agents in these scopes start nothing, and the
 * others continue.
 */
export const HoldIntent: Contract<Static<typeof Hold>> = builtInContract(
  'work.intent.hold.v1',
  Hold,
);

const Wait = Type.Object(
  {
    run: Name,
    task: Name,
    fence: Type.Integer({ minimum: 1 }),
    why: Type.String({ maxLength: 500 }),
  },
  closed,
);
export type Wait = Static<typeof Wait>;
/**
 * Reports that an attempt's agent has to wait for capacity, for the reason `why`. An empty `why`
 * reports that the agent starts now. A waiting agent costs nothing.
 */
export const WaitIntent: Contract<Wait> = builtInContract('work.intent.wait.v1', Wait);

const Sleep = Type.Object({ run: Name, ms: Type.Integer({ minimum: 1 }) }, closed);
export type Sleep = Static<typeof Sleep>;
/**
 * Reports that the machine has just slept for `ms`, which the session's time limit does not count.
 */
export const SleepIntent: Contract<Sleep> = builtInContract('work.intent.sleep.v1', Sleep);

const Unknown = Type.Union([Count, Type.Null()]);
const Usage = Type.Object(
  {
    run: Name,
    task: Name,
    fence: Type.Integer({ minimum: 1 }),
    reviewer: Type.Boolean(),
    cost: Unknown,
    isEstimate: Type.Optional(Type.Literal(true)),
    tokens: Unknown,
    session: Type.Union([Type.String({ maxLength: 4096 }), Type.Null()]),
    model: Type.Optional(Type.String({ maxLength: 128 })),
  },
  closed,
);
export type Usage = Static<typeof Usage>;
/**
 * What the running agent of an attempt, or its reviewer, has used so far. It is charged if the
 * program is interrupted.
 */
export const UsageIntent: Contract<Usage> = builtInContract('work.intent.usage.v1', Usage, {
  minor: 1,
});

const { title, text, needs, claims, capabilities, plan } = TaskSpec.properties;
const added = { task: Name, title, text, needs, claims, capabilities, plan };
/** The most tasks that one request can add. */
export const ADDED_AT_ONCE_MAX = 250;
/**
 * The first task is given in the top-level fields, and any further tasks in `more`. Either all of
 * them are added, or none.
 */
const AddTask = Type.Object(
  {
    run: Name,
    by: Name,
    ...added,
    more: Type.Optional(
      Type.Array(Type.Object(added, closed), { maxItems: ADDED_AT_ONCE_MAX - 1 }),
    ),
  },
  closed,
);
export type AddTask = Static<typeof AddTask>;
/** A person adds a task to a live run. It cannot name an agent, a check or a limit. */
export const AddTaskIntent: Contract<AddTask> = builtInContract(
  'work.intent.add-task.v1',
  AddTask,
  { minor: 2 },
);

const CancelTask = Type.Object({ run: Name, task: Name, by: Name }, closed);
export type CancelTask = Static<typeof CancelTask>;
/** A person ends one task of a live run for good. */
export const CancelTaskIntent: Contract<CancelTask> = builtInContract(
  'work.intent.cancel-task.v1',
  CancelTask,
);

const Delivery = Type.Object(
  {
    run: Name,
    by: Name,
    branch: Type.String({ minLength: 1, maxLength: 1024 }),
    from: Sha,
    to: Sha,
  },
  closed,
);
export type Delivery = Static<typeof Delivery>;
/**
 * Reports that a person has moved the run's commits onto one of their own branches, which went from
 * the commit `from` to `to`. The run only records this.
 */
export const DeliveryIntent: Contract<Delivery> = builtInContract(
  'work.intent.delivery.v1',
  Delivery,
);

const Dismissal = Type.Object(
  { run: Name, by: Name, task: Name, mark: Type.String({ maxLength: 300 }) },
  closed,
);
export type Dismissal = Static<typeof Dismissal>;
/** A person sets a task aside. `mark` says how far it had got. The run only records this. */
export const DismissalIntent: Contract<Dismissal> = builtInContract(
  'work.intent.dismissal.v1',
  Dismissal,
);

const OutwardAction = Type.Union([
  Type.Object(
    { sent: Type.Literal('push'), remote: Type.String(), branch: Type.String(), commit: Sha },
    closed,
  ),
  Type.Object(
    {
      sent: Type.Literal('pull-request'),
      branch: Type.String(),
      url: Type.String(),
      isNew: Type.Boolean(),
    },
    closed,
  ),
  Type.Object({ sent: Type.Literal('notification'), task: Name, state: Name, via: Name }, closed),
  Type.Object({ sent: Type.Literal('preview'), task: Name, commit: Sha }, closed),
  Type.Object({ sent: Type.Literal('session'), task: Name, commit: Sha, program: Name }, closed),
]);
export type OutwardAction = Static<typeof OutwardAction>;
const Outward = Type.Object({ run: Name, by: Name, actions: Type.Array(OutwardAction) }, closed);
export type Outward = Static<typeof Outward>;
/**
 * Reports pushes, pull requests, notifications, previews and sessions that Skein has made for the
 * run. The run only records them.
 */
export const OutwardIntent: Contract<Outward> = builtInContract('work.intent.outward.v1', Outward, {
  minor: 2,
});

/**
 * A task that a probe found. It is validated first, because a probe may be a third-party program.
 */
export const TaskFound: Contract<TaskSpec> = builtInContract('work.event.task-found.v1', TaskSpec, {
  minor: 5,
});
