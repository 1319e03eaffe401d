/** Payloads and results of the activities of an attempt: workspace, agent, reviewer, take, vet and discard. */
import type { BlobRef } from '../../ports/index.ts';
import type { Dependencies } from './results.ts';
import type { AgentSpec, Allowance, CheckSpec, RunSpec, TaskSpec } from './specs.ts';
import type { ReviewReason, Violation } from './verdicts.ts';

/** A limit that was exceeded. */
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

/** idempotent: a private repository at `base`, with the change of an earlier attempt applied when `from` is given. */
export interface WorkspacePayload {
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  /** The task whose directory it takes over, because agents find their sessions by directory. */
  readonly follows?: string;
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

/** once: the agent's process. It gets the workspace, its task, its own failures and the landed results that the task needs. */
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
  /** The questions and replies so far, as text for the agent. */
  readonly conversation?: string;
  /** Set when the agent reviews the attempt `fence` instead of making it: its transcript is kept apart. */
  readonly role?: 'reviewer';
  /** Set when the task needs others. */
  readonly dependencies?: Dependencies;
  /** Set for a model agent: the commit that the run began with, and the one that the workspace holds. */
  readonly commits?: { readonly run: string; readonly attempt: string };
}

/** What a running agent has used so far. Reported while it runs, so that an interrupted attempt is charged too. */
export interface AgentUsage {
  /** Micro-units, reported or estimated from tokens; null = unknown. */
  readonly cost: number | null;
  readonly isEstimate?: true;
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
  /** Set when `cost` was estimated from tokens and list prices. */
  readonly isEstimate?: true;
  readonly tokens: number | null;
  readonly session: string | null;
  /** The part of `tokens` that came from the provider's cache. */
  readonly cachedTokens?: number;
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
 * because the run was forked or the cache was cleared.
 */
export interface TakePayload {
  /** True when a file that the task claims by name still needs review. */
  readonly waivesNothing?: boolean;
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
  /** Globs of the files that are regenerated. Edits of those outside the task's claims are left out. */
  readonly derived?: readonly string[];
  /** The change resolves the merge of `commit` into `onto`. */
  readonly merge?: { readonly commit: string; readonly onto: string };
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
  /** New dependencies and network calls. */
  readonly flagged?: readonly ReviewReason[];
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
  /** True when derived files are regenerated before the full checks, so no test runs here. */
  readonly regenerates?: boolean;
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

/** idempotent: removes the workspace of an attempt that is over. */
export interface DiscardPayload {
  readonly follows?: string;
  readonly run: string;
  readonly task: string;
  readonly fence: number;
}
