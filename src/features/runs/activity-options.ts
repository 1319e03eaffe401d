/** The dependencies that a run's activities receive when the run starts or resumes. */
import type { work } from './contracts/index.ts';
import type { ActivityFunction, Places, PureThread } from '../../runtime/embedded/index.ts';
import type { AskMemory } from './agents/io/activity-dependencies.ts';
import type { AgentActivityDependencies, Meter } from './agents/io/index.ts';
import type { CheckRules } from './checks/io/index.ts';
import type { Services } from './goals/io/index.ts';
import type { RunNews } from './types.ts';

/** The implementation of each activity, by name. */
export type WorkTable = {
  readonly [N in keyof work.WorkActivities]: ActivityFunction<
    work.WorkActivities[N][0],
    work.WorkActivities[N][1]
  >;
};

/** Records what a running agent has used so far; resolves once that is durable. */
export type OnUsage = (payload: work.AgentPayload, usage: work.AgentUsage) => Promise<void>;

export interface WorkTableOptions {
  /** The paths of the repository's state directory. */
  readonly places: Places;
  readonly passEnv: readonly string[];
  /** The worker thread for screening. */
  readonly pure: PureThread;
  /**
   * Returns the long-running services of the run's goals. Call it only once the process supervisor
   * is connected.
   */
  readonly services: () => Services;
  /** Reports progress and findings to listeners. */
  readonly say: (news: RunNews) => void;
  /** Tracks the agents' limits and usage. Without it, only time and output are limited. */
  readonly meter?: Meter;
  readonly access?: work.Access | undefined;
  /** Every agent of the run, the reviewer included. */
  readonly agents?: readonly work.AgentSpec[];
  readonly plan?: () => Pick<work.RunSpec, 'base' | 'checks' | 'jobs' | 'jobsNotRun' | 'sandbox'>;
  readonly onUsage?: OnUsage;
  /** Answers an agent's requests to the shared memory. Without it, agents have no memory tools. */
  readonly askMemory?: AskMemory;
  readonly singleCheck?: SingleCheck;
  /** Set for the user's own session. */
  readonly interactive?: AgentActivityDependencies['interactive'];
}

/** The settings of `skein check`, which checks one change outside a run. */
export interface SingleCheck extends Pick<CheckRules, 'onBase' | 'onProgress'> {
  /** Identifies this check, since the name of its run is reused. */
  readonly origin: string;
  /** If true, no result is taken from the cache. */
  readonly isRerun: boolean;
  /** Where the output of an unusable check is kept, since the directory of the run is not. */
  readonly logDirectory: string;
}
