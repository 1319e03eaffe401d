/**
 * Moves the backlog (messages sent in a transaction, or while the fleet was down) into the running
 * fleet, in order. A message is *taken* once the fleet has stored it, as work or as a dead letter.
 * Each message has a client-chosen id, so submitting one twice is harmless. A *pass* submits
 * batches until no row is left.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, getField } from '../../../core/kernel/index.ts';
import { unlessAborted } from '../client/abort.ts';
import type { DeadLetterRow } from './dead-letter.ts';
import { describeRefusal, offerMessage } from './refused-message.ts';
import type { SendWithChosenId } from '../types.ts';
import type { Backlog, BacklogRow, QueuedMessage } from './table.ts';

const POLL_MS = 2_000;
// The longest that startup waits for the backlog, so that full queues cannot block it.
const START_MS = 2_000;

export interface IntakeOptions {
  readonly backlog: Backlog;
  readonly send: SendWithChosenId;
  readonly deadLetter: DeadLetterRow;
  readonly warn: (detail: string) => void;
  readonly stopping: AbortSignal;
  /**
   * Whether this process is the one that polls the backlog. Any other process submits the backlog
   * only when a caller asks about a queued message.
   */
  readonly isResponsible: () => boolean;
}

export class Intake {
  readonly backlog: Backlog;
  readonly #options: IntakeOptions;
  #currentPass: Promise<void> = Promise.resolve();
  #nextPass: Promise<void> | null = null;
  #progress = Promise.withResolvers<void>();
  #lastWarning: string | null = null;
  /**
   * The row positions of the messages in the current batch that the fleet has taken. Their rows are
   * removed only after the whole batch has been submitted.
   */
  readonly #taken = new Set<number>();
  /**
   * The rows that the last pass could not make dead letters, each with the error. They hold up no
   * other row.
   */
  #skipped: ReadonlyMap<number, unknown> = new Map();
  #failingSince: number | null = null;
  /** A query that is retried during an outage does not fail. */
  #queryingSince: number | null = null;

  constructor(options: IntakeOptions) {
    this.backlog = options.backlog;
    this.#options = options;
  }

  /** For how long rows could not be taken. Waiting at a full queue does not count. */
  get stalledMs(): number {
    const since = this.#options.isResponsible()
      ? (this.#failingSince ?? this.#queryingSince)
      : null;
    return since === null ? 0 : performance.now() - since;
  }

  /** Starts polling. Resolves once the queued messages have been submitted, or after `START_MS`. */
  async start(): Promise<void> {
    const { backlog, stopping } = this.#options;
    const first = this.#poll();
    void (async () => {
      // After the first poll, poll every `POLL_MS` until `stopping` is aborted, which makes the
      // sleep reject.
      for (
        await first;
        await sleep(POLL_MS, true, { signal: stopping, ref: false }).catch(() => false);
      ) {
        await this.#poll();
      }
    })();
    if (backlog.exists) await Promise.race([first, sleep(START_MS, null, { ref: false })]);
  }

  /**
   * Resolves when every message that was queued before the call has been taken or skipped. A pass
   * that is already running may miss such a message, so all callers share one further pass that
   * starts after it.
   */
  takeAll(): Promise<void> {
    const begin = (): Promise<void> => {
      this.#nextPass = null;
      return (this.#currentPass = this.#takeBatches());
    };
    return (this.#nextPass ??= this.#currentPass.then(begin, begin));
  }

  /** Waits while the message is in the backlog. */
  async waitUntilTaken(id: string, signal?: AbortSignal): Promise<void> {
    for (;;) {
      const { promise: progress } = this.#progress;
      const row = await this.backlog.find(id);
      if (row === null || this.#taken.has(row.position)) return;
      if (this.#skipped.has(row.position)) await unlessAborted(sleep(POLL_MS), signal);
      await unlessAborted(Promise.race([progress, this.takeAll()]), signal);
    }
  }

  async #poll(): Promise<void> {
    const { warn, stopping, isResponsible } = this.#options;
    const takeAndCheck = async (): Promise<void> => {
      await this.takeAll();
      for (const error of this.#skipped.values()) throw error;
    };
    try {
      if (isResponsible()) await takeAndCheck();
      this.#lastWarning = null;
      this.#failingSince = null;
    } catch (error) {
      this.#failingSince ??= performance.now();
      const detail = `queued messages cannot be taken at present, and are kept: ${errorMessage(error)}`;
      if (detail !== this.#lastWarning && !stopping.aborted) warn(detail);
      this.#lastWarning = detail;
    }
  }

  /**
   * Submits batches until no row is left. A temporary error ends the pass, and the remaining rows
   * stay.
   */
  async #takeBatches(): Promise<void> {
    const { backlog } = this.#options;
    const skipped = new Map<number, unknown>();
    let batches: number[][] = [];

    for (;;) {
      if (batches.length === 0) {
        batches = await this.#timeQuery(backlog.nextBatches([...skipped.keys()]));
      }
      const positions = batches.shift();
      if (positions === undefined) break;
      const rows = await this.#timeQuery(backlog.rowsAt(positions));
      const messages = await Promise.all(rows.map(readUnlessDamaged));
      // All messages are submitted in one turn of the event loop, which preserves their order.
      const outcomes = await Promise.allSettled(
        rows.map((row, i) => this.#take(row, messages[i] ?? null, skipped)),
      );
      const taken = rows.filter(({ position }) => this.#taken.has(position));
      await this.#timeQuery(backlog.remove(taken)).finally(() => this.#taken.clear());
      this.#notifyProgress();
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
      if (skipped.size + this.#skipped.size === 0) this.#failingSince = null;
    }
    this.#skipped = skipped;
  }

  async #take(
    row: BacklogRow,
    message: QueuedMessage | null,
    skipped: Map<number, unknown>,
  ): Promise<void> {
    const { send, deadLetter, warn } = this.#options;
    const reason = message === null ? 'it is damaged' : await offerMessage(send, message);
    if (reason !== null) {
      try {
        await deadLetter(row, message);
      } catch (error) {
        skipped.set(row.position, error);
        return;
      }
      warn(`${describeRefusal(message?.id ?? `#${row.position}`, reason)}; see skein dlq`);
    }
    this.#taken.add(row.position);
    this.#notifyProgress();
  }

  #timeQuery<T>(query: Promise<T>): Promise<T> {
    this.#queryingSince = performance.now();
    return query.finally(() => (this.#queryingSince = null));
  }

  #notifyProgress(): void {
    this.#progress.resolve();
    this.#progress = Promise.withResolvers();
  }
}

async function readUnlessDamaged(row: BacklogRow): Promise<QueuedMessage | null> {
  try {
    return await row.message();
  } catch (error) {
    if (error instanceof SyntaxError || getField(error, 'code') === 'undecryptable') return null;
    throw error;
  }
}
