/**
 * The dependencies injected into the `work.agent` activity, which runs one agent process on one
 * task (see activity.ts).
 */
import type { work } from '../../contracts/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../../runtime/embedded/control/server.ts';
import type { Launch } from './prepared-launch.ts';
import type { MeteredAttempt } from './meter.ts';
import type { ProviderPauses } from './provider-pauses.ts';

export interface LoopDetector {
  /**
   * Consumes one line of agent output. Returns true if the agent is repeating itself and should be
   * stopped.
   */
  feed(line: string): boolean;
}

/** Repository context that is placed around the task in a model agent's prompt. */
export interface Briefing {
  /** Precedes the task, and is the same for every task of a run. */
  readonly prefix: string;
  /** Follows the task. */
  readonly delta: string;
}

/** Sends an attempt's request to the run's memory service. Never rejects. */
export type AskMemory = (
  payload: work.AgentPayload,
  request: ControlRequest,
) => Promise<ControlAnswer>;

export interface AgentActivityDependencies {
  /** The directories that the full sandbox hides from agents, apart from their own workspace. */
  readonly hidden?: () => Promise<readonly string[]>;
  /**
   * A directory that no agent can read, for the conversation in which this task's reproduction is
   * written.
   */
  readonly privateState?: (payload: work.AgentPayload) => string;
  /** Another such directory, for the sessions of the run's model agents. */
  readonly sessions?: (run: string) => string;
  /**
   * Builds a child process's restricted environment, with `temp` as its temporary directory and the
   * `passEnv` variables passed through.
   */
  readonly environment: (
    passEnv: readonly string[],
    temp: string,
  ) => Promise<Readonly<Record<string, string>>>;
  /** Returns the directory where the run's goal probes leave files for its agents to read. */
  readonly shared?: (run: string) => string;
  /** The directory in which the repository's runs share the usage limits that they have met. */
  readonly knownLimits?: string;
  /** Returns the shared pauses, or null unless the run waits for every failure of a provider. */
  readonly pauses?: (run: string) => ProviderPauses | null;
  readonly loop: () => LoopDetector;
  /**
   * Overrides the full prompt. The default asks the agent to do the task and leave its change in
   * the files.
   */
  readonly prompt?: (task: work.TaskSpec, failure: string) => string;
  readonly briefing?: (payload: work.AgentPayload) => Promise<Briefing>;
  /** Hides the run's secrets in a text. */
  readonly mask?: (text: string) => string;
  readonly memory?: AskMemory | undefined;
  /**
   * If set, the program starts in its interactive mode, and this function puts it on a terminal.
   */
  readonly interactive?: ((launch: Launch, payload: work.AgentPayload) => Launch) | undefined;
  /** Starts metering an attempt. If absent, usage limits are not monitored. */
  readonly meter?: (payload: work.AgentPayload, onStop: () => void) => MeteredAttempt;
  /** Records what the attempt has used so far. */
  readonly onUsage?: (payload: work.AgentPayload, usage: work.AgentUsage) => Promise<void>;
  /**
   * Snapshots the refs, config, hooks and stash of the user's repository. The returned function
   * lists what has changed since, to detect an unsandboxed agent that modified them.
   */
  readonly watch: (repository: string) => Promise<() => Promise<string[]>>;
}
