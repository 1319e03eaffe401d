/** What the activities of a run are given when the run starts or resumes. */
import type { work } from '../../core/contracts/index.ts';
import type { ActivityFunction, Places, PureThread } from '../../runtime/embedded/index.ts';
import type { AskMemory } from './adapters/agents/needs.ts';
import type { Meter } from './adapters/index.ts';
import type { Services } from './io/index.ts';
import type { RunNews } from './types.ts';

export type WorkTable = {
  readonly [N in keyof work.WorkActivities]: ActivityFunction<work.WorkActivities[N][0], work.WorkActivities[N][1]>;
};

/** Records what a running agent has used so far; resolves once that is durable. */
export type OnUsage = (payload: work.AgentPayload, usage: work.AgentUsage) => Promise<void>;

export interface WorkTableOptions {
  readonly places: Places;
  readonly passEnv: readonly string[];
  readonly pure: PureThread;
  /** The run's services; asked for only once the warden is there. */
  readonly services: () => Services;
  readonly say: (news: RunNews) => void;
  /** What agents may use and have used; without it only time and output are limited. */
  readonly meter?: Meter;
  readonly access?: work.Access | undefined;
  /** Every agent of the run, the reviewer included. */
  readonly agents?: readonly work.AgentSpec[];
  readonly onUsage?: OnUsage;
  /** Without it, agents have no memory. */
  readonly askMemory?: AskMemory;
}
