/**
 * The public types for working with runs: requests, options and results. They serve both a run that
 * is live in this process and one that is read from outside. Callers never access the run's actor,
 * only its committed records.
 */
import type { PlannedJob } from './checks/io/index.ts';
import type { memory } from '../../core/contracts/index.ts';
import type { work } from './contracts/index.ts';
import type { RunCaller } from './caller.ts';
import type { GoalPack } from './goals/engine/goal-types.ts';
import type { Problem } from '../../platform/types.ts';
import type { Allowances } from './plan/default-limits.ts';
import type { JournalVerdict } from '../../runtime/embedded/store/history/journal-check.ts';

/** The committed state of a run. */
export interface RunView {
  /** The run as a whole: its request, phase, branch tip and cost. */
  readonly run: work.RunRecord;
  /** Its tasks and their attempts, in scheduling order. */
  readonly tasks: readonly work.TaskRecord[];
  /** The programs with which goals search for work, and their findings. */
  readonly probes: readonly work.ProbeRecord[];
  /**
   * The memories that this session stored, and notes on why the memory store could not be used.
   * Present only in `LiveRun.ended`, and not saved with the run.
   */
  readonly memory?: {
    readonly remembered: readonly RememberedMemory[];
    readonly notes: readonly string[];
  };
}

/**
 * A memory that was stored during a session. Its text was proposed by the agent of a ready change,
 * or is a reason that a reviewer gave.
 */
export interface RememberedMemory {
  readonly id: string;
  readonly task: string;
  /** `coding/NAME` or `reviewer/NAME`. */
  readonly author: string;
  readonly text: string;
}

/**
 * The memory store that the agents of a run share. `reader` and `author` are agent paths without a
 * realm, such as `coding/claude`.
 */
export interface AgentMemory {
  /** `accepts` selects among the results by their `why`. */
  recall(
    request: memory.RecallRequest,
    reader: string,
    accepts?: (why: string) => boolean,
  ): Promise<memory.Recalled>;
  /** Resolves with the memory's id once it is durable. A repeated `key` stores nothing. */
  learn(request: memory.LearnRequest, author: string, key: string): Promise<string>;
}

/** Whether running agents in parallel pays off for the tasks that a run found. */
export interface SwarmView {
  /** True if it pays off. */
  readonly worth: boolean;
  /** A one-sentence explanation. */
  readonly why: string;
  /** The ids of the longest chain of dependent tasks. */
  readonly criticalPath: readonly string[];
  /** The duration of the work with parallel agents, in milliseconds. */
  readonly makespanMs: number;
  /** The duration of the same work with one agent, in milliseconds. */
  readonly sequentialMs: number;
}

/** A running process that a run has started. */
export interface LiveProcess {
  readonly task: string;
  readonly pid: number;
  readonly command: string;
  readonly startedAt: number;
  readonly memoryBytes: number | null;
}

/** A run that this process has started or resumed. */
export interface LiveRun {
  /** The run's number, such as `'12'`. Its branch is `skein/12`. */
  readonly run: string;
  /** The URL that serves metrics and health checks; null or missing without the `listen` option. */
  readonly address?: string | null;
  /** Returns the current committed state. */
  view(): RunView;
  /**
   * Calls `listener` after the state changes, at most ten times per second, and with the last state
   * before `ended` resolves. Returns a function that unsubscribes.
   */
  onChange(listener: (view: RunView) => void): () => void;
  /**
   * Calls `listener` with baseline verdicts, findings and progress before they are committed.
   * Returns a function that unsubscribes.
   */
  onNews(listener: (news: RunNews) => void): () => void;
  /** Lets running tasks finish, and starts no new ones. */
  drain(): void;
  /** Cancels everything that is running. The run can be resumed. */
  kill(): void;
  /**
   * Describes how HEAD, the index and the commits of the user's working tree changed since the run
   * started.
   */
  meanwhile(): Promise<readonly string[]>;
  /**
   * Resolves when the run has finished or stopped and its host is closed. Rejects only if the host
   * itself fails.
   */
  readonly ended: Promise<RunView>;
}

/**
 * An early notice from a live run: a baseline verdict, a probe's finding, or a probe's progress.
 */
export type RunNews =
  | { readonly kind: 'verdict'; readonly verdict: work.VerdictSummary }
  | { readonly kind: 'finding'; readonly probe: string; readonly finding: work.Finding }
  /** The progress of a probe. */
  | {
      readonly kind: 'progress';
      readonly probe: string;
      readonly done: number;
      readonly of: number;
    };

/** The state of a run, as another process reads it. */
export interface RunReading {
  readonly view: RunView;
  /**
   * `live` if the run's host answered. `stored` if no process has the run open, so that the state
   * was read from its store.
   */
  readonly state: 'live' | 'stored';
  /** The host's time at the last commit. */
  readonly asOf: number;
  readonly processes: readonly LiveProcess[];
  /**
   * The size of the run's private clones and the free space on their disk, in bytes. Each is null
   * if it could not be read.
   */
  readonly disk: { readonly usedBytes: number | null; readonly freeBytes: number | null };
}

/** The summary of one run in a list of runs. */
export interface RunRow {
  readonly run: string;
  /** `interrupted` means that its host died before the run ended. */
  readonly phase: work.RunPhase | 'interrupted' | 'unreadable';
  readonly reason: string;
  readonly startedAt: number;
  readonly tasks: number;
  readonly landed: number;
  /**
   * If the run has follow-ups: `tasks` and `landed` with a task and its follow-ups counted once.
   */
  readonly grouped?: { readonly tasks: number; readonly landed: number };
  readonly branch: string;
  /** Absent if the run is unreadable. */
  readonly cost?: RunCost;
}

/** What a run has cost so far, including its running agents. */
export interface RunCost {
  /** The known cost, in millionths of a USD. */
  readonly spent: number;
  /** Set if a part of `spent` was estimated. */
  readonly isEstimate?: true;
  /** The attempts that have reported no cost. */
  readonly unknownAttempts: number;
}

/** Where a setting came from, in order of precedence. */
export type Origin = 'flag' | 'environment' | 'skein.yaml' | 'default';

/** An agent to use in a run. */
export interface AgentChoice {
  /** The name by which tasks, limits and halts refer to it. */
  readonly name: string;
  /**
   * A value of `--agent`: `claude`, `claude --model haiku`, `recorded:dir`, `sh:./fix.sh {task}` or
   * `./fix.sh {task}`.
   */
  readonly spec: string;
  /** Additional arguments for its program. */
  readonly args: readonly string[];
  /** Names of additional environment variables that it receives. */
  readonly passEnv: readonly string[];
  /** Time limit of one attempt in milliseconds; null for the default of 30 minutes. */
  readonly timeoutMs: number | null;
  /** Declared price of one attempt in millionths of a USD; null if there is none. */
  readonly attemptPrice: number | null;
  /**
   * The price of a preset or an ACP agent, in millionths of a USD per million tokens. It replaces a
   * reported cost.
   */
  readonly tokenPrice?: {
    readonly input: number;
    readonly output: number;
    readonly cacheRead?: number;
    readonly cacheWrite?: number;
  };
  /**
   * Folders that it may write to in the full sandbox, and whose changes are kept: absolute, or
   * starting with `~/`.
   */
  readonly state?: readonly string[];
  /**
   * Prices that replace the built-in list prices in cost estimates, in USD per million tokens. An
   * entry applies to the models whose name contains its key.
   */
  readonly prices?: Readonly<
    Record<
      string,
      {
        readonly input: number;
        readonly output: number;
        readonly cacheRead?: number;
        readonly cacheWrite?: number;
      }
    >
  >;
  /** Halt scopes that stop it, in addition to `agent/<name>`. */
  readonly scopes?: readonly string[];
  /** What it can do, as lower-case labels such as `typescript`. */
  readonly capabilities?: readonly string[];
  /** One line about it, shown by `skein agents`. */
  readonly description?: string;
  /** Settings of a `model:<provider>/<name>` agent. Null selects the default. */
  readonly model?: {
    readonly baseUrl: string | null;
    /** Name of the variable that holds the key. */
    readonly apiKeyEnv: string | null;
    /** The model's prices, in millionths of a USD per million tokens. */
    readonly price: {
      readonly input: number;
      readonly output: number;
      readonly cacheRead?: number;
      readonly cacheWrite?: number;
    } | null;
    readonly steps: number | null;
    readonly tokens: number | null;
    /** Whether the model can run commands, in the full sandbox. Default: false. */
    readonly shell?: boolean;
    /** Further fields of each request, such as `temperature`. */
    readonly request?: Readonly<Record<string, unknown>>;
    /**
     * Settings for the model's prompt:
     * - `map`: the size in characters of the repository overview in the prompt.
     * - `share`: whether all tasks get the same overview.
     * - `prune`: whether text is dropped from earlier messages.
     * - `cache`: how prompt caching is requested.
     */
    readonly context?: {
      readonly map?: number;
      readonly share?: boolean;
      readonly prune?: boolean;
      /** The model's context window in tokens. */
      readonly window?: number;
      readonly cache?: 'auto' | 'anthropic' | 'openai' | 'llama.cpp' | 'none';
    };
  };
}

/** A check to run instead of the detected ones. */
export interface CheckChoice {
  /** Its name in output; null uses the command. */
  readonly name: string | null;
  /** A shell command. It passes if it exits with 0. */
  readonly command: string;
  /** Its working directory, relative to the top of the repository. */
  readonly directory: string;
  /** Whether it runs tests, reports findings or builds; null infers this from the command. */
  readonly kind: work.CheckSpec['kind'] | null;
  /** Time limit in milliseconds; null for the default. */
  readonly timeoutMs: number | null;
  /** Glob of the JUnit XML reports that it writes. */
  readonly junit?: string;
  /** Glob of the SARIF reports that it writes, or `stdout`. */
  readonly sarif?: string;
  /** The lowest SARIF level that counts. Default: `warning`. */
  readonly sarifLevel?: 'note' | 'warning' | 'error';
  /** Where it was configured, as shown in the plan: `--check`, `skein.yaml checks`. */
  readonly source: string;
}

/**
 * The input of `Runs.prepare`. Null selects the default. `skein.yaml` and the `SKEIN_MAX_*`
 * variables are not read.
 */
export interface RunRequest {
  /** The directory that task files and recordings (for `recorded:` agents) are relative to. */
  readonly cwd: string;
  /** Path of a task file or a folder of them, `-` for standard input, or null. */
  readonly tasksFile: string | null;
  /**
   * How to interpret an ambiguous Markdown or text file, like `--read-as`. Default: inferred from
   * the file, with a note.
   */
  readonly readAs?: readonly (
    | 'checkboxes'
    | 'headings'
    | 'bullets'
    | 'lines'
    | 'ordered'
    | 'unordered'
  )[];
  /** The fields that the columns of a table stand for, like `--column`: `{ Resumo: 'title' }`. */
  readonly columns?: Readonly<Record<string, string>>;
  /**
   * The states that a team's own statuses stand for, like `--read-status`: `{ Signoff: 'done' }`.
   */
  readonly statuses?: Readonly<Record<string, string>>;
  /**
   * The working directory of tasks that name none, absolute or relative to `cwd`, like
   * `--directory`. Default: the top of the repository.
   */
  readonly directory?: string;
  /** Additional tasks, one per string, like `-m`. */
  readonly messages: readonly string[];
  /**
   * Additional tasks as objects. Parentheses in a title or text are not parsed as attributes. Each
   * task may depend on the tasks before it.
   */
  readonly tasks?: readonly (NewTask & {
    readonly attributes?: TaskAttributes;
    /** @internal The decision records that it receives from earlier runs. */
    readonly inherited?: work.Inherited | undefined;
    /** @internal Whether it answers a reply to work that an earlier run has committed. */
    readonly isFollowUp?: boolean;
    /** @internal Whether its text ends with a person's reply. */
    readonly hasReply?: boolean;
    /** @internal That work, together with which its change is judged. */
    readonly continues?: Omit<work.EarlierWork, 'task'> | undefined;
  })[];
  /**
   * True runs every task, like `--rerun`. Default: a task of `tasksFile`, or one in `tasks` that
   * has an `id`, is skipped if it is already on the base branch or in a pull request.
   * `spec.skipped` of the result lists those.
   */
  readonly rerun?: boolean;
  /**
   * The hosting service of the remote. If set, its open pull requests are searched for the tasks.
   * The token comes from the environment.
   */
  readonly forge?: NonNullable<PublishOptions['forge']>;
  /**
   * The commit to start from, and the branch that the work is meant for. Default: HEAD and the
   * branch that is checked out.
   */
  readonly base?: { readonly commit: string; readonly branch: string };
  /** The agents that work on the tasks. */
  readonly agents: readonly AgentChoice[];
  /** Names of agents that are configured but not selected. They only improve error messages. */
  readonly agentsDefined: readonly string[];
  /** The checks to run; null detects them. */
  readonly checks: readonly CheckChoice[] | null;
  /**
   * Jobs that replace CI's of the same name, as `jobs:` in `skein.yaml` does. One with `skip`
   * leaves CI's out.
   */
  readonly jobs?: readonly work.Job[];
  /** A shell command that prepares each fresh clone; null detects it. */
  readonly setup: string | null;
  /** Halt scopes that stop the whole run. */
  readonly scopes?: readonly string[];
  /** Maximum number of concurrent agents. Default: as many as the cores and memory allow. */
  readonly agentsMax: number | null;
  /**
   * Maximum number of concurrent checks. Default: half the cores, and three times that if they
   * mostly wait.
   */
  readonly checksMax: number | null;
  /** Failed attempts after which a task is given up. Default: 3. */
  readonly attemptsMax: number | null;
  /**
   * Time limit of each session in milliseconds. Default: none for a task list, 10 minutes with
   * goals or without tasks.
   */
  readonly wallTimeMs: number | null;
  /** Cost limit in millionths of a USD. Default: 20 USD. */
  readonly costMax: number | null;
  /**
   * Cost limit of all runs of this repository within 24 hours, in millionths of a USD. Default:
   * none.
   */
  readonly costDayMax?: number | null;
  /** @internal As in `DailyBudgetOptions`. */
  readonly costDayFrom?: DailyBudgetOptions['costDayFrom'];
  /** Stored with the run, like `--fail-on`, for the exit codes of the commands that continue it. */
  readonly failOn?: 'open' | 'none';
  /** Limits on tokens, memory, processes and files, as with `--limit`. */
  readonly allowances?: Allowances;
  /**
   * Remote workers, like `--on`. Each is `HOST:DIRECTORY` for a clone on an SSH host, or a command
   * that ends in `skein worker`.
   */
  readonly machines?: readonly string[];
  /** Names of additional environment variables that agents and checks receive. */
  readonly passEnv: readonly string[];
  /** Kinds of change that are accepted without review. */
  readonly allow?: readonly work.ReviewKind[];
  /**
   * The screening flags that hold a change for review. Default: none, so these flags are only
   * shown.
   */
  readonly hold?: readonly ('new-dependency' | 'network-call' | 'special-case')[];
  /**
   * Holds an agent's changes for review until this many of them were accepted, in any run.
   * Default: 0.
   */
  readonly quarantine?: number;
  /**
   * A shell command that regenerates derived files in each commit, and the globs that it may write.
   * Default time limit: 10 minutes.
   */
  readonly regenerate?: {
    readonly command: string;
    readonly paths: readonly string[];
    readonly timeoutMs?: number;
  };
  /**
   * An agent that looks for regressions and missed cases in each change, and proves them with
   * tests.
   */
  readonly reviewer?: AgentChoice;
  /**
   * Without `reviewer`, makes the first of `agents` that takes a prompt the reviewer. Default:
   * false.
   */
  readonly defaultReviewer?: boolean;
  /** How tasks are assigned to agents, like `--routing`. Default: `reputation`. */
  readonly routing?: work.RoutingStrategy;
  /**
   * An agent that makes one extra attempt at a task after the task's regular attempts are used up,
   * like `--senior`. It may be one of `agents`.
   */
  readonly senior?: AgentChoice;
  /**
   * Has a separate attempt write failing tests from each task, without seeing its change, like
   * `--reproduce`. `true` uses the agent that would do the task. An agent that is not one of
   * `agents` writes only reproductions. Default: false, unless `require` is `confirmed`.
   */
  readonly reproduce?: boolean | AgentChoice;
  /**
   * The number of attempts that each task is given to, from 1 to 8. The change with the best
   * evidence wins. Default: 1.
   */
  readonly candidates?: number;
  /**
   * The label that a change needs. A weaker change is sent back once, and then held for review.
   * `confirmed` needs a reproduction. Default: `none`.
   */
  readonly require?: 'verified' | 'confirmed' | 'none';
  /**
   * How much is measured of what the tests pin down in a change. Default: `quick`, or `full` with
   * `candidates`.
   */
  readonly evidence?: 'off' | 'quick' | 'full';
  /**
   * What the sandbox grants beyond its defaults: hidden paths, git-ignored files and local
   * services.
   */
  readonly access?: work.Access;
  /** Template for the messages of the run's commits. */
  readonly commitMessage?: string;
  /**
   * If git's configuration has `commit.gpgSign`, `author.email` or `committer.email`, the run's
   * commits get the author, committer and signature that `git commit` would give them. Default:
   * false, but true in a coding agent.
   */
  readonly commitAsUser?: boolean;
  /**
   * A directory of files for the agents to read, such as images and logs; absolute, or relative to
   * `cwd`. Each attempt gets a copy of what it holds at that time, outside the working tree, and
   * the prompt lists up to 50 files of 64 MiB in total. The text of its file `.notes` follows that
   * list. Other hidden files are ignored, and the directory need not exist. While it has files,
   * attempts run on this machine and not on `machines`.
   */
  readonly attachments?: string;
  /**
   * The paths of up to 10 PNG, JPEG, GIF or WebP images of 10 MiB each, relative to `cwd`. They are
   * stored with the run, and every task's agent gets them as attachments.
   */
  readonly images?: readonly string[];
  /**
   * False treats an agent's question as a failed attempt, instead of waiting for a reply. Default:
   * true.
   */
  readonly questions?: boolean;
  /**
   * False stops the run at a provider's usage limit, instead of pausing the agent until the reset.
   * Default: true.
   */
  readonly waitForUsageLimit?: boolean;
  /**
   * False runs agents and checks without a sandbox, like `--no-sandbox`. Otherwise the run starts
   * only in the full sandbox. Default: `sandbox.enabled` in `skein.yaml`, or else true.
   */
  readonly sandbox?: boolean;
  /**
   * @internal True if `skein.yaml` has been applied, so that a limit that is null is meant to be.
   */
  readonly hasFileSettings?: boolean;
  /**
   * Goals such as `types` or `codemod rules/x.yaml`. Without goals and tasks, the default goals of
   * `packs` run.
   */
  readonly goals: readonly string[];
  /**
   * True allows mutation testing, which runs the tests on deliberately altered code, even without a
   * full sandbox.
   */
  readonly mutants: boolean;
  /** The goal packs (collections of goal definitions) that define the names in `goals`. */
  readonly packs: readonly GoalPack[];
}

/** A task in the plan of a run. `critical` is true if the task is on the critical path. */
export interface PlannedTask {
  readonly id: string;
  readonly title: string;
  /** Its position in the scheduling order. Smaller goes first. */
  readonly order: number;
  readonly agent: string | null;
  readonly needs: readonly string[];
  readonly claims: readonly string[];
  readonly checks: readonly string[];
  /** The expected start and finish, in milliseconds from the start of the run. */
  readonly start: number;
  readonly finish: number;
  readonly critical: boolean;
  /** The agent that its first attempt would go to, and why. Missing in a run with one agent. */
  readonly route?: { readonly agent: string } & work.RouteReason;
}

/**
 * The expected schedule of a run. `criticalPath` is the longest chain of dependent tasks, and
 * `makespanMs` is the total duration.
 */
export interface PlanView {
  readonly tasks: readonly PlannedTask[];
  readonly criticalPath: readonly string[];
  readonly makespanMs: number;
  /** The duration of the same work with one agent, in milliseconds. */
  readonly sequentialMs: number;
  readonly agentsAtOnce: number;
  /**
   * The number of attempts if none fails (`least`) and if all do (`most`), including reproductions
   * and candidates. `perTask` is the most for one task, apart from the senior agent's attempt.
   * `Runs.prepare` always sets it.
   */
  readonly attempts?: { readonly least: number; readonly most: number; readonly perTask: number };
  /** Whether running agents in parallel pays off, and why. */
  readonly swarm: { readonly worth: boolean; readonly why: string };
}

/** A command that the run will start, as a person could type it. */
export interface PlannedCommand {
  readonly what:
    | 'machine'
    | 'setup'
    | 'regenerate'
    | 'check'
    | 'probe'
    | 'service'
    | 'agent'
    | 'task check';
  readonly name: string;
  readonly command: string;
  readonly source: string;
}

/** A planned run that has not started: what `skein plan` shows and `Runs.start` takes. */
export interface Prepared {
  /** Everything that defines the run except its number and branch, which it gets when it starts. */
  readonly spec: Omit<work.RunSpec, 'run' | 'branch'>;
  /**
   * The daily cost limit of the request. When the run starts, it may spend what is left of that
   * limit.
   */
  readonly costDayMax?: number;
  /** The remote workers of the request. */
  readonly machines?: readonly string[];
  /** The contents of `spec.images`. */
  readonly images?: readonly Uint8Array[];
  /** Task order, critical path and time estimates. */
  readonly plan: PlanView;
  /** Every command that the run would start. */
  readonly commands: readonly PlannedCommand[];
  /** The jobs of CI and `skein.yaml`, with what becomes of each step. */
  readonly jobs?: readonly PlannedJob[];
  /** Agent programs on PATH that were not selected. */
  readonly agentsFound: readonly { readonly name: string; readonly command: string }[];
  /** Warnings, such as uncommitted changes or checks without tests. */
  readonly notes: readonly string[];
  /**
   * Why `Runs.start` would refuse this run: the machine lacks the full sandbox. It also appears in
   * `notes`.
   */
  readonly refusal?: Problem;
  /**
   * Set if `Runs.start` would refuse this run because a cost limit cannot pay for one attempt. It
   * also appears in `notes`.
   */
  readonly costRefusal?: Problem;
  /**
   * Detected checks that cannot run, each with its cause and remedy. They also appear in `notes`.
   */
  readonly unavailable: readonly {
    readonly check: string;
    readonly cause: string;
    readonly todo: string;
  }[];
}

/** A decision about a held change. */
export interface ReviewDecision extends ResolveOptions {
  /** The id of the held task. */
  readonly task: string;
  /** Whether to approve or reject the change. */
  readonly decision: 'approve' | 'reject';
  /** Required for a rejection: the next attempt receives it. */
  readonly comment?: string;
  /**
   * Receives the run if a rejection has resumed it. `review` then resolves at once, and not when
   * that session has ended.
   */
  readonly onResume?: (run: LiveRun) => void;
  /**
   * The commit that was reviewed, or at least its first 7 digits. The decision fails if a different
   * change is held.
   */
  readonly change?: string;
  /** The person, as the ledger records them. Default: the name that git would commit under. */
  readonly by?: string;
}

/** The attributes of a task file, for a task that is passed through the API. */
export interface TaskAttributes {
  /** Globs of the paths that it may change. */
  readonly claims?: readonly string[];
  /** Shell commands that only this task must pass. */
  readonly checks?: readonly string[];
  /** Kinds of change that are accepted without review. */
  readonly allow?: readonly string[];
  /** What its agent must be able to do. */
  readonly capabilities?: readonly string[];
  /** The name of the agent that does it. */
  readonly agent?: string;
  /** Where its agent starts, relative to the top of the repository. */
  readonly directory?: string;
  /** The check that it must improve: `repairs` in a task file. */
  readonly mends?: string;
}

/** A task for `Runs.addTask` or `RunRequest.tasks`. It uses the run's agents, checks and limits. */
export interface NewTask {
  /** What to do, in one line. Parentheses in it are not parsed as attributes. */
  readonly title: string;
  /** Further instructions. */
  readonly text?: string;
  /** Ids of the run's tasks that must be ready first. */
  readonly needs?: readonly string[];
  /**
   * Globs of the paths that the task may change. Default: any. In a task list, claiming a file by
   * its exact name exempts the file from some reasons for review. Naming a file here does not.
   */
  readonly files?: readonly string[];
  /**
   * Only an agent that has all of these capabilities works on the task. A task that no agent of the
   * run can do is refused.
   */
  readonly capabilities?: readonly string[];
  /** Default: derived from the title. An id that the run already has is refused. */
  readonly id?: string;
}

/** Options of `Runs.reply`, which sends a person's answer or feedback to a task's agent. */
export interface ReplyOptions extends TaskEditOptions {
  /**
   * A reply with the same id is accepted only once, so an interrupted call can be repeated.
   * Default: a new id.
   */
  readonly id?: string;
  /**
   * Whether the person's edits in the task's checkout, which `Runs.open` creates, are submitted
   * with the reply. Default: true.
   */
  readonly edits?: boolean;
  /**
   * The paths of up to 10 PNG, JPEG, GIF or WebP images of 10 MiB each, which the agent gets with
   * the text.
   */
  readonly images?: readonly string[];
  /**
   * Submits the change of this attempt, such as another candidate, in place of the task's own. The
   * text must then be empty.
   */
  readonly attempt?: number;
  /**
   * If the run has to be resumed: its cost limit from now on, in millionths of a USD. Default:
   * unchanged.
   */
  readonly costMax?: number | null;
  /**
   * If the run has to be resumed: its daily budget from now on, in millionths of a USD. Default:
   * unchanged.
   */
  readonly costDayMax?: number | null;
  /** @internal As in `DailyBudgetOptions`. */
  readonly costDayFrom?: DailyBudgetOptions['costDayFrom'];
}

/** The result of `Runs.reply`. */
export interface Replied {
  /**
   * The task that received the reply. If the addressed task was already finished, this is a new
   * follow-up task.
   */
  readonly task: work.TaskRecord;
  /** Whether edits were submitted with it. */
  readonly edited: boolean;
  /** The run, if it had ended and now continues in this process. */
  readonly resumed: LiveRun | null;
}

/** Options of `Runs.merge`, which merges a commit into a run's branch. */
export interface MergeOptions extends Omit<ReplyOptions, 'edits'> {
  /**
   * The task whose agent resolves conflicts. Default: the last task that changed a conflicting
   * file, or else the last task that landed.
   */
  readonly task?: string;
  /**
   * @internal True if the run's branch already contains the work of `task`. If that task has had no
   *   attempt, or waits for a reply, it performs the merge itself.
   */
  readonly isDone?: boolean;
  /**
   * @internal Merges a commit that the run's branch already contains, so that the branch is checked
   *   against that commit.
   */
  readonly isForced?: boolean;
  /** @internal The budget to show, if `costMax` only keeps the session from starting an agent. */
  readonly shownCostMax?: number | undefined;
}

/** The result of `Runs.merge`. */
export interface Merged {
  /** The run whose branch gets the commit. */
  readonly run: string;
  /**
   * The run, if it had ended and now continues in this process. Null if the run is still live,
   * already has the commit, or was already asked to merge it.
   */
  readonly resumed: LiveRun | null;
}

/** The result of `Runs.open`: a checkout in which a person can edit a task's work. */
export interface TaskCheckout {
  readonly path: string;
  /**
   * True if the checkout has edits that were not submitted yet, and was therefore left unchanged.
   */
  readonly hasEdits: boolean;
  /**
   * The shell commands to run in the checkout before its program: activating Python's environment,
   * and the run's `setup:`.
   */
  readonly setup?: readonly string[];
  /** Problems with its dependencies. */
  readonly notes?: readonly string[];
}

/** Options of `Runs.addTask` and `Runs.cancelTask`. */
export interface TaskEditOptions {
  /** The person, as the ledger records them. Default: the name that git would commit under. */
  readonly by?: string;
}

/** Options of `Runs.addTask` and `Runs.addTasks`. */
export interface AddTaskOptions extends TaskEditOptions {
  /**
   * If the run has 1,000 unfinished added tasks, wait for capacity instead of refusing. Default:
   * false.
   */
  readonly wait?: boolean;
  /** How `addTasks` interprets an ambiguous file, like `--read-as`. */
  readonly readAs?: NonNullable<RunRequest['readAs']>;
  /** The fields that the columns of a table stand for, like `--column`. */
  readonly columns?: NonNullable<RunRequest['columns']>;
  /** The states that a team's own statuses stand for, like `--read-status`. */
  readonly statuses?: NonNullable<RunRequest['statuses']>;
}

/** The result of `Runs.addTasks`. */
export interface AddedTasks {
  /** All tasks of the file. Each task comes after the tasks that it depends on. */
  readonly tasks: readonly work.TaskRecord[];
  /** Ids of the tasks that an earlier call had already added. */
  readonly skipped: readonly string[];
  /** Notes on what was left out of the file, or was ambiguous. */
  readonly notes: readonly string[];
}

/** What `Runs.land`, `Runs.publish` and `Runs.publishTasks` do about a conflict. */
export interface ResolveOptions {
  /**
   * If true, the task's agent resolves the conflict, which costs money within the run's limits.
   * Default: false.
   */
  readonly resolve?: boolean;
  /** The daily budget for resolving conflicts, in millionths of a USD. Default: the run's. */
  readonly costDayMax?: number | null;
  /** @internal As in `DailyBudgetOptions`. */
  readonly costDayFrom?: DailyBudgetOptions['costDayFrom'];
  /** Called with a message when the resolution of a conflict starts. */
  readonly onResolve?: (message: string) => void;
}

/**
 * Options of `Runs.land`, which brings a run's commits onto the user's branch. `resolve` has no
 * effect together with `dryRun`, or with a `plan` that does not include a resolution.
 */
export interface LandOptions extends ResolveOptions {
  /** False skips the repository's commit hooks, like `git commit --no-verify`. Default: true. */
  readonly hooks?: boolean;
  /**
   * Replaces the message of each commit, above Skein's trailers. It may have the placeholders of
   * `commit-message`, such as `{title}`.
   */
  readonly message?: string;
  /** True also lands the tasks that the named ones need. Default: false. */
  readonly withNeeds?: boolean;
  /** True only reports what would land: no check runs and the branch does not move. */
  readonly dryRun?: boolean;
  /**
   * The `plan` that a dry run reported. Landing fails if the branch or the run's commits have
   * changed since.
   */
  readonly plan?: string;
  /**
   * With `dryRun`, a conflict is reported in `LandReport.conflicts` instead of being refused.
   * Passing that report's `plan` then lets `resolve` take effect. Default: false.
   */
  readonly plansResolution?: boolean;
  /** The name of a person. If set, the run's ledger records that this person landed the run. */
  readonly by?: string;
}

/** Options of `Runs.publish`, which pushes a run's branch and opens a pull request. */
export interface PublishOptions extends ResolveOptions {
  /**
   * The hosting service of the remote. If set, its API is used instead of the `gh` program. Its
   * token comes from the environment.
   */
  readonly forge?: 'github' | 'gitlab' | 'gitea';
  /** The remote to push to. Default: the one that the run's base branch pushes to. */
  readonly remote?: string;
  /** The branch that the pull request targets. Default: the branch that the run started from. */
  readonly base?: string;
}

/** The result of `Runs.land`. */
export interface LandReport {
  /** The branch that was moved, such as `main`. */
  readonly branch: string;
  /** How the commits reached it; `already there` if nothing had to move. */
  readonly how: 'fast-forward' | 'rebase' | 'already there';
  /** The branch's commit before landing. */
  readonly from: string;
  /** The branch's commit after landing. */
  readonly to: string;
  /** Ids of the tasks that were landed. */
  readonly tasks: readonly string[];
  /**
   * The tasks that stay out. If tasks were named, it has only those and the tasks that they need.
   */
  readonly leftOut: readonly LeftOutTask[];
  /** Results of the checks on the landed tree. */
  readonly verdicts: readonly work.VerdictSummary[];
  /**
   * Set by a dry run. It identifies the branch and the commits, and can be passed as
   * `LandOptions.plan`.
   */
  readonly plan?: string;
  /** The files in which the insertions of both sides were kept, if there are any. */
  readonly combined?: readonly string[];
  /**
   * Set if `plan` lets an agent resolve conflicts. It describes the first known one, and `to` is
   * then the same as `from`.
   */
  readonly conflicts?: readonly string[];
  /** Whether commits were signed, and whether hooks ran or were skipped. */
  readonly notes?: readonly string[];
}

/** A task that a landing leaves out, together with its follow-ups. */
export interface LeftOutTask {
  readonly task: string;
  readonly title: string;
  /**
   * `not-corrected`: a reply has led to no change. `needs-left-out`: it needs a task that was
   * dismissed or sent back.
   */
  readonly reason:
    | 'dismissed'
    | 'correction-pending'
    | 'not-corrected'
    | 'needs-left-out'
    | 'unfinished';
  /** The reason in words. */
  readonly detail: string;
}

/** The result of verifying a ledger. */
export interface LedgerReport {
  /** True if there are no findings. */
  readonly sound: boolean;
  /** The number of entries. */
  readonly entries: number;
  /** The number of entries whose body was erased. */
  readonly erased: number;
  /** Which bodies were erased, and the entry that records each erasure. */
  readonly erasures: readonly string[];
  /** The number of entries of which only the hash is kept, after `skein prune`. */
  readonly pruned?: number;
  /**
   * Set if the verification continued from a checkpoint: the number of entries at the start that
   * were not read.
   */
  readonly skipped?: number;
  /** For a fleet or flow: how much of its journal and records the ledger covers. */
  readonly journal?: JournalVerdict;
  /**
   * For a memory: how many of its memories match their signed logs, and what could not be checked.
   */
  readonly memory?: { readonly memories: number; readonly unchecked: string | null };
  /**
   * Set if encrypted data was not checked for lack of its key. `sound` then covers only the rest.
   */
  readonly keyMissing?: true;
  /** Merkle root of all entries, 64 hexadecimal digits. */
  readonly root: string;
  /** The number of entries that the host's signature covers. */
  readonly signed: number;
  /** The newest checkpoint that verifies, as a signed note. */
  readonly checkpoint: string | null;
  /** Set if the store could not record that `checkpoint` must stay verifiable under a retention. */
  readonly checkpointWarning?: string;
  /** The witness's latest countersignature; null if there is none. */
  readonly witnessed: { readonly by: string; readonly size: number; readonly at: number } | null;
  /** The signing keys recorded in the ledger, with their members and periods of validity. */
  readonly keys: readonly {
    readonly member: string;
    readonly id: string;
    readonly from: number;
    readonly until: number | null;
    readonly revokedFrom: number | null;
  }[];
  /** The problems found, each with the index of its entry. */
  readonly findings: readonly {
    readonly index: number;
    readonly problem: string;
    readonly detail: string;
  }[];
}

/** An entry of a run's ledger that concerns the work. */
export interface LedgerRow {
  readonly index: number;
  readonly kind: string;
  readonly at: number;
  /** Its leaf in the Merkle log, 64 hexadecimal digits. */
  readonly leaf: string;
  /** The entry's content, or null if it was erased. */
  readonly body: Readonly<Record<string, unknown>> | null;
}

/** The evidence that a run did what its records state, as far as it can still be read. */
export interface RunEvidence {
  /**
   * Unified diffs by commit. A diff is missing if it exceeded the total size limit or no longer
   * exists.
   */
  readonly diffs: ReadonlyMap<string, string>;
  /** Null when the ledger cannot be read. */
  readonly ledger:
    | (LedgerReport & {
        readonly kinds: Readonly<Record<string, number>>;
        readonly rows: readonly LedgerRow[];
      })
    | null;
}

/** The URL of a published pull request, or the reason why none was published. */
export type PullRequest = (
  | { readonly published: true; readonly url: string; readonly updated?: true }
  | { readonly published: false; readonly why: string; readonly commands: readonly string[] }
) & {
  /** Set if the ledger could not record what was sent. */
  readonly notes?: readonly string[];
};

/** One result of `Runs.publishTasks`. */
export type TaskPullRequest = PullRequest & {
  readonly task: string;
  readonly title: string;
  readonly body: string;
  /** The branch that was pushed, and the one that the pull request targets. */
  readonly branch?: string;
  readonly base?: string;
  /** Set if publishing this task failed. */
  readonly problem?: Problem;
};

export interface ResumeOptions {
  /** Replaces the run's `failOn`. Default: unchanged. */
  readonly failOn?: 'open' | 'none' | undefined;
  /** As in `RunRequest`. */
  readonly machines?: readonly string[];
  readonly listen?: number | null;
  /**
   * The file of an operator's key, which raising a limit requires. Null uses this repository's own
   * key.
   */
  readonly key?: string | null;
  /** The person whom the ledger names as having resumed the run. */
  readonly by?: string | undefined;
}

export interface StartOptions {
  /**
   * False skips the trial of the repository's `commit-msg` hook, like `--no-verify`. Default: true.
   */
  readonly hooks?: boolean;
  /** The person whom the ledger names as having started the run. */
  readonly by?: string | undefined;
  /**
   * An idempotency key of up to 100 printable ASCII characters. The start is refused if a stored
   * run has it.
   */
  readonly id?: string | undefined;
  /**
   * @internal Set if a fleet's agent started the run. Identifies the fleet's task that the run
   *   belongs to.
   */
  readonly caller?: RunCaller;
  /** If true, every input is journaled, regardless of its contract's setting. */
  readonly record?: boolean;
  /** Serves metrics and health checks on this port of 127.0.0.1. 0 picks a free port. */
  readonly listen?: number | null;
}

/** The daily budget that a caller gives to a session. */
export interface DailyBudgetOptions {
  readonly costDayMax?: number | null | undefined;
  /**
   * Its source, unless that is a flag or an argument. It decides whether the run's stored budget
   * takes precedence.
   */
  readonly costDayFrom?: 'environment' | 'skein.yaml' | 'default' | undefined;
}

/** New limits for a run that is resumed. The fields have the units of those in `RunRequest`. */
export interface ResumeLimits {
  readonly agentsMax: number | null;
  readonly attemptsMax: number | null;
  readonly wallTimeMs: number | null;
  readonly costMax: number | null;
  /** The daily budget from now on. Default: unchanged. */
  readonly costDayMax?: number | null;
  /** @internal As in `DailyBudgetOptions`. */
  readonly costDayFrom?: DailyBudgetOptions['costDayFrom'];
  readonly allowances?: Allowances;
  /** @internal As in `MergeOptions`. */
  readonly shownCostMax?: number | undefined;
}

/**
 * The result of replaying a run's journal through the current code. `same` is true if the replay
 * matched what was recorded.
 */
export interface ReplayReport {
  readonly same: boolean;
  /** How many times the run's store was opened. */
  readonly lives: number;
  readonly commits: number;
  readonly inputs: number;
  readonly entries: number;
  /**
   * Set if all differences are in sessions that were recorded under other decision rules than this
   * build's. Such differences are expected.
   */
  readonly earlierVersion?: true;
  /** The first difference, or null if the replay matched. */
  readonly divergence: {
    readonly entry: number;
    readonly commit: number;
    readonly what: string;
    readonly expected: string;
    readonly actual: string;
  } | null;
}
