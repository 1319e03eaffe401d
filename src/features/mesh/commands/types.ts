/** The requests and replies of the commands that operate a running mesh (`skein mesh`, `skein broadcast` and others). */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Incident, Job, MeshStatus } from '../core/index.ts';
import type { WorkInProgress } from '../io/index.ts';
import type { Moment } from '../report.ts';
import type { OperationPicture } from '../monitor.ts';
import type { AskOptions, MeshFigures, SectorHealth } from '../live/types.ts';

/** One line of output. `alarm` marks rejections, open breakers and halts; `conflict` is informational. */
export interface Line {
  readonly text: string;
  readonly tone?: 'plain' | 'strong' | 'dim' | 'conflict' | 'alarm';
}

/** One command to a mesh. `verb` selects it; the other fields are its arguments. */
export interface MeshCommandRequest {
  readonly verb: string;
  /** The message, question or task. */
  readonly text?: string;
  /** `mesh`, `sector/7`, `cluster/74`, `agent/812`, `class/E`. */
  readonly target?: string;
  readonly capability?: string;
  readonly sample?: number;
  /** Delivery order; the default depends on the command. */
  readonly strategy?: mesh.Begin['strategy'];
  /** The capability of each pipeline stage. */
  readonly stages?: readonly string[];
  readonly count?: number;
  readonly priority?: 0 | 1 | 2 | 3;
  /** Target time in Unix milliseconds. Default: the earliest time at which a quorum can be ready. */
  readonly at?: number;
  /** Name of the approving person, which a severely degraded mesh requires. */
  readonly approvedBy?: string;
  /** Conflict filters: type, maximum age, unresolved only, and the id to page back from. */
  readonly type?: string;
  readonly hours?: number;
  readonly open?: boolean;
  readonly before?: string;
  /** New agents fill existing clusters first. */
  readonly existing?: boolean;
  /** Describe the effect without applying it. */
  readonly plan?: boolean;
  /** For a natural-language sentence: allow stopping work, but not resuming it. */
  readonly tightens?: boolean;
  /**
   * For a sentence: the tool calls into which a model translated it, and its reply if it made none. They replace the built-in
   * grammar.
   */
  readonly calls?: readonly unknown[];
  readonly reason?: string;
  /** Time limit in minutes. */
  readonly minutes?: number;
  /** How many agents are enough: a share above 0 and up to 1, or a count. */
  readonly quorum?: AskOptions['quorum'];
  /** For a question to a module: repeat the slowest calls on standbys, which declares the question idempotent. */
  readonly hedge?: boolean;
  readonly job?: number;
  /** On-call entry: the person, their hours, and the capabilities they approve in advance. */
  readonly name?: string;
  readonly windows?: mesh.OnCall['windows'];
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
  /** The last finished operation. `told` is the number of invited agents. */
  readonly last: {
    readonly verb: string;
    readonly text: string;
    readonly at: number;
    readonly told: number;
    readonly inWindow: number;
    readonly windowMs: number;
    /** False if it had no target time: `inWindow` then counts the calls that returned within the time limit. */
    readonly timed?: boolean;
    /** Median commit time after the target time. */
    readonly lateMs: number | null;
  } | null;
  /** Newest first. */
  readonly incidents: readonly Incident[];
}

/** The data that the console draws twice a second. */
export interface MeshLive extends Pick<MeshTop, 'at' | 'startedAt' | 'synthetic' | 'status' | 'incidents' | 'asked'> {
  readonly moment: Moment;
  readonly last: OperationPicture | null;
}
