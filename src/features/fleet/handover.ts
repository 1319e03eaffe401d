/**
 * Hot reload. When a development server reloads the source file that defines a fleet, that file
 * calls `open()` again while the fleet is still running in this process. In the *handover* that
 * follows, the old instance is drained and the new one takes its place. A *handle* is the
 * `RunningFleet` object that `open()` returns; existing handles switch to the new instance.
 *
 * A cluster node whose database went back *reopens* in the same way, with the same definition and
 * without a drain.
 */
import { ClosedError, getField, errorMessage, SkeinError } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import type { MessageStream, StreamOptions } from './engine/index.ts';
import type { Receipt } from './engine/flow.ts';
import { userView } from './engine/client/user-view.ts';
import { unlessAborted } from './client/abort.ts';
import { resumedStream } from './client/resumed-stream.ts';
import type { FleetDefinition, OpenFleetOptions, RunningFleet } from './types.ts';
import { inputRejection } from './engine/client/input-rejection.ts';

/** One opened instance of a fleet. */
export interface FleetInstance {
  readonly fleet: RunningFleet;
  /** Resolves with the reason if the instance must be replaced by a new one. */
  readonly reopening: Promise<string> | undefined;
  /** Reports that the fleet has stopped for good. */
  onFailed(error: Error): void;
  /**
   * Returns null until the instance starts to drain or close, and then a promise that resolves when
   * it has closed.
   */
  ended(): Promise<unknown> | null;
}

type Options = OpenFleetOptions & { readonly home: string };
type Start = (
  definition: FleetDefinition,
  options: Options,
  onReopenWait?: (reason: string) => void,
) => Promise<FleetInstance>;
type Method = (...args: unknown[]) => unknown;

/** Read-only methods, which are safe to call again if a handover has interrupted them. */
const READS = new Set([
  'result',
  'settled',
  'status',
  'outputs',
  'approvals',
  'deadLetters',
  'describe',
  'find',
  'schedules',
]);

/** Methods that return no promise, and so cannot wait for a handover. */
const SYNCHRONOUS = new Set(['gather']);

/** How long a call waits for a node that reopens, which may be waiting for an operator. */
const REOPEN_WAIT_MS = 30_000;

/** The fleets that run in this process, by state directory and name. */
const running = new Map<string, ReloadableFleet>();
const opening = new Map<string, Promise<unknown>>();

/**
 * Opens a fleet, or hands over to the new definition if the fleet already runs in this process.
 * Calls for one fleet are serialized.
 */
export function openOrHandOver(
  definition: FleetDefinition,
  options: Options,
  start: Start,
): Promise<RunningFleet> {
  const key = `${options.home}\0${definition.name}`;
  const open = async (): Promise<RunningFleet> => {
    const slot = running.get(key);
    if (slot?.isSameNode(options) === true) {
      await slot.handover;
      if (slot.ended() === null) return slot.handOver(definition, options);
      await slot.ended();
    }
    const opened: ReloadableFleet = new ReloadableFleet(
      await start(definition, options),
      definition,
      options,
      start,
      () => {
        if (running.get(key) === opened) running.delete(key);
      },
    );
    running.set(key, opened);
    return opened.handle;
  };
  const turn = opening.get(key)?.then(open) ?? open();
  const done: Promise<unknown> = turn
    .catch(() => {})
    .then(() => opening.get(key) === done && opening.delete(key));
  opening.set(key, done);
  return turn;
}

/** The successive instances of one fleet, behind one stable handle. */
class ReloadableFleet {
  readonly handle: RunningFleet;
  readonly #start: Start;
  readonly #onClosed: () => void;
  #instance: FleetInstance;
  #opened: readonly [FleetDefinition, Options];
  #resourcesClosed: Promise<void> | null = null;
  /** The handover in progress, if any. It never rejects. */
  #handover: Promise<unknown> | null = null;
  /** Set if that handover is a reopening. */
  #reopening: { reason: string; readonly stop: AbortController } | null = null;

  constructor(
    instance: FleetInstance,
    definition: FleetDefinition,
    options: Options,
    start: Start,
    onClosed: () => void,
  ) {
    this.#instance = instance;
    this.#opened = [definition, options];
    this.#start = start;
    this.#onClosed = onClosed;
    this.handle = this.#newHandle();
    this.#reopenWhenAsked();
  }

  get handover(): Promise<unknown> | null {
    return this.#handover;
  }

  ended(): Promise<unknown> | null {
    return this.#instance.ended();
  }

  isSameNode({ store, node }: Options): boolean {
    return store === this.#opened[1].store && node === this.#opened[1].node;
  }

  async handOver(definition: FleetDefinition, options: Options): Promise<RunningFleet> {
    if (definition === this.#opened[0]) {
      throw new StoreError(
        'busy',
        `the fleet ${definition.name} is running in process ${process.pid}, which is this one: call open() once, and keep its result`,
      );
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#handover = promise;
    try {
      await this.#replace(definition, options);
      return this.handle;
    } finally {
      this.#handover = null;
      resolve();
      this.#reopenWhenAsked();
    }
  }

  #reopenWhenAsked(): void {
    const instance = this.#instance;
    void instance.reopening?.then((reason) => {
      if (instance.ended() === null) this.#handover = this.#reopen(reason);
    });
  }

  async #reopen(reason: string): Promise<void> {
    const [definition, options] = this.#opened;
    const reopening = { reason, stop: new AbortController() };
    const { signal } = reopening.stop;
    this.#reopening = reopening;
    try {
      await this.#instance.fleet.close().catch(() => {}); // it can no longer use the database
      signal.throwIfAborted();
      this.#instance = await this.#start(
        definition,
        { ...options, signal },
        (detail) => (reopening.reason = detail),
      );
      this.#reopenWhenAsked();
    } catch (cause) {
      if (!signal.aborted) {
        this.#instance.onFailed(
          new Error(`the node could not reopen: ${errorMessage(cause)}`, { cause }),
        );
      }
    } finally {
      this.#reopening = null;
      this.#handover = null;
    }
  }

  async #awaitHandover(): Promise<void> {
    const reopening = this.#reopening;
    const { promise: overdue, reject } = Promise.withResolvers<never>();
    const timer =
      reopening &&
      setTimeout(
        () => reject(new SkeinError('unavailable', reopening.reason, { retryable: true })),
        REOPEN_WAIT_MS,
      );
    await Promise.race([this.#handover, overdue]).finally(() => clearTimeout(timer ?? undefined));
  }

  /**
   * Drains the current instance and starts the new definition. If the new definition fails to open,
   * the old definition is started again and the error is rethrown.
   */
  async #replace(definition: FleetDefinition, options: Options): Promise<void> {
    const replaced = this.#opened;
    await this.#instance.fleet.drain();
    try {
      this.#instance = await this.#start(definition, options);
      this.#opened = [definition, options];
      await closeResources(...replaced);
    } catch (error) {
      await closeResources(definition, options);
      this.#instance = await this.#start(...replaced).catch((cause: unknown) => {
        const what = `the fleet ${definition.name} has stopped: its new code did not open (${errorMessage(error)}), nor did the old`;
        throw new SkeinError('host-failed', `${what} (${errorMessage(cause)})`, { cause });
      });
      throw error;
    }
  }

  #newHandle(): RunningFleet {
    const { fleet } = this.#instance;
    const shutDown = async <T>(stopFleet: (one: RunningFleet) => Promise<T>): Promise<T> => {
      try {
        while (this.#reopening !== null) {
          this.#reopening.stop.abort();
          await this.#handover; // the new instance may have to reopen too
        }
        return await this.#use(stopFleet);
      } finally {
        if (this.ended() !== null) {
          this.#onClosed();
          await (this.#resourcesClosed ??= closeResources(...this.#opened));
        }
      }
    };
    const handle = {
      ...this.#forwarding((one) => one),
      mesh: this.#forwarding((one) => one.mesh),
      readiness: async () =>
        this.#reopening === null
          ? this.#use((one) => one.readiness())
          : { status: 'not-ready', reasons: [this.#reopening.reason] },
      metrics: async () =>
        this.#reopening === null ? this.#use((one) => one.metrics(), always) : '',
      send: (...args: unknown[]) => this.#use((one) => invoke(one, 'send', args), isInputRejected),
      call: (...args: unknown[]) => this.#call(args),
      stream: (id: string, options?: StreamOptions) => this.#stream(id, options),
      subscribe: (...args: Parameters<RunningFleet['subscribe']>) => this.#subscribe(...args),
      drain: (...args: Parameters<RunningFleet['drain']>) => shutDown((one) => one.drain(...args)),
      close: () => shutDown((one) => one.close()),
      forUser: (id: string) => ({
        ...this.#forwarding((one) => one.forUser(id)),
        ...userView(this.handle, id),
      }),
      host: fleet.host,
    };
    return Object.defineProperty(handle, 'host', {
      get: () => this.#instance.fleet.host,
    }) as RunningFleet;
  }

  /**
   * Creates a proxy for a part of the fleet, whose methods forward to the instance that is running
   * when they are called.
   */
  #forwarding<T extends object>(part: (fleet: RunningFleet) => T): T {
    const entries = Object.entries(part(this.#instance.fleet)).map(
      ([name, value]: [string, unknown]) => {
        const mayRepeat = READS.has(name) ? always : undefined;
        const forward: Method = SYNCHRONOUS.has(name)
          ? (...args) => invoke(part(this.#instance.fleet), name, args)
          : (...args) => this.#use((one) => invoke(part(one), name, args), mayRepeat);
        return [name, typeof value === 'function' ? forward : value];
      },
    );
    return Object.fromEntries(entries) as T;
  }

  /**
   * Calls `use` with the current instance, after any handover in progress. If a later handover
   * interrupts the call, `mayRepeat` decides whether to retry it on the new instance. Without
   * `mayRepeat`, it is never retried.
   */
  #use<T>(
    use: (fleet: RunningFleet) => Promise<T>,
    mayRepeat?: (error: ClosedError) => boolean,
  ): Promise<T> {
    if (this.#handover !== null) return this.#awaitHandover().then(() => this.#use(use, mayRepeat));
    const instance = this.#instance;
    const outcome = use(instance.fleet);
    if (mayRepeat === undefined && instance.reopening === undefined) return outcome;
    return outcome.catch((error: unknown) => {
      if (!this.#hasReplaced(instance)) throw error;
      if (error instanceof ClosedError && mayRepeat?.(error) === true) {
        return this.#use(use, mayRepeat);
      }
      if (
        this.#reopening === null ||
        !(error instanceof ClosedError || error instanceof StoreError)
      ) {
        throw error;
      }
      const detail = `the call was interrupted, and may have taken effect: ${this.#reopening.reason}`;
      throw new SkeinError('unavailable', detail, { retryable: true, cause: error });
    });
  }

  #hasReplaced(instance: FleetInstance): boolean {
    return this.#handover !== null || this.#instance !== instance;
  }

  async #call(args: readonly unknown[]): Promise<unknown> {
    // To resume a call after a handover, its message id is needed, and only `send` followed by
    // `result` exposes that id. The instance's own `call` is faster, so use it where hot reloads
    // are unlikely: outside development and Next.js.
    if (process.env.NODE_ENV !== 'development' && process.env.NEXT_RUNTIME === undefined) {
      const options = args[2];
      // With an idempotency key or an id, repeating the call is always safe.
      const hasKey =
        typeof options === 'string' ||
        (getField(options, 'key') ?? getField(options, 'id')) !== undefined;
      return this.#use((one) => invoke(one, 'call', args), hasKey ? always : isInputRejected);
    }
    const receipt = await this.#use((one) => invoke<Receipt>(one, 'send', args), isInputRejected);
    return this.handle.result(receipt.id);
  }

  #stream(id: string, options: StreamOptions | undefined): MessageStream {
    // Only validates the arguments; a stream reads nothing until it is iterated.
    this.#instance.fleet.stream(id, options);
    const given = { ...options };
    return resumedStream((after = given.after) =>
      this.#use(async (one) => {
        const instance = this.#instance;
        return {
          events: one.stream(id, { ...given, after }),
          isReplaced: (error) => error instanceof ClosedError && this.#hasReplaced(instance),
        };
      }),
    );
  }

  /**
   * Subscribes. If a handover ends the subscription, it continues on the new instance from its
   * stored cursor.
   */
  async #subscribe(...[options, subscriber]: Parameters<RunningFleet['subscribe']>): Promise<void> {
    if (this.#reopening !== null) {
      await unlessAborted(this.#handover!, options?.signal).catch(() => {});
    }
    if (this.#reopening !== null && options.signal?.aborted === true) return;
    let instance = this.#instance;
    await this.#use((one) => ((instance = this.#instance), one.subscribe(options, subscriber)));
    if (!this.#hasReplaced(instance) || options.signal?.aborted === true) return;
    const { from: _from, ...fromCursor } = options;
    return this.#subscribe(fromCursor, subscriber);
  }
}

async function closeResources(
  definition: FleetDefinition,
  { keepsResources }: Options,
): Promise<void> {
  if (keepsResources !== true) await definition.closeResources?.();
}

function invoke<T = unknown>(target: object, name: string, args: readonly unknown[]): Promise<T> {
  return (target as Record<string, Method>)[name]!(...args) as Promise<T>;
}

function always(): boolean {
  return true;
}

/** Whether the error proves that the input was not stored, so that sending it again is safe. */
function isInputRejected(error: ClosedError): boolean {
  return inputRejection(error) === 'closing';
}
