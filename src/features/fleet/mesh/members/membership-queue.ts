/**
 * Keeps the `key`, `join` and `leave` lines of one connection in order, although some wait for the
 * key registry. Consecutive joins run together, so that they share its transactions.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';

const WAITING_CHARS_MAX = 64 * 2 ** 20;

interface Task {
  readonly isJoin: boolean;
  readonly chars: number;
  run(): void | Promise<void>;
}

export class MembershipQueue {
  readonly #onError: (error: unknown) => void;
  readonly #waiting = new Set<Task>();
  #waitingChars = 0;
  #running = 0;
  #isRunningJoins = false;

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError;
  }

  /** Runs the task at once if nothing is ahead of it. `chars` is the length of its line. */
  add(task: Task): void {
    if (this.#waitingChars + task.chars > WAITING_CHARS_MAX) {
      throw new SkeinError(
        'overloaded',
        `more than ${WAITING_CHARS_MAX} characters of key, join and leave lines are waiting`,
      );
    }
    this.#waiting.add(task);
    this.#waitingChars += task.chars;
    this.#advance();
  }

  #advance(): void {
    for (const task of this.#waiting) {
      if (this.#running > 0 && !(task.isJoin && this.#isRunningJoins)) return;
      this.#waiting.delete(task);
      this.#waitingChars -= task.chars;
      this.#isRunningJoins = task.isJoin;
      try {
        const work = task.run();
        if (!(work instanceof Promise)) continue;
        this.#running += 1;
        void work.catch(this.#onError).then(() => {
          this.#running -= 1;
          return this.#advance();
        });
      } catch (error) {
        this.#onError(error);
      }
    }
  }
}
