/** Options and results of a running mesh. */
import type { mesh } from '../../../contracts/index.ts';
import type { Job } from '../core/index.ts';
import type { HostFigures, WorkName } from '../io/index.ts';
import type { Programs } from '../programs.ts';
import type { ProgramLimits } from '../spending.ts';
import type { OperationPicture } from '../picture.ts';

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
  /** Shell command that notifies a person of a question. It gets `SKEIN_PERSON`, `SKEIN_JOB`, and the question on stdin. */
  readonly tell?: string;
  /** Working directory of programs. Default: the current directory. */
  readonly place?: string;
  /** Measure every agent five times at start-up; a `work` module is called with the text `measure`. Default: true. */
  readonly measured?: boolean;
  /** State directory, from which the next mesh of the same size resumes. Default: a temporary one that `close` removes. */
  readonly home?: string;
}

/** Selects agents: all except people, narrowed by each field that is set. */
export type Where = mesh.Where;

/**
 * Delivery order: one target time for all (`pipelined`, or `parallel` with a wider window and a lower quorum),
 * coordinators then leads then the rest (`wave`), or class by class (`priority-first`).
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
  /** Cost of a late agent relative to one that waits. Higher values send earlier. Default: 32. */
  readonly lateCost?: number;
  /** Name of the approving person, which a severely degraded mesh requires. */
  readonly approvedBy?: string;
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
