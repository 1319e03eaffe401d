/**
 * Implements `ctx.write`, `setStatus` and `setAttributes` for one run (one call) of a handler.
 * `ctx.write` appends a chunk to the message's stream, which callers can read live.
 *
 * The stream is divided into parts, so that readers can discard the chunks of an operation (such as
 * a step) that has to run again. A part is identified by that operation's position `at` in the step
 * log. A write inside a step goes to the part of that step. Any other write goes to the part of the
 * operation that ended last, or to part -1 if none has. The step log counts those other writes for
 * each part (`written`), so that a replay skips them.
 */
import {
  copyJson,
  InvalidOptionError,
  PayloadTooLargeError,
} from '../../../../core/kernel/index.ts';
import { type AttributeChanges, changeAttributes } from '../client/attributes.ts';
import type { Attributes } from '../core/index.ts';
import type { Execution } from '../execution/execution.ts';
import { asFinal } from '../failures.ts';
import type { Published, StreamWriter } from './stream-writer.ts';

const STATUS_CHARS_MAX = 64 * 1024;
const CHUNK_CHARS_MAX = 4 * 1024 * 1024;
const DONE: Promise<void> = Promise.resolve();

/** The writing state of one attempt of a step. */
export interface StepOutput {
  readonly at: number;
  /** False once the step's function has ended or timed out. */
  isOpen: boolean;
  hasWritten: boolean;
}

/**
 * Finds or creates the message's `StreamWriter`, which is shared by its runs. The writer's
 * `unstored` set has the positions of successful steps whose results are not durable yet.
 */
export interface WriterSource {
  find(): StreamWriter | undefined;
  open(): StreamWriter;
  /** Only the newest run of a message may write. */
  readonly run: { readonly isNewest: boolean };
}

/**
 * Written in place of a chunk, it tells readers to discard the part of a step that has succeeded.
 */
export class Withdrawal {
  readonly part: number;

  constructor(part: number) {
    this.part = part;
  }
}

export class Publisher {
  readonly #execution: Execution;
  /** Returns undefined in a run without a host, where nothing is stored. */
  readonly #source: () => WriterSource | undefined;
  #attributes: Attributes;
  #writer: StreamWriter | undefined;
  /**
   * The part of the handler's last write outside a step, and the number of such writes in that
   * part.
   */
  #part = -1;
  #count = 0;

  constructor(
    execution: Execution,
    source: () => WriterSource | undefined,
    attributes: Attributes = {},
  ) {
    this.#execution = execution;
    this.#source = source;
    this.#attributes = attributes;
  }

  /**
   * Takes over the message's writer from an earlier run, and flushes it. Once the returned promise
   * resolves, the step log has the counts of all earlier writes.
   */
  takeOver(): Promise<void> | null {
    this.#writer = this.#source()?.find();
    return this.flush();
  }

  /** Discards the parts whose operations will run again, or no longer exist. */
  discardUnfinished(): void {
    const { written, operations } = this.#execution.log;
    for (const at of written.keys()) {
      if (
        at >= 0 &&
        operations.get(at)?.state !== 'ended' &&
        this.#writer?.unstored.has(at) !== true
      ) {
        this.#discard(at);
      }
    }
  }

  write(step: StepOutput | undefined, chunk: unknown): Promise<void> {
    if (chunk instanceof Withdrawal) {
      return this.#publish(step, () => ({ entry: `[${chunk.part}]` }));
    }
    const text = serializeWithin(chunk, 'a chunk', CHUNK_CHARS_MAX);
    return this.#publish(step, (part) => ({ entry: `[${part},${text}]` }));
  }

  setStatus(step: StepOutput | undefined, value: unknown): void {
    const status = serializeWithin(value, 'the status', STATUS_CHARS_MAX);
    void this.#publish(step, () => ({ status }));
  }

  setAttributes(step: StepOutput | undefined, changes: AttributeChanges): void {
    let attributes: Attributes;
    try {
      attributes = changeAttributes('setAttributes', this.#attributes, changes);
    } catch (error) {
      throw error instanceof InvalidOptionError ? asFinal(error) : error;
    }
    void this.#publish(step, () => ({ attributes: (this.#attributes = attributes) }));
  }

  /**
   * Call when the function of a step has ended. Returns false if a later run has discarded its
   * chunks, so that its result must not be used. Its result or its failure must be sent after
   * `flush`, or through `flushWith`.
   */
  endStep(step: StepOutput, hasSucceeded: boolean): boolean {
    step.isOpen = false;
    if (!step.hasWritten) return true;
    if (this.#source()?.run.isNewest === false) return false;
    if (hasSucceeded) this.#writer?.unstored.add(step.at);
    else this.#discard(step.at);
    return true;
  }

  /** Call when the result of a step is durable. */
  stored(at: number): void {
    this.#writer?.unstored.delete(at);
  }

  /** Returns a promise that resolves when all writes are durable, or null if they already are. */
  flush(): Promise<void> | null {
    return this.#writer?.flush() ?? null;
  }

  /**
   * Calls `send` so that its request becomes durable no earlier than the writes so far. Only for a
   * step that has written.
   */
  async flushWith(send: () => void): Promise<void> {
    return this.#writer === undefined ? send() : await this.#writer.flushWith(send);
  }

  /**
   * Sends a write to its part. Outside steps, a write is skipped if an earlier run has made it. A
   * write after the run has ended is dropped, and `isSpoiled` makes the next run replay the handler
   * from the top.
   */
  #publish(step: StepOutput | undefined, make: (part: number) => Published): Promise<void> {
    const execution = this.#execution;
    if (step !== undefined) {
      if (!step.isOpen) return DONE;
      const part = step.hasWritten ? undefined : ([step.at, 0] as const);
      step.hasWritten = true;
      return this.#add({ ...make(step.at), part });
    }
    if (execution.isOver) {
      execution.isSpoiled = true;
      return DONE;
    }
    if (this.#part !== execution.lastEnded) {
      this.#part = execution.lastEnded;
      this.#count = 0;
    }
    if ((this.#count += 1) <= (execution.log.written.get(this.#part) ?? 0)) return DONE;
    const capacity = this.#add({ ...make(this.#part), part: [this.#part, this.#count] });
    return capacity === DONE ? capacity : execution.extendTurn(capacity);
  }

  #discard(at: number): void {
    this.#execution.log.written.delete(at);
    // An entry without a chunk tells readers to discard the part. The null count removes the part
    // from the step log.
    void this.#add({ entry: `[${at}]`, part: [at, null] });
  }

  #add(published: Published): Promise<void> {
    const source = this.#source();
    if (source?.run.isNewest !== true) return DONE;
    return (this.#writer ??= source.open()).add(published) ?? DONE;
  }
}

function serializeWithin(value: unknown, what: string, charsMax: number): string {
  try {
    const text = JSON.stringify(copyJson(value, what, charsMax));
    if (text.length > charsMax) throw new PayloadTooLargeError(what, charsMax);
    return text;
  } catch (error) {
    throw asFinal(error as Error);
  }
}
