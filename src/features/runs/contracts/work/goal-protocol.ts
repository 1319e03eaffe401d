/**
 * The input and output formats of a goal's programs, and the activity that runs a probe. A goal
 * finds work in a repository: its *probes* inspect a checkout and report findings and tasks, and
 * its *judges* evaluate candidate changes.
 */
import type { BlobRef } from '../../../../core/ports/index.ts';
import type { CheckSpec, ProbeSpec, RunSpec, TaskSpec } from './specs.ts';
import type { CheckVerdict } from './verdicts.ts';

/** A fact about the repository that a probe reports. */
export interface Finding {
  /**
   * A lower-case category for grouping, such as `fixable`, `type-error`, `flaky`, `slow`,
   * `unwatched` or `untrue-annotation`.
   */
  readonly kind: string;
  /** A one-line summary, such as `lib/parse.js:12: a test would not notice if < were <=`. */
  readonly title: string;
  readonly detail: string;
  readonly path: string | null;
  readonly line: number | null;
  /** A command that reproduces the finding when run at the repository root. */
  readonly show: string;
}

export interface Measure {
  /** Such as `detection-power`, `strict-errors`, `type-coverage` or `tests-serial`. */
  readonly name: string;
  /** An integer. `text` may be more precise. */
  readonly value: number;
  /** Such as `%`, `ms` or `errors`. */
  readonly unit: string;
  /** A readable description, such as `25 of 30 operator mutants were killed by npm test`. */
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

/** `work.probe` (idempotent) runs one probe in a private checkout of the base tree. */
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
  /** The time limit in ms, at most the rest of the run's time limit. */
  readonly budget: number;
  readonly sandbox: RunSpec['sandbox'];
}
export interface ProbeResult {
  /** At most 500; `more` counts the rest. */
  readonly findings: readonly Finding[];
  readonly more: number;
  /** At most 500, in scheduling order. */
  readonly tasks: readonly TaskSpec[];
  /** At most 100. */
  readonly measures: readonly Measure[];
  /** At most 50. */
  readonly notes: readonly string[];
  readonly durationMs: number;
}

/** A probe's input, in the file named by `SKEIN_PROBE_FILE`. */
export interface ProbeQuestion {
  readonly goal: string;
  readonly argument: string | null;
  /** The probe's working directory, a private checkout that it may change. */
  readonly workspace: string;
  /** The tracked source files, without generated, vendored or minified ones. */
  readonly files: readonly string[];
  readonly checks: readonly CheckSpec[];
  /** Verdicts of the base tree, in the order of `checks`. */
  readonly baseline: readonly CheckVerdict[];
  /**
   * The number of commits in the last 90 days for each of the 500 most changed paths. Empty without
   * git history.
   */
  readonly changes: Readonly<Record<string, number>>;
  /**
   * A directory for artifacts such as recordings. It outlives the probe, and the run's agents and
   * judges can read it.
   */
  readonly shared: string;
  /** When the probe is killed, in ms since the Unix epoch. */
  readonly deadline: number;
  readonly sandbox: RunSpec['sandbox'];
}

/**
 * A judge's input, in the file named by `SKEIN_JUDGE_FILE`. The judge prints one `JudgeAnswer` on
 * stdout.
 */
export interface JudgeQuestion {
  /** The judge's working directory, a checkout of the candidate change. */
  readonly workspace: string;
  /** A checkout of the tree that the change is based on. */
  readonly base: string;
  readonly task: TaskSpec;
  readonly paths: readonly string[];
  readonly shared: string;
}
/** `closed` lists the items that the change fixes, and `refused` the rules that it breaks. */
export interface JudgeAnswer {
  readonly closed: readonly string[];
  readonly refused: readonly { readonly rule: string; readonly detail: string }[];
}
