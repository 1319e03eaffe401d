/**
 * Runs the tasks of `mesh.delegate` in the fleet's process. Each attempt is a gather of one member.
 *
 * A task runs once because it is stored as an operation, whose parts are written at most once. Its
 * `begin` is stored after a member is chosen and before that member is called, and only the request
 * that stored it goes on. Any other waits for the `result`. So a task that was refused has not used
 * up its key.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CancelledError,
  canonicalJson,
  errorMessage,
  getField,
  type Id,
  type Json,
  sha256Hex,
  SkeinError,
  StorageError,
} from '../../../../core/kernel/index.ts';
import { findUnscopedTask } from '../../../../migrations/features/fleet/mesh/unscoped-tasks.ts';
import type { GatherTarget } from '../../../../platform/gather-types.ts';
import { Delegate } from '../../engine/definition/member-rules.ts';
import { newId } from '../../engine/client/real-time.ts';
import { MESH_TYPE } from '../../engine/core/plan.ts';
import type { OperationRecords } from '../core/index.ts';
import type { ClusterNode } from '../../cluster/types.ts';
import { TASK_PREFIX } from '../../names.ts';
import { Jobs } from '../../users/jobs.ts';
import { writeWithRetries } from '../kept-writes.ts';
import type { Assignment, DelegateRequest, Task } from './delegation-wire.ts';
import type { FleetGathers } from './gather.ts';
import type { AgentCalls } from './gather-agents.ts';
import { HandlerTasks } from './handler-tasks.ts';
import { type Ending, readEnding, runAttempts } from './task-attempts.ts';
import {
  beginRecords,
  finalRecords,
  operationId,
  type StoredOutcome,
  type TaskRecords,
  withoutContent,
} from './task-records.ts';
import type { MeshDelegateResult } from '../verb-types.ts';

const POLL_MS = 250;
const CANCEL_MS = 5_000;
/** How long after a task's time limit another node still waits for its result to be stored. */
const RESULT_GRACE_MS = 30_000;

export interface DelegationOptions {
  readonly gathers: FleetGathers;
  readonly flow: Promise<AgentCalls>;
  readonly store: (id: string, records: OperationRecords) => Promise<OperationRecords>;
  readonly cluster: Pick<ClusterNode, 'name' | 'nodes' | 'ask'> | undefined;
}

export class Delegations {
  readonly handlerTasks: HandlerTasks;
  readonly #options: DelegationOptions;
  readonly #jobs = new Jobs();
  /**
   * By `run`: each task that this process has begun, or is about to, and whose result it has not
   * stored yet.
   */
  readonly #running = new Map<
    string,
    { readonly id: string; readonly cancelled: AbortController }
  >();
  /**
   * The last request for each task. A repeat waits for it, so that it does not reserve a member
   * that it will never call.
   */
  readonly #requests = new Map<string, Promise<unknown>>();

  constructor(options: DelegationOptions) {
    this.#options = options;
    this.handlerTasks = new HandlerTasks(options.gathers, (key, records) =>
      this.#store({ key }, records),
    );
  }

  answer({ job, from, task }: DelegateRequest): Promise<unknown> {
    return this.#jobs.answer({ job, from }, () => {
      const same = `${digestOf(task)} ${task.key}`;
      const request = this.#runOrFollow(task, this.#requests.get(same));
      this.#requests.set(same, request);
      return request.finally(
        () => this.#requests.get(same) === request && this.#requests.delete(same),
      );
    });
  }

  async assignment(key: string): Promise<Assignment | null> {
    return (await this.#store({ key }, {})).begin?.assignment ?? null;
  }

  /**
   * Aborts the task with this operation id, on whichever node runs it. Resolves with false if it
   * may still be running, because that node is gone or does not answer.
   */
  async cancel(id: string): Promise<boolean> {
    for (const one of this.#running.values()) {
      if (one.id === id) {
        one.cancelled.abort(new CancelledError('it was cancelled, and may be partly done'));
      }
    }
    const { cluster } = this.#options;
    if (cluster === undefined) return true;
    const { begin, result } = await this.#store({ key: id.slice(TASK_PREFIX.length) }, {});
    if (begin?.assignment === undefined || result !== undefined) return true;
    const { session } = begin.assignment;
    const owner = (await cluster.nodes()).find(
      (node) => node.session === session && node.state !== 'dead',
    );
    if (owner === undefined || owner.name === cluster.name) return owner !== undefined;
    const request = { op: 'mesh', do: 'cancel', id };
    const reply = await cluster.ask(
      { node: owner.name },
      { verb: 'fleet', request },
      { timeoutMs: CANCEL_MS },
    );
    return getField(reply, 'value') === true;
  }

  async #runOrFollow(
    task: Task,
    earlier: Promise<unknown> | undefined,
  ): Promise<MeshDelegateResult> {
    const run = randomUUID();
    const cancelled = new AbortController();
    this.#running.set(run, { id: operationId(task.key), cancelled });
    try {
      await earlier?.catch(() => {});
      const unscoped = await findUnscopedTask(
        task,
        async (one) => (await this.#store(one, {})).begin?.digest === digestOf(one),
      );
      if (unscoped !== null) return await this.#follow(unscoped);
      const isNew = (await this.#store(task, {})).begin === undefined;
      return (
        (isNew ? await this.#run(task, run, cancelled.signal) : null) ?? (await this.#follow(task))
      );
    } finally {
      this.#running.delete(run);
    }
  }

  /** Returns null if another request has begun the task first. */
  async #run(task: Task, run: string, signal: AbortSignal): Promise<MeshDelegateResult | null> {
    const {
      key,
      user,
      text,
      before,
      from,
      admission,
      timeoutMs,
      waitsForShift = false,
      trace,
    } = task;
    const data = {
      text,
      from,
      taskId: sha256Hex(key).slice(0, 32),
      ...(before !== undefined && { before }),
    };
    const deadline = Date.now() + timeoutMs;
    const result = await runAttempts(task, async (number, choice, leftMs) => {
      const id = randomUUID();
      const state: { target?: GatherTarget; isTaken?: true } = {};
      const assign = async (target: GatherTarget): Promise<void> => {
        const shiftMs = waitsForShift ? (target.untilShiftMs ?? 0) : 0;
        const chosen = {
          id,
          member: target.name,
          node: target.node ?? null,
          deadline: deadline + shiftMs,
        };
        if (
          number === 1 &&
          !(await this.#begin(
            task,
            run,
            target.isPerson === true ? { ...chosen, isPerson: true } : chosen,
          ))
        ) {
          state.isTaken = true;
          throw new SkeinError('conflict', 'another request has begun the task');
        }
        state.target = target;
      };

      const request = {
        id,
        type: Delegate.type,
        data,
        from,
        user,
        choice,
        waitsForShift,
        ...(trace && { trace }),
      };
      let ending: Ending;
      try {
        ending = readEnding(
          await this.#options.gathers.runOne(
            request,
            { ...admission, timeoutMs: leftMs, signal },
            assign,
          ),
          timeoutMs,
        );
      } catch (error) {
        if (state.target === undefined && number === 1 && state.isTaken !== true) throw error;
        if (state.target === undefined) return null;
        ending = { outcome: 'unknown', error: errorMessage(error) };
      }
      const { name: member, node = null, idempotent } = state.target!;
      return { id, member, node, ...ending, isIdempotent: idempotent };
    });
    if (result === null) return null;

    const keptIn = newId();
    try {
      await writeWithRetries(
        () => this.#storeResult(task, result, keptIn),
        AbortSignal.timeout(RESULT_GRACE_MS),
      );
    } catch (cause) {
      const problem = `the task ended as ${result.outcome} on ${result.member}, but its result could not be stored`;
      throw new StorageError(`${problem}: ${errorMessage(cause)}`, { cause, code: 'storage' });
    }
    return result;
  }

  /**
   * A user's answer becomes the result of a message of theirs, so that it is exported and erased
   * with them.
   */
  async #storeResult(task: Task, result: MeshDelegateResult, id: Id): Promise<unknown> {
    const { user } = task;
    if (user === undefined) return this.#store(task, finalRecords(task, result));
    const value = {
      kind: 'keep',
      type: Delegate.type,
      data: result as unknown as Json,
      options: null,
      agent: '',
      message: '',
    };
    const receipt = await (
      await this.#options.flow
    ).submit({ type: MESH_TYPE, value, id, idempotencyKey: id, options: { user } });
    return this.#store(task, finalRecords(task, { ...withoutContent(result), keptIn: receipt.id }));
  }

  async #loadResult({ keptIn, ...stored }: StoredOutcome): Promise<MeshDelegateResult> {
    if (keptIn === undefined) return stored;
    try {
      return (await (await this.#options.flow).result(keptIn)) as MeshDelegateResult;
    } catch (cause) {
      if (!(cause instanceof SkeinError && ['not-found', 'cancelled'].includes(cause.code))) {
        throw cause;
      }
      const problem =
        'the task has run, and its result has expired or was erased: use a new idempotency key to run it again';
      throw new SkeinError('conflict', problem, { cause });
    }
  }

  /** Stores the beginning of the task. Returns false if another request has done so first. */
  async #begin(task: Task, run: string, chosen: Omit<Assignment, 'session'>): Promise<boolean> {
    const assignment = { ...chosen, session: (await this.#sessions()).own };
    const { begin } = await this.#store(task, beginRecords(run, digestOf(task), assignment));
    return begin!.run === run;
  }

  /** Waits for the result of a task that another request has begun. */
  async #follow(task: Task): Promise<MeshDelegateResult> {
    for (let isAbandoned = false; ;) {
      const { begin, result } = await this.#store(task, {});
      if (begin?.assignment === undefined || begin.digest !== digestOf(task)) {
        throw new SkeinError(
          'conflict',
          `the idempotency key${task.user === undefined ? ` ${task.key}` : ''} belongs to another task`,
        );
      }
      const { id, member, node, session, deadline } = begin.assignment;
      const error = 'the process that had delegated the task ended before it stored the result';
      const unknown = {
        id,
        outcome: 'unknown',
        member,
        node,
        error,
        failures: [],
        durationMs: null,
      } as const;
      // A new root ends the operations of a lost node with a result that has no members.
      if (result !== undefined) return this.#loadResult(result.members[0]?.task ?? unknown);
      if (isAbandoned) {
        await this.#store(task, finalRecords(task, unknown));
        continue;
      }
      const { own, live } = await this.#sessions();
      isAbandoned =
        session === own
          ? !this.#running.has(begin.run)
          : !live.includes(session) || Date.now() > deadline + RESULT_GRACE_MS;
      if (!isAbandoned) await sleep(POLL_MS);
    }
  }

  async #sessions(): Promise<{
    readonly own: string | null;
    readonly live: readonly (string | null)[];
  }> {
    const { cluster } = this.#options;
    const nodes = (await cluster?.nodes()) ?? [];
    const own = nodes.find(({ name }) => name === cluster?.name)?.session ?? null;
    return {
      own,
      live: nodes.filter(({ state }) => state !== 'dead').map(({ session }) => session),
    };
  }

  #store({ key }: Pick<Task, 'key'>, records: TaskRecords): Promise<TaskRecords> {
    return this.#options.store(operationId(key), records);
  }
}

function digestOf({ text, choice, before }: Task): string {
  const identity = before === undefined ? [text, choice] : [text, choice, before];
  return sha256Hex(canonicalJson(JSON.parse(JSON.stringify(identity)) as Json));
}
