/** What the collectors of the different languages have in common. */
import type { work } from '../../contracts/index.ts';

export interface SourceFile {
  /** Relative to the checkout. */
  readonly path: string;
  readonly text: string;
  /** The changed lines. */
  readonly lines: ReadonlySet<number>;
}

export interface CollectorInput {
  /** The real path of the checkout. */
  readonly root: string;
  /** The user's working tree. */
  readonly source: string;
  /**
   * An empty directory outside the checkout that the check may write to. Reports in it are read
   * like those in the checkout.
   */
  readonly directory: string;
  readonly check: work.CheckSpec;
  readonly files: readonly SourceFile[];
  /**
   * True if a configuration file may switch on Vitest's coverage, whose thresholds are then part of
   * the check.
   */
  readonly mayEnableVitestCoverage: boolean;
}

export interface Observation {
  readonly executable: ReadonlySet<number>;
  readonly ran: ReadonlySet<number>;
  /** Why more lines than those in `ran` may have run, or null if none did. */
  readonly doubt: string | null;
  /**
   * Where the file may also have run, which the tool never records. Unlike a doubt, this does not
   * void the measurement.
   */
  readonly caveat?: string;
  /** Absent unless every execution of a changed line can be attributed to a test file. */
  readonly testFiles?: ReadonlySet<string>;
}

export interface CheckOutput {
  readonly verdict: work.CheckVerdict;
  /** The possible reports that the check wrote, as absolute paths. */
  readonly written: readonly string[];
  /** The files that those reports have. */
  readonly reported: ReadonlySet<string>;
}

export interface Collector {
  /** Returns the shell line that runs `command` with coverage. */
  instrument(command: string): Promise<string>;
  /** Returns, for each file, what was observed, or why nothing was. */
  collect(output: CheckOutput): Promise<Map<string, Observation | string>>;
  /** Stops any work in the background. */
  close?(): Promise<void>;
}

export const LOST_REPORT = 'a coverage report was lost';
