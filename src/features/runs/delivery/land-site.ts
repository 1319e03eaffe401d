/** What landing and publishing need from their caller. */
import type { work } from '../contracts/index.ts';
import type { Halts } from '../../../platform/halt/halts.ts';
import type { Problem } from '../../../platform/types.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import type { GitIo } from '../workspace/io/index.ts';
import type { RunRequest } from '../types.ts';

/**
 * The repository and services that landing and publishing use. `places` gives the paths of Skein's
 * directories.
 */
export interface LandSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly places: Places;
  readonly halts: Halts;
  /** Returns why the run's checks cannot start on this machine, or null if they can. */
  readonly sandboxProblem: (spec: work.RunRecord['spec']) => Promise<Problem | null>;
  /** Called after each push and each change of a pull request. */
  readonly onSent?: (action: work.OutwardAction) => void;
}

export interface LocalLandSite extends LandSite {
  /** Returns the checks and jobs that the text of a `skein.yaml` lists. Throws `ProblemError`. */
  readonly parseChecks: (text: string) => Promise<Pick<RunRequest, 'checks' | 'jobs'>>;
}
