/**
 * Runs the tasks of `ctx.delegate`. The member of each attempt is stored before it is called. After
 * a crash, the task of an agent continues, because it is a message. That of any other member ends
 * as `unknown`, because it must not run twice.
 */
import { randomUUID } from 'node:crypto';
import { sha256Hex, SkeinError } from '../../../../core/kernel/index.ts';
import type {
  GatherChoice,
  GatherResult,
  GatherTarget,
} from '../../../../platform/gather-types.ts';
import { activeTrace } from '../../../../platform/tracing/spans.ts';
import type {
  HandlerDelegateOptions,
  MeshDelegateResult,
} from '../../engine/definition/mesh-types.ts';
import type { HandlerOperation } from '../handler-methods.ts';
import { operationKey } from '../operation-key.ts';
import type { Assignment } from './delegation-wire.ts';
import type { FleetGathers } from './gather.ts';
import {
  type Attempt,
  ATTEMPTS_MAX,
  type Ending,
  readEnding,
  runAttempts,
  TASK_TIMEOUT_MS,
} from './task-attempts.ts';
import { beginRecords, finalRecords, type TaskRecords, withoutContent } from './task-records.ts';

const NO_MEMBER_CODES: ReadonlySet<string> = new Set([
  'no-members',
  'denied',
  'over-budget',
  'degraded',
]);
const LOST: Ending = {
  outcome: 'unknown',
  error: 'the process that had delegated the task ended before it stored the result',
};

type StoreTask = (key: string, records: TaskRecords) => Promise<TaskRecords>;

export class HandlerTasks {
  readonly #gathers: FleetGathers;
  readonly #store: StoreTask;

  constructor(gathers: FleetGathers, store: StoreTask) {
    this.#gathers = gathers;
    this.#store = store;
  }

  async run(operation: HandlerOperation, signal: AbortSignal): Promise<MeshDelegateResult> {
    const {
      members,
      labels,
      capability,
      timeoutMs = TASK_TIMEOUT_MS,
    } = operation.options as HandlerDelegateOptions;
    const data = {
      ...(operation.data as object),
      taskId: sha256Hex(operationKey(operation.id)).slice(0, 32),
    };
    const result = await runAttempts(
      { choice: { members, labels, capability }, timeoutMs },
      async (number, choice, leftMs) => {
        const id = attemptId(operation, number);
        try {
          const attempt = await this.#attempt({ ...operation, id, data }, choice, leftMs, signal);
          await this.#store(id, finalRecords({ key: id }, withoutContent(attempt)));
          return attempt;
        } catch (error) {
          if (number > 1 && error instanceof SkeinError && NO_MEMBER_CODES.has(error.code)) {
            return null;
          }
          throw error;
        }
      },
    );
    return result!;
  }

  async abort(operation: HandlerOperation): Promise<void> {
    for (let number = 1; number <= ATTEMPTS_MAX; number += 1) {
      const id = attemptId(operation, number);
      const assignment = (await this.#store(id, {})).begin?.assignment;
      if (assignment === undefined) return;
      await this.#gathers.abort({ ...operation, id });
      await this.#store(
        id,
        finalRecords({ key: id }, withoutContent({ ...assignment, outcome: 'unknown' })),
      );
    }
  }

  async #attempt(
    operation: HandlerOperation,
    choice: GatherChoice,
    leftMs: number,
    signal: AbortSignal,
  ): Promise<Attempt> {
    const { id, type, data, agent } = operation;
    const {
      priority,
      approvedBy,
      timeoutMs = TASK_TIMEOUT_MS,
    } = operation.options as HandlerDelegateOptions;
    let assignment = (await this.#store(id, {})).begin?.assignment;
    let ending = LOST;
    const waitsForShift = (operation.options as HandlerDelegateOptions).timeoutMs === undefined;

    if (assignment === undefined) {
      const assign = async (target: GatherTarget): Promise<void> => {
        assignment = await this.#begin(id, target, leftMs);
      };
      const request = { id, type, data, from: agent, choice, waitsForShift, trace: activeTrace() };
      const options = {
        timeoutMs: leftMs,
        signal,
        ...(priority !== undefined && { priority }),
        ...(approvedBy && { approvedBy }),
      };
      ending = readEnding(
        await this.#gathers.runOne(request, options, assign, operation),
        timeoutMs,
      );
    } else if (assignment.isAgent === true) {
      // The time limit starts again, because an outage is not the agent's delay.
      const options = { members: [assignment.member], timeoutMs: leftMs };
      ending = readEnding(
        (await this.#gathers.run({ ...operation, options }, signal, {
          waitsForShift,
        })) as GatherResult,
        timeoutMs,
      );
    }
    const { member, node, isIdempotent = false } = assignment!;
    return { id, member, node, ...ending, isIdempotent };
  }

  async #begin(
    id: string,
    { name, node, idempotent, isAgent }: GatherTarget,
    leftMs: number,
  ): Promise<Assignment> {
    const run = randomUUID();
    const member = {
      member: name,
      node: node ?? null,
      isIdempotent: idempotent,
      isAgent: isAgent === true,
    };
    const assignment = { id, ...member, session: null, deadline: Date.now() + leftMs };
    const { begin } = await this.#store(id, beginRecords(run, sha256Hex(id), assignment));
    // The step is retried, and then finds the other run's member.
    if (begin!.run !== run) throw new Error('another run of the handler has begun the task');
    return assignment;
  }
}

function attemptId({ id }: HandlerOperation, number: number): string {
  return `${id}.${number}`;
}
