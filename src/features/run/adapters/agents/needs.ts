/** What the activity `work.agent` is given by whoever assembles it. */
import type { work } from '../../../../core/contracts/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../../runtime/embedded/control/server.ts';
import type { Metered } from './meter.ts';

export interface LoopDetector {
  /** True when the trajectory repeats and the agent should be stopped. */
  feed(line: string): boolean;
}

/** What a model agent is told about the repository, around its task. */
export interface Briefing {
  /** Precedes the task, and is the same for every task of a run. */
  readonly prefix: string;
  /** Follows the task. */
  readonly delta: string;
}

/** Takes an attempt's request to the memory of its run. Never rejects. */
export type AskMemory = (payload: work.AgentPayload, request: ControlRequest) => Promise<ControlAnswer>;

export interface AgentNeeds {
  /** The withheld environment of a child with its own temporary directory, and with the named variables given back. */
  readonly environment: (passEnv: readonly string[], temp: string) => Promise<Readonly<Record<string, string>>>;
  /** Where probes of the run leave what its agents may read. */
  readonly shared?: (run: string) => string;
  readonly loop: () => LoopDetector;
  /** The whole message for a model; default: the task of a run, whose change is taken from the files. */
  readonly prompt?: (task: work.TaskSpec, failure: string) => string;
  readonly briefing?: (payload: work.AgentPayload) => Promise<Briefing>;
  readonly memory?: AskMemory | undefined;
  /** Watches what the attempt uses; without it nothing does. */
  readonly meter?: (task: string, agent: string, budget: number | null) => Metered;
  /** Records what the attempt has used so far. */
  readonly onUsage?: (payload: work.AgentPayload, usage: work.AgentUsage) => Promise<void>;
  /** Notes the user's refs, config, hooks and stash; the function it gives back names what changed since. */
  readonly watch: (repository: string) => Promise<() => Promise<string[]>>;
}
