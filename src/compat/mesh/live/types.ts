/**
 * The public options and results of a running mesh: thousands of numbered agents that commit operations at a common target time.
 * A "module" is the user's code that the agents run, given by the option `work`.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Job } from '../core/index.ts';
import type { HostFigures, WorkName } from '../io/index.ts';
import type { Programs } from '../programs.ts';
import type { ProgramLimits } from '../spending.ts';
import type { OperationPicture } from '../monitor.ts';

/** Options of `openMesh`. */
export interface MeshOptions {
  /** Number of agents, grouped in sectors of 300. Default: 30,000. */
  readonly agents?: number;
  /** Worker threads that hold the agents. Default: 2. */
  readonly hosts?: number;
  /**
   * What agents run: `none` (default), `pace` (a simulated delay), or the path of a module that default-exports an
   * `AgentProgram`.
   */
  readonly work?: WorkName;
  /** External programs by capability, started when an agent gets work for that capability. */
  readonly programs?: Programs;
  /** Resource limits for those programs. Default: the default limits of a run. */
  readonly limits?: ProgramLimits;
  /** False runs those programs without a sandbox, like `--no-sandbox`. Default: true, so a mesh with programs needs the full sandbox. */
  readonly sandbox?: boolean;
  /** Shell command that notifies a person of a question. It gets `SKEIN_PERSON`, `SKEIN_JOB`, and the question on stdin. */
  readonly tell?: string;
  /** Working directory of programs. Default: the current directory. */
  readonly place?: string;
  /**
   * By default, start-up measures the message delay to every agent and calls no user code. `true` also calls a `work` module five
   * times per agent with the text `measure`; `false` measures nothing.
   */
  readonly measured?: boolean;
  /** State directory, from which the next mesh of the same size resumes. Default: a temporary one that `close` removes. */
  readonly home?: string;
}

/** Selects agents: all except people, narrowed by each field that is set. */
export type Where = mesh.Where;

/**
 * The order in which agents are reached.
 * - `pipelined`: all agents, at one target time.
 * - `parallel`: the same, with a wider window and a lower quorum.
 * - `wave`: the sector coordinators, then the cluster leads, then the rest.
 * - `priority-first`: the agents' latency classes, one by one.
 */
export type Cascade = 'pipelined' | 'parallel' | 'wave' | 'priority-first';

/** Options of `broadcast`, `ask` and `everybody`. */
export interface AskOptions {
  /** The default depends on the method. `wave` and `priority-first` address whole sectors and do not accept `at`. */
  readonly strategy?: Cascade;
  /** Which agents to address. Default: all except people. */
  readonly where?: Where;
  /** Address only agents with this capability. */
  readonly capability?: string;
  /** 0 background, 1 normal (default), 2 urgent, 3 critical. A degraded mesh rejects low priorities. */
  readonly priority?: 0 | 1 | 2 | 3;
  /** Target time in Unix milliseconds, at most 10 minutes ahead. Default: the earliest time at which a quorum can be ready. */
  readonly at?: number;
  /** How far from the target time a commit still counts, in milliseconds. Default: 50, or 500 for `ask`. */
  readonly windowMs?: number;
  /** The cost of an agent being late, relative to a cost of 1 for being ready early. Higher values send earlier. Default: 32. */
  readonly lateCost?: number;
  /** Name of the approving person, which a severely degraded mesh requires. */
  readonly approvedBy?: string;
  /**
   * How many agents are enough: a share above 0 and up to 1, or `{ count }`. An operation that calls a module and has no target
   * time returns as soon as this quorum is reached. By default the strategy's share applies, and the remaining agents are waited
   * for.
   */
  readonly quorum?: number | { readonly count: number };
  /**
   * The time limit for a module's calls in milliseconds, at most 30 minutes. If the module has `prepare` and `commit` and `at` is
   * not set, it limits `prepare`. Default: 2 minutes for a question, 10 minutes for `prepare`, 30 minutes for `delegate`, and
   * otherwise 30 seconds.
   */
  readonly timeoutMs?: number;
  /** The time limit in minutes, if `timeoutMs` is not set. */
  readonly minutes?: number;
  /** Any JSON value, which a module receives as `data`. Not for `broadcast`. */
  readonly data?: unknown;
  /** Called with each answer of a module as it arrives. If it throws, the operation's promise rejects. */
  readonly onAnswer?: (answer: AgentAnswer) => unknown;
  /** Declares that a module may be asked the same question twice, which `hedge` requires. Default: false. */
  readonly idempotent?: boolean;
  /**
   * For `ask` without `at`: repeats the slowest calls on another agent, and takes the first answer. `budget` is the largest share
   * of extra calls (default: 0.1). Default: false.
   */
  readonly hedge?: boolean | { readonly budget?: number };
}

/** One whole answer of a module. */
export interface AgentAnswer {
  /** The number of the agent that answered. */
  readonly agent: number;
  /** The returned string, or the JSON of any other value. */
  readonly answer: string;
}

/** Options of `delegate`. */
export interface WorkOptions extends Omit<AskOptions, 'strategy'> {
  /** Time limit in minutes. Default: 30. */
  readonly minutes?: number;
}

/** The outcome of an operation. A rejected or partial operation is reported in `result.status`, not thrown. */
export interface Told {
  readonly result: mesh.Result;
  /** Timing details of the last phase. */
  readonly picture: OperationPicture | null;
  /** True if the agents run no user code. */
  readonly synthetic: boolean;
  /** False if there was no target time, because a module's calls were simply awaited. */
  readonly timed: boolean;
}

/** The outcome of delegated work, with the jobs that it started for external programs. */
export interface Begun extends Told {
  readonly jobs: readonly Job[];
}

export interface MeshFigures {
  /** Event loop lag of the main thread since the previous call. */
  readonly rootLagP99Ms: number;
  readonly hosts: readonly HostFigures[];
  readonly memoryBytes: number;
  readonly acknowledged: number;
  readonly messages: number;
  /** Messages dropped under overload. */
  readonly shed: number;
}

export interface SectorHealth {
  /** Running agents, in thousandths. */
  readonly permille: number;
  readonly isFrozen: boolean;
}
