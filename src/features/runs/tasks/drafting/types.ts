/** The options and the result of drafting a task file. */
import type { Problem } from '../../../../platform/types.ts';

/** Options of `Runs.draft`. Paths are relative to the `cwd` of the request. */
export interface DraftOptions {
  /** The specification: a text file of at most 4 MiB, or `-` for standard input. */
  readonly from: string;
  /**
   * The task file to write. Its extension sets the format: `.md`, `.yaml` or `.json`. Default:
   * `tasks.md`.
   */
  readonly out?: string;
  /** True replaces an existing task file. Default: false. */
  readonly force?: boolean;
  /** Stops the agent. */
  readonly signal?: AbortSignal;
  /**
   * Called before each attempt, with its number (from 1) and the errors of the previous attempt.
   */
  readonly onAttempt?: (attempt: number, errors: readonly string[]) => void;
}

/** The result of drafting a task file. */
export interface PlanDraft {
  /** Why no task file was written; null if one was. */
  readonly problem: Problem | null;
  /** The absolute path of the task file, or null. */
  readonly file: string | null;
  /** Where the last draft is kept if no task file was written, or null if there is none. */
  readonly kept: string | null;
  /** The tasks of the task file. `checks` are shell commands that a run will execute. */
  readonly tasks: readonly {
    readonly id: string;
    readonly title: string;
    readonly needs: readonly string[];
    readonly claims: readonly string[];
    readonly checks: readonly string[];
  }[];
  /** Remarks on the specification, the sandbox and the draft. */
  readonly notes: readonly string[];
  /** The name of the agent. */
  readonly agent: string;
  /** How often the agent was started. */
  readonly attempts: number;
  /**
   * `spent` is in millionths of a USD. `unknown` is the number of attempts that `spent` leaves out,
   * because they reported no cost and have no declared price.
   */
  readonly cost: { readonly spent: number; readonly unknown: number; readonly isEstimate?: true };
  /** The tokens that the agent reported. */
  readonly tokens: number;
}
