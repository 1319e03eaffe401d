/**
 * Stores and expires what a flow actor keeps of finished work:
 * - the numbered output log
 * - the results of inputs
 * - *views*: a message's attributes, its status, and its stream of chunks, which is stored in
 *   batches
 *
 * All are cold records. `out.read` requests such records, and they arrive as a later input of the
 * actor.
 */
import type { Id, Millis } from '../../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../../core/ports/index.ts';
import { type TableOf, recordValue } from '../../../../../core/ports/tables.ts';
import type { View } from '../items.ts';
import type { FlowMessage } from '../handlers/run-payload.ts';
import type { Ending } from '../handlers/steps.ts';
import { deleteView, type ExpiredView } from '../reports/views.ts';
import type { ColdEffects } from '../tables.ts';
import { NO_OUTPUTS, type OutputRange, RANGE_TABLE } from './output-range.ts';

export const OUTPUT_TABLE: TableOf<'output', NumberedOutput> = 'output';
export const RESULT_TABLE: TableOf<'result', ResultRecord> = 'result';
/**
 * An index by age, for expiry. Each key starts with a time. For a result, the rest of the key is
 * its key in `RESULT_TABLE`, and the value is `true`, or names the item that started its message
 * (`parent`). For a view, the value is an `ExpiredView`.
 */
export const RESULT_AGE_TABLE: TableOf<
  'result-age',
  true | { readonly parent: string } | ExpiredView
> = 'result-age';
/** By the key of a result that is kept for its parent: its key in `RESULT_AGE_TABLE`. */
export const RESULT_HOLD_TABLE: TableOf<'result-hold', string> = 'result-hold';
/** The prefix of the reads that end such a hold. */
export const RELEASE_READ = '#release ';
/** The key of the timer and of the read that delete what has expired. */
export const EXPIRY = '#expiry';
export const TRIM = '#trim';

export const KEEP_OUTPUTS = 100_000;
export const KEEP_RESULTS_MS: number = 24 * 60 * 60 * 1000; // as long as an idempotency key

const DELETES_MAX = 500; // records deleted while handling one actor input
const BATCH_DELETES_MAX = 2_000; // stream batches deleted while handling one actor input
const SWEEP_EVERY_MS = 60_000;
// A result that is kept for a parent expires again after this, plus `keepResultsMs`.
const PARENT_CHECK_MS = 3_600_000;
const NUMBER_DIGITS = 12;
const TIME_DIGITS = 15;

/** An output of a flow. */
export interface NumberedOutput {
  /** Its position in the output log, from 1 and without gaps. */
  readonly number: number;
  readonly message: FlowMessage;
}

/**
 * A request to the flow actor, which allows `keepOutputs` to delete the outputs up to the number
 * `through`.
 */
export interface OutputRelease {
  readonly do: 'release-outputs';
  readonly key: '';
  readonly through: number;
}

/** How one agent finished an input. Its key is `<id>/<agent>`. */
export interface ResultRecord extends Ending {
  /** The agent offers the input's contract. */
  readonly isOffered: boolean;
  /** No agent is still working on the input. */
  readonly isLast: boolean;
  /** No other agent receives the input. */
  readonly isOnly: boolean;
  /**
   * The partition that handled the input, if it is not this one. If the input's dead letter is
   * retried, only that partition has the new result.
   */
  readonly remote?: number;
  /** The input's end user. Read it with `readParts`. */
  readonly user?: string;
  /** The input's contract, if it has an end user. A user token needs it. */
  readonly type?: string;
}

export function outputKey(number: number): string {
  return String(number).padStart(NUMBER_DIGITS, '0');
}

export class Archive {
  readonly #keepOutputs: number;
  readonly #keepResultsMs: number;
  #range = NO_OUTPUTS;
  /**
   * Later outputs are not deleted. It is not stored, because the fleet may have other sinks after a
   * restart.
   */
  #released: number;
  /** The last output that the fleet has expired, for its age or its number. */
  #aged = 0;
  /**
   * Whether the expiry timer or its read is pending. It starts as true, because the actor sets the
   * timer when it loads.
   */
  #isSweeping = true;

  constructor(
    keepOutputs: number = KEEP_OUTPUTS,
    keepResultsMs: number = KEEP_RESULTS_MS,
    holdsOutputs = false,
  ) {
    this.#released = holdsOutputs ? 0 : Infinity;
    this.#keepOutputs = keepOutputs;
    this.#keepResultsMs = keepResultsMs;
  }

  get range(): OutputRange {
    return this.#range;
  }

  load(range: OutputRange): void {
    this.#range = range;
  }

  publish(message: FlowMessage, out: ColdEffects): void {
    const number = this.#range.last + 1;
    out.put(OUTPUT_TABLE, outputKey(number), { number, message });
    this.#trim(number, out);
  }

  releaseOutputs(through: number, now: Millis, out: ColdEffects): void {
    this.#released = through;
    this.trimReleased(now, out);
  }

  expireOutputs(through: number, now: Millis, out: ColdEffects): void {
    this.#aged = Math.max(this.#aged, Math.min(through, this.#range.last));
    this.trimReleased(now, out);
  }

  /**
   * Deletes a page of the outputs that were held. Handles the timer `TRIM`, which it sets if more
   * remain.
   */
  trimReleased(now: Millis, out: ColdEffects): void {
    const { last } = this.#range;
    if (this.#lastExpired(last) >= this.#range.first) this.#trim(last, out);
    if (this.#lastExpired(last) >= this.#range.first) out.timer(TRIM, now + 1);
  }

  putResult(
    id: Id,
    agent: string,
    result: ResultRecord,
    now: Millis,
    out: ColdEffects,
    parent?: string,
  ): void {
    const key = `${id}/${agent}`;
    out.put(RESULT_TABLE, key, result);
    indexResult(key, now, result.isOffered ? parent : undefined, out);
    if (!this.#isSweeping) this.#sweepAfter(now, now, out);
  }

  /**
   * Call when a child's result is in its parent's step log, so that it can expire like any other.
   * `released` continues.
   */
  release(id: Id, out: ColdEffects): void {
    out.read(RELEASE_READ + id, { table: RESULT_HOLD_TABLE, prefix: `${id}/`, limit: DELETES_MAX });
  }

  /** Handles the records of a read under `RELEASE_READ`. */
  released(records: readonly StoredRecord[], now: Millis, out: ColdEffects): void {
    for (const { key, value } of records) {
      out.put(RESULT_HOLD_TABLE, key, null);
      out.put(RESULT_AGE_TABLE, recordValue(RESULT_HOLD_TABLE, value), null);
      indexResult(key, now, undefined, out);
      if (!this.#isSweeping) this.#sweepAfter(now, now, out);
    }
  }

  /**
   * Schedules the deletion of a finished item's view, which is kept as long as a result. `item` is
   * `<agent>/<message id>`.
   */
  expireView(
    item: string,
    view: View | undefined,
    now: Millis,
    out: ColdEffects,
    isUnthreaded = false,
  ): void {
    if (view === undefined || view.thread !== undefined) return;
    const { time, attributes = {}, batches = 0, name, isNameIndexed } = view;
    const indexed = isNameIndexed === true && { name: name!, isNameIndexed };
    out.put(RESULT_AGE_TABLE, `${String(now).padStart(TIME_DIGITS, '0')}view/${item}`, {
      item,
      time,
      attributes,
      batches,
      ...indexed,
      ...(isUnthreaded && { isUnthreaded }),
    });
    if (!this.#isSweeping) this.#sweepAfter(now, now, out);
  }

  /**
   * Deletes a view of a thread at once, and leaves its stream, which nothing can read without it,
   * to the next sweep.
   */
  dropView(view: ExpiredView, now: Millis, out: ColdEffects): void {
    const left = deleteView(view, 0, out);
    if (left === null) return;
    out.put(RESULT_AGE_TABLE, `${'0'.repeat(TIME_DIGITS)}view/${view.item}`, left);
    this.#isSweeping = true;
    out.timer(EXPIRY, now);
  }

  /**
   * Handles the timer `EXPIRY`. The actor also sets that timer when it loads, because the limits
   * may have been lowered.
   */
  sweep(now: Millis, out: ColdEffects): void {
    const { first, last } = this.#range;
    if (this.#lastExpired(last) >= first) {
      this.#trim(last, out);
      return out.timer(EXPIRY, now + 1);
    }
    out.read(EXPIRY, { table: RESULT_AGE_TABLE, prefix: '', limit: 1 });
  }

  /**
   * Deletes the expired records among those that the read `EXPIRY` has returned, and then reads the
   * next page or sets the timer. A result is kept for as long as the item that started its message
   * `mayContinue` and has not received it.
   */
  deleteExpired(
    records: readonly StoredRecord[],
    now: Millis,
    out: ColdEffects,
    mayContinue: (item: string) => boolean,
    isKept: (view: ExpiredView) => boolean = () => false,
  ): void {
    this.#isSweeping = records.length > 0;
    let deletesLeft = BATCH_DELETES_MAX;
    for (const { key, value } of records) {
      const at = Number(key.slice(0, TIME_DIGITS));
      const entry = recordValue(RESULT_AGE_TABLE, value);
      const view = entry !== true && 'item' in entry ? entry : null;
      const parent = entry !== true && 'parent' in entry ? entry.parent : undefined;
      // By `dropView`, and so due at once.
      const isDropped = at === 0 && view !== null && view.attributes === undefined;
      if (!isDropped && at + this.#keepResultsMs > now) return this.#sweepAfter(at, now, out);
      const resultKey = key.slice(TIME_DIGITS);
      if (parent !== undefined && mayContinue(parent)) {
        indexResult(resultKey, now + PARENT_CHECK_MS, parent, out);
      } else if (view === null) {
        out.put(RESULT_TABLE, resultKey, null);
        if (parent !== undefined) out.put(RESULT_HOLD_TABLE, resultKey, null);
      }
      // Delete the index record. If a view is too large to delete at once, store what `deleteView`
      // has left of it instead.
      out.put(
        RESULT_AGE_TABLE,
        key,
        view === null || isKept(view) ? null : deleteView(view, deletesLeft, out),
      );
      if ((deletesLeft -= view?.batches ?? 0) <= 0) break;
    }
    if (this.#isSweeping) this.readExpired(out);
  }

  /** Requests the oldest results, for `deleteExpired`. */
  readExpired(out: ColdEffects): void {
    out.read(EXPIRY, { table: RESULT_AGE_TABLE, prefix: '', limit: DELETES_MAX });
  }

  #sweepAfter(oldest: Millis, now: Millis, out: ColdEffects): void {
    const keepMs = this.#keepResultsMs;
    this.#isSweeping = true;
    if (keepMs !== Infinity) {
      out.timer(EXPIRY, Math.max(oldest + keepMs, now + Math.min(keepMs, SWEEP_EVERY_MS)));
    }
  }

  #lastExpired(last: number): number {
    return Math.min(Math.max(last - this.#keepOutputs, this.#aged), this.#released);
  }

  #trim(last: number, out: ColdEffects): void {
    let { first } = this.#range;
    const until = Math.min(this.#lastExpired(last), first + DELETES_MAX);
    for (; first <= until; first++) out.put(OUTPUT_TABLE, outputKey(first), null);
    this.#setRange(first, last, out);
  }

  #setRange(first: number, last: number, out: ColdEffects): void {
    this.#range = { first, last };
    out.put(RANGE_TABLE, OUTPUT_TABLE, { first, last });
  }
}

/** Lets a result expire, counted from `time`. With `parent`, it is held for that item. */
function indexResult(
  key: string,
  time: Millis,
  parent: string | undefined,
  out: ColdEffects,
): void {
  const ageKey = String(time).padStart(TIME_DIGITS, '0') + key;
  out.put(RESULT_AGE_TABLE, ageKey, parent === undefined ? true : { parent });
  if (parent !== undefined) out.put(RESULT_HOLD_TABLE, key, ageKey);
}
