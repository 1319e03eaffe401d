/**
 * What the room `work` says and hears: the run intent, its control intents, its records as others may read them,
 * and the activities it asks for. Data and types only; money in micro-units of the currency, time in integer ms.
 */
import type { Static } from 'typebox';
import type { Contract } from '../protocol/index.ts';
import { defineContract } from '../protocol/contract.ts';
import { Type } from '../protocol/schema.ts';
import { REVIEW_KINDS, type ReviewKind } from '../protocol/review-kinds.ts';
import type { BlobRef } from '../ports/index.ts';

export type { ReviewKind };

const Sha = Type.String({ pattern: '^[0-9a-f]{40}([0-9a-f]{24})?$' });
const Name = Type.String({ minLength: 1, maxLength: 200 });
const Text = Type.String({ maxLength: 32_768 });
const Count = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
const closed = { additionalProperties: false } as const;
/** What a halt may name: `venue/x`, `client/acme`. */
const Scopes = Type.Array(Type.String({ pattern: '^[a-z]+/[!-~]{1,200}$' }), { maxItems: 14 });

const Allow = Type.Array(Type.Unsafe<ReviewKind>({ type: 'string', enum: [...REVIEW_KINDS] }), { maxItems: 32 });

/** One reason to hold a change for review. `detail` names the file or test and is the same whenever the same diff is checked. */
export interface ReviewReason {
  readonly kind: ReviewKind;
  readonly detail: string;
}

/** One piece of work that a person gave or a check asks for. */
export const TaskSpec = Type.Object(
  {
    id: Name,
    title: Type.String({ minLength: 1, maxLength: 500 }),
    text: Text,
    needs: Type.Array(Name, { maxItems: 256 }),
    /** Globs of the paths it may change; empty = any path. */
    claims: Type.Array(Type.String({ minLength: 1, maxLength: 1024 }), { maxItems: 256 }),
    /** Extra checks (shell lines) that only this task must pass. */
    checks: Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 32 }),
    /** Name of the agent that does it; null = the run's agents in turn. */
    agent: Type.Union([Name, Type.Null()]),
    estimate: Count,
    /** True when a person asked for it: the exit code answers for these. */
    given: Type.Boolean(),
    /** The goal that found it: `types`; null = a person wrote it. */
    goal: Type.Union([Name, Type.Null()]),
    /** Agents that all try it from the same base, the best candidate first into the queue. Empty = `agent`, or the run's agents in turn. */
    rivals: Type.Array(Name, { maxItems: 16 }),
    /** Program that says what a candidate closes and why it must be refused; empty = none. */
    judge: Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 }),
    /** Check that must be better after it than before: fewer failing tests or findings. Null = none in particular. */
    mends: Type.Union([Name, Type.Null()]),
    /** JSON text for the agents and the judge of its goal; '' = none. */
    input: Type.String({ maxLength: 16_384 }),
    /** Kinds of change that land without review for this task, in addition to those of the run. */
    allow: Type.Optional(Allow),
  },
  closed,
);
export type TaskSpec = Static<typeof TaskSpec>;

/** What a task has that no goal found. */
export const WITHOUT_GOAL: Pick<TaskSpec, 'goal' | 'rivals' | 'judge' | 'mends' | 'input'> = {
  goal: null,
  rivals: [],
  judge: [],
  mends: null,
  input: '',
};

const allowance = {
  /** Money in micro-units, as reported or declared. */
  cost: Type.Optional(Count),
  tokens: Type.Optional(Count),
  /** Resident bytes at one time. */
  memory: Type.Optional(Count),
  /** Processes at one time. */
  processes: Type.Optional(Count),
  /** Open files at one time. */
  files: Type.Optional(Count),
};
/** What may be used at most; what is not named has no bound of its own. */
export const Allowance = Type.Object(allowance, closed);
export type Allowance = Static<typeof Allowance>;

/** Somebody used more than was allowed. */
export interface Over {
  /** attempt: one agent on one task; agent: all attempts of the agent of that name; run: everything that the run started. */
  readonly scope: 'attempt' | 'agent' | 'run';
  /** The task, the agent or the run. */
  readonly who: string;
  readonly what: keyof Allowance | 'wallTime';
  readonly used: number;
  readonly max: number;
  /** Of an attempt: what was reserved for it, less than an attempt is allowed otherwise. */
  readonly share?: true;
}

/** A row of the preset file with the user's choices filled in. `{task}` `{files}` `{failure}` `{workspace}` are replaced as single arguments. */
export const AgentSpec = Type.Object(
  {
    name: Name,
    kind: Type.Union([
      Type.Literal('shell'),
      Type.Literal('recorded'),
      Type.Literal('preset'),
      Type.Literal('model'),
      Type.Literal('acp'),
    ]),
    argv: Type.Array(Type.String({ maxLength: 32_768 }), { minItems: 1, maxItems: 256 }),
    /** Arguments added when a session is resumed; `{session}` is replaced. Empty = no sessions. */
    resume: Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 }),
    /** How usage and session are read from its output. */
    usage: Type.Union([
      Type.Literal('none'),
      Type.Literal('claude-stream-json'),
      Type.Literal('codex-jsonl'),
      Type.Literal('gemini-json'),
      Type.Literal('aider-text'),
      Type.Literal('skein-jsonl'),
      Type.Literal('opencode-jsonl'),
      Type.Literal('acp-jsonl'),
    ]),
    /** Names of variables, otherwise withheld, that this agent needs. */
    passEnv: Type.Array(Name, { maxItems: 64 }),
    timeout: Count,
    /** Declared price of one attempt in micro-units, used where usage is not reported; null = unknown. 0 = costs nothing. */
    attemptPrice: Type.Union([Count, Type.Null()]),
    network: Type.Boolean(),
    /** The goal whose tasks it does, as a rival that its tasks name; null = any task. */
    only: Type.Union([Name, Type.Null()]),
    /** A halt of one of them stops it, besides one of `agent/<name>`. */
    scopes: Type.Optional(Scopes),
  },
  closed,
);
export type AgentSpec = Static<typeof AgentSpec>;

export const CheckSpec = Type.Object(
  {
    /** Shown to people and used as key: `npm run lint`. */
    name: Name,
    /** One shell line, run by `sh -c` at `directory`. */
    command: Type.String({ minLength: 1, maxLength: 4096 }),
    /** Relative to the top of the repository; '' = top. */
    directory: Type.String({ maxLength: 1024 }),
    /** tests: has a set of named tests or at least a count; findings: prints diagnostics; build: only an exit code. */
    kind: Type.Union([Type.Literal('tests'), Type.Literal('findings'), Type.Literal('build')]),
    timeout: Count,
    /** Where it was found: `package.json scripts.lint`, `skein.yaml checks`. */
    source: Type.String({ maxLength: 1024 }),
    /** Glob of the JUnit XML reports that the check writes, relative to `directory`. */
    junit: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
  },
  closed,
);
export type CheckSpec = Static<typeof CheckSpec>;

/** A program that looks at the base tree and says what is there to do: NDJSON lines of `ProbeLine` on stdout. */
export const ProbeSpec = Type.Object(
  {
    /** Unique in the run: `types`, `lint`. */
    name: Name,
    goal: Name,
    /** What it looks for, in words: `lines that no test would notice`. */
    says: Type.String({ minLength: 1, maxLength: 200 }),
    argv: Type.Array(Type.String({ maxLength: 4096 }), { minItems: 1, maxItems: 64 }),
    /** What the person added to the goal: a rule file. */
    argument: Type.Union([Type.String({ maxLength: 4096 }), Type.Null()]),
    timeout: Count,
    /** first: after the baseline, beside the work. last: when no task is moving any more. */
    when: Type.Union([Type.Literal('first'), Type.Literal('last')]),
    /** It changes or runs what only a full sandbox may: elsewhere it is passed over, and that is said. */
    sandboxed: Type.Boolean(),
    /** Its answer depends on the tree, the checks and the installed packages alone, and it leaves nothing for others: it is given again. */
    keeps: Type.Boolean(),
  },
  closed,
);
export type ProbeSpec = Static<typeof ProbeSpec>;

/** A long-living program of the run: a warm compiler. Its socket's path is in `SKEIN_SERVICE_<NAME>` of probes, agents, judges and checks. */
export const ServiceSpec = Type.Object(
  {
    /** Lower case letters: `types`. */
    name: Type.String({ pattern: '^[a-z]{1,32}$' }),
    argv: Type.Array(Type.String({ maxLength: 4096 }), { minItems: 1, maxItems: 64 }),
  },
  closed,
);
export type ServiceSpec = Static<typeof ServiceSpec>;

const AgentAllowance = Type.Object(
  {
    name: Name,
    atOnce: Type.Optional(Type.Integer({ minimum: 1, maximum: 1024 })),
    /** From the beginning of a sitting, ms. */
    wallTime: Type.Optional(Count),
    ...allowance,
  },
  closed,
);
export type AgentAllowance = Static<typeof AgentAllowance>;

export const Limits = Type.Object(
  {
    agentsMax: Type.Integer({ minimum: 1, maximum: 1024 }),
    /** Nobody said `agentsMax`: runs that are at work on one machine share so many. */
    agentsShared: Type.Optional(Type.Boolean()),
    /** And so many more on other machines, in this sitting. */
    agentsElsewhere: Type.Optional(Type.Integer({ minimum: 0, maximum: 10_240 })),
    checksMax: Type.Integer({ minimum: 1, maximum: 1024 }),
    /** Agent runs per task that count as failures before the circuit opens. */
    attemptsMax: Type.Integer({ minimum: 1, maximum: 100 }),
    /** Time box of one sitting, ms. */
    wallTime: Count,
    /** Money for the whole run in micro-units; null = no cap was given. */
    costMax: Type.Union([Count, Type.Null()]),
    /** For each attempt of an agent. */
    each: Type.Optional(Allowance),
    /** For everything that the run starts, together. Its `cost` counts what is known; `costMax` also refuses what is unknown. */
    all: Type.Optional(Allowance),
    /** For all attempts of the agent of this name together. */
    agents: Type.Optional(Type.Array(AgentAllowance, { maxItems: 64 })),
  },
  closed,
);
export type Limits = Static<typeof Limits>;

const Hash = Type.String({ pattern: '^[0-9a-f]{64}$' });
/** A policy set by its hash, and the record that brought it into force: the ledger of a run keeps both. */
const PolicyInForce = Type.Object({ set: Hash, activation: Hash }, closed);
export type PolicyInForce = Static<typeof PolicyInForce>;

const Paths = Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 256 });
/** What the user grants to sandboxed programs in addition to the defaults. */
export const Access = Type.Object(
  {
    /** Paths that the sandbox would hide, such as `~/.aws`: absolute, below `~`, or relative to the repository. */
    read: Paths,
    /** Git-ignored files (globs relative to the repository) that are copied into every checkout. */
    files: Paths,
    /** Local services that checks can reach: `PORT`, `localhost:PORT` or the path of a Unix socket. */
    services: Paths,
  },
  closed,
);
export type Access = Static<typeof Access>;

export const RunSpec = Type.Object(
  {
    /** Number of the run in its repository, as text: `12`; its branch is `skein/12`. */
    run: Type.String({ pattern: '^[1-9][0-9]{0,8}$' }),
    /** Absolute path of the top of the user's repository. */
    repository: Type.String({ minLength: 1, maxLength: 4096 }),
    base: Sha,
    baseTree: Sha,
    branch: Type.String({ pattern: '^refs/heads/skein/[1-9][0-9]{0,8}$' }),
    tasks: Type.Array(TaskSpec, { maxItems: 10_000 }),
    agents: Type.Array(AgentSpec, { maxItems: 64 }),
    checks: Type.Array(CheckSpec, { maxItems: 256 }),
    /** In order of what pays first. */
    probes: Type.Array(ProbeSpec, { maxItems: 32 }),
    services: Type.Array(ServiceSpec, { maxItems: 8 }),
    /** Shell line that prepares a fresh clone (dependencies), or null. */
    setup: Type.Union([Type.String({ maxLength: 4096 }), Type.Null()]),
    limits: Limits,
    sandbox: Type.Union([Type.Literal('full'), Type.Literal('network only'), Type.Literal('none')]),
    /** Names of variables, otherwise withheld, that every agent and check gets. */
    passEnv: Type.Array(Name, { maxItems: 64 }),
    /** In force when it starts; missing = none was ever activated. */
    policy: Type.Optional(PolicyInForce),
    /** SHA-256 of the canonical plan, printed by `skein plan`. */
    planHash: Type.String({ pattern: '^[0-9a-f]{64}$' }),
    /** A halt of one of them stops all of it, besides one of `run/<run>`. */
    scopes: Type.Optional(Scopes),
    /** Kinds of change that land without review, for every task. */
    allow: Type.Optional(Allow),
    /** Compares each diff with its task. It can hold a change for review and nothing else. */
    reviewer: Type.Optional(AgentSpec),
    access: Type.Optional(Access),
    /** The branch that was checked out when the run started, without `refs/heads/`; missing = a detached HEAD. */
    baseBranch: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /** Template for the subject and body of landed commits, with `{title}`, `{text}`, `{id}`, `{run}` and `{agent}`. */
    commitMessage: Type.Optional(Type.String({ minLength: 1, maxLength: 4096 })),
  },
  closed,
);
export type RunSpec = Static<typeof RunSpec>;

/** `why`: what a person reads as the run's reason to stop. */
const Control = Type.Object({ run: Name, why: Type.Optional(Type.String({ maxLength: 500 })) }, closed);
/** `tipTree`: for a run of an older version, whose records do not have it. */
const Resume = Type.Object(
  { run: Name, limits: Limits, policy: Type.Optional(PolicyInForce), tipTree: Type.Optional(Sha) },
  closed,
);
export type Resume = Static<typeof Resume>;

export const RunIntent: Contract<RunSpec> = defineContract('work.intent.run.v1', RunSpec, {
  idempotency: 'run',
  orderingKey: 'run',
  minor: 1,
});
/** Work in hand finishes and lands, nothing new starts. */
export const DrainIntent: Contract<Static<typeof Control>> = defineContract('work.intent.drain.v1', Control);
/** Everything in flight is cancelled; the run can be resumed. */
export const KillIntent: Contract<Static<typeof Control>> = defineContract('work.intent.kill.v1', Control);
/** A new sitting: a fresh time box, tasks that were interrupted go on. */
export const ResumeIntent: Contract<Static<typeof Resume>> = defineContract('work.intent.resume.v1', Resume, { minor: 1 });

const Hold = Type.Object({ run: Name, scopes: Type.Array(Type.String({ maxLength: 256 }), { maxItems: 1024 }) }, closed);
/** The parts of a run that are halted now, all of them: agents in these scopes start nothing, the others go on. */
export const HoldIntent: Contract<Static<typeof Hold>> = defineContract('work.intent.hold.v1', Hold);

const Wait = Type.Object(
  { run: Name, task: Name, fence: Type.Integer({ minimum: 1 }), why: Type.String({ maxLength: 500 }) },
  closed,
);
export type Wait = Static<typeof Wait>;
/** The program of an attempt waits for its turn, or begins now: then `why` is ''. Until then it is not at work and costs nothing. */
export const WaitIntent: Contract<Wait> = defineContract('work.intent.wait.v1', Wait);

const Unknown = Type.Union([Count, Type.Null()]);
const Usage = Type.Object(
  {
    run: Name,
    task: Name,
    fence: Type.Integer({ minimum: 1 }),
    reviewer: Type.Boolean(),
    cost: Unknown,
    tokens: Unknown,
    session: Type.Union([Type.String({ maxLength: 4096 }), Type.Null()]),
  },
  closed,
);
export type Usage = Static<typeof Usage>;
/** What the running agent of an attempt, or its reviewer, has used so far. It is charged if the program is interrupted. */
export const UsageIntent: Contract<Usage> = defineContract('work.intent.usage.v1', Usage);

const Review = Type.Object(
  {
    run: Name,
    task: Name,
    /** The commit that holds the reviewed diff. The decision is ignored if the task holds another one. */
    change: Sha,
    decision: Type.Union([Type.Literal('approve'), Type.Literal('reject')]),
    /** For a rejection, what the next attempt is told. */
    comment: Type.String({ maxLength: 8000 }),
    by: Name,
    /** True when the sender opened the run for this decision and stays until the change has landed. */
    reopen: Type.Boolean(),
    /** With `reopen`: the policy in force. */
    policy: Type.Optional(PolicyInForce),
  },
  closed,
);
export type Review = Static<typeof Review>;
/** A person's decision about a held change. On a run that has ended it lands the change and starts no agent. */
export const ReviewIntent: Contract<Review> = defineContract('work.intent.review.v1', Review);

/** What a probe found to do; checked before it reaches the room, because a probe may be anybody's program. */
export const TaskFound: Contract<TaskSpec> = defineContract('work.event.task-found.v1', TaskSpec, { minor: 1 });

// ---- verdicts -------------------------------------------------------------------------------------------------------

export type TestState = 'pass' | 'fail' | 'skip';

/** What one check said about one tree. Stored as a blob; records and messages carry the summary. */
export interface CheckVerdict {
  readonly check: string;
  /** unavailable: it could not run at all (missing tool, missing file); `cause` says why. */
  readonly status: 'green' | 'red' | 'timed-out' | 'unavailable';
  readonly cause: string;
  readonly exitCode: number | null;
  /** Named tests with their state, or null when the runner's output names none. */
  readonly tests: Readonly<Record<string, TestState>> | null;
  /** What the runner's own summary counts, or null when it has none: a test that vanishes is seen even where tests have no names. */
  readonly counts: { readonly passed: number; readonly failed: number; readonly skipped: number } | null;
  /** Diagnostics normalised to `path: message`, without line numbers, sorted, repeated as often as they occur. */
  readonly findings: readonly string[];
  readonly durationMs: number;
  readonly cached: boolean;
  /** Last 4 KiB of output, for people. */
  readonly tail: string;
  readonly output: BlobRef | null;
}

export interface VerdictSummary {
  readonly check: string;
  readonly status: CheckVerdict['status'];
  readonly cause: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly findings: number;
  readonly durationMs: number;
  readonly cached: boolean;
}

/** Why a change may not land. `rule` is for machines, `detail` names file, test or finding. */
export interface Violation {
  readonly rule:
    | 'green-turned-red'
    | 'test-failed'
    | 'test-disappeared'
    | 'test-skipped'
    | 'finding-added'
    | 'outside-claim'
    | 'lock-file'
    | 'ci-file'
    | 'suppression-added'
    | 'skip-added'
    | 'conflict-markers'
    | 'empty-change'
    | 'too-large'
    | 'unsafe-path'
    | 'task-check-failed'
    | 'check-could-not-run'
    | 'not-mended'
    | 'refused-by-judge'
    | 'affected-test-failed'
    | 'repository-touched'
    | 'secret'
    | 'rejected-in-review'
    | 'forbidden';
  readonly detail: string;
}

// ---- activities -----------------------------------------------------------------------------------------------------
// Each is a name in the runtime's table, a payload and the value of a `done` outcome.

/** idempotent: both baselines of the base tree in fresh clones; `unstable` names what disagreed between the two. */
export interface BaselinePayload {
  readonly run: string;
  readonly repository: string;
  readonly commit: string;
  readonly tree: string;
  readonly checks: readonly CheckSpec[];
  readonly setup: string | null;
  /** ms that are left of the time box. */
  readonly budget: number;
  readonly sandbox: RunSpec['sandbox'];
}
export interface BaselineResult {
  readonly verdicts: readonly VerdictSummary[];
  readonly blob: BlobRef;
  readonly unstable: readonly string[];
  readonly serial: boolean;
  readonly notes: readonly string[];
  /** Of each check that was red or did not end in time, what a person reads first: failing tests, findings or its last lines; at most 20. */
  readonly red?: readonly { readonly check: string; readonly lines: readonly string[] }[];
  /** Checks that cannot judge a change, because they fail only inside Skein or end before any test runs. */
  readonly unusable?: readonly UnusableCheck[];
}

export interface UnusableCheck {
  readonly check: string;
  /** One sentence: what goes wrong. */
  readonly cause: string;
  /** One sentence: the command or setting that fixes it. */
  readonly remedy: string;
}

/** idempotent: a private repository at `base`, with the change of an earlier attempt applied when `from` is given. */
export interface WorkspacePayload {
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  readonly fence: number;
  readonly base: string;
  /** Commit of an earlier attempt whose change is put on top of `base`; dropped when it does not apply. */
  readonly from: string | null;
  readonly setup: string | null;
  readonly sandbox?: RunSpec['sandbox'];
  /** True when installing changed dependencies may use the network. */
  readonly installOnline?: boolean;
}
export interface WorkspaceResult {
  readonly path: string;
  readonly applied: boolean;
  readonly ms: number;
}

/** once: the agent's process. It gets the workspace, its task and its own failures; nothing of any other agent. */
export interface AgentPayload {
  readonly run: string;
  readonly repository: string;
  readonly task: TaskSpec;
  readonly fence: number;
  readonly agent: AgentSpec;
  readonly workspace: string;
  readonly failures: readonly string[];
  readonly session: string | null;
  /** Micro-units that it may cost; null = no cap. */
  readonly budget: number | null;
  readonly sandbox: RunSpec['sandbox'];
  /** True when the workspace holds the edits of an attempt that was interrupted, and this one continues it. */
  readonly continues?: boolean;
  /** Set when the agent reviews the attempt `fence` instead of making it: its transcript is kept apart. */
  readonly role?: 'reviewer';
}

/** What a running agent has used so far. Reported while it runs, so that an interrupted attempt is charged too. */
export interface AgentUsage {
  /** Micro-units, reported or estimated from tokens; null = unknown. */
  readonly cost: number | null;
  readonly tokens: number | null;
  readonly session: string | null;
}

/** The model provider refused the agent's request, which is not a failure of the attempt. */
export interface ProviderRefusal {
  /** rate-limit: worth another try soon (429, overloaded); quota: nothing is left for now; login: missing or invalid credentials. */
  readonly kind: 'rate-limit' | 'quota' | 'login';
  /** The provider's own message, at most 400 characters. */
  readonly message: string;
  readonly retryAfterMs?: number;
}

export interface AgentResult {
  readonly exitCode: number | null;
  /** Why it ended early: nothing, the time-out, output over the bound, a repeating trajectory, more used than `over` allows. */
  readonly ended: 'exit' | 'timed-out' | 'output-limit' | 'over-limit' | 'loop' | 'signal';
  readonly over?: Over;
  readonly durationMs: number;
  /** Micro-units; null = not reported. */
  readonly cost: number | null;
  readonly tokens: number | null;
  readonly session: string | null;
  readonly tail: string;
  readonly output: BlobRef | null;
  /** Changes seen in the user's repository while it ran without a sandbox: refs, config, hooks, stash. */
  readonly touched: readonly string[];
  /** The other machine that it ran on, with what only that one could see of its files. */
  readonly machine?: string;
  readonly violations?: readonly Violation[];
  readonly provider?: ProviderRefusal;
  /** The agent's last message, at most 2,000 characters (the end of it). */
  readonly said?: string;
  /** One line that says why a failed agent failed, where its output tells more than its last line does. */
  readonly cause?: string;
}

/** `work.review`, once: the run's reviewer reads a change in a workspace of its own, so nothing that it edits can land. */
export interface ReviewerPayload extends Pick<
  AgentPayload,
  'run' | 'repository' | 'task' | 'fence' | 'agent' | 'budget' | 'sandbox'
> {
  readonly base: string;
  readonly change: string;
  readonly patch: BlobRef;
  readonly setup: string | null;
}
export interface ReviewerResult extends AgentResult {
  /** Why the change is held; null only when the reviewer clearly passed it. */
  readonly hold: string | null;
}

export interface FileChange {
  readonly path: string;
  readonly status: 'added' | 'modified' | 'deleted' | 'renamed' | 'mode';
  readonly added: number;
  readonly removed: number;
  readonly binary: boolean;
}

/**
 * idempotent: takes the diff out of the workspace into the user's object store under refs/skein/. null: there is no workspace any more,
 * because the run was forked or somebody emptied the cache.
 */
export interface TakePayload {
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  readonly fence: number;
  readonly workspace: string;
  readonly base: string;
  /** For the screening of the change: claims, checks. */
  readonly spec: TaskSpec;
  /** The run's checks: a change to a file that one of them names or is configured by needs review. */
  readonly checks?: readonly CheckSpec[];
  /** Command lines of the checks of landed tasks, which judge later changes too. */
  readonly guards?: readonly string[];
}
export interface TakeResult {
  /** A commit on `base` that holds the change, kept by refs/skein/<run>/<task>/<fence>. */
  readonly commit: string;
  readonly tree: string;
  /** The first 200. */
  readonly files: readonly FileChange[];
  readonly filesTotal: number;
  /** Every folder in which it changes something, also those above: `infra`, `infra/live`. */
  readonly folders: readonly string[];
  readonly patch: BlobRef;
  /** Findings that need the text of the change: suppressions, skips, conflict markers, size. */
  readonly violations: readonly Violation[];
  /** Reasons for review that follow from the diff alone. Claims by name are already applied; `allow:` is not. */
  readonly review?: readonly ReviewReason[];
  /** True when it changes a test, a check's script or configuration, or dependencies, claimed or not: it is checked on its own. */
  readonly altersChecks?: boolean;
}

/**
 * idempotent: what a candidate is worth before it waits for the full checks. The task's judge looks at its tree; the tests that import
 * what it changed run. Where the task has no judge and the tests cannot be told apart, it answers at once.
 */
export interface VetPayload {
  readonly run: string;
  readonly repository: string;
  readonly task: TaskSpec;
  readonly fence: number;
  /** The commit that `take` made, its tree, and the commit it stands on. */
  readonly change: string;
  readonly tree: string;
  readonly base: string;
  /** Paths it changes, the first 200. */
  readonly paths: readonly string[];
  /** For policies about who changes what: all folders, and the agent's name. */
  readonly folders: readonly string[];
  readonly agent: string;
  readonly checks: readonly CheckSpec[];
  readonly setup: string | null;
  readonly baseline: BlobRef;
  readonly unstable: readonly string[];
  readonly serial: boolean;
  readonly sandbox: RunSpec['sandbox'];
}
export interface VetResult {
  /** Items that the candidate closes, sorted: diagnostics, findings, tests. At most 500. */
  readonly closed: readonly string[];
  /** Items beyond those. */
  readonly more: number;
  readonly violations: readonly Violation[];
  /** The text its agent is given when it has to try again; at most 16 KiB. */
  readonly failure: string;
  /** Test files that ran because they import what changed; 0 = none could be told apart. */
  readonly testFiles: number;
  readonly durationMs: number;
}

/** Something true about the repository that its owner would want to know. */
export interface Finding {
  /** `fixable`, `type-error`, `flaky`, `slow`, `unwatched`, `untrue-annotation`: for grouping, lower case. */
  readonly kind: string;
  /** One line: `lib/parse.js:12: a test would not notice if < were <=`. */
  readonly title: string;
  readonly detail: string;
  readonly path: string | null;
  readonly line: number | null;
  /** The command that shows it, copyable at the top of the repository. */
  readonly show: string;
}

export interface Measure {
  /** `detection-power`, `strict-errors`, `type-coverage`, `tests-serial`. */
  readonly name: string;
  /** A whole number, because records hold no other; `text` may say it more exactly. */
  readonly value: number;
  /** `%`, `ms`, `errors`. */
  readonly unit: string;
  /** For people: `25 of 30 operator mutants were killed by npm test`. */
  readonly text: string;
}

/** One line that a probe prints. */
export type ProbeLine =
  | { readonly finding: Finding }
  | { readonly task: Omit<TaskSpec, 'given' | 'goal'> }
  | { readonly measure: Measure }
  | { readonly note: string }
  /** For whoever waits: how much of it is done. Not kept. */
  | { readonly progress: { readonly done: number; readonly of: number } };

/** idempotent: one probe in a private checkout of the base tree. */
export interface ProbePayload {
  readonly run: string;
  readonly repository: string;
  readonly probe: ProbeSpec;
  readonly fence: number;
  readonly commit: string;
  readonly tree: string;
  readonly checks: readonly CheckSpec[];
  readonly setup: string | null;
  readonly baseline: BlobRef;
  /** ms that it may take: the rest of the time box, or less. */
  readonly budget: number;
  readonly sandbox: RunSpec['sandbox'];
}
export interface ProbeResult {
  /** At most 500; `more` counts the rest. */
  readonly findings: readonly Finding[];
  readonly more: number;
  /** At most 500, in scheduling order, with the ids that they need. */
  readonly tasks: readonly TaskSpec[];
  /** At most 100. */
  readonly measures: readonly Measure[];
  /** At most 50. */
  readonly notes: readonly string[];
  readonly durationMs: number;
}

/** What the file named by `SKEIN_PROBE_FILE` holds. */
export interface ProbeQuestion {
  readonly goal: string;
  readonly argument: string | null;
  /** A private checkout that the probe may change; its present directory. */
  readonly workspace: string;
  /** Tracked files that people write: not generated, vendored or minified. */
  readonly files: readonly string[];
  readonly checks: readonly CheckSpec[];
  /** Verdicts of the base tree, in the order of `checks`. */
  readonly baseline: readonly CheckVerdict[];
  /** Commits of the last 90 days by path, where there is a history; the 500 paths with most. */
  readonly changes: Readonly<Record<string, number>>;
  /** Directory that outlives the probe and that agents and judges of the run can read: recordings. */
  readonly shared: string;
  /** Wall-clock ms since the epoch at which it is ended. */
  readonly deadline: number;
  readonly sandbox: RunSpec['sandbox'];
}

/** What the file named by `SKEIN_JUDGE_FILE` holds; the judge prints one `JudgeAnswer` on stdout. */
export interface JudgeQuestion {
  /** A checkout of the candidate's tree; its present directory. */
  readonly workspace: string;
  /** A checkout of the tree that it stands on. */
  readonly base: string;
  readonly task: TaskSpec;
  readonly paths: readonly string[];
  readonly shared: string;
}
export interface JudgeAnswer {
  readonly closed: readonly string[];
  readonly refused: readonly { readonly rule: string; readonly detail: string }[];
}

/** idempotent: the change as one commit on `onto`. The same payload gives the same commit id. */
export interface ComposePayload {
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  readonly fence: number;
  /** The commit that `take` made and the base it stands on. */
  readonly change: string;
  readonly base: string;
  readonly onto: string;
  readonly message: string;
  /** Seconds since the epoch, for author and committer. */
  readonly time: number;
}
export type ComposeResult =
  | { readonly ok: true; readonly commit: string; readonly tree: string }
  /** Paths in conflict; none = nothing is left of the change, because `onto` holds it already. */
  | { readonly ok: false; readonly conflicts: readonly string[] };

/** idempotent: the run's checks, and those of the tasks in the batch, on exactly this tree; compared with the baseline. */
export interface CheckPayload {
  readonly run: string;
  readonly repository: string;
  /** The last of the batch: its commit holds all of them. */
  readonly task: string;
  readonly fence: number;
  readonly commit: string;
  readonly tree: string;
  readonly checks: readonly CheckSpec[];
  readonly taskChecks: readonly string[];
  /** Names of checks that must be better than at the baseline. */
  readonly mends: readonly string[];
  readonly setup: string | null;
  readonly baseline: BlobRef;
  readonly unstable: readonly string[];
  readonly serial: boolean;
  readonly sandbox: RunSpec['sandbox'];
  /** Own checks of tasks that have landed: each must still pass. */
  readonly guards?: readonly { readonly task: string; readonly command: string }[];
  /** Set when `commit` adds exactly one change to the tree that `baseline` describes. */
  readonly single?: {
    /** The commit that it stands on. */
    readonly parent: string;
    readonly claims: readonly string[];
    /** `TakeResult.altersChecks`: the previous version of its tests and checks is run against the new code. */
    readonly altersChecks: boolean;
  };
  /** True when installing changed dependencies may use the network. */
  readonly installOnline?: boolean;
  /** Checks that were unusable on the tree that `baseline` describes. */
  readonly unusable?: readonly string[];
}
export interface CheckResult {
  readonly verdicts: readonly VerdictSummary[];
  readonly violations: readonly Violation[];
  readonly blob: BlobRef;
  /** The text an agent is given when it has to try again; at most 16 KiB. */
  readonly failure: string;
  /** Reasons for review that the checks found. Claims by name are already applied; `allow:` is not. */
  readonly review?: readonly ReviewReason[];
  /** Set when the checks could not run because changed dependencies could not be installed offline: says why. */
  readonly untested?: string;
  /** Tests or task checks that fail without the change and pass with it, at most 10. Only with `single`. */
  readonly verifiedBy?: readonly string[];
  /** Tests (`check: test`) or checks that failed and then passed on the same tree, at most 20. */
  readonly flaky?: readonly string[];
  /**
   * The baseline for later changes, once this tree has landed: verdicts of the run's checks alone, and those of the unusable checks
   * that are still unusable. Missing when no status, test or finding differs from `baseline`.
   */
  readonly next?: { readonly blob: BlobRef; readonly unusable: readonly string[] };
}

/**
 * idempotent: moves the run's branch from `expected` to `commit` by compare-and-swap; the ref is the commit point. All of a batch lands
 * by the one move, or nothing of it.
 */
export interface LandPayload {
  readonly run: string;
  readonly repository: string;
  /** The last of the batch. */
  readonly task: string;
  readonly fence: number;
  readonly branch: string;
  readonly expected: string;
  readonly commit: string;
  /**
   * Every commit up to `commit`, oldest first, with its task. The first one stands on a commit with the tree of `expected`. Where a
   * `message` is given, the commit that lands is a copy with that message, the same tree and dates, and the landed parent.
   */
  readonly chain: readonly {
    readonly task: string;
    readonly fence: number;
    readonly commit: string;
    readonly message?: string;
  }[];
}
export type LandResult =
  /** `commits`: what each entry of the chain landed as; missing = the chain's own commits. */
  | { readonly ok: true; readonly commit: string; readonly already: boolean; readonly commits?: readonly string[] }
  /** `landed`: how many of the chain's first commits are on the branch already, by a try whose outcome got lost. */
  | {
      readonly ok: false;
      readonly found: string | null;
      readonly landed: number;
      /** Ids of those commits on the branch. */
      readonly commits?: readonly string[];
      /** The tree of `found`. */
      readonly tree?: string;
      /** Tasks that had landed up to `expected` and that `found` no longer contains. */
      readonly removed?: readonly string[];
    };

/** idempotent: removes the workspace of an attempt that is over. */
export interface DiscardPayload {
  readonly run: string;
  readonly task: string;
  readonly fence: number;
}

/** Names in the runtime's table of functions, with payload and result. */
export interface WorkActivities {
  'work.baseline': [BaselinePayload, BaselineResult];
  'work.workspace': [WorkspacePayload, WorkspaceResult];
  'work.agent': [AgentPayload, AgentResult];
  'work.take': [TakePayload, TakeResult | null];
  'work.vet': [VetPayload, VetResult];
  'work.probe': [ProbePayload, ProbeResult];
  'work.compose': [ComposePayload, ComposeResult];
  'work.check': [CheckPayload, CheckResult];
  'work.land': [LandPayload, LandResult];
  'work.discard': [DiscardPayload, null];
}

// ---- records: what projections and people see ------------------------------------------------------------------------

/** How a run stands. `interrupted` is what a dead host's unfinished run is called by those who read it. */
export type RunPhase = 'baseline' | 'working' | 'draining' | 'stopped' | 'finished';

/** The newest alert of a rule, for one of its labels. */
export interface AlertRecord {
  readonly rule: string;
  readonly severity: 'page' | 'ticket';
  readonly state: 'firing' | 'resolved';
  readonly labels: string;
  readonly detail: string;
  readonly runbook: string;
  readonly at: number;
}

export interface Used {
  readonly cost: number;
  readonly tokens: number;
}

export interface TipBaseline {
  readonly blob: BlobRef;
  /** Checks that are not green. */
  readonly failing: readonly string[];
  readonly unusable: readonly UnusableCheck[];
}

export interface RunRecord {
  /** The tasks have records of their own. */
  readonly spec: Omit<RunSpec, 'tasks'>;
  readonly phase: RunPhase;
  /** Why it is draining, stopped or finished; '' while it works. */
  readonly reason:
    | ''
    | 'done'
    | 'time'
    | 'budget'
    | 'limit'
    | 'drained'
    | 'killed'
    | 'agent-failing'
    | 'quota'
    | 'login'
    | 'review'
    | 'baseline-failed'
    | 'landing-refused';
  /** More about the reason, for people. */
  readonly detail: string;
  /** True when what is in flight was cancelled rather than left to finish. */
  readonly cancelling: boolean;
  readonly tip: string;
  readonly landed: number;
  readonly startedAt: number;
  /** End of the present time box. */
  readonly deadline: number;
  readonly endedAt: number | null;
  readonly spent: number;
  /** Attempts whose cost nobody reported and no price was declared for. */
  readonly unknownCosts: number;
  /** At most 50, the newest first. */
  readonly alerts?: readonly AlertRecord[];
  /** By agent: micro-units and tokens as reported, over all sittings. */
  readonly used?: Readonly<Record<string, Used>>;
  readonly baseline: BaselineResult | null;
  /** What the checks say about the tip, once that differs from `baseline`. Changes are compared with it. */
  readonly tipBaseline?: TipBaseline;
  /** The tree of the tip, once it has moved. */
  readonly tipTree?: string;
  /** The checks must run on the tip before anything lands, because it was moved from outside or a check was unusable. */
  readonly remeasure?: { readonly state: 'due' | 'running' | 'done'; readonly fence: number; readonly tip?: string };
  /** Scopes of halts that hold a part of it. */
  readonly held?: readonly string[];
  /** Times the branch was found moved by somebody else. */
  readonly moved: number;
  /** 1 for the first `run`, one more for each `resume`. */
  readonly sittings: number;
}

/**
 * waiting (for needs) -> ready -> preparing -> working -> taking -> vetting -> queued (composing and checking) -> landing -> landed;
 * or held (its change needs review), open (the circuit opened: a senior agent or a person), blocked (a task it needs is open), failed (corrupt input).
 */
export type TaskState =
  | 'waiting'
  | 'ready'
  | 'preparing'
  | 'working'
  | 'taking'
  | 'vetting'
  | 'queued'
  | 'landing'
  | 'landed'
  | 'held'
  | 'open'
  | 'blocked'
  | 'failed';

export interface AttemptRecord {
  readonly fence: number;
  readonly agent: string;
  readonly base: string;
  /** Where it ran, if not here. */
  readonly machine?: string;
  /** 1 first try, 2 the same agent again with its diff and the error, 3 a fresh agent with both failures. */
  readonly tier: 1 | 2 | 3;
  readonly startedAt: number;
  readonly endedAt: number | null;
  /** candidate: vetted and waiting for its rivals; outscored: a rival's change landed; nothing: it had nothing to propose. */
  readonly outcome:
    | 'running'
    | 'candidate'
    | 'landed'
    | 'held'
    | 'outscored'
    | 'nothing'
    | 'refused'
    | 'conflict'
    | 'interrupted'
    | 'agent-failed';
  /** The limit that ended it. */
  readonly over?: Over;
  readonly vet: VetResult | null;
  readonly violations: readonly Violation[];
  readonly failure: string;
  /** Micro-units reserved for it while it runs; null or missing = no limit on money was set. */
  readonly budget?: number | null;
  readonly cost: number | null;
  readonly durationMs: number | null;
  readonly change: string | null;
  readonly patch: BlobRef | null;
  /** The first 50. */
  readonly files: readonly FileChange[];
  readonly filesTotal: number;
  /** The agent's last message. */
  readonly said?: string;
  /** It was interrupted, and the next attempt continues its edits and its session. */
  readonly resumable?: boolean;
  /** The verdicts of `base`, where they are not those of the run's baseline. */
  readonly baseline?: BlobRef;
  /** Reasons for review that the diff or the reviewer gave, whether or not they are allowed. */
  readonly review?: readonly ReviewReason[];
  readonly altersChecks?: boolean;
  /** Micro-units that its most expensive review cost; not part of `cost`. */
  readonly reviewCost?: number;
  /** A person approved exactly this change, for these reasons. */
  readonly approval?: { readonly by: string; readonly reasons: readonly ReviewReason[] };
}

/** Rivals try one task one after the other, from one base; the best candidate goes into the queue when all had their turn. */
export interface RivalRound {
  /** Commit that all of them start from; null until the first one starts. */
  readonly base: string | null;
  /** Who still has a turn, in order; the first one is at work unless the task is ready. */
  readonly left: readonly string[];
  /** The fence before the first attempt of this chance: a resumed task gets a new one. */
  readonly since: number;
}

/** One row for each probe of the run, in the table `probe`, under its name. */
export interface ProbeRecord {
  readonly spec: ProbeSpec;
  readonly order: number;
  /** waiting: also what a stop cut short, for a resumed run. passed-over: it needs a full sandbox, as `detail` says. */
  readonly state: 'waiting' | 'running' | 'done' | 'failed' | 'passed-over';
  readonly detail: string;
  /** Grows with every try. */
  readonly fence: number;
  readonly startedAt: number | null;
  readonly endedAt: number | null;
  /** Without the tasks, which have records of their own; null until it is done. */
  readonly result: Omit<ProbeResult, 'tasks'> | null;
  /** Ids of the tasks it gave. */
  readonly tasks: readonly string[];
}

/** A change on its way to the branch. The queue is every task with a landing entry, by position. */
export interface LandingEntry {
  readonly position: number;
  /** The attempt whose change this is. */
  readonly fence: number;
  /**
   * waiting: for the commit before it; composing; composed: nobody checked exactly its tree; checking; checked: a verdict on it and all
   * before it; conflicted: it does not apply on `onto`; landing: the branch is being moved, to it or to one behind it.
   */
  readonly stage: 'waiting' | 'composing' | 'composed' | 'checking' | 'checked' | 'conflicted' | 'landing';
  readonly change: string;
  readonly base: string;
  readonly onto: string;
  readonly commit: string;
  readonly tree: string;
  readonly violations: readonly Violation[];
  readonly failure: string;
  readonly conflicts: readonly string[];
  /** Hash of the baseline that its check compares with. The verdict is void once the tip has another baseline. */
  readonly against?: string;
  /** Its check could not use the network for the changes before it. If that left it untested, it is checked again once they land. */
  readonly early?: boolean;
  /** What its check found besides violations. */
  readonly found?: Pick<CheckResult, 'review' | 'untested' | 'verifiedBy' | 'flaky' | 'next'>;
}

export interface TaskRecord {
  readonly spec: TaskSpec;
  /** Position by upward rank: smaller goes first. */
  readonly order: number;
  readonly state: TaskState;
  readonly landing: LandingEntry | null;
  readonly detail: string;
  /** Grows with every attempt; what an older fence says is dropped. */
  readonly fence: number;
  /** Grows with every activity of this task. */
  readonly step: number;
  readonly failures: number;
  readonly conflicts: number;
  /** Attempts cut short by a crash, a stop or a refusal; they count against nobody. */
  readonly interruptions: number;
  /** Operating failures in a row (a clone or a check that could not be made). */
  readonly errors: number;
  readonly session: string | null;
  readonly workspace: string | null;
  /** null or missing: nobody competes for it. */
  readonly round?: RivalRound | null;
  readonly attempts: readonly AttemptRecord[];
  /** Commit on the run's branch. */
  readonly commit: string | null;
  readonly verdicts: readonly VerdictSummary[];
  /** Commit whose tree the verdicts are about: its own, or the last one of the batch that it landed with. */
  readonly checkedAs?: string | null;
  /** Why the last attempt's change is held; empty or missing in every other state. */
  readonly needsReview?: readonly ReviewReason[];
  /** Of a landed task: the reasons for review that `allow:` or an approval covered. */
  readonly accepted?: readonly ReviewReason[];
  /** Of a landed task: tests or checks that failed before its change and pass with it. */
  readonly verifiedBy?: readonly string[];
  /** Tests that failed and then passed while its changes were checked. */
  readonly flaky?: readonly string[];
  /** It landed with permission to install its dependencies from the network. */
  readonly installOnline?: boolean;
  /** What its running agent or reviewer has reported so far. */
  readonly metered?: AgentUsage | null;
  /** The reviewer has yet to finish with the last attempt's change; `budget` is reserved for it while it runs. */
  readonly reviewer?: { readonly budget: number | null } | null;
}

/** Tables of the room `work`: `run` has one row under the run's number, `task` one per task id, `probe` one per probe. */
export const WORK_ROOM = 'work';
/** In the ledger entry that begins a sitting; missing = 1. Raised by a release in which the same inputs lead to other decisions. */
export const RULES_VERSION = 2;
