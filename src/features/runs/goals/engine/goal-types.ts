/**
 * Goals find work without a task list. A goal names the programs that it adds to a run, and the run
 * starts them like any agent or check: in its sandbox and within its limits. Planning a goal reads
 * the commit and starts nothing.
 */
import type { work } from '../../contracts/index.ts';

/** A named set of goals. Pass packs to `Runs.prepare` in `RunRequest.packs`. */
export interface GoalPack {
  /** A label for the pack. */
  readonly name: string;
  /** The pack's goals. Those that run by default start in this order. */
  readonly goals: readonly Goal[];
}

/** A goal with every default filled in. Create one with `defineGoal`. */
export interface Goal {
  /** The value of `--goal` that selects it, such as `types`. */
  readonly name: string;
  /** One line that states what the goal looks for. */
  readonly description: string;
  /** Whether the goal runs when the user gives neither tasks nor goals. */
  readonly runByDefault: boolean;
  /**
   * A broader goal that finds all the tasks of this one. If both are requested, only the broader
   * one is planned.
   */
  readonly partOf?: Goal;
  /**
   * Returns the programs to run. A goal that does not apply to the repository returns only `notes`.
   */
  plan(scene: GoalScene): Promise<GoalPlan>;
}

/**
 * A goal as its author writes it: the default export of a `--goal` module, or the argument of
 * `defineGoal`.
 */
export interface GoalDefinition {
  /** Letters, digits, `.`, `_` and `-`; at most 64 characters. */
  readonly name: string;
  /** One line that states what the goal looks for. */
  readonly description: string;
  /** Whether the goal runs when its pack is loaded and no goal is selected. Default: false. */
  readonly runByDefault?: boolean;
  /**
   * Returns the programs to run. A goal that does not apply to the repository returns only `notes`.
   */
  plan(scene: GoalScene): GoalPrograms | Promise<GoalPrograms>;
}

/** The input of `plan`. It describes the commit, not the working tree. */
export interface GoalScene {
  /** Absolute path of the repository root. */
  readonly repository: string;
  /** The id of the base commit. */
  readonly commit: string;
  /** Tracked files, without generated, vendored and minified ones. */
  readonly files: readonly string[];
  /** Returns the text of a tracked file, or null if it is missing or larger than 1 MiB. */
  read(path: string): Promise<string | null>;
  /** The checks of the run. */
  readonly checks: readonly work.CheckSpec[];
  /** The text after the goal's name: `--goal "codemod rules/x.yaml"` gives `rules/x.yaml`. */
  readonly argument: string | null;
  /** Names of the agents given with `--agent`. */
  readonly agents: readonly string[];
  /** The sandbox mode of the run. */
  readonly sandbox: work.RunSpec['sandbox'];
  /** Whether `--mutants` was given. */
  readonly mutants: boolean;
}

/** The programs of a goal, with every default filled in. */
export interface GoalPlan {
  /** Programs that inspect the repository and print findings and tasks. */
  readonly probes: readonly work.ProbeSpec[];
  /** Programs that work on those tasks, with `only` set to the goal's name. */
  readonly agents: readonly work.AgentSpec[];
  /** Checks in addition to the repository's. */
  readonly checks: readonly work.CheckSpec[];
  /** Long-running helpers. */
  readonly services: readonly work.ServiceSpec[];
  /** Lines to show to the user. */
  readonly notes: readonly string[];
}

/**
 * What `GoalDefinition.plan` returns. Timeouts are in milliseconds; `docs/reference/goals.md` lists
 * the defaults.
 */
export interface GoalPrograms {
  /** Programs that inspect the repository and print findings and tasks. */
  readonly probes?: readonly (Pick<work.ProbeSpec, 'argv'> & Partial<work.ProbeSpec>)[];
  /** Programs that work on those tasks. */
  readonly agents?: readonly (Pick<work.AgentSpec, 'name' | 'argv'> & Partial<work.AgentSpec>)[];
  /**
   * Shell commands that every change of the run must pass, in addition to the repository's checks.
   */
  readonly checks?: readonly (Pick<work.CheckSpec, 'command'> & Partial<work.CheckSpec>)[];
  /** Long-running helpers, such as a compiler server. */
  readonly services?: readonly work.ServiceSpec[];
  /** Lines to show to the user. */
  readonly notes?: readonly string[];
}
