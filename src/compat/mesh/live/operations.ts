/** Submits operations (broadcasts, questions and tasks) to the actor of a running mesh, and waits for their results. */
import { randomBytes } from 'node:crypto';
import { mesh } from '../../../core/contracts/index.ts';
import { ClosedError, type Json, TIMER_MS_MAX, TimeoutError } from '../../../core/kernel/index.ts';
import { HORIZON_MS, resolveStrategy } from '../core/index.ts';
import type { AskOptions, Told } from './types.ts';
import type { MeshParts } from './start.ts';
import { operationTiming } from './timing.ts';

/** Every operation reports a result within this time, whatever happens to it. */
const RESULT_MS_MAX = 60_000;
/** How long an operation may stay queued while the mesh is degraded. Crashed agents are normally back within 5 s. */
const QUEUE_MS_MAX = 10_000;
/** The name of operations that replay a broadcast to agents that missed it. */
export const CATCH_UP = 'catch-up';

export class Operations {
  readonly #parts: MeshParts;
  readonly #closed = Promise.withResolvers<never>();

  constructor(parts: MeshParts) {
    this.#parts = parts;
    this.#closed.promise.catch(() => {}); // reported to callers that await a result
  }

  /**
   * Runs one operation and returns its result. `verb` is the command, such as `observe` for a question, and `name` is the prefix
   * of the operation's id. Rejects if the mesh fails or closes, if `onAnswer` throws, or if no result arrives in time.
   */
  async run(
    verb: mesh.Begin['verb'],
    defaultStrategy: mesh.Begin['strategy'],
    payload: Readonly<Record<string, Json>>,
    options: AskOptions & { readonly stages?: readonly string[] },
    name: string = verb,
  ): Promise<Told> {
    const { strategy = defaultStrategy, stages, where, capability, priority, at, approvedBy, lateCost } = options;
    const { root, hosts, waiting, answers, failed, picture } = this.#parts;
    // `module` describes the user's module, or is null for synthetic agents. A catch-up repeats a broadcast that is already
    // decided, so it never uses two-phase commit (the module's `prepare` and `commit`).
    const module = name === CATCH_UP && hosts.module !== null ? { twoPhase: false } : hosts.module;
    const timing = operationTiming(module, verb, defaultStrategy, options);
    const operation = `${name}-${randomBytes(6).toString('hex')}`;
    const { promise, resolve } = Promise.withResolvers<mesh.Result>();
    waiting.set(operation, resolve);
    const interruption = Promise.withResolvers<never>();
    interruption.promise.catch(() => {}); // it can reject while `root.say` is still sending the request, before anything awaits it
    answers.open(operation, (answer) => {
      try {
        void Promise.resolve(options.onAnswer?.(answer)).catch(interruption.reject);
      } catch (error) {
        interruption.reject(error);
      }
    });
    // Count the phases, for the time limit. An unknown strategy counts as one, and is rejected when the request is sent.
    const phases = stages?.length ?? resolveStrategy({ strategy })?.phases.length ?? 1;
    const timeLimitMs = RESULT_MS_MAX + untilT(at) + phases * ((timing.window_ms ?? 0) + (timing.timeout_ms ?? 0));
    const timeout = setTimeout(
      () =>
        interruption.reject(
          new TimeoutError(
            `operation ${operation} reported no result within ${Math.round(timeLimitMs / 1000)} s; check: skein status mesh`,
          ),
        ),
      Math.min(timeLimitMs, TIMER_MS_MAX),
    );
    try {
      await root.say(mesh.BeginIntent, {
        operation,
        strategy,
        verb,
        payload: options.data === undefined ? payload : { ...payload, data: JSON.stringify(options.data) },
        waits_ms: QUEUE_MS_MAX,
        ...timing,
        ...(stages === undefined ? {} : { stages: stages.map((each) => [{ capability: each }]) }),
        ...(where === undefined ? {} : { where }),
        ...(capability === undefined ? {} : { needs: [{ capability }] }),
        ...(priority === undefined ? {} : { priority }),
        ...(at === undefined ? {} : { target: at }),
        ...(lateCost === undefined ? {} : { late_cost: lateCost }),
        ...(approvedBy === undefined ? {} : { approved_by: approvedBy }),
      });
      const result = await Promise.race([interruption.promise, promise, failed, this.#closed.promise]);
      hosts.flushAnswers();
      await Promise.race([interruption.promise, Promise.resolve()]); // `onAnswer` may have thrown on the answers that were just flushed
      return {
        // The result has only shortened answers of a module, so replace them with the full ones.
        result: module === null ? result : { ...result, answers: answers.grouped(operation, strategy === 'pipeline') },
        picture: picture.operation(operation),
        synthetic: module === null,
        timed: timing.timing !== 'at-once',
      };
    } finally {
      clearTimeout(timeout);
      waiting.delete(operation);
      answers.close(operation);
    }
  }

  /** Rejects all pending operations. */
  close(): void {
    this.#closed.reject(new ClosedError('the mesh was closed'));
  }
}

/** Milliseconds until the target time, capped at the planning horizon. */
export function untilT(at: number = 0): number {
  return Math.min(HORIZON_MS, Math.max(0, at - Date.now()));
}
