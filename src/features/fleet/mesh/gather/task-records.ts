/**
 * How a delegated task is stored among the mesh's operations. An erasure does not reach these
 * records.
 */
import { Delegate } from '../../engine/definition/member-rules.ts';
import type { ActResult, BeginRecord, OperationRecords } from '../core/index.ts';
import { TASK_PREFIX } from '../../names.ts';
import type { MeshDelegateResult } from '../verb-types.ts';
import type { Assignment, Task } from './delegation-wire.ts';

/**
 * With `keptIn`, it has no answer and no error, and the whole outcome is the result of the message
 * with that id.
 */
export type StoredOutcome = MeshDelegateResult & { readonly keptIn?: string };

/**
 * A task's parts are those of an action without members, so that every release can record, recover
 * and prune them. The ledger gets only a hash of a result's `members`, which is why the answer is
 * kept there.
 */
export interface TaskRecords extends OperationRecords {
  readonly begin?: BeginRecord & { readonly assignment?: Assignment };
  readonly result?: ActResult & {
    readonly members: readonly (ActResult['members'][number] & { task?: StoredOutcome })[];
  };
}

export function operationId(key: string): string {
  return TASK_PREFIX + key;
}

export function beginRecords(run: string, digest: string, assignment: Assignment): TaskRecords {
  const unused = {
    at: null,
    windowMs: 0,
    sectors: [],
    absent: [],
    quarantined: 0,
    unreachable: [],
  };
  return { begin: { run, action: Delegate.type, digest, ...unused, assignment } };
}

/** The outcome without anything that a member has said. */
export function withoutContent({
  id,
  outcome,
  member,
  node,
}: Pick<MeshDelegateResult, 'id' | 'outcome' | 'member' | 'node'>): MeshDelegateResult {
  return { id, outcome, member, node, failures: [], durationMs: null };
}

export function finalRecords({ key }: Pick<Task, 'key'>, task: StoredOutcome): TaskRecords {
  const outcome =
    task.outcome === 'done' ? 'committed' : task.outcome === 'failed' ? 'failed' : 'unknown';
  const none = {
    committed: 0,
    failed: 0,
    unknown: 0,
    inWindow: 0,
    uncertain: 0,
    aborted: 0,
    missed: 0,
    quarantined: 0,
  };
  const decided = {
    decision: 'commit',
    at: null,
    reason: `delegated to ${task.member} in the gather ${task.id}`,
  } as const;
  const summary = {
    id: operationId(key),
    action: Delegate.type,
    ...decided,
    windowMs: 0,
    unreachable: [],
  };
  const members = [{ name: task.member, node: task.node, outcome, task } as const];
  return {
    decision: { ...decided, timedOut: false },
    result: { ...summary, counts: { ...none, invited: 1, prepared: 1, [outcome]: 1 }, members },
  };
}
