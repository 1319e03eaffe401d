/**
 * A run as the surfaces hold it: started or resumed in this process, or read from outside. Surfaces never see rooms;
 * they see records after they were committed.
 */
import type { work } from '../../contracts/index.ts';
import type { GoalPack } from './goal-types.ts';
import type { Allowances } from '../../platform/types.ts';

export interface RunView {
  readonly run: work.RunRecord;
  /** In scheduling order. */
  readonly tasks: readonly work.TaskRecord[];
  readonly probes: readonly work.ProbeRecord[];
}

/** Whether a fleet pays for the tasks that a run found, and why. */
export interface SwarmView {
  readonly worth: boolean;
  /** One sentence for people. */
  readonly why: string;
  readonly criticalPath: readonly string[];
  readonly makespanMs: number;
  /** The same work by one agent, ms. */
  readonly sequentialMs: number;
}

/** A process that a run has started and that is alive. */
export interface LiveProcess {
  readonly task: string;
  readonly pid: number;
  readonly command: string;
  readonly startedAt: number;
  readonly memoryBytes: number | null;
}

export interface LiveRun {
  readonly run: string;
  /** Where metrics and health are served; null or missing = nobody asked for them. */
  readonly address?: string | null;
  /** The committed state now. */
  view(): RunView;
  /** Called after a commit changed something, at most ten times a second; returns a function that ends the subscription. */
  onChange(listener: (view: RunView) => void): () => void;
  /** What checks and probes say while they are at it, before it is on record; returns a function that ends the subscription. */
  onNews(listener: (news: RunNews) => void): () => void;
  /** Work in hand finishes and lands, nothing new starts. */
  drain(): void;
  /** Everything in flight is cancelled; the run can be resumed. */
  kill(): void;
  /** What people did in their own tree since the run started, in words: HEAD, index, commits. Reported, never held against an agent. */
  meanwhile(): Promise<readonly string[]>;
  /** Settles when the run is finished or stopped and the host is closed. Rejects only when the host itself failed. */
  readonly ended: Promise<RunView>;
}

export type RunNews =
  | { readonly kind: 'verdict'; readonly verdict: work.VerdictSummary }
  | { readonly kind: 'finding'; readonly probe: string; readonly finding: work.Finding }
  /** How far a probe is. */
  | { readonly kind: 'progress'; readonly probe: string; readonly done: number; readonly of: number };

/** What a reader outside the run's process gets. */
export interface RunReading {
  readonly view: RunView;
  /** live: answered by the host; stored: read from its file, nobody is running it now. */
  readonly state: 'live' | 'stored';
  /** Host time of the last commit. */
  readonly asOf: number;
  readonly processes: readonly LiveProcess[];
  /** Bytes of the run's private clones, and bytes free where they are; null = could not be read. */
  readonly disk: { readonly usedBytes: number | null; readonly freeBytes: number | null };
}

export interface RunRow {
  readonly run: string;
  /** `interrupted`: its host died before it ended. */
  readonly phase: work.RunPhase | 'interrupted' | 'unreadable';
  readonly reason: string;
  readonly startedAt: number;
  readonly tasks: number;
  readonly landed: number;
  readonly branch: string;
}

/** Where a value was decided, in order of precedence. */
export type Origin = 'flag' | 'environment' | 'skein.yaml' | 'default';

/** An agent as a person asked for it; the runtime finds its program. */
export interface AgentChoice {
  readonly name: string;
  /** `claude`, `claude --model haiku`, `recorded:dir`, `sh:./fix.sh {task}` or `./fix.sh {task}`. */
  readonly spec: string;
  readonly args: readonly string[];
  readonly passEnv: readonly string[];
  readonly timeoutMs: number | null;
  /** Declared price of one attempt in micro-units. */
  readonly attemptPrice: number | null;
  /** What a halt may name to stop it, besides `agent/<name>`. */
  readonly scopes?: readonly string[];
  /** For `model:<provider>/<name>`; null = the usual. */
  readonly model?: {
    readonly baseUrl: string | null;
    /** Name of the variable that holds the key. */
    readonly apiKeyEnv: string | null;
    /** Micro-units for a million tokens. */
    readonly price: { readonly input: number; readonly output: number } | null;
    readonly steps: number | null;
    readonly tokens: number | null;
  };
}

export interface CheckChoice {
  /** The command when null. */
  readonly name: string | null;
  readonly command: string;
  readonly directory: string;
  /** Found out from the command when null. */
  readonly kind: work.CheckSpec['kind'] | null;
  readonly timeoutMs: number | null;
  /** Glob of the JUnit XML reports that it writes. */
  readonly junit?: string;
  /** `--check`, `skein.yaml checks`. */
  readonly source: string;
}

/** What the person asked for, after flags, environment and file were merged. Null = the runtime decides. */
export interface RunRequest {
  /** Where `skein` was called; task files and recordings are relative to it. */
  readonly cwd: string;
  readonly tasksFile: string | null;
  readonly messages: readonly string[];
  readonly agents: readonly AgentChoice[];
  /** Agents that skein.yaml defines but nobody asked for: a task may name them, the plan says so, none is started. */
  readonly agentsDefined: readonly string[];
  readonly checks: readonly CheckChoice[] | null;
  readonly setup: string | null;
  /** What a halt may name to stop all of it. */
  readonly scopes?: readonly string[];
  readonly agentsMax: number | null;
  readonly checksMax: number | null;
  readonly attemptsMax: number | null;
  readonly wallTimeMs: number | null;
  readonly costMax: number | null;
  /** For all runs of this repository within 24 hours. */
  readonly costDayMax?: number | null;
  readonly allowances?: Allowances;
  /** Others that agents may run on: `build1:app`, or a command that ends in `skein worker`. */
  readonly machines?: readonly string[];
  readonly passEnv: readonly string[];
  /** Kinds of change that land without review. */
  readonly allow?: readonly work.ReviewKind[];
  /** An agent that compares each diff with its task and can hold it for review. */
  readonly reviewer?: AgentChoice;
  readonly access?: work.Access;
  /** Template for the messages of landed commits. */
  readonly commitMessage?: string;
  /** False only when the person said `--no-sandbox`. */
  readonly sandbox: boolean;
  /** Start nothing with less than a full sandbox. */
  readonly sandboxRequired?: boolean;
  /** `types`, `codemod rules/x.yaml`; empty = what the repository asks for by itself, where no tasks were given. */
  readonly goals: readonly string[];
  /** The person allowed to run changed copies of the code outside a full sandbox. */
  readonly mutants: boolean;
  readonly packs: readonly GoalPack[];
}

export interface PlannedTask {
  readonly id: string;
  readonly title: string;
  /** Position by upward rank; smaller goes first. */
  readonly order: number;
  readonly agent: string | null;
  readonly needs: readonly string[];
  readonly claims: readonly string[];
  readonly checks: readonly string[];
  /** Expected, ms from the start of the run. */
  readonly start: number;
  readonly finish: number;
  readonly critical: boolean;
}

export interface PlanView {
  readonly tasks: readonly PlannedTask[];
  readonly criticalPath: readonly string[];
  readonly makespanMs: number;
  /** The same work by one agent, ms. */
  readonly sequentialMs: number;
  readonly agentsAtOnce: number;
  /** Whether a fleet pays here at all, and why. */
  readonly swarm: { readonly worth: boolean; readonly why: string };
}

/** A command that the run will start, as a person could type it. */
export interface PlannedCommand {
  readonly what: 'machine' | 'setup' | 'check' | 'probe' | 'service' | 'agent' | 'task check';
  readonly name: string;
  readonly command: string;
  readonly source: string;
}

/** Everything decided, nothing started: what `skein plan` shows and `skein run` goes on with. */
export interface Prepared {
  /** Complete except for the run's number, which is taken when it starts. */
  readonly spec: Omit<work.RunSpec, 'run' | 'branch'>;
  /** As in `RunRequest`; the run gets what is left of it when it starts. */
  readonly costDayMax?: number;
  /** As in `RunRequest`. */
  readonly machines?: readonly string[];
  readonly plan: PlanView;
  readonly commands: readonly PlannedCommand[];
  /** Agent programs on PATH that were not asked for. */
  readonly agentsFound: readonly { readonly name: string; readonly command: string }[];
  /** Things worth knowing: a dirty tree, checks without tests, a smaller sandbox than hoped. */
  readonly notes: readonly string[];
  /** Checks that would run if something were there: what is missing, and what to type. In the notes too. */
  readonly unavailable: readonly { readonly check: string; readonly cause: string; readonly todo: string }[];
}

/** A decision about a task whose change needs review. */
export interface ReviewDecision {
  readonly task: string;
  readonly decision: 'approve' | 'reject';
  /** Required for a rejection: the next attempt receives it. */
  readonly comment?: string;
  /** The commit that was reviewed, or at least its first 7 digits. The decision is refused if the task holds another one. */
  readonly change?: string;
}

export interface LandOptions {
  /** False skips the repository's commit hooks, like `git commit --no-verify`. Default: true. */
  readonly hooks?: boolean;
}

export interface PublishOptions {
  /** The remote to push to. Default: the one that the run's base branch pushes to. */
  readonly remote?: string;
  /** The branch that the pull request targets. Default: the branch that the run started from. */
  readonly base?: string;
}

export interface LandReport {
  readonly branch: string;
  readonly how: 'fast-forward' | 'rebase' | 'already there';
  readonly from: string;
  readonly to: string;
  readonly tasks: readonly string[];
  readonly verdicts: readonly work.VerdictSummary[];
  /** What else happened: commits were signed, hooks ran or were skipped. */
  readonly notes?: readonly string[];
}

/** What a run's ledger says about itself. */
export interface LedgerReport {
  readonly sound: boolean;
  readonly entries: number;
  readonly erased: number;
  /** Which bodies are gone, and the entry that says so. */
  readonly erasures: readonly string[];
  /** Merkle root of all entries, 64 hexadecimal digits. */
  readonly root: string;
  /** Entries up to here are signed by the run's host. */
  readonly signed: number;
  /** The newest checkpoint that verifies, as a signed note. */
  readonly checkpoint: string | null;
  /** What a witness outside of the run countersigned last; null where none did. */
  readonly witnessed: { readonly by: string; readonly size: number; readonly at: number } | null;
  /** Which key spoke for whom and when, proven by the ledger itself. */
  readonly keys: readonly {
    readonly member: string;
    readonly id: string;
    readonly from: number;
    readonly until: number | null;
    readonly revokedFrom: number | null;
  }[];
  readonly findings: readonly { readonly index: number; readonly problem: string; readonly detail: string }[];
}

/** An entry of a run's ledger that says something about the work. */
export interface LedgerRow {
  readonly index: number;
  readonly kind: string;
  readonly at: number;
  /** Its leaf in the Merkle log, 64 hexadecimal digits. */
  readonly leaf: string;
  /** What was written, or null when it was erased. */
  readonly body: Readonly<Record<string, unknown>> | null;
}

/** What shows that a run did what its records say, as far as it can still be read. */
export interface RunEvidence {
  /** Unified diffs by commit. What was too long together or is gone is missing. */
  readonly diffs: ReadonlyMap<string, string>;
  /** Null when the ledger cannot be read. */
  readonly ledger:
    | (LedgerReport & { readonly kinds: Readonly<Record<string, number>>; readonly rows: readonly LedgerRow[] })
    | null;
}

export type PullRequest =
  | { readonly published: true; readonly url: string }
  | { readonly published: false; readonly why: string; readonly commands: readonly string[] };

export interface ResumeOptions {
  /** As in `RunRequest`. */
  readonly machines?: readonly string[];
  readonly listen?: number | null;
  /** File of an operator's key, for limits that are higher than before; null = this repository's own. */
  readonly key?: string | null;
}

export interface StartOptions {
  readonly record?: boolean;
  /** Serves metrics and health on this port of 127.0.0.1; 0 = any. */
  readonly listen?: number | null;
}

export interface ResumeLimits {
  readonly agentsMax: number | null;
  readonly attemptsMax: number | null;
  readonly wallTimeMs: number | null;
  readonly costMax: number | null;
  /** As in `RunRequest`. */
  readonly costDayMax?: number | null;
  readonly allowances?: Allowances;
}

/** The same inputs through the rooms of this build. */
export interface ReplayReport {
  readonly same: boolean;
  /** Openings of the run's store. */
  readonly lives: number;
  readonly commits: number;
  readonly inputs: number;
  readonly entries: number;
  /** Set when only sittings that an earlier version of Skein recorded differ, which is expected. */
  readonly earlierVersion?: true;
  /** Null when everything came out the same. */
  readonly divergence: {
    readonly entry: number;
    readonly commit: number;
    readonly what: string;
    readonly expected: string;
    readonly actual: string;
  } | null;
}
