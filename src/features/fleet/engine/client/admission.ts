/**
 * Backpressure for a flow's `send`: admits callers in arrival order while the agents' queues have
 * capacity, and lets an erasure withdraw the sends that are still waiting.
 */
import { CancelledError, HighChurnMap } from '../../../../core/kernel/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';

const CREDIT_MAX = 2_048; // more would overflow the host's inbox, whose retries change the order

export class Admission {
  readonly #capacity: () => Promise<number>;
  readonly #nextCommit: () => Promise<void>;
  readonly #waiting: { readonly enter: () => void; readonly reject: (error: unknown) => void }[] =
    [];
  /**
   * The part of the last queried capacity that has not been used yet. While it is positive, callers
   * are admitted without a query.
   */
  #credit = 0;
  /** The number of sends that were admitted, but may not have reached their queue yet. */
  #inFlight = 0;
  #isPolling = false;
  /** How many times a query has left callers waiting. */
  #timesFull = 0;
  /**
   * Wakes `#poll` early. A duplicate or rejected input frees its capacity without causing a commit.
   */
  #wake: (() => void) | null = null;

  constructor(capacity: () => Promise<number>, nextCommit: () => Promise<void>) {
    this.#capacity = capacity;
    this.#nextCommit = nextCommit;
  }

  /**
   * Calls `send` as soon as there is capacity. `hasWaited` tells it whether it had to wait at a
   * full queue.
   */
  admit<T>(send: (hasWaited: boolean) => Promise<T>): Promise<T> {
    if (this.#credit > 0) return this.#enter(send, false);
    const timesFull = this.#timesFull;
    return new Promise((resolve, reject) => {
      this.#waiting.push({
        enter: () => resolve(this.#enter(send, this.#timesFull > timesFull)),
        reject,
      });
      if (!this.#isPolling) void this.#poll();
    });
  }

  /** Rejects the callers that are waiting. */
  reject(error: unknown): void {
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  async #enter<T>(send: (hasWaited: boolean) => Promise<T>, hasWaited: boolean): Promise<T> {
    this.#credit -= 1;
    this.#inFlight += 1;
    try {
      return await send(hasWaited);
    } finally {
      this.#inFlight -= 1;
      this.#wake?.();
    }
  }

  /**
   * Queries the capacity once for all waiting callers, and again after each commit while any
   * remain.
   */
  async #poll(): Promise<void> {
    this.#isPolling = true;
    try {
      while (this.#waiting.length > 0) {
        const changed = new Promise<void>((resolve) => {
          this.#wake = resolve;
          void this.#nextCommit().then(resolve);
        });
        // Read before the query, whose reply waits for a disk write.
        const inFlight = this.#inFlight;
        this.#credit = Math.min(CREDIT_MAX, await this.#capacity()) - inFlight;
        for (const { enter } of this.#waiting.splice(0, Math.max(0, this.#credit))) enter();
        if (this.#waiting.length === 0) break;
        this.#timesFull += 1;
        await changed;
      }
    } catch (error) {
      this.reject(error);
    }
    this.#isPolling = false;
  }
}

/** A send that has not been acknowledged yet. */
export interface WaitingSend {
  /** Set once its user is erased. It must then go no further. */
  withdrawal: CancelledError | null;
  /** Set once it has left for the actor, and can no longer be withdrawn. */
  hasEntered?: true;
}

interface TrackedSend {
  readonly user: string;
  readonly send: WaitingSend;
  readonly outcome: Promise<unknown>;
  readonly reject: (error: Error) => void;
}

/**
 * The sends of end users that are not stored yet. An erasure would not find them, and they would
 * bring the user's data back.
 */
export class WaitingSends {
  readonly #sends = new HighChurnMap<TrackedSend, true>();

  /**
   * Calls `run` at once. The result rejects as soon as the send is withdrawn. `user` is a
   * `userKey`.
   */
  track<T>(user: string | undefined, run: (send: WaitingSend) => Promise<T>): Promise<T> {
    const send: WaitingSend = { withdrawal: null };
    const outcome = run(send);
    if (user === undefined) return outcome;
    return new Promise((resolve, reject) => {
      const tracked = { user, send, outcome, reject };
      this.#sends.set(tracked, true);
      void outcome.then(resolve, reject).finally(() => this.#sends.delete(tracked));
    });
  }

  /**
   * Withdraws the sends of the user with this hash, before it returns. Resolves once the sends that
   * had already entered are stored.
   */
  async withdraw(user: string): Promise<void> {
    const own = [...this.#sends.keys()].filter((one) => userHash(one.user) === user);
    const waiting = own.filter(({ send }) => send.hasEntered !== true);
    for (const { send, reject } of waiting) {
      reject(
        (send.withdrawal ??= new CancelledError(
          'the message was cancelled, because its user was erased while it waited',
        )),
      );
    }
    await Promise.allSettled(
      own.flatMap(({ send, outcome }) => (send.hasEntered === true ? [outcome] : [])),
    );
  }
}
