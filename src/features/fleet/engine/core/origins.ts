/**
 * Remembers which records of a source a flow has accepted since that source last stored its
 * position. The mark commits with the message, and unlike an idempotency key it does not expire. So
 * a source that repeats its last batch after a crash or a restore doubles nothing, however much
 * later that is.
 */
import type { TableOf } from '../../../../core/ports/index.ts';
import type { Origin } from './input-options.ts';
import type { ColdEffects } from './tables.ts';

export const ORIGIN_TABLE: TableOf<'origin', Accepted> = 'origin';

interface Accepted {
  readonly epoch: number;
  /** Ranges of offsets, each with its first and last. */
  readonly ranges: readonly (readonly [number, number])[];
}

export class Origins {
  readonly #logs = new Map<string, Accepted>();

  load(log: string, value: Accepted): void {
    this.#logs.set(log, value);
  }

  /** Marks the record as accepted. Returns false if it was accepted before. */
  accept([log, epoch, position, offset]: Origin, out: ColdEffects): boolean {
    const known = this.#logs.get(log);
    // A late message from a replaced connection must not clear the marks of its successor.
    if (known !== undefined && known.epoch > epoch) return true;
    // The source does not read below its stored position again, so those marks can go.
    const ranges =
      known?.epoch === epoch ? known.ranges.filter(([, last]) => last >= position) : [];
    if (ranges.some(([first, last]) => first <= offset && offset <= last)) return false;
    ranges.push([ranges.at(-1)?.[1] === offset - 1 ? ranges.pop()![0] : offset, offset]);
    this.#logs.set(log, { epoch, ranges });
    out.put(ORIGIN_TABLE, log, { epoch, ranges });
    return true;
  }
}
