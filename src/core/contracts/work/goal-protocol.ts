/** What a goal's probes and judges read and print, and the activity that runs a probe. */
import type { BlobRef } from '../../ports/index.ts';
import type { CheckSpec, ProbeSpec, RunSpec, TaskSpec } from './specs.ts';
import type { CheckVerdict } from './verdicts.ts';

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
  /** Shown while the probe runs, and not stored. */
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
  /** ms that it may take: the rest of the time limit, or less. */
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
