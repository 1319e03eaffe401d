/**
 * Narrowed types over the stored `TaskRecord`, which say which fields a task has in each state.
 * They exist only at compile time: a stored record may still carry a field of an earlier state,
 * which its type hides. A new field is readable in every state unless `BaseTask` omits it, and
 * transitions copy it until one removes it.
 */
import type { READY, RUNNABLE } from '../contracts/stored-names.ts';
import type { work } from '../contracts/index.ts';

export type Task = IdleTask | RunnableTask | BusyTask | QueuedTask | HeldTask | ReadyTask;
export type BusyTask =
  | PreparingTask
  | WorkingTask
  | TakingTask
  | VettingTask
  | AssessingTask
  | ReviewingTask;

type Fields<Name extends keyof work.TaskRecord> = Pick<work.TaskRecord, Name>;
type CheckedField = 'content' | 'combined' | 'evidence';
type ReadyField =
  | 'landedChange'
  | 'accepted'
  | 'verifiedBy'
  | 'newTests'
  | 'failsWithout'
  | 'regenerated'
  | 'installOnline';

/** The fields that a task has in every state. */
export type BaseTask = Omit<
  work.TaskRecord,
  'metered' | 'isAssessing' | 'reviewer' | 'needsReview' | CheckedField | ReadyField
>;
/**
 * A task outside the landing queue. Without `State`, it may be between two states, and cannot be
 * stored.
 */
export type UnqueuedTask<State = work.TaskState> = BaseTask & {
  readonly state: State;
  readonly landing: null;
};
export type WithWorkspace<T> = T & { readonly workspace: string };

/** Waits for its dependencies, a reply or a resume, or has failed. */
export type IdleTask = UnqueuedTask<'waiting' | 'blocked' | 'needs-input' | 'open' | 'failed'>;
/**
 * Waits for an agent slot. If `reviewer` is set, it needs the reviewer agent instead of a new
 * attempt.
 */
export type RunnableTask = UnqueuedTask<typeof RUNNABLE> & Fields<'reviewer'>;
export type PreparingTask = UnqueuedTask<'preparing'>;
export type WorkingTask = WithWorkspace<UnqueuedTask<'working'>> & Fields<'metered'>;
/** Its agent was dispatched, and is running or waits for its turn to start. */
export type DispatchedTask = WorkingTask | WithWorkspace<PreparingTask>;
export type TakingTask = WithWorkspace<UnqueuedTask<'taking'>>;

// The stored state `vetting` covers three activities: the quick checks, the assessment and the
// reviewer agent.
export type VettingTask = WithWorkspace<UnqueuedTask<'vetting'>>;
export type AssessingTask = UnqueuedTask<'vetting'> & { readonly isAssessing: true };
export type ReviewingTask = UnqueuedTask<'vetting'> &
  Fields<'metered'> & { readonly reviewer: { readonly budget: number | null } };

export type QueuedTask = BaseTask & {
  readonly state: 'queued' | 'landing';
  readonly landing: work.LandingEntry;
};
export type HeldTask = UnqueuedTask<'held'> & Fields<'needsReview' | CheckedField>;
export type ReadyTask = UnqueuedTask<typeof READY> &
  Fields<CheckedField | ReadyField> & { readonly commit: string };
