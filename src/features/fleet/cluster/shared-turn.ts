/** Lets the tasks of one host share a turn at a lock that keeps the tasks of other hosts out. */

interface Turn {
  readonly began: Promise<void>;
  readonly ended: Promise<void>;
  readonly release: () => void;
  tasks: number;
}

/**
 * Returns a function that runs a task under the lock. A task joins the turn that is held or
 * awaited, which ends with its last task. `withLock` takes the lock, and keeps it until the promise
 * of `runAll` resolves. If it rejects, so do the tasks.
 */
export function sharedTurn(
  withLock: (runAll: () => Promise<void>) => Promise<void>,
): <T>(task: () => Promise<T>) => Promise<T> {
  let current: Turn | null = null;
  const request = (): Turn => {
    const began = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    const ended = withLock(() => {
      began.resolve();
      return released.promise;
    });
    return { began: began.promise, ended, release: released.resolve, tasks: 0 };
  };

  return async <T>(task: () => Promise<T>): Promise<T> => {
    const turn = (current ??= request());
    turn.tasks += 1;
    try {
      // While it has a task, a turn ends only by rejecting.
      return await Promise.race([turn.began.then(task), turn.ended as Promise<never>]);
    } finally {
      turn.tasks -= 1;
      if (turn.tasks === 0) {
        current = null;
        turn.release();
        await turn.ended.catch(() => {});
      }
    }
  };
}
