/** What a run is made of: tasks, agents, checks, probes, services and limits. */
import type { Static } from 'typebox';
import { Type } from '../../protocol/schema.ts';
import { FLAG_KINDS, type FlagKind, REVIEW_KINDS, type ReviewKind } from '../../protocol/review-kinds.ts';
import { closed, Count, Name, Policy, Sha } from './fields.ts';
import { AgentCard, AgentStanding, CAPABILITIES_MAX, Capability } from './reputation.ts';
import { Routing } from './routing.ts';

const Text = Type.String({ maxLength: 32_768 });
const Directory = Type.String({ minLength: 1, maxLength: 1024 });
/** What a halt may name: `venue/x`, `client/acme`. */
const Scopes = Type.Array(Type.String({ pattern: '^[a-z]+/[!-~]{1,200}$' }), { maxItems: 14 });

const Allow = Type.Array(Type.Unsafe<ReviewKind>({ type: 'string', enum: [...REVIEW_KINDS] }), { maxItems: 32 });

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
    /** Name of the agent that does it; null = the run's routing chooses. */
    agent: Type.Union([Name, Type.Null()]),
    estimate: Count,
    /** True when a person asked for it: the exit code answers for these. */
    given: Type.Boolean(),
    /** The goal that found it: `types`; null = a person wrote it. */
    goal: Type.Union([Name, Type.Null()]),
    /** Agents that all try it from the same base, the best candidate first into the queue. Empty = `agent`, or the run's agents in turn. */
    rivals: Type.Array(Name, { maxItems: 16 }),
    /** Program that reports what a candidate closes and why it must be refused; empty = none. */
    judge: Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 }),
    /** Check that must be better after it than before: fewer failing tests or findings. Null = none in particular. */
    mends: Type.Union([Name, Type.Null()]),
    /** JSON text for the agents and the judge of its goal; '' = none. */
    input: Type.String({ maxLength: 16_384 }),
    /** Kinds of change that land without review for this task, in addition to those of the run. */
    allow: Type.Optional(Allow),
    /** Only an agent whose card lists all of them works on it. */
    capabilities: Type.Optional(Type.Array(Capability, { maxItems: CAPABILITIES_MAX })),
    /** It is on the critical path of the run's plan. */
    critical: Type.Optional(Type.Boolean()),
    /** Where its agent starts, relative to the top of the repository; missing = the top. `claims` and `checks` stay relative to the top. */
    directory: Type.Optional(Directory),
    /** The subdirectory in which the user gave a task that has no `directory`. The agent is only told of it. */
    startedIn: Type.Optional(Directory),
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
  /** Cost in micro-units, as reported or declared. */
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

/** Micro-USD per million tokens, for the models whose name contains `model`. */
const ModelPrice = Type.Object(
  { model: Type.String({ minLength: 1, maxLength: 200 }), input: Count, output: Count, cacheRead: Count, cacheWrite: Count },
  closed,
);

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
      Type.Literal('copilot-jsonl'),
      Type.Literal('qwen-stream-json'),
      Type.Literal('pi-jsonl'),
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
    /** Folders that stay writable in the full sandbox, besides those of its preset: absolute, or starting with `~/`. */
    state: Type.Optional(Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 64 })),
    /** The user's prices, which replace the built-in list prices in estimates. */
    prices: Type.Optional(Type.Array(ModelPrice, { maxItems: 256 })),
    /** Missing = it declares no capabilities. */
    card: Type.Optional(AgentCard),
    /** Hash of its command or model as the user gave it. A reputation belongs to a name and a definition. */
    definition: Type.Optional(Type.String({ pattern: '^[0-9a-f]{16}$' })),
    /** From other runs, as of the start of this session; missing = `NEW_STANDING`. */
    standing: Type.Optional(AgentStanding),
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
    /** Detected beyond the usual scripts. Where it cannot judge on this machine it is set aside, and does not stop the run. */
    optional: Type.Optional(Type.Boolean()),
    /** Glob of the JUnit XML reports that the check writes, relative to `directory`. */
    junit: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /** Glob of the SARIF reports that the check writes, relative to `directory`; `stdout` = it prints one. */
    sarif: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /** The lowest SARIF level that counts; missing = `warning`. */
    sarifLevel: Type.Optional(Type.Union([Type.Literal('note'), Type.Literal('warning'), Type.Literal('error')])),
  },
  closed,
);
export type CheckSpec = Static<typeof CheckSpec>;

/** A program that inspects the base tree and reports findings and tasks: NDJSON lines of `ProbeLine` on stdout. */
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
    /** From the start of a session, ms. */
    wallTime: Type.Optional(Count),
    ...allowance,
  },
  closed,
);
export type AgentAllowance = Static<typeof AgentAllowance>;

export const Limits = Type.Object(
  {
    agentsMax: Type.Integer({ minimum: 1, maximum: 1024 }),
    /** `agentsMax` is the default, and concurrent runs on this machine share it. */
    agentsShared: Type.Optional(Type.Boolean()),
    /** Additional agents on other machines, in this session. */
    agentsElsewhere: Type.Optional(Type.Integer({ minimum: 0, maximum: 10_240 })),
    checksMax: Type.Integer({ minimum: 1, maximum: 1024 }),
    /** Agent runs per task that may fail before the task is given up. */
    attemptsMax: Type.Integer({ minimum: 1, maximum: 100 }),
    /** Time limit of one session, ms; `NO_TIME_LIMIT_MS` = none. */
    wallTime: Count,
    /** Budget of the whole run in micro-units; null = none. */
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

export type PolicyInForce = Static<typeof Policy>;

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

/** A command that rewrites derived files. It runs on each change before the checks do. */
export const Regenerate = Type.Object(
  {
    /** One shell line, run by `sh -c` at the top of the repository. */
    command: Type.String({ minLength: 1, maxLength: 4096 }),
    /** Globs of the files that it may write. */
    paths: Type.Array(Type.String({ minLength: 1, maxLength: 1024 }), { minItems: 1, maxItems: 256 }),
    /** Time limit in milliseconds. */
    timeout: Count,
  },
  closed,
);
export type Regenerate = Static<typeof Regenerate>;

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
    policy: Type.Optional(Policy),
    /** SHA-256 of the canonical plan, printed by `skein plan`. */
    planHash: Type.String({ pattern: '^[0-9a-f]{64}$' }),
    /** A halt of one of them stops all of it, besides one of `run/<run>`. */
    scopes: Type.Optional(Scopes),
    /** Kinds of change that land without review, for every task. */
    allow: Type.Optional(Allow),
    /** Kinds of flag that hold a change for review. */
    hold: Type.Optional(Type.Array(Type.Unsafe<FlagKind>({ type: 'string', enum: [...FLAG_KINDS] }), { maxItems: 32 })),
    /** An agent's changes are held for review until this many of them have landed, in any run. */
    quarantine: Type.Optional(Count),
    regenerate: Type.Optional(Regenerate),
    /** Compares each diff with its task. It can hold a change for review and nothing else. */
    reviewer: Type.Optional(AgentSpec),
    /** Missing = the agents take turns, and no reasons are recorded. */
    routing: Type.Optional(Routing),
    access: Type.Optional(Access),
    /** The branch that was checked out when the run started, without `refs/heads/`; missing = a detached HEAD. */
    baseBranch: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
    /** The working directory of the given tasks that name none, and of those that are added later. */
    directory: Type.Optional(Directory),
    /** Template for the subject and body of landed commits, with `{title}`, `{text}`, `{id}`, `{run}` and `{agent}`. */
    commitMessage: Type.Optional(Type.String({ minLength: 1, maxLength: 4096 })),
    /** An agent's question is treated as a failed attempt, and the task does not wait for an answer. */
    questions: Type.Optional(Type.Literal(false)),
  },
  closed,
);
export type RunSpec = Static<typeof RunSpec>;
