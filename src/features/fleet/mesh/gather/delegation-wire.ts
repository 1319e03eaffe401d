/** The requests with which a client starts and follows a task of `mesh.delegate`. */
import type { TraceContext } from '../../../../core/ports/index.ts';
import type { GatherChoice, GatherOptions } from '../../../../platform/gather-types.ts';
import type { JobRequest } from '../../users/jobs.ts';
import type { MeshDelegateResult } from '../verb-types.ts';

/**
 * A client repeats this request until it has the whole result. A user's task and a later stage have
 * their own `op`, so that no node drops `user` or `before`.
 */
export interface DelegateRequest extends JobRequest {
  readonly op: 'delegate' | 'user-delegate' | 'stage-delegate';
  readonly wait: true;
  readonly task: Task;
}

/**
 * Who got a task first. `session` is that of the node which runs the task, and null in an embedded
 * fleet.
 */
export interface Assignment extends Pick<MeshDelegateResult, 'id' | 'member' | 'node'> {
  readonly session: string | null;
  readonly deadline: number;
  readonly isPerson?: true;
  /** For a handler's task. */
  readonly isIdempotent?: boolean;
  readonly isAgent?: boolean;
}

export interface Task {
  /** A user's is in their namespace. */
  readonly key: string;
  /** The end user, as a `userKey`. */
  readonly user?: string;
  /** For a user that the task has from a handler: the key as given. See `findUnscopedTask`. */
  readonly commonKey?: string;
  readonly text: string;
  /** The previous stage's answer. */
  readonly before?: unknown;
  readonly from: string;
  readonly choice: GatherChoice;
  readonly admission: Pick<GatherOptions, 'priority' | 'approvedBy'>;
  readonly timeoutMs: number;
  readonly waitsForShift?: boolean;
  readonly trace?: TraceContext | undefined;
}
