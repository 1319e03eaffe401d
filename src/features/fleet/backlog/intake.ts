/**
 * Moves the backlog (messages sent while the fleet was down) into the running fleet, in order. A message is *taken* once the
 * fleet has accepted it. Each message has a client-chosen id, so submitting one twice is harmless. A *pass* submits batches until
 * no message is pending.
 *
 * A message that the fleet rejects is *set aside*: its row stays in the backlog, with the error. Either the fleet refused it, or
 * it is a *conflict*, which means that another message has the same id or idempotency key but different data.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CancelledError, MessageFailedError, errorMessage } from '../../../core/kernel/index.ts';
import type { Receipt } from '../engine/index.ts';
import { unlessAborted } from '../client/abort.ts';
import { isTransientPartitionError } from '../partition/requests.ts';
import { encodeError } from '../client/wire.ts';
import type { Backlog, BacklogRow, QueuedMessage } from './table.ts';

const POLL_MS = 2_000;
const START_MS = 2_000; // the longest that startup waits for the backlog, so that full queues cannot block it

export interface IntakeOptions {
  readonly backlog: Backlog;
  readonly send: (message: QueuedMessage) => Promise<Receipt>;
  readonly warn: (detail: string) => void;
  readonly stopping: AbortSignal;
  /**
   * Whether this process is the one that polls the backlog. Any other process submits the backlog only when a caller asks about a
   * queued message.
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
   * The row positions of the messages in the current batch that the fleet has accepted. Their rows are removed only after the
   * whole batch has been submitted.
   */
  readonly #taken = new Set<number>();

  constructor(options: IntakeOptions) {
    this.backlog = options.backlog;
    this.#options = options;
  }

  /** Starts polling. Resolves once the queued messages have been submitted, or after `START_MS`. */
  async start(): Promise<void> {
    const { backlog, stopping, isResponsible } = this.#options;
    const poll = (): Promise<void> => (isResponsible() ? this.#takeOrReport() : Promise.resolve());
    const first = backlog.requeueRefused().then(poll, (error: unknown) => this.#warnOnce(error));
    void (async () => {
      // After the first poll, poll every `POLL_MS` until `stopping` is aborted, which makes the sleep reject.
      for (await first; await sleep(POLL_MS, true, { signal: stopping, ref: false }).catch(() => false);) await poll();
    })();
    if (backlog.exists) await Promise.race([first, sleep(START_MS, null, { ref: false })]);
  }

  /**
   * Resolves when every message that was queued before the call has been accepted or set aside. A pass that is already running
   * may miss such a message, so all callers share one further pass that starts after it.
   */
  takeAll(): Promise<void> {
    const begin = (): Promise<void> => {
      this.#nextPass = null;
      return (this.#currentPass = this.#takeBatches());
    };
    return (this.#nextPass ??= this.#currentPass.then(begin, begin));
  }

  /** Waits while the message is pending. Resolves with its row if it was set aside, and otherwise with null. */
  async waitUntilTaken(id: string, signal?: AbortSignal): Promise<BacklogRow | null> {
    for (;;) {
      const { promise: progress } = this.#progress;
      const row = await this.backlog.find(id);
      if (row?.state !== 'pending') return row;
      if (this.#taken.has(row.position)) return null;
      await unlessAborted(Promise.race([progress, this.takeAll()]), signal);
    }
  }

  #takeOrReport(): Promise<void> {
    return this.takeAll().then(
      () => void (this.#lastWarning = null),
      (error: unknown) => this.#warnOnce(error),
    );
  }

  #warnOnce(error: unknown): void {
    const { warn, stopping } = this.#options;
    const detail = `queued messages cannot be taken at present, and are kept: ${errorMessage(error)}`;
    if (detail !== this.#lastWarning && !stopping.aborted) warn(detail);
    this.#lastWarning = detail;
  }

  /** Submits batches until no message is pending. A temporary error ends the pass, and the remaining rows stay pending. */
  async #takeBatches(): Promise<void> {
    const { backlog } = this.#options;
    for (let rows = await backlog.next(); rows.length > 0; rows = await backlog.next()) {
      const read = await Promise.allSettled(rows.map((row) => row.message()));
      for (const one of read) if (one.status === 'rejected' && isTemporary(one.reason)) throw one.reason;
      // All messages are submitted in one turn of the event loop, which preserves their order.
      const sent = await Promise.allSettled(
        read.map((one, i) => (one.status === 'fulfilled' ? this.#submit(rows[i]!, one.value) : Promise.reject(one.reason))),
      );
      await backlog.remove(rows.filter(({ position }) => this.#taken.has(position))).finally(() => this.#taken.clear());
      for (const [i, outcome] of sent.entries()) {
        const one = read[i]!;
        await this.#setAsideIfRejected(
          rows[i]!,
          one.status === 'fulfilled' ? JSON.stringify(one.value.id) : `#${rows[i]!.position}`,
          outcome,
        );
      }
      this.#notifyProgress();
    }
  }

  async #submit({ position }: BacklogRow, message: QueuedMessage): Promise<Receipt> {
    const receipt = await this.#options.send(message);
    if (receipt.conflict !== true) this.#taken.add(position);
    this.#notifyProgress();
    return receipt;
  }

  #notifyProgress(): void {
    this.#progress.resolve();
    this.#progress = Promise.withResolvers();
  }

  /** Sets a message aside if its submission was refused or conflicted. Rethrows a temporary error. */
  async #setAsideIfRejected(row: BacklogRow, name: string, outcome: PromiseSettledResult<Receipt>): Promise<void> {
    if (outcome.status === 'fulfilled' && outcome.value.conflict !== true) return;
    if (outcome.status === 'rejected' && isTemporary(outcome.reason)) throw outcome.reason;
    // The erasure of its user has withdrawn it, and deleted its row.
    if (outcome.status === 'rejected' && outcome.reason instanceof CancelledError) return;
    const detail =
      outcome.status === 'fulfilled'
        ? `the queued message ${name} was not taken, and is kept: message ${outcome.value.id} has its id or idempotency key, but different data`
        : `the queued message ${name} was refused, and is kept for the next start unless it is cancelled: ${errorMessage(outcome.reason)}`;
    await this.backlog.setAside(row, outcome.status === 'fulfilled' ? 'conflict' : 'refused', detail);
    this.#options.warn(detail);
  }
}

/** The error for a caller that awaits the result of a message that was set aside. */
export async function setAsideError(row: BacklogRow): Promise<Error> {
  return new MessageFailedError(await row.error(), { reason: 'refused' });
}

function isTemporary(error: unknown): boolean {
  const encoded = encodeError(error);
  return encoded.retryable || isTransientPartitionError(encoded);
}
