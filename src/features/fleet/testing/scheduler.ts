/**
 * Runs real, asynchronous handlers in virtual time. It takes one event at a time and lets all
 * promises settle before the next, so the order depends only on the seed. While a handler waits for
 * something real, virtual time stands still.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { SkeinError } from '../../../core/kernel/index.ts';
import { Timeline } from '../../../runtime/simulation/index.ts';

/**
 * After this much real time without progress, a handler counts as hung and virtual time advances to
 * its timeout.
 */
const PATIENCE_MS = 5_000;
/**
 * The most events for one awaited call. A cron schedule keeps a fleet busy forever, so an empty
 * timeline cannot be the only sign of a deadlock.
 */
const EVENTS_MAX = 1_000_000;
// `idle()` resolves if nothing is due within this time, which exceeds the longest retry delay.
const IDLE_MS = 15_000;

/**
 * A call that the test scenario is awaiting. `what` names it in errors, and `events` counts the
 * events that ran meanwhile.
 */
interface Waiter {
  readonly what: string;
  /** Called when nothing is due soon. If it is null, running out of events is a deadlock. */
  readonly onIdle: (() => void) | null;
  readonly reject: (error: Error) => void;
  events: number;
}

export class Scheduler {
  readonly timeline: Timeline = new Timeline();
  /** The number of handlers that have started and not ended. */
  running = 0;
  /**
   * For some of those handlers: whether all their running steps only wait for a budget, which needs
   * time to advance.
   */
  readonly waitChecks: Map<object, () => boolean> = new Map();
  /** The number of pending requests to the host, which are answered only as events run. */
  requests = 0;
  /** Called between two events. */
  onEvent: () => void = () => {};
  readonly #waiters = new Set<Waiter>();
  #wake: (() => void) | null = null;
  #isHung = false;

  /** Tells the loop that something happened outside the timeline. */
  wake(): void {
    this.#isHung = false;
    this.#wake?.();
  }

  /** Advances virtual time until `work` settles. */
  drive<T>(what: string, work: Promise<T>): Promise<T> {
    return this.#wait(what, null, work);
  }

  idle(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    return this.#wait('idle()', resolve, promise);
  }

  /** Runs the event loop of the simulation until `scenario` settles. */
  async run<T>(scenario: Promise<T>): Promise<T> {
    const state = { isOver: false };
    const end = (): void => {
      state.isOver = true;
      this.wake();
    };
    scenario.then(end, end);
    for (await nextTurn(); !state.isOver; await nextTurn()) {
      // There are three cases:
      // - The scenario awaits no call of the fleet: wait in real time until it does.
      // - A handler is doing real work and has no request to the host: wait for it, for at most
      //   `PATIENCE_MS`.
      // - Otherwise, run the next event.
      if (this.#waiters.size === 0) {
        await this.#pause(null);
      } else if (this.requests === 0 && !this.#isHung && this.#hasBusyHandler) {
        await this.#pause(PATIENCE_MS);
      } else {
        this.#step();
      }
    }
    return scenario;
  }

  get #hasBusyHandler(): boolean {
    return this.running > [...this.waitChecks.values()].filter((onlyWaits) => onlyWaits()).length;
  }

  #wait<T>(what: string, onIdle: Waiter['onIdle'], work: Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const waiter: Waiter = { what, onIdle, reject, events: 0 };
      this.#waiters.add(waiter);
      work.finally(() => this.#waiters.delete(waiter)).then(resolve, reject);
      this.#wake?.();
    });
  }

  #step(): void {
    const waiters = [...this.#waiters];
    const idlers = waiters.filter(({ onIdle }) => onIdle !== null);
    // If the scenario awaits `idle()` and no handler runs, look only `IDLE_MS` ahead for an event.
    const isBounded = idlers.length > 0 && !this.#hasBusyHandler;
    if (this.timeline.step(isBounded ? this.timeline.now + IDLE_MS : Number.MAX_SAFE_INTEGER)) {
      this.onEvent();
      for (const waiter of waiters) {
        if ((waiter.events += 1) > EVENTS_MAX) this.#fail(waiter, `within ${EVENTS_MAX} events`);
      }
    } else if (idlers.length > 0) {
      for (const { onIdle } of idlers) onIdle!();
    } else {
      for (const waiter of waiters) this.#fail(waiter, 'and nothing is left to happen');
    }
  }

  #fail(waiter: Waiter, why: string): void {
    this.#waiters.delete(waiter);
    const hint =
      'a handler may wait for a signal, an approval or a budget; idle() runs the fleet up to such waits';
    waiter.reject(new SkeinError('deadlock', `${waiter.what} did not finish ${why}: ${hint}`));
  }

  /**
   * Waits in real time until it is woken. If `ms` passes first, the running handlers count as hung.
   */
  async #pause(ms: number | null): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const timer = ms === null ? undefined : setTimeout(resolve, ms, true);
    this.#wake = () => resolve(false);
    this.#isHung = await promise;
    clearTimeout(timer);
  }
}
