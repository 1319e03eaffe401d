/**
 * Lets the code that syncs with a shared store, such as Redis, run functions inside turns of the
 * memory actor. Only there is it safe to access the scopes, which a `RelayTurn` exposes. A function
 * is registered as a numbered job. A `RelayIntent` message carries the number to the actor, which
 * then calls `run`.
 */
import type { memory } from '../../../core/contracts/index.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import { RelayIntent, type RelayJobs, type RelayTurn } from '../core/sync/relay.ts';
import { MemoryRefused } from '../errors.ts';

const TURN_COST = 1000; // the work per turn, in units of one applied operation

export class TurnRunner implements RelayJobs {
  /**
   * Whether the shared store enforces idempotency keys across replicas, so that the actor must
   * record them.
   */
  readonly deduplicates: boolean;
  readonly #host: Promise<OpenHost>;
  readonly #jobs = new Map<number, (turn: RelayTurn) => void>();
  #count = 0;

  constructor(host: Promise<OpenHost>, deduplicates: boolean) {
    this.#host = host;
    this.deduplicates = deduplicates;
  }

  run(job: number, turn: RelayTurn): void {
    this.#jobs.get(job)?.(turn);
  }

  /** Runs `work` in one turn. An exception rejects the promise and does not stop the host. */
  async once<T>(work: (turn: RelayTurn) => T): Promise<T> {
    const host = await this.#host;
    const job = (this.#count += 1);
    const result = Promise.withResolvers<T>();
    // Avoid an unhandled rejection; it is awaited once the turn is committed.
    result.promise.catch(() => {});
    this.#jobs.set(job, (turn) => {
      try {
        result.resolve(work(turn));
      } catch (error) {
        result.reject(error);
      }
    });
    try {
      const answer = (await host.say(
        RelayIntent,
        { job },
        { source: host.address },
      )) as unknown as memory.MemoryAnswer;
      if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
      return await result.promise;
    } finally {
      this.#jobs.delete(job);
    }
  }

  /**
   * Runs a generator that yields the cost of each step, over as many turns as that takes. `begin`
   * creates the generator. Its argument's `at` is updated to the current turn before each batch of
   * steps.
   */
  async stepwise(
    begin: (turn: { readonly at: RelayTurn }) => Generator<number, void>,
  ): Promise<void> {
    let running:
      | { readonly turn: { at: RelayTurn }; readonly steps: Generator<number, void> }
      | undefined;
    const step = (at: RelayTurn): boolean => {
      const turn = running?.turn ?? { at };
      if (turn.at.scopes !== at.scopes) {
        throw new MemoryRefused('unavailable', 'the memory was reloaded during a sync: retry');
      }
      turn.at = at;
      running ??= { turn, steps: begin(turn) };
      for (let left = TURN_COST; left > 0;) {
        const { done, value } = running.steps.next();
        if (done === true) return true;
        left -= value;
      }
      return false;
    };
    while (!(await this.once(step)));
  }
}
