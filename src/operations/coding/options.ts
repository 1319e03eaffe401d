/** The options of `codingAgent`, and their validation rules. */
import { is, type OptionRules } from '../../core/kernel/index.ts';
import {
  CANDIDATES_MAX,
  EVIDENCE_DEPTHS,
  REQUIRED_LABELS,
} from '../../features/runs/contracts/evidence-options.ts';
import type { AgentOptions } from '../../features/fleet/engine/index.ts';
import type { RunRequest } from '../../features/runs/index.ts';
import { runRequest } from '../repo/arguments.ts';
import type { CodingRequest } from './contract.ts';
import type { ProgressListener } from './progress.ts';

/** Answers questions about a call for a caller that follows tickets, such as `skein watch`. */
export interface Supervisor {
  /**
   * Called before each session that may cost money. Resolves with the reason why it must not start,
   * or null.
   */
  findObstacle(request: CodingRequest): Promise<string | null>;
  /**
   * Whether a task that has no stored state takes Skein's earlier work on its branch as its result.
   */
  adoptsBranch(request: CodingRequest): Promise<boolean>;
}

/** Settings that replace the repository's `skein.yaml` and the agent's own options. */
export interface RunSettings {
  readonly request: RunRequest & { readonly costMax: number };
  /** Hashes of all settings of a run, and of its checks. Absent if the settings never change. */
  readonly versions?: { readonly all: string; readonly checks: string };
}

/** The options of `codingAgent`. */
export interface CodingAgentOptions
  extends
    Pick<AgentOptions<[], null>, 'budget' | 'scopes' | 'placement'>,
    Pick<RunRequest, 'candidates' | 'require' | 'evidence'> {
  /**
   * The path of a git repository. Its `skein.yaml` applies; its working tree and HEAD are never
   * changed.
   */
  readonly repository: string;
  /** A value of `skein run --agent`, or several. */
  readonly agent: string | readonly string[];
  /** The most that one task may cost over all its calls. */
  readonly maxCostUsd: number;
  /**
   * The highest limit that a call may set for its task with `maxCostUsd`. Default: the agent's
   * `maxCostUsd`.
   */
  readonly maxRequestedCostUsd?: number;
  /**
   * The git remote to fetch from and push to; `.` is the repository itself. Default: `origin`, or
   * none if the repository has no such remote.
   */
  readonly remote?: string;
  /**
   * The branch that tasks start from. Default: the remote's default branch or, if there is no
   * remote, the branch that is checked out.
   */
  readonly base?: string;
  /**
   * The maximum number of tasks that run at once. In a cluster, the limit applies to each node.
   * Default: 4.
   */
  readonly concurrency?: number;
  /**
   * Has a separate attempt write failing tests from each task, without seeing its change: `true`
   * for the task's own agent, or a value of `skein run --agent`. Like `candidates`, it spends from
   * `maxCostUsd`. Default: what `skein.yaml` says, or else false.
   */
  readonly reproduce?: boolean | string;
  /** Overrides what `skein.yaml` says, such as `{ attemptsMax: 2 }`. */
  readonly request?: Partial<RunRequest>;
  /**
   * Returns additional variables for each fetch and push, such as credentials. Agents and checks
   * never get them.
   */
  readonly gitEnvironment?: () => Promise<Readonly<Record<string, string>>>;
  /**
   * Downloads the `source` of a call's attachment. Resolves with null if it does not download from
   * there.
   */
  readonly download?: (source: string, bytesMax: number) => Promise<Uint8Array | null>;
  /** @internal Called when a call starts to work or to wait. */
  readonly onProgress?: ProgressListener;
  /** @internal */
  readonly supervisor?: Supervisor;
  /** @internal */
  readonly settings?: {
    readonly current: { readonly run: RunSettings };
    refresh(): Promise<unknown>;
    admit<T>(session: () => Promise<T>): Promise<T | number>;
  };
}

const aWord = is.matching(/^[^\s-]\S*$/, 'a name without spaces that does not start with "-"');
export const RULES: OptionRules<CodingAgentOptions> = {
  repository: is.required(is.path),
  agent: is.required((value: unknown, name: string) =>
    (Array.isArray(value) ? is.listOf(is.text, 1) : is.text)(value, name),
  ),
  maxCostUsd: is.required(is.number(0, 1_000_000)),
  maxRequestedCostUsd: is.number(0, 1_000_000),
  remote: aWord,
  base: aWord,
  reproduce: is.rule(
    'true, false or an agent',
    (value) => typeof value === 'boolean' || (typeof value === 'string' && value.trim() !== ''),
  ),
  candidates: is.integer(1, CANDIDATES_MAX),
  require: is.oneOf(...REQUIRED_LABELS),
  evidence: is.oneOf(...EVIDENCE_DEPTHS),
  request: runRequest,
  gitEnvironment: is.function,
  download: is.function,
  onProgress: is.function,
  supervisor: is.object,
  settings: is.object,
  // These are passed on to the function `agent`, which validates them.
  concurrency: is.anything,
  budget: is.anything,
  scopes: is.anything,
  placement: is.anything,
};
