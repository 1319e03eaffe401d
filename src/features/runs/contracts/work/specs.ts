/**
 * The specification of a run, in which coding agents work on tasks: its tasks, agents, checks,
 * probes, services and limits. A *goal* is a module that finds tasks with its probes and evaluates
 * changes with its judge. *Routing* chooses the agent for each attempt, and a *preset* is the
 * built-in configuration for a known agent program. Costs are in micro-units (millionths of the
 * currency unit), and durations in ms.
 */
import type { Static, TLiteral } from 'typebox';
import { Type } from '../../../../core/protocol/schemas/schema.ts';
import {
  AGENT_FORMATS,
  type AgentFormat,
  FLAG_KINDS,
  type FlagKind,
  REVIEW_KINDS,
  type ReviewKind,
} from '../run-options.ts';
import type { EarlierWork } from './evidence.ts';
import { AttachedImages, closed, Count, Name, Policy, Sha } from './fields.ts';
import { CheckJob, CheckStep, Job, PrivateService } from './jobs.ts';
import { AgentCard, AgentStanding, CAPABILITIES_MAX, Capability } from './reputation.ts';
import type { Inherited } from './results.ts';
import { Routing } from './routing.ts';

const Text = Type.String({ maxLength: 32_768 });
const Directory = Type.String({ minLength: 1, maxLength: 1024 });
/**
 * Additional scopes by which a halt can stop an agent or a run, such as `venue/x` or `client/acme`.
 */
const Scopes = Type.Array(Type.String({ pattern: '^[a-z]+/[!-~]{1,200}$' }), { maxItems: 14 });

const Allow = Type.Array(Type.Unsafe<ReviewKind>({ type: 'string', enum: [...REVIEW_KINDS] }), {
  maxItems: 32,
});

/** One piece of work, written by a person or found by a goal. */
export const TaskSpec = Type.Object(
  {
    id: Name,
    title: Type.String({ minLength: 1, maxLength: 500 }),
    text: Text,
    // The ids of the tasks that must land first.
    needs: Type.Array(Name, { maxItems: 256 }),
    /** Globs of the paths that it may change. Empty allows any path. */
    claims: Type.Array(Type.String({ minLength: 1, maxLength: 1024 }), { maxItems: 256 }),
    /** Extra checks (shell lines) that only this task must pass. */
    checks: Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 32 }),
    /** The name of the agent that must do it, or null to let the run's routing choose. */
    agent: Type.Union([Name, Type.Null()]),
    // The expected duration in ms, or 0 if none was given.
    estimate: Count,
    /** True if a person requested it. Such tasks determine the run's exit code. */
    given: Type.Boolean(),
    /** The goal that found it, such as `types`, or null if a person wrote it. */
    goal: Type.Union([Name, Type.Null()]),
    /**
     * The agents that compete on the task, each from the same base commit. The best of their
     * changes is queued for landing first. If the list is empty, the task has a single agent.
     */
    rivals: Type.Array(Name, { maxItems: 16 }),
    /**
     * The command line of the task's judge, a program that reports what a change fixes and any
     * reasons to reject it. Empty for none.
     */
    judge: Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 }),
    /**
     * The check that the task must repair, or null. That check must have fewer failing tests or
     * findings after the change.
     */
    mends: Type.Union([Name, Type.Null()]),
    /** Data that the goal passes to the task's agents and judge, as JSON text, or '' for none. */
    input: Type.String({ maxLength: 16_384 }),
    /**
     * Kinds of change that are accepted without review for this task, in addition to those of the
     * run.
     */
    allow: Type.Optional(Allow),
    /**
     * The capabilities that the task requires. Only an agent that declares all of them
     * (`AgentSpec.card`) works on the task.
     */
    capabilities: Type.Optional(Type.Array(Capability, { maxItems: CAPABILITIES_MAX })),
    /** True if the task is on the critical path of the run's plan. */
    critical: Type.Optional(Type.Boolean()),
    /**
     * The agent's working directory, relative to the repository root, which is the default.
     * `claims` and `checks` stay relative to the root.
     */
    directory: Type.Optional(Directory),
    /**
     * For a task without `directory`, the subdirectory in which the user submitted it. This is only
     * a hint to the agent.
     */
    startedIn: Type.Optional(Directory),
    /**
     * Hashes by which later runs of the same list recognise the task. It becomes the commit's
     * `Skein-Identity` trailer.
     */
    identity: Type.Optional(
      Type.String({ pattern: '^(?:-|[0-9a-f]{12}) [0-9a-f]{12} [0-9a-f]{12}$' }),
    ),
    /** The decision records that it receives from earlier runs. */
    inherited: Type.Optional(Type.Unsafe<Inherited>({ type: 'object' })),
    /**
     * Set if it answers a reply to committed work. `title` and `text` then describe that earlier
     * work.
     */
    isFollowUp: Type.Optional(Type.Boolean()),
    /** Set if `text` ends with a person's reply to the work of an earlier run. */
    hasReply: Type.Optional(Type.Boolean()),
    /** Why an earlier run's attempt at it was rejected. Only its agent is told. */
    earlierFailure: Type.Optional(Text),
    /** The document that it is one part of. Only agents get it, as background. */
    plan: Type.Optional(Text),
    /** The committed work together with which its change is judged. */
    continues: Type.Optional(Type.Unsafe<EarlierWork>({ type: 'object' })),
  },
  closed,
);
export type TaskSpec = Static<typeof TaskSpec>;

/** A task of the list that does not run, because an earlier run has done it. */
export const SkippedTask = Type.Object(
  {
    id: Name,
    title: Type.String({ minLength: 1, maxLength: 500 }),
    /**
     * `landed` if it is on the base branch, and `ready` if it is only on the branch of an earlier
     * run. Otherwise the state of its pull request, which is `unknown` if it cannot be read.
     */
    reason: Type.Union([
      Type.Literal('landed'),
      Type.Literal('pull-request-open'),
      Type.Literal('pull-request-merged'),
      Type.Literal('pull-request-unknown'),
      Type.Literal('ready'),
    ]),
    /** The commit that has its change. */
    commit: Sha,
    /**
     * Unless it has landed: the branch that has that commit, and the pull request's URL if this
     * clone opened it.
     */
    branch: Type.Optional(Type.String()),
    pullRequest: Type.Optional(Type.String()),
    /**
     * Set if the run starts from its commits: the task ids in their trailers, and the run's tasks
     * that need them.
     */
    carried: Type.Optional(
      Type.Object({ tasks: Type.Array(Name), neededBy: Type.Array(Name) }, closed),
    ),
  },
  closed,
);
export type SkippedTask = Static<typeof SkippedTask>;

/** The values of the goal-related fields for a task that no goal found. */
export const WITHOUT_GOAL: Pick<TaskSpec, 'goal' | 'rivals' | 'judge' | 'mends' | 'input'> = {
  goal: null,
  rivals: [],
  judge: [],
  mends: null,
  input: '',
};

const allowance = {
  /** Cost in micro-units, as reported or declared. */
  cost: Type.Optional(Count),
  tokens: Type.Optional(Count),
  /** Peak resident memory, in bytes. */
  memory: Type.Optional(Count),
  /** Concurrent processes. */
  processes: Type.Optional(Count),
  /** Concurrently open files. */
  files: Type.Optional(Count),
};
/** Resource limits. An omitted resource is not limited here. */
export const Allowance = Type.Object(allowance, closed);
export type Allowance = Static<typeof Allowance>;

/**
 * Micro-USD per million tokens, for the models whose name contains `model`. `any model` marks the
 * agent's own price.
 */
const ModelPrice = Type.Object(
  {
    model: Type.String({ minLength: 1, maxLength: 200 }),
    input: Count,
    output: Count,
    cacheRead: Count,
    cacheWrite: Count,
  },
  closed,
);

/**
 * How to run one agent: a preset or a command, with the user's choices filled in. In `argv`, each
 * of `{task}`, `{files}`, `{failure}` and `{workspace}` is substituted as a single argument.
 */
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
    /**
     * Arguments that are added to resume the agent program's own conversation, whose id replaces
     * `{session}`. Empty if the program cannot resume a conversation.
     */
    resume: Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 }),
    /** The output format from which the agent's usage and the id of its conversation are parsed. */
    usage: Type.Union(
      Object.keys(AGENT_FORMATS).map((format) => Type.Literal(format)) as [TLiteral<AgentFormat>],
    ),
    /** Environment variables that are normally withheld but that this agent needs. */
    passEnv: Type.Array(Name, { maxItems: 64 }),
    timeout: Count,
    /**
     * The declared price of one attempt in micro-units, used if the agent reports no usage. Null
     * means unknown, and 0 free.
     */
    attemptPrice: Type.Union([Count, Type.Null()]),
    network: Type.Boolean(),
    /**
     * Restricts the agent to the goal with this name. It then works only on those tasks of the goal
     * that list it in `rivals`. Null allows any task.
     */
    only: Type.Union([Name, Type.Null()]),
    /** Halt scopes that stop this agent, in addition to `agent/<name>`. */
    scopes: Type.Optional(Scopes),
    /**
     * Folders that stay writable in the full sandbox, besides those of its preset: absolute, or
     * starting with `~/`.
     */
    state: Type.Optional(
      Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 64 }),
    ),
    /** The user's prices, which replace the built-in list prices in estimates. */
    prices: Type.Optional(Type.Array(ModelPrice, { maxItems: 256 })),
    /** Its declared capabilities. Default: none. */
    card: Type.Optional(AgentCard),
    /**
     * A hash of the agent's command or model as the user gave it. Reputation is tracked for each
     * pair of `name` and `definition`, so a redefined agent does not inherit it.
     */
    definition: Type.Optional(Type.String({ pattern: '^[0-9a-f]{16}$' })),
    /**
     * The agent's reputation from other runs, as of the start of this session of the run. Default:
     * `NEW_STANDING` in `reputation.ts`.
     */
    standing: Type.Optional(AgentStanding),
  },
  closed,
);
export type AgentSpec = Static<typeof AgentSpec>;

export const CheckSpec = Type.Object(
  {
    /** The display name and key, such as `npm run lint`. */
    name: Name,
    /** A shell script, run at `directory` by `sh -c`, or by the shell of its `step`. */
    command: Type.String({ minLength: 1, maxLength: 16_384 }),
    /** Relative to the repository root, for which it is ''. */
    directory: Type.String({ maxLength: 1024 }),
    /**
     * `tests` reports named tests or at least a count. `findings` prints diagnostics. `build` has
     * only an exit code.
     */
    kind: Type.Union([Type.Literal('tests'), Type.Literal('findings'), Type.Literal('build')]),
    timeout: Count,
    /** Where it was found, such as `package.json scripts.lint` or `skein.yaml checks`. */
    source: Type.String({ maxLength: 1024 }),
    /**
     * Set if Skein detected the check somewhere other than in the project's usual scripts. Such a
     * check is skipped if it cannot work on this machine, and the run continues.
     */
    optional: Type.Optional(Type.Boolean()),
    /** Glob of the JUnit XML reports that the check writes, relative to `directory`. */
    junit: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /**
     * Glob of the SARIF reports that the check writes, relative to `directory`, or `stdout` if it
     * prints one.
     */
    sarif: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /** The lowest SARIF level that counts. Default: `warning`. */
    sarifLevel: Type.Optional(
      Type.Union([Type.Literal('note'), Type.Literal('warning'), Type.Literal('error')]),
    ),
    job: Type.Optional(CheckJob),
    step: Type.Optional(CheckStep),
  },
  closed,
);
export type CheckSpec = Static<typeof CheckSpec>;

/**
 * A program that inspects the base tree and reports findings and tasks: NDJSON lines of `ProbeLine`
 * on stdout.
 */
export const ProbeSpec = Type.Object(
  {
    /** Unique in the run, such as `types` or `lint`. */
    name: Name,
    goal: Name,
    /** A description of what it looks for, such as `lines that no test would notice`. */
    says: Type.String({ minLength: 1, maxLength: 200 }),
    argv: Type.Array(Type.String({ maxLength: 4096 }), { minItems: 1, maxItems: 64 }),
    /** The argument that the user gave the goal, such as a rule file. */
    argument: Type.Union([Type.String({ maxLength: 4096 }), Type.Null()]),
    timeout: Count,
    /**
     * `first` runs after the baseline, alongside the tasks. `last` runs once no task is in
     * progress.
     */
    when: Type.Union([Type.Literal('first'), Type.Literal('last')]),
    /** True if it is only safe in a full sandbox. Otherwise it is skipped with a notice. */
    sandboxed: Type.Boolean(),
    /**
     * True if the probe's result may be cached. That requires that the result depends only on the
     * tree, the checks and the installed packages, and that the probe leaves no files for agents or
     * judges.
     */
    keeps: Type.Boolean(),
  },
  closed,
);
export type ProbeSpec = Static<typeof ProbeSpec>;

/**
 * A long-running helper program, such as a compiler server. Probes, agents, judges and checks find
 * its socket path in `SKEIN_SERVICE_<NAME>`.
 */
export const ServiceSpec = Type.Object(
  {
    /** Lower-case letters, such as `types`. */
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
    /** The agent's time limit, in ms from the start of a session. */
    wallTime: Type.Optional(Count),
    ...allowance,
  },
  closed,
);
export type AgentAllowance = Static<typeof AgentAllowance>;

export const Limits = Type.Object(
  {
    agentsMax: Type.Integer({ minimum: 1, maximum: 1024 }),
    /**
     * True if the user did not set `agentsMax`, the most agents that run at once. Concurrent runs
     * on this machine then share the default limit.
     */
    agentsShared: Type.Optional(Type.Boolean()),
    /** Additional agents on other machines, in this session. */
    agentsElsewhere: Type.Optional(Type.Integer({ minimum: 0, maximum: 10_240 })),
    checksMax: Type.Integer({ minimum: 1, maximum: 1024 }),
    /** True if `checksMax` is the default, which is raised for checks that mostly wait. */
    checksAdapt: Type.Optional(Type.Boolean()),
    /** How many attempts at a task may fail before it is abandoned. */
    attemptsMax: Type.Integer({ minimum: 1, maximum: 100 }),
    /** The time limit of one session in ms, or `NO_TIME_LIMIT_MS`. */
    wallTime: Count,
    /** The budget of the whole run in micro-units, or null for none. */
    costMax: Type.Union([Count, Type.Null()]),
    /**
     * The budget to show, if `costMax` was lowered only to keep this session from starting an
     * agent. It is never enforced.
     */
    shownCostMax: Type.Optional(Count),
    /**
     * The daily budget `max`, which all runs of the repository share. `ceiling` is derived for each
     * session: the run's total cost at which that budget is used up. `from` is the budget's source,
     * unless that was a flag or an argument.
     */
    day: Type.Optional(
      Type.Object(
        {
          max: Count,
          ceiling: Count,
          from: Type.Optional(
            Type.Union([
              Type.Literal('environment'),
              Type.Literal('skein.yaml'),
              Type.Literal('default'),
            ]),
          ),
        },
        closed,
      ),
    ),
    /** Limits for each attempt. */
    each: Type.Optional(Allowance),
    /**
     * Limits for everything that the run starts, combined. Its `cost` counts only known costs,
     * whereas `costMax` also refuses work of unknown cost.
     */
    all: Type.Optional(Allowance),
    /** Limits for all attempts of each named agent, combined. */
    agents: Type.Optional(Type.Array(AgentAllowance, { maxItems: 64 })),
  },
  closed,
);
export type Limits = Static<typeof Limits>;

export type PolicyInForce = Static<typeof Policy>;

const Paths = Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 256 });
/** What the user grants to sandboxed programs in addition to the defaults. */
export const Access = Type.Object(
  {
    /**
     * Paths that the sandbox would hide, such as `~/.aws`: absolute, below `~`, or relative to the
     * repository.
     */
    read: Paths,
    /** Git-ignored files (globs relative to the repository) that are copied into every checkout. */
    files: Paths,
    /**
     * The patterns of `.worktreeinclude`, in the syntax of `.gitignore`, which select more such
     * files.
     */
    included: Type.Optional(Paths),
    /**
     * Local services that agents and checks can reach: `PORT`, `localhost:PORT` or the path of a
     * Unix socket.
     */
    services: Paths,
    /** The services that `skein.yaml` lists. An empty list also turns off those of CI. */
    privateServices: Type.Optional(Type.Array(PrivateService, { maxItems: 16 })),
    /** The servers of the project's Compose file, if nothing else names any. */
    composeServices: Type.Optional(Type.Array(PrivateService, { maxItems: 16 })),
  },
  closed,
);
export type Access = Static<typeof Access>;

/** A command that rewrites derived files. It runs on each change before the checks do. */
export const Regenerate = Type.Object(
  {
    /** One shell line, run by `sh -c` at the top of the repository. */
    command: Type.String({ minLength: 1, maxLength: 4096 }),
    /** Globs of the files that it may write. */
    paths: Type.Array(Type.String({ minLength: 1, maxLength: 1024 }), {
      minItems: 1,
      maxItems: 256,
    }),
    /** Time limit in milliseconds. */
    timeout: Count,
  },
  closed,
);
export type Regenerate = Static<typeof Regenerate>;

/**
 * How much evidence a run gathers and demands. `reproduce`, `candidates` and `require` apply only
 * to tasks that a person wrote.
 */
export const EvidenceSettings = Type.Object(
  {
    /**
     * See `EvidenceRequest.depth`. A new run always has it. If it is absent, it is `full` for a
     * task that is assessed.
     */
    depth: Type.Optional(
      Type.Union([Type.Literal('off'), Type.Literal('quick'), Type.Literal('full')]),
    ),
    /**
     * Has a separate attempt write a reproduction before the fix. `agent` is one of the run's
     * agents, or null for the agent that would do the task. It is `reserved` if it was added to the
     * run only for this purpose, and then never gets a task. With `corrects`, its author may
     * correct it once if no change passes it.
     */
    reproduce: Type.Optional(
      Type.Object(
        {
          agent: Type.Union([Name, Type.Null()]),
          reserved: Type.Boolean(),
          corrects: Type.Optional(Type.Boolean()),
        },
        closed,
      ),
    ),
    /**
     * The number of attempts that each task is given to at first. The change with the best evidence
     * goes on.
     */
    candidates: Type.Optional(Type.Integer({ minimum: 2, maximum: 8 })),
    /** A change with a weaker label is sent back once, and then held for review. */
    require: Type.Optional(Type.Union([Type.Literal('verified'), Type.Literal('confirmed')])),
  },
  closed,
);
export type EvidenceSettings = Static<typeof EvidenceSettings>;

/**
 * With `open`, a check that still fails, or a task that Skein found and left open, means that the
 * run is not done.
 */
export const FailOn = Type.Union([Type.Literal('open'), Type.Literal('none')]);

export const RunSpec = Type.Object(
  {
    /**
     * The run's number in its repository as a string, such as `12`. Its branch is then `skein/12`.
     */
    run: Type.String({ pattern: '^[1-9][0-9]{0,8}$' }),
    /** The absolute path of the user's repository root. */
    repository: Type.String({ minLength: 1, maxLength: 4096 }),
    base: Sha,
    baseTree: Sha,
    /** The user's own commit, if `base` adds the commits of ready tasks to it. */
    userBase: Type.Optional(Sha),
    branch: Type.String({ pattern: '^refs/heads/skein/[1-9][0-9]{0,8}$' }),
    tasks: Type.Array(TaskSpec, { maxItems: 10_000 }),
    skipped: Type.Optional(Type.Array(SkippedTask)),
    agents: Type.Array(AgentSpec, { maxItems: 64 }),
    checks: Type.Array(CheckSpec, { maxItems: 256 }),
    /** The `jobs` of `skein.yaml`. Each replaces CI's job of the same name. */
    jobs: Type.Optional(Type.Array(Job, { maxItems: 256 })),
    /** One line for each job that does not run whole, with what is left out and why. */
    jobsNotRun: Type.Optional(Type.Array(Type.String({ maxLength: 1000 }), { maxItems: 40 })),
    /** Ordered by expected benefit, highest first. */
    probes: Type.Array(ProbeSpec, { maxItems: 32 }),
    services: Type.Array(ServiceSpec, { maxItems: 8 }),
    /** Shell line that prepares a fresh clone (dependencies), or null. */
    setup: Type.Union([Type.String({ maxLength: 4096 }), Type.Null()]),
    limits: Limits,
    sandbox: Type.Union([Type.Literal('full'), Type.Literal('network only'), Type.Literal('none')]),
    /** The user turned the sandbox off.  */
    sandboxWaived: Type.Optional(Type.Literal(true)),
    /** Environment variables that are normally withheld but that every agent and check gets. */
    passEnv: Type.Array(Name, { maxItems: 64 }),
    /** The policy in force when the run starts. Absent if none was ever activated. */
    policy: Type.Optional(Policy),
    /** SHA-256 of the canonical plan, printed by `skein plan`. */
    planHash: Type.String({ pattern: '^[0-9a-f]{64}$' }),
    /** Halt scopes that stop the whole run, in addition to `run/<run>`. */
    scopes: Type.Optional(Scopes),
    /** Kinds of change that are accepted without review, for every task. */
    allow: Type.Optional(Allow),
    /** Kinds of flag that hold a change for review. */
    hold: Type.Optional(
      Type.Array(Type.Unsafe<FlagKind>({ type: 'string', enum: [...FLAG_KINDS] }), {
        maxItems: 32,
      }),
    ),
    /**
     * Holds all changes of a new agent for review, until this many of its changes became ready over
     * all runs.
     */
    quarantine: Type.Optional(Count),
    regenerate: Type.Optional(Regenerate),
    /**
     * An agent that compares each diff with its task. Its only power is to hold a change for review
     * by a person.
     */
    reviewer: Type.Optional(AgentSpec),
    /**
     * The rules for choosing an agent. If absent, the agents take turns, and the reasons for a
     * choice are not recorded.
     */
    routing: Type.Optional(Routing),
    access: Type.Optional(Access),
    evidence: Type.Optional(EvidenceSettings),
    /**
     * The branch that was checked out when the run started, without `refs/heads/`. Absent for a
     * detached HEAD.
     */
    baseBranch: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /**
     * The default for `TaskSpec.directory`. It applies to tasks that a person wrote, and to tasks
     * that are added later.
     */
    directory: Type.Optional(Directory),
    /**
     * Template for the subject and body of ready commits, with `{title}`, `{text}`, `{id}`,
     * `{run}` and `{agent}`.
     */
    commitMessage: Type.Optional(Type.String({ minLength: 1, maxLength: 4096 })),
    /**
     * Titles are worded as Conventional Commits require: with a type, in lower case and without a
     * full stop.
     */
    conventionalCommits: Type.Optional(Type.Literal(true)),
    /** The absolute path of a directory whose files every attempt can read. */
    attachments: Type.Optional(Type.String({ minLength: 1, maxLength: 4096 })),
    /** Images that every attempt can read. */
    images: Type.Optional(AttachedImages),
    /**
     * Ready commits get the author, committer and signature that git's configuration asks for when
     * they land.
     */
    commitAsUser: Type.Optional(Type.Literal(true)),
    /**
     * If false, an agent's question counts as a failed attempt, and the task does not wait for an
     * answer.
     */
    questions: Type.Optional(Type.Literal(false)),
    /** If set, the tasks start as `open`: a person makes their first change, in a session. */
    awaitsEdits: Type.Optional(Type.Literal(true)),
    /** If false, a provider's usage limit stops the run instead of pausing the agent. */
    waitForUsageLimit: Type.Optional(Type.Literal(false)),
    failOn: Type.Optional(FailOn),
    /**
     * The flags of the start that applied to the first session only, by name. Their values may hold
     * secrets.
     */
    sessionFlags: Type.Optional(Type.Array(Name, { maxItems: 16 })),
    /** The person for whom a server started the run. */
    startedBy: Type.Optional(Name),
    /** The idempotency key of the start, and the id of the plan that it started. */
    request: Type.Optional(Type.Object({ id: Name, plan: Name }, closed)),
  },
  closed,
);
export type RunSpec = Static<typeof RunSpec>;
