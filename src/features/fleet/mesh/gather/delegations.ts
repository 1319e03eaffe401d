/**
 * Runs the tasks of `mesh.delegate` in the fleet's process. Each attempt is a gather of one member.
 *
 * A task runs once because it is stored as an operation, whose parts are written at most once. Its `begin` is stored after a member
 * is chosen and before that member is called, and only the request that stored it goes on. Any other waits for the `result`. So a
 * task that was refused has not used up its key.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CancelledError,
  canonicalJson,
  errorMessage,
  getField,
  type Json,
  sha256Hex,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import type { GatherTarget } from '../../../../platform/gather-types.ts';
import { Delegate } from '../../engine/definition/member-rules.ts';
import type { ActResult, BeginRecord, OperationRecords } from '../../../mesh/core/index.ts';
import type { ClusterNode } from '../../cluster/types.ts';
import { TASK_PREFIX } from '../../names.ts';
import { Jobs } from '../../users/jobs.ts';
import type { Assignment, DelegateRequest, Task } from './delegation-wire.ts';
import type { FleetGathers } from './gather.ts';
import { memberKey } from './gather-choice.ts';
import type { MemberFailure, MeshDelegateResult } from '../verb-types.ts';

const ATTEMPTS_MAX = 3;
const POLL_MS = 250;
const CANCEL_MS = 5_000;
/** How long after a task's time limit another node still waits for its result to be stored. */
const RESULT_GRACE_MS = 30_000;

/**
 * A task's parts are those of an action without members, so that every release can record, recover and prune them. The ledger gets
 * only a hash of a result's `members`, which is why the answer is kept there.
 */
interface TaskRecords extends OperationRecords {
  readonly begin?: BeginRecord & { readonly assignment?: Assignment };
  readonly result?: ActResult & { readonly members: readonly (ActResult['members'][number] & { task?: MeshDelegateResult })[] };
}

export interface DelegationOptions {
  readonly gathers: FleetGathers;
  readonly store: (id: string, records: OperationRecords) => Promise<OperationRecords>;
  readonly cluster: Pick<ClusterNode, 'name' | 'nodes' | 'ask'> | undefined;
  readonly warn: (detail: string) => void;
}

export class Delegations {
  readonly #options: DelegationOptions;
  readonly #jobs = new Jobs();
  /** By `run`: each task that this process has begun, or is about to, and whose result it has not stored yet. */
  readonly #running = new Map<string, { readonly id: string; readonly cancelled: AbortController }>();
  /** The last request for each task. A repeat waits for it, so that it does not reserve a member that it will never call. */
  readonly #requests = new Map<string, Promise<unknown>>();

  constructor(options: DelegationOptions) {
    this.#options = options;
  }

  answer({ job, from, task }: DelegateRequest): Promise<unknown> {
    return this.#jobs.answer({ job, from }, () => {
      const same = `${digestOf(task)} ${task.key}`;
      const request = this.#runOrFollow(task, this.#requests.get(same));
      this.#requests.set(same, request);
      return request.finally(() => this.#requests.get(same) === request && this.#requests.delete(same));
    });
  }

  async assignment(key: string): Promise<Assignment | null> {
    return (await this.#store({ key }, {})).begin?.assignment ?? null;
  }

  /**
   * Aborts the task with this operation id, on whichever node runs it. Resolves with false if it may still be running, because that
   * node is gone or does not answer.
   */
  async cancel(id: string): Promise<boolean> {
    for (const one of this.#running.values()) {
      if (one.id === id) one.cancelled.abort(new CancelledError('it was cancelled, and may be partly done'));
    }
    const { cluster } = this.#options;
    if (cluster === undefined) return true;
    const { begin, result } = await this.#store({ key: id.slice(TASK_PREFIX.length) }, {});
    if (begin?.assignment === undefined || result !== undefined) return true;
    const { session } = begin.assignment;
    const owner = (await cluster.nodes()).find((node) => node.session === session && node.state !== 'dead');
    if (owner === undefined || owner.name === cluster.name) return owner !== undefined;
    const request = { op: 'mesh', do: 'cancel', id };
    const reply = await cluster.ask({ node: owner.name }, { verb: 'fleet', request }, { timeoutMs: CANCEL_MS });
    return getField(reply, 'value') === true;
  }

  async #runOrFollow(task: Task, earlier: Promise<unknown> | undefined): Promise<MeshDelegateResult> {
    const run = randomUUID();
    const cancelled = new AbortController();
    this.#running.set(run, { id: operationId(task.key), cancelled });
    try {
      await earlier?.catch(() => {});
      const isNew = (await this.#store(task, {})).begin === undefined;
      return (isNew ? await this.#run(task, run, cancelled.signal) : null) ?? (await this.#follow(task));
    } finally {
      this.#running.delete(run);
    }
  }

  /** Returns null if another request has begun the task first. */
  async #run(task: Task, run: string, signal: AbortSignal): Promise<MeshDelegateResult | null> {
    const { key, text, from, choice, admission, timeoutMs, trace } = task;
    const startedAt = performance.now();
    const failures: MemberFailure[] = [];
    const taskId = sha256Hex(key).slice(0, 32);
    const deadline = Date.now() + timeoutMs;
    let last: Omit<MeshDelegateResult, 'failures' | 'durationMs'> | null = null;
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
      const id = randomUUID();
      const state: { target?: GatherTarget; isTaken?: true } = {};
      const assign = async (target: GatherTarget): Promise<void> => {
        const chosen = { id, member: target.name, node: target.node ?? null, deadline };
        if (attempt === 1 && !(await this.#begin(task, run, target.isPerson === true ? { ...chosen, isPerson: true } : chosen))) {
          state.isTaken = true;
          throw new SkeinError('conflict', 'another request has begun the task');
        }
        state.target = target;
      };
      const earlier: MemberFailure[] =
        last === null ? [] : [...failures, { member: last.member, node: last.node, error: last.error! }];
      const failed = earlier.map(({ member, node }) => memberKey(member, node));
      const request = {
        id,
        type: Delegate.type,
        data: { text, from, taskId },
        from,
        choice: { ...choice, count: 1, isTask: true, ...(last !== null && { failed }) },
        ...(trace && { trace }),
      };
      const leftMs = Math.max(1, timeoutMs - (performance.now() - startedAt));
      let ending: Pick<MeshDelegateResult, 'outcome' | 'value' | 'error'>;
      try {
        const result = await this.#options.gathers.runOne(request, { ...admission, timeoutMs: leftMs, signal }, assign);
        const answer = result.answers[0];
        const failure = result.failures[0];
        if (answer !== undefined) {
          ending = { outcome: 'done', value: answer.value };
        } else if (failure !== undefined) {
          ending = { outcome: 'failed', error: failure.error };
        } else {
          ending = {
            outcome: 'timeout',
            error: `it did not answer within ${timeoutMs} ms; timeoutMs or --timeout raises the limit`,
          };
        }
      } catch (error) {
        if (state.isTaken === true) return null;
        if (state.target === undefined && last === null) throw error;
        if (state.target === undefined) break; // no other member can take it, so the last failure stands
        ending = { outcome: 'unknown', error: errorMessage(error) };
      }
      const { name: member, node = null, idempotent } = state.target!;
      failures.splice(0, Infinity, ...earlier);
      last = { id, member, node, ...ending };
      if (ending.outcome !== 'failed' || !idempotent) break;
    }
    const result = { ...last!, failures, durationMs: performance.now() - startedAt };
    await this.#store(task, finalRecords(task, result)).catch((error: unknown) =>
      this.#options.warn(`the result of the task ${result.id} was not stored, so a repeat will lack it: ${errorMessage(error)}`),
    );
    return result;
  }

  /** Stores the beginning of the task. Returns false if another request has done so first. */
  async #begin(task: Task, run: string, chosen: Omit<Assignment, 'session'>): Promise<boolean> {
    const unused = { at: null, windowMs: 0, sectors: [], absent: [], quarantined: 0, unreachable: [] };
    const assignment = { ...chosen, session: (await this.#sessions()).own };
    const { begin } = await this.#store(task, {
      begin: { run, action: Delegate.type, digest: digestOf(task), ...unused, assignment },
    });
    return begin!.run === run;
  }

  /** Waits for the result of a task that another request has begun. */
  async #follow(task: Task): Promise<MeshDelegateResult> {
    for (let isAbandoned = false; ;) {
      const { begin, result } = await this.#store(task, {});
      if (begin?.assignment === undefined || begin.digest !== digestOf(task)) {
        throw new SkeinError('conflict', `the idempotency key ${task.key} belongs to another task`);
      }
      const { id, member, node, session, deadline } = begin.assignment;
      const error = 'the process that had delegated the task ended before it stored the result';
      const unknown = { id, outcome: 'unknown', member, node, error, failures: [], durationMs: null } as const;
      // A new root ends the operations of a lost node with a result that has no members.
      if (result !== undefined) return result.members[0]?.task ?? unknown;
      if (isAbandoned) {
        await this.#store(task, finalRecords(task, unknown));
        continue;
      }
      const { own, live } = await this.#sessions();
      isAbandoned =
        session === own ? !this.#running.has(begin.run) : !live.includes(session) || Date.now() > deadline + RESULT_GRACE_MS;
      if (!isAbandoned) await sleep(POLL_MS);
    }
  }

  async #sessions(): Promise<{ readonly own: string | null; readonly live: readonly (string | null)[] }> {
    const { cluster } = this.#options;
    const nodes = (await cluster?.nodes()) ?? [];
    const own = nodes.find(({ name }) => name === cluster?.name)?.session ?? null;
    return { own, live: nodes.filter(({ state }) => state !== 'dead').map(({ session }) => session) };
  }

  #store({ key }: Pick<Task, 'key'>, records: TaskRecords): Promise<TaskRecords> {
    return this.#options.store(operationId(key), records);
  }
}

function operationId(key: string): string {
  return TASK_PREFIX + key;
}

function digestOf({ text, choice }: Task): string {
  return sha256Hex(canonicalJson(JSON.parse(JSON.stringify([text, choice])) as Json));
}

function finalRecords({ key }: Task, task: MeshDelegateResult): TaskRecords {
  const outcome = task.outcome === 'done' ? 'committed' : task.outcome === 'failed' ? 'failed' : 'unknown';
  const none = { committed: 0, failed: 0, unknown: 0, inWindow: 0, uncertain: 0, aborted: 0, missed: 0, quarantined: 0 };
  const decided = { decision: 'commit', at: null, reason: `delegated to ${task.member} in the gather ${task.id}` } as const;
  const summary = { id: operationId(key), action: Delegate.type, ...decided, windowMs: 0, unreachable: [] };
  const members = [{ name: task.member, node: task.node, outcome, task } as const];
  return {
    decision: { ...decided, timedOut: false },
    result: { ...summary, counts: { ...none, invited: 1, prepared: 1, [outcome]: 1 }, members },
  };
}
