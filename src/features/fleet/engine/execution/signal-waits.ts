/**
 * Keeps the `waitForSignal` calls of one run of a handler from swallowing signals after they have
 * lost a race, such as a `Promise.race` with a timeout. A lost wait gives its signal back to the
 * flow actor, and is *dormant* until it is awaited again.
 *
 * A race around an async function is invisible. So a signal is *doubtful* if the handler had moved
 * on while its wait was open, and does not await that wait. The message fails if another wait needs
 * such a signal, unless both belong to a listener: code in the background that has responded with
 * an operation.
 */
import { NonDeterminismError } from '../../../../core/kernel/index.ts';
import { type EndedEntry, operationIdentity } from '../core/index.ts';
import { afterMicrotasks, currentBranch } from './call-sites.ts';
import type { ActiveRun, StartedOperation } from './execution-types.ts';
import { offerToRaces, usesOf } from './operation-promise.ts';

export class SignalWaits {
  readonly #execution: ActiveRun;
  /** The waits that have not ended, except those of `ctx.race`. */
  readonly #waits = new Set<StartedOperation>();
  /** The dormant waits that may be wanted again. */
  readonly #toReview = new Set<StartedOperation>();
  /** The doubtful signals by name, with whether an operation has followed. */
  readonly #doubtful = new Map<string, { readonly hasResponse: boolean }>();
  /** Set during the turn that delivers a signal which may become doubtful. */
  #watch: { isAwaited: boolean; hasResponse: boolean } | null = null;

  constructor(execution: ActiveRun) {
    this.#execution = execution;
  }

  /** Call when the handler starts an operation. Returns false if the run has failed. */
  noteStart(started: StartedOperation): boolean {
    if (this.#watch !== null) {
      this.#watch.hasResponse = true;
      this.#watch.isAwaited ||= currentBranch() !== null;
    }
    return started.kind !== 'signal' || this.#add(started);
  }

  #add(wait: StartedOperation): boolean {
    this.#waits.add(wait);
    const doubt = this.#doubtful.get(wait.name);
    this.#doubtful.delete(wait.name);
    if (
      doubt !== undefined &&
      !wait.wasStarted &&
      (!doubt.hasResponse || currentBranch() !== null)
    ) {
      this.#fail(wait);
    }
    return !this.#execution.isOver;
  }

  /** Leaves a wait to `ctx.race`. */
  remove(wait: StartedOperation): void {
    this.#waits.delete(wait);
  }

  /**
   * Returns what to resolve a wait with, or null if it has lost a race and given the signal back.
   */
  receive(
    wait: StartedOperation,
    entry: EndedEntry,
    data: unknown,
  ): { readonly value: unknown } | null {
    const execution = this.#execution;
    const uses = usesOf(wait.promise);
    const isKnown =
      entry.value === undefined || !uses.isUsed || !this.#waits.has(wait) || execution.isRelayed;
    const isOvertaken =
      !isKnown &&
      (wait.awaitedAt! < execution.deliveries || wait.turn < execution.lastStarted!.turn);
    const value = isOvertaken ? this.#watchResponse(wait, data) : data;

    const races = isKnown ? null : uses.races;
    const isLost =
      !isKnown &&
      (uses.isLost || (races !== null && !offerToRaces(races, asThenable(value, isOvertaken))));
    // If the log continues, an earlier run has delivered the signal, and may have acted on it.
    if (isLost && !execution.isBehindLog && !execution.isReplaying) {
      this.#giveBack(wait, entry);
      return null;
    }

    this.#waits.delete(wait);
    return { value };
  }

  review(wait: StartedOperation): void {
    this.#toReview.add(wait);
    this.#execution.scheduleTick();
  }

  /**
   * Reopens and returns the dormant waits that are wanted again. This is put off while the handler
   * is catching up with its log, because they may lose their races again.
   */
  wake(): StartedOperation[] {
    const { log, isBehindLog } = this.#execution;
    if (this.#toReview.size === 0 || (isBehindLog && log.undelivered.size > 0)) return [];

    const isWanted = ({ state, at, promise }: StartedOperation): boolean =>
      state === 'dormant' && log.operations.get(at)!.state === 'dormant' && !usesOf(promise).isLost;
    const woken = [...this.#toReview].filter(isWanted);
    this.#toReview.clear();
    for (const wait of woken) wait.state = 'open';
    return woken;
  }

  /**
   * Wraps a signal's data in a thenable, from whose callback the asynchronous stack shows whether
   * the handler awaits it.
   */
  #watchResponse(wait: StartedOperation, data: unknown): unknown {
    const execution = this.#execution;
    const watch = { isAwaited: false, hasResponse: false };

    const judge = (): void => {
      this.#watch = null;
      if (watch.isAwaited || execution.hasSettled) return;
      this.#doubtful.set(wait.name, watch);
      if (watch.hasResponse) return;

      // A newer wait takes precedence, so this one may have taken the signal from an older one.
      const isOlder = (other: StartedOperation): boolean =>
        other.turn < wait.turn && this.#isOpenBeside(wait, other);
      const starved = [...this.#waits].find(
        (other) => isOlder(other) && !usesOf(other.promise).isLost,
      );
      if (starved !== undefined && !execution.isBehindLog) this.#fail(starved);
    };
    const trace = (): unknown => {
      watch.isAwaited ||= currentBranch() !== null;
      if (this.#watch !== watch) afterMicrotasks(judge);
      this.#watch = watch;
      return data;
    };

    return {
      // oxlint-disable-next-line unicorn/no-thenable -- a promise adopts it
      then: (resolve: (value: unknown) => void): void =>
        void Promise.resolve().then(trace).then(resolve),
    };
  }

  /**
   * Other lost waits for that name are withdrawn too. Otherwise each would receive and return the
   * signal in turn, and a later signal could overtake it.
   */
  #giveBack(wait: StartedOperation, { value, isDirect }: EndedEntry): void {
    wait.state = 'dormant';
    const others = [...this.#waits].filter(
      (other) => this.#isOpenBeside(wait, other) && usesOf(other.promise).isLost,
    );
    const lost = others.map(({ at }) => at);
    const request = {
      do: 'return',
      ...operationIdentity(wait),
      value: value!,
      isDirect: isDirect === true,
      lost,
    } as const;
    void this.#execution.send(request, JSON.stringify(value).length + 8 * lost.length);
  }

  #isOpenBeside(wait: StartedOperation, other: StartedOperation): boolean {
    return other !== wait && other.state === 'open' && other.name === wait.name;
  }

  #fail(wait: StartedOperation): void {
    const name = JSON.stringify(wait.name);
    this.#execution.fail(
      new NonDeterminismError(
        `NonDeterminismError: the handler waits for the signal ${name}, but one has gone to a wait that may have lost a race inside an async function or a callback; use ctx.race or the option timeoutMs of waitForSignal, retry the dead letter, and send the signal again`,
      ),
    );
  }
}

function asThenable(value: unknown, isThenable: boolean): PromiseLike<unknown> {
  return isThenable ? (value as PromiseLike<unknown>) : Promise.resolve(value);
}
