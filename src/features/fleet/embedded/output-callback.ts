/**
 * Calls a fleet's `onOutput` as a subscription, so that an output is lost neither to an error nor
 * to a restart. While the callback keeps up, it gets each output straight from its commit.
 * Otherwise it reads the log from its cursor.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { inEmptyContext } from '../../../platform/empty-context.ts';
import { askCursor } from '../ask.ts';
import type { Flow, FlowOutput } from '../engine/index.ts';
import type { OutputLog } from '../subscriptions.ts';

/** The name of the subscription. */
export const ON_OUTPUT = 'skein-on-output';

/** The cursor is stored at most this often, because each move is a commit. */
const STORE_MS = 100;
const RETRY_MS = { first: 100, max: 30_000 } as const;
/** How long closing waits for the callback, which may itself be waiting for `close`. */
const FINISH_MS = 1_000;

export class OutputCallback {
  readonly #fleet: string;
  readonly #log: OutputLog;
  readonly #callback: (output: FlowOutput) => unknown;
  readonly #stopped = new AbortController();
  /** The outputs that were committed before the cursor was read. Null from then on. */
  #early: FlowOutput[] | null = [];
  #handled = 0;
  #stored = -1;
  #newest = 0;
  #catchingUp: Promise<void> | null = null;
  #storeTimer: NodeJS.Timeout | undefined;
  #isFailing = false;

  constructor(fleet: string, log: OutputLog, callback: (output: FlowOutput) => unknown) {
    this.#fleet = fleet;
    this.#log = log;
    this.#callback = callback;
  }

  /**
   * Continues from the stored cursor. Without one, it starts after the outputs that the fleet had
   * when it opened.
   */
  async start(flow: Flow): Promise<void> {
    const [cursor, { outputs }] = await Promise.all([
      askCursor(flow.host, ON_OUTPUT),
      flow.status(),
    ]);
    const early = this.#early ?? [];
    const lastBefore = Math.min(outputs.last, (early[0]?.number ?? Infinity) - 1);
    this.#early = null;
    this.#handled = cursor ?? lastBefore;
    void this.#storeCursor();

    if (this.#handled < lastBefore) this.#catchUp(Promise.resolve());
    for (const output of early) this.offer(output);
  }

  /** Call it for each output, once it is durable. */
  offer(output: FlowOutput): void {
    if (this.#early !== null) return void this.#early.push(output);
    this.#newest = output.number;
    if (
      this.#catchingUp !== null ||
      this.#stopped.signal.aborted ||
      output.number <= this.#handled
    ) {
      return;
    }
    if (output.number > this.#handled + 1) return this.#catchUp(Promise.resolve());

    try {
      const pending = this.#call(output);
      if (pending !== null) this.#catchUp(pending);
    } catch (error) {
      this.#catchUp(Promise.reject(error));
    }
  }

  /**
   * Call it before the host closes. The outputs that remain are delivered when the fleet next
   * opens.
   */
  async stop(): Promise<void> {
    if (this.#catchingUp !== null && !this.#isFailing) {
      const finished = new AbortController();
      await Promise.race([
        this.#catchingUp,
        sleep(FINISH_MS, undefined, { signal: finished.signal }),
      ]);
      finished.abort();
    }
    this.#stopped.abort();
    if (this.#early === null) await this.#storeCursor();
  }

  /** Returns null if the callback has finished with the output already. */
  #call(output: FlowOutput): Promise<void> | null {
    const onHandled = (): void => {
      this.#handled = output.number;
      this.#isFailing = false;
      if (!this.#stopped.signal.aborted) {
        this.#storeTimer ??= setTimeout(() => void this.#storeCursor(), STORE_MS);
      }
    };
    const returned = inEmptyContext(() => this.#callback(output));
    if (returned instanceof Promise) return returned.then(onHandled);
    onHandled();
    return null;
  }

  /** Delivers from the log, once `pending` has settled, until nothing is left. */
  #catchUp(pending: Promise<void>): void {
    this.#catchingUp = this.#deliverAll(pending);
  }

  async #deliverAll(pending: Promise<void>): Promise<void> {
    const { signal } = this.#stopped;
    let attempt = pending.then(() => this.#deliverStored());
    for (let failures = 1; ; failures++) {
      const wasFailing = this.#isFailing;
      const handled = this.#handled;
      const problem = await attempt.then(() => null, errorMessage);
      if (problem === null || signal.aborted) return;

      if (this.#handled !== handled) failures = 1;
      if (!wasFailing || this.#handled !== handled) {
        process.emitWarning(
          `onOutput of fleet ${this.#fleet} failed after output ${this.#handled}, and is retried while later outputs wait: ${problem}`,
          'SkeinWarning',
        );
      }
      this.#isFailing = true;
      const pauseMs = backoffMs(failures, RETRY_MS.first, RETRY_MS.max);
      attempt = sleep(pauseMs, undefined, { signal, ref: false }).then(() => this.#deliverStored());
    }
  }

  async #deliverStored(): Promise<void> {
    const { signal } = this.#stopped;
    for (;;) {
      const newest = this.#newest;
      const page = await this.#log.read(this.#handled, false);
      for (const { number, message } of page) {
        signal.throwIfAborted();
        await this.#call({ number, message });
      }
      // An output that was offered during the read may be missing from the page.
      if (page.length === 0 && newest === this.#newest) break;
    }
    this.#catchingUp = null;
  }

  async #storeCursor(): Promise<void> {
    clearTimeout(this.#storeTimer);
    this.#storeTimer = undefined;
    const handled = this.#handled;
    if (handled === this.#stored) return;
    try {
      await this.#log.acknowledge(ON_OUTPUT, handled);
      this.#stored = Math.max(this.#stored, handled);
    } catch {
      // The next move stores it. Until then, a restart repeats these outputs.
    }
  }
}
