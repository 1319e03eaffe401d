/**
 * Runs the activities (attempts of handlers) of one simulated fleet process. The handlers are real,
 * but their deadlines are in virtual time.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Activities, ActivityRequest, ActivityOutcome } from '../../../core/ports/index.ts';
import { errorToOutcome } from '../../../runtime/embedded/activities.ts';
import type { FlowEngine } from '../engine/definition/description.ts';
import type { Scheduler } from './scheduler.ts';

export class HandlerActivities implements Activities {
  readonly #scheduler: Scheduler;
  readonly #table: FlowEngine['activities'];
  readonly #now: () => Millis;
  /** A function that ends each running handler. Called with null, it reports no outcome. */
  readonly #running = new Map<string, (outcome: ActivityOutcome | null) => void>();

  constructor(scheduler: Scheduler, table: FlowEngine['activities'], now: () => Millis) {
    this.#scheduler = scheduler;
    this.#table = table;
    this.#now = now;
  }

  /**
   * Starts a handler from `#table`. The first of its result, its deadline and its cancellation
   * calls `end`, and later calls are ignored. The handler can call `renew` to set a new deadline.
   * `fence` is the attempt's fencing token.
   */
  start(
    { name, actor, key, fence, deadline, payload, idempotencyKey }: ActivityRequest,
    done: (outcome: ActivityOutcome) => void,
  ): void {
    const { timeline } = this.#scheduler;
    const id = `${actor}/${key}/${fence}`;
    const abort = new AbortController();
    const timedOut: ActivityOutcome = {
      status: 'timed-out',
      detail: `${name} of ${key} did not finish by its deadline`,
    };
    const arm = (ms: number): { cancel(): void } | null =>
      ms === Infinity ? null : timeline.after(Math.max(1, ms), () => end(timedOut));
    let timer = arm((deadline ?? Infinity) - this.#now());
    const renew = (ms: number): void => {
      timer?.cancel();
      if (this.#running.get(id) === end) timer = arm(ms);
    };
    const end = (outcome: ActivityOutcome | null): void => {
      if (this.#running.get(id) !== end) return;
      this.#running.delete(id);
      timer?.cancel();
      this.#scheduler.running -= 1;
      this.#scheduler.waitChecks.delete(end);
      if (outcome?.status !== 'done' && outcome?.status !== 'failed') abort.abort();
      if (outcome !== null) timeline.after(0, () => done(outcome));
      this.#scheduler.wake();
    };
    const onBudgetWait = (onlyWaits: () => boolean): void => {
      if (this.#running.get(id) === end) this.#scheduler.waitChecks.set(end, onlyWaits);
    };
    this.#running.set(id, end);
    this.#scheduler.running += 1;
    Promise.resolve()
      .then(() =>
        abort.signal.aborted
          ? null
          : this.#table[name]!(payload as never, {
              idempotencyKey,
              signal: abort.signal,
              renew,
              onBudgetWait,
            }),
      )
      .then(
        (value) => end({ status: 'done', value: JSON.parse(JSON.stringify(value)) }),
        (error: unknown) => end(errorToOutcome(error)),
      );
  }

  cancel(actor: string, key: string, fence: number): void {
    this.#running.get(`${actor}/${key}/${fence}`)?.({
      status: 'cancelled',
      detail: 'stopped before it finished',
    });
  }

  /**
   * Simulates the death of the process. Code that is already running cannot be killed, so its
   * signal is aborted and its result is dropped.
   */
  crash(): void {
    for (const end of this.#running.values()) end(null);
  }
}
