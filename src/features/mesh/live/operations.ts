/** Submits operations to the mesh actor and waits for their results. */
import { randomBytes } from 'node:crypto';
import { mesh } from '../../../contracts/index.ts';
import { ClosedError, type Json, TIMER_MS_MAX, TimeoutError } from '../../../kernel/index.ts';
import { HORIZON_MS } from '../core/index.ts';
import type { AskOptions, Told } from './types.ts';
import type { MeshParts } from './start.ts';

/** Every operation reports a result within this time, whatever happens to it. */
const RESULT_MS_MAX = 60_000;
/** How long an operation may wait for a degraded mesh. Crashed agents are normally back within 5 s. */
const WAITS_MS = 10_000;
/** Default time limits for a program (also the maximum for a module) and for a person's answer. */
export const JOB_MINUTES = 30;
const WINDOW_MS = 50;

export class Operations {
  readonly #parts: MeshParts;
  readonly #closed = Promise.withResolvers<never>();

  constructor(parts: MeshParts) {
    this.#parts = parts;
    this.#closed.promise.catch(() => {}); // reported to callers that await a result
  }

  async run(
    verb: mesh.Begin['verb'],
    usual: mesh.Begin['strategy'],
    payload: Json,
    options: AskOptions & { readonly stages?: readonly string[] },
    name: string = verb,
  ): Promise<Told> {
    const { strategy = usual, stages, where, capability, priority, at, approvedBy, lateCost } = options;
    // Parallel operations use the standard window unless the caller chose the strategy.
    const { windowMs = options.strategy === undefined && usual === 'parallel' ? WINDOW_MS : undefined } = options;
    const { root, waiting, failed, picture } = this.#parts;
    const operation = `${name}-${randomBytes(6).toString('hex')}`;
    const { promise, resolve } = Promise.withResolvers<mesh.Result>();
    waiting.set(operation, resolve);
    const timer = Promise.withResolvers<never>();
    timer.promise.catch(() => {}); // it can fire while `say` still waits for the disk
    const within = RESULT_MS_MAX + untilT(at) + (stages?.length ?? 1) * (windowMs ?? 0);
    const timeout = setTimeout(
      () =>
        timer.reject(
          new TimeoutError(
            `operation ${operation} reported no result within ${Math.round(within / 1000)} s; check: skein status mesh`,
          ),
        ),
      Math.min(within, TIMER_MS_MAX),
    );
    try {
      await root.say(mesh.BeginIntent, {
        operation,
        strategy,
        verb,
        payload,
        waits_ms: WAITS_MS,
        ...(stages === undefined ? {} : { stages: stages.map((each) => [{ capability: each }]) }),
        ...(where === undefined ? {} : { where }),
        ...(capability === undefined ? {} : { needs: [{ capability }] }),
        ...(priority === undefined ? {} : { priority }),
        ...(at === undefined ? {} : { target: at }),
        ...(windowMs === undefined ? {} : { window_ms: windowMs }),
        ...(lateCost === undefined ? {} : { late_cost: lateCost }),
        ...(approvedBy === undefined ? {} : { approved_by: approvedBy }),
      });
      const result = await Promise.race([promise, failed, this.#closed.promise, timer.promise]);
      return { result, picture: picture.operation(operation) };
    } finally {
      clearTimeout(timeout);
      waiting.delete(operation);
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

/** How long a caller waits for a delegated task, in milliseconds. */
export function taskMs(minutes: number = JOB_MINUTES): number {
  return Math.min(minutes, JOB_MINUTES) * 60_000;
}
