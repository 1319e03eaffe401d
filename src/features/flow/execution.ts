/**
 * One run of a handler against its step log. It numbers the handler's operations, ends each from the log, and notices when the
 * handler can only wait. Results are handed over one at a time and in log order, with the microtasks drained in between, so that
 * parallel branches start their next operations in the same order in every run.
 */
import { type Json, type Millis, NonDeterminismError } from '../../kernel/index.ts';
import type { Ending, Operation, OperationKind, StepEntry, StepRequest, Suspended } from './core/index.ts';
import { asFinal } from './failures.ts';

const AUDITED_WAITS_MAX = 8;

/** The connection of a run to its actor. */
export interface StepLink {
  /** Resolves once the request is durable, and after the entries that it caused were received. `chars`: roughly its size. */
  request(request: StepRequest, chars: number): Promise<void>;
  /** False once another process may have taken over the actor. */
  readonly isHeld?: (() => boolean) | undefined;
  /** Calls back once the pending microtasks have run. */
  defer(callback: () => void): void;
  /** Passes each entry of the log to `receive`, in order. Resolves when the stored ones have been passed. */
  follow(receive: (entry: StepEntry) => void): Promise<void> | null;
}

/** How a run ended. `lost`: its requests could not be stored. */
export type RunEnd =
  | { readonly is: 'returned'; readonly value: unknown }
  | { readonly is: 'threw' | 'lost'; readonly error: unknown }
  | { readonly is: 'suspended'; readonly outcome: Omit<Suspended, 'spends'> };

/** Turns how an operation ended into what the handler gets. May throw, or return a promise. */
export type Decode = (ending: Ending, parts: readonly Json[]) => unknown;

/** Thrown by a `Decode` for a signal with invalid data. The wait starts again. */
export class InvalidSignal extends Error {}

/** `until`: the deadline that a wait had before it started again. */
type Begin = (operation: Operation, until?: Millis) => Promise<void>;

interface Started extends Operation {
  readonly begin: Begin;
  readonly decode: Decode;
  resolve: (value: unknown) => void;
  reject: (error: unknown) => void;
  state: 'open' | 'awaited' | 'ended';
  until?: Millis | undefined;
}

type Ended = Extract<StepEntry, { is: 'ended' }>;

/** A wait blocks a handler only once it is awaited: a call may be started early, and other work done meanwhile. */
class WaitPromise<T> extends Promise<T> {
  onAwait: (() => void) | null = null;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.onAwait?.();
    return super.then(onValue, onError);
  }
}

const ignore = (): void => {};
const NO_PARTS: readonly Json[] = [];

export class Execution {
  readonly started: Started[] = [];
  /** The handler itself has returned or thrown. */
  hasSettled = false;
  readonly #link: StepLink;
  readonly #canSuspend: boolean;
  readonly #signal: AbortSignal;
  /** By position: the operations that the log knows. */
  readonly #stored = new Map<number, Operation>();
  readonly #parts = new Map<number, Json[]>();
  /** In log order. */
  readonly #undelivered = new Set<Ended>();
  /** Failed steps after which the handler has started nothing. */
  #lastFailures: number[] = [];
  #seen = 0;
  #awaited = 0;
  #open = 0;
  /** Running steps and other work that keeps the handler from being suspended. */
  #busy = 0;
  #unanswered = 0;
  #isDelivering = false;
  #isTickPending = false;
  #end: RunEnd | null = null;
  #finish: ((end: RunEnd) => void) | null = null;

  constructor(link: StepLink, signal: AbortSignal, canSuspend: boolean) {
    this.#link = link;
    this.#signal = signal;
    this.#canSuspend = canSuspend;
  }

  /** Nothing more is started or delivered. */
  get isOver(): boolean {
    return this.#end !== null;
  }

  readonly receive = (entry: StepEntry): void => {
    this.#seen += 1;
    if (entry.is === 'part') {
      const parts = this.#parts.get(entry.at) ?? [];
      parts[entry.index] = entry.value;
      this.#parts.set(entry.at, parts);
    } else if (entry.is === 'forgotten') {
      this.#stored.delete(entry.at);
      for (const one of this.#undelivered) if (one.at === entry.at) this.#undelivered.delete(one);
    } else {
      this.#stored.set(entry.at, entry);
      if (entry.is === 'ended') this.#undelivered.add(entry);
      if (this.started.length > 0 && !this.#isTickPending) this.#deliverNext();
    }
  };

  /** Calls the handler. Never rejects. */
  run(handler: () => unknown): Promise<RunEnd> {
    return new Promise((resolve) => {
      this.#finish = resolve;
      void (async (): Promise<void> => {
        try {
          const value = await handler();
          this.hasSettled = true;
          this.#returned(value);
        } catch (error) {
          this.hasSettled = true;
          this.#stop({ is: 'threw', error });
        }
      })();
    });
  }

  /** Starts the handler's next operation. `begin` is called unless the log has it already. */
  start(kind: OperationKind, name: string, begin: Begin, decode: Decode): Promise<unknown> {
    const at = this.started.length;
    const started: Started = { at, kind, name, begin, decode, resolve: ignore, reject: ignore, state: 'open' };
    const settle = (resolve: Started['resolve'], reject: Started['reject']): void => {
      started.resolve = resolve;
      started.reject = reject;
    };
    const promise = kind === 'step' ? new Promise(settle) : new WaitPromise(settle);
    promise.catch(ignore); // an operation that the handler never awaits must not end the process
    if (promise instanceof WaitPromise) promise.onAwait = (): void => this.#await(started);
    if (at === 0) this.#signal.addEventListener('abort', this.#abort, { once: true });
    this.#open += 1;
    if (this.#signal.aborted) this.#abort();
    if (this.#link.isHeld?.() === false) this.#lose(new Error('the lease of the partition has ended'));
    if (this.#end !== null) return promise;
    this.started.push(started);
    this.#lastFailures = [];
    const stored = this.#stored.get(at);
    if (stored === undefined) this.hold(begin({ at, kind, name })).catch(this.#lose);
    else if (stored.kind !== kind || stored.name !== name) this.#mismatch(stored, `starts ${describe(started)}`);
    else this.#scheduleTick();
    return promise;
  }

  /** The handler is not suspended, and a failed attempt does not end, before the promise has settled. */
  hold<T>(promise: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#busy -= 1;
      this.#changed();
    };
    this.#busy += 1;
    promise.then(release, release);
    return promise;
  }

  /** The run does not end before the request is durable. */
  send(request: StepRequest, chars = 0): void {
    const answered = (): void => {
      this.#unanswered -= 1;
      this.#changed();
    };
    this.#unanswered += 1;
    this.#link.request(request, chars).then(answered, (error: unknown) => {
      this.#lose(error);
      answered();
    });
  }

  #returned(value: unknown): void {
    if (this.#end !== null) return;
    for (const stored of this.#stored.values()) if (stored.at >= this.started.length) return this.#mismatch(stored, 'returns');
    this.#stop({ is: 'returned', value });
  }

  #mismatch(stored: Operation, instead: string): void {
    const error = new NonDeterminismError(
      `NonDeterminismError: operation ${stored.at + 1} of this message was stored as ${describe(stored)}, but the handler now ${instead}; retry the dead letter to start over with this code`,
    );
    this.#stop({ is: 'threw', error: asFinal(error) });
  }

  /** A handler that is not in an operation is left to notice its signal, and keeps its slot until it has. */
  readonly #abort = (): void => {
    if (this.#open === 0 || this.#end !== null) return;
    this.#lastFailures = [];
    this.#stop({ is: 'threw', error: this.#signal.reason });
  };

  readonly #lose = (error: unknown): void => {
    if (this.#end?.is !== 'threw') this.#end = { is: 'lost', error };
    this.#changed();
  };

  #stop(end: RunEnd): void {
    this.#end ??= end;
    this.#changed();
  }

  #await(started: Started): void {
    if (started.state !== 'open') return;
    started.state = 'awaited';
    this.#awaited += 1;
    this.#scheduleTick();
  }

  #changed(): void {
    const [end, finish] = [this.#end, this.#finish];
    if (end === null) return this.#awaited > 0 ? this.#scheduleTick() : undefined;
    // Steps that run beside a failure are stored first, so that the next attempt does not repeat them.
    if (finish === null || this.#unanswered > 0 || (end.is !== 'returned' && this.#busy > 0)) return;
    if (end.is === 'threw' && this.#forgetFailures()) return;
    this.#finish = null;
    this.#signal.removeEventListener('abort', this.#abort);
    finish(end);
  }

  /** The next attempt runs the failed steps again, unless the handler has acted on their failure. */
  #forgetFailures(): boolean {
    const failures = this.#lastFailures.splice(0);
    for (const { at, error } of this.#undelivered) if (error?.kind === 'step' && at < this.started.length) failures.push(at);
    this.#undelivered.clear();
    for (const at of failures) this.send({ do: 'forget', at });
    return failures.length > 0;
  }

  #scheduleTick(): void {
    if (this.#isTickPending) return;
    this.#isTickPending = true;
    this.#link.defer(this.#tick);
  }

  readonly #tick = (): void => {
    this.#isTickPending = false;
    if (this.#deliverNext() || this.#end !== null) return;
    if (!this.#canSuspend || this.#awaited === 0 || this.#busy > 0 || this.#unanswered > 0) return;
    const waiting = this.started.filter(({ state }) => state === 'awaited').slice(0, AUDITED_WAITS_MAX);
    this.#stop({
      is: 'suspended',
      outcome: { waiting: waiting.map(({ at, kind, name }) => ({ at, kind, name })), seen: this.#seen },
    });
  };

  /** Returns whether the handler has something to go on with. */
  #deliverNext(): boolean {
    if (this.#end !== null || this.#isDelivering) return this.#isDelivering;
    for (const entry of this.#undelivered) {
      const started = this.started[entry.at];
      if (started === undefined) continue;
      this.#undelivered.delete(entry);
      this.#deliver(started, entry);
      return true;
    }
    return false;
  }

  #deliver(started: Started, entry: Ended): void {
    const settle = (how: Started['resolve'], value: unknown): void => {
      this.#isDelivering = false;
      if (this.#end !== null) return;
      if (started.state === 'awaited') this.#awaited -= 1;
      started.state = 'ended';
      this.#open -= 1;
      if (entry.error?.kind === 'step') this.#lastFailures.push(entry.at);
      how(value);
      this.#scheduleTick();
    };
    const fail = (error: unknown): void => {
      if (!(error instanceof InvalidSignal)) return settle(started.reject, error);
      // An earlier version of the handler accepted the signal, and has acted on it.
      if ([...this.#stored.keys()].some((at) => at >= this.started.length))
        return settle(started.reject, asFinal(error.cause as Error));
      this.#isDelivering = false;
      if (this.#end === null) this.#waitAgain(started, entry, error.message);
    };
    try {
      const value = started.decode(entry, this.#parts.get(entry.at) ?? NO_PARTS);
      if (!(value instanceof Promise)) return settle(started.resolve, value);
      this.#isDelivering = true;
      value.then((loaded) => settle(started.resolve, loaded), fail);
    } catch (error) {
      fail(error);
    }
  }

  #waitAgain(started: Started, entry: Ended, discarded: string): void {
    const { at, kind, name } = started;
    started.until ??= entry.until;
    this.send({ do: 'forget', at, discarded });
    this.hold(started.begin({ at, kind, name }, started.until)).catch(this.#lose);
    this.#scheduleTick();
  }
}

function describe({ kind, name }: Operation): string {
  return kind === 'sleep' ? 'a sleep' : `${kind === 'signal' ? 'waitForSignal' : kind} ${JSON.stringify(name)}`;
}
