/**
 * Tells an async function that has lost a race from one that the handler has never awaited. The
 * first is cancelled when the handler returns, and the second is finished. Their operations have
 * the same subscribers, so this reads the asynchronous stack that leads from an operation's promise
 * to the handler. A loser's stack has reached the handler once, and now ends at a decided race.
 */
import { afterMicrotasks, stackEnd } from './call-sites.ts';
import type { ActiveRun, StartedOperation } from './execution-types.ts';
import { usesOf } from './operation-promise.ts';

export class LostBranches {
  readonly #run: ActiveRun;
  /** The open operations that may yet have to be traced. Only parallel ones can be in a race. */
  readonly #untraced = new Set<StartedOperation>();
  #isScheduled = false;
  /** The last turn that has delivered a result to a loser. */
  #lostTurn = -1;

  constructor(run: ActiveRun) {
    this.#run = run;
  }

  /** `isHidden`: the stack of the code that has started it does not reach the handler. */
  noteStart(started: StartedOperation, isHidden: boolean, openCount: number): void {
    if (
      started.owner !== undefined ||
      started.kind === 'signal' ||
      started.kind === 'race' ||
      started.kind === 'map'
    ) {
      return;
    }
    if (isHidden && started.turn === this.#lostTurn) started.wasAwaitedByHandler = true;
    else this.#untraced.add(started);

    if (openCount < 2 || this.#isScheduled) return;
    this.#isScheduled = true;
    afterMicrotasks(this.#traceAll);
  }

  /** Call just before an operation's promise is settled. */
  noteEnd(started: StartedOperation): void {
    this.#untraced.delete(started);
    if (started.wasAwaitedByHandler !== true) return;
    trace(started, (end) => {
      if (end === 'elsewhere') this.#lostTurn = this.#run.order.turn;
    });
  }

  readonly #traceAll = (): void => {
    this.#isScheduled = false;
    for (const started of this.#untraced) {
      if (started.state !== 'open' || usesOf(started.promise).isContestant) continue;
      trace(started, (end) => (started.wasAwaitedByHandler = end === 'handler'));
    }
    this.#untraced.clear();
  };
}

/**
 * Reports where the asynchronous stack of an open operation ends, within the pending microtasks.
 * The promise adopts another one for that, which the operation settles from then on.
 */
export function trace(
  started: StartedOperation,
  onEnd: (end: ReturnType<typeof stackEnd>) => void,
): void {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  // It may be rejected before it is adopted.
  const rejectHandled = (error: unknown): void => {
    promise.catch(() => {});
    reject(error);
  };
  const look = (): Promise<unknown> => {
    onEnd(stackEnd());
    return promise;
  };
  const adopt = (onValue: (value: unknown) => void, onError: (error: unknown) => void): void =>
    void Promise.resolve().then(look).then(onValue, onError);

  // oxlint-disable-next-line unicorn/no-thenable -- a promise adopts it
  started.resolve({ then: adopt });
  started.resolve = resolve;
  started.reject = rejectHandled;
}
