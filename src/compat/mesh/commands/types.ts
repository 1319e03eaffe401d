/** The requests and replies of the commands that operate a running mesh (`skein mesh`, `skein broadcast` and others). */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Incident, Job, MeshStatus } from '../core/index.ts';
import type { WorkInProgress } from '../io/index.ts';
import type { Moment } from '../report.ts';
import type { OperationPicture } from '../monitor.ts';
import type { AskOptions, MeshFigures, SectorHealth } from '../live/types.ts';

/**
 * One line of output. `tone` selects its style: `alarm` marks rejections, open circuit breakers and halts, and `conflict` marks a
 * notice that is not an error.
 */
export interface Line {
  readonly text: string;
  readonly tone?: 'plain' | 'strong' | 'dim' | 'conflict' | 'alarm';
}

/** One command to a mesh. `verb` selects it; the other fields are its arguments. */
export interface MeshCommandRequest {
  readonly verb: string;
  /** The message, question or task. */
  readonly text?: string;
  /** The agents to act on, such as `mesh`, `sector/7`, `cluster/74`, `agent/812` or `class/E`. */
  readonly target?: string;
  readonly capability?: string;
  /** How many agents to ask. */
  readonly sample?: number;
  /** Delivery order; the default depends on the command. */
  readonly strategy?: mesh.Begin['strategy'];
  /** The capability of each pipeline stage. */
  readonly stages?: readonly string[];
  /** The number of agents to add, the percentage to kill, or the number of items to list. */
  readonly count?: number;
  readonly priority?: 0 | 1 | 2 | 3;
  /** Target time in Unix milliseconds. Default: the earliest time at which a quorum can be ready. */
  readonly at?: number;
  /** Name of the approving person, which a severely degraded mesh requires. */
  readonly approvedBy?: string;
  /** Lists only conflicts of this type. */
  readonly type?: string;
  /** Lists only conflicts of the last so many hours. */
  readonly hours?: number;
  /** Lists only unresolved conflicts. */
  readonly open?: boolean;
  /** Lists the conflicts before the one with this id, for paging. */
  readonly before?: string;
  /** New agents fill existing clusters first. */
  readonly existing?: boolean;
  /** Describe the effect without applying it. */
  readonly plan?: boolean;
  /** For a command in natural language: the command may stop work, but may not lift a restriction. The web console sets this. */
  readonly tightens?: boolean;
  /**
   * For a command in natural language: the tool calls into which a model translated it. They are used instead of the built-in
   * grammar.
   */
  readonly calls?: readonly unknown[];
  /** The model's reply, if it made no tool calls. */
  readonly reason?: string;
  /** Time limit in minutes. */
  readonly minutes?: number;
  /** How many agents are enough: a share above 0 and up to 1, or a count. */
  readonly quorum?: AskOptions['quorum'];
  /**
   * For a question that the user's module answers: repeats the slowest calls on other agents. Setting it declares that the
   * question is safe to ask twice.
   */
  readonly hedge?: boolean;
  /** The number of a job: a long-running task of an external program or a person. */
  readonly job?: number;
  /** The person who is on call, or who answers a job. */
  readonly name?: string;
  /** The person's on-call hours. */
  readonly windows?: mesh.OnCall['windows'];
  /** The capabilities whose requests the person approves in advance. */
  readonly consents?: readonly string[];
}

/** The reply to a command. `says` holds the output lines, and `next` a suggested follow-up command. */
export interface MeshCommandReply {
  readonly ok: boolean;
  readonly says: readonly Line[];
  /** The result in machine-readable form. */
  readonly data?: unknown;
  readonly next?: string;
  /** Jobs that are still running; poll them with the `job` command. */
  readonly jobs?: readonly number[];
  /** The answer describes synthetic agents, which run none of your code. */
  readonly synthetic?: boolean;
}

/** The data behind `skein top`. */
export interface MeshTop {
  readonly at: number;
  readonly startedAt: number;
  /** The agents run none of your code. */
  readonly synthetic?: boolean;
  readonly status: MeshStatus;
  readonly figures: MeshFigures;
  /** Work in progress, longest first. */
  readonly inHand: readonly WorkInProgress[];
  /** Questions that wait for a person. */
  readonly asked: readonly Job[];
  readonly sectors: readonly SectorHealth[];
  /**
   * The last finished operation. `at` is its target time, and `told` is the number of invited agents. `inWindow` is the number of
   * agents that committed within `windowMs` of the target time.
   */
  readonly last: {
    readonly verb: string;
    readonly text: string;
    readonly at: number;
    readonly told: number;
    readonly inWindow: number;
    readonly windowMs: number;
    /** False if it had no target time: `inWindow` then counts the calls that returned within the time limit. */
    readonly timed?: boolean;
    /** How long after the target time the median agent committed. */
    readonly lateMs: number | null;
  } | null;
  /** Newest first. */
  readonly incidents: readonly Incident[];
}

/**
 * The data that the web console draws twice a second. `moment` is a snapshot of all agents, and `last` has the timing of the last
 * finished operation.
 */
export interface MeshLive extends Pick<MeshTop, 'at' | 'startedAt' | 'synthetic' | 'status' | 'incidents' | 'asked'> {
  readonly moment: Moment;
  readonly last: OperationPicture | null;
}
