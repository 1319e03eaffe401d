/**
 * Records the time series of each agent of a flow: completions, failures, spending and latency.
 * Counts and spending are already durable totals. So it is enough to store a sample of those totals
 * before their first change in each interval, and a reader subtracts one sample from the next. Each
 * time range is a ring buffer of records, so storage is bounded.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import { QuantileSketch } from '../../../../../core/structures/quantile.ts';
import { type Amount, ZERO } from '../limits/budgets.ts';
import { isSystemAgent, WHOLE } from '../plan.ts';
import type { Counters } from './status.ts';
import type { Effects } from '../tables.ts';

/** Has a `Sample` under `<range>/<agent>/<slot>`. Its records stay on disk. */
export const SAMPLE_TABLE: TableOf<'sample', Sample> = 'sample';
/**
 * Has a `SeriesHead` under `<agent>`, and the `Histogram` of the latencies since the latest sample
 * under `<agent>/recent`.
 */
export const SERIES_TABLE: TableOf<'series', SeriesHead | Histogram> = 'series';

const MINUTE = 60_000;
const EAGER_SAVES = 8; // the first latencies of a minute are stored one by one
// Later latencies are stored in batches, so a restart loses at most this many.
const SAVE_EVERY = 64;

export type SeriesRange = '1h' | '24h' | '7d' | '30d';

/** Intervals are aligned to the Unix epoch. Part of the stored format. */
export const SERIES_RANGES: Readonly<
  Record<SeriesRange, { readonly intervalMs: number; readonly slots: number }>
> = {
  '1h': { intervalMs: MINUTE, slots: 60 },
  '24h': { intervalMs: 20 * MINUTE, slots: 72 },
  '7d': { intervalMs: 120 * MINUTE, slots: 84 },
  '30d': { intervalMs: 720 * MINUTE, slots: 60 },
};

/** The buckets of a `latencySketch`, with their counts. */
export type Histogram = readonly (readonly [bucket: number, count: number])[];

/**
 * An agent's running totals at the time `at`, just before the first change in an interval.
 * `given_up` counts the messages that failed permanently.
 */
export interface Sample extends Amount {
  readonly at: Millis;
  readonly done: number;
  readonly failed: number;
  readonly given_up: number;
  readonly latency: Histogram;
}

/** The time and the cumulative latencies of an agent's latest sample. */
export interface SeriesHead extends Pick<Sample, 'at' | 'latency'> {
  /**
   * The time of the first sample, if the agent already had counts from a release of Skein that took
   * no samples.
   */
  readonly since?: Millis;
}

/** A latency histogram whose quantiles are accurate to 6.25 %. */
export function latencySketch(entries: Histogram = []): QuantileSketch {
  const sketch = new QuantileSketch(3, 40);
  for (const [bucket, count] of entries) sketch.addBucket(bucket, count);
  return sketch;
}

export class Series {
  /** What an agent has spent in this partition. */
  spentBy: (agent: string) => Amount = () => ZERO;
  readonly #counters: Counters;
  readonly #heads = new Map<string, SeriesHead>();
  readonly #recent = new Map<string, QuantileSketch>();

  constructor(counters: Counters) {
    this.#counters = counters;
  }

  load(key: string, value: SeriesHead | Histogram): void {
    if ('latency' in value) this.#heads.set(key, value);
    else this.#recent.set(key.split('/')[0]!, latencySketch(value));
  }

  /**
   * Stores a sample if a new interval has begun. Call it before one of the agent's totals changes.
   */
  advance(agent: string, now: Millis, out: Effects): void {
    const previousHead = this.#heads.get(agent);
    const isNewInterval = (ms: number): boolean =>
      previousHead === undefined || Math.floor(now / ms) > Math.floor(previousHead.at / ms);
    if (!isNewInterval(MINUTE) || agent === WHOLE || isSystemAgent(agent)) return;
    const latency = [
      ...latencySketch([
        ...(previousHead?.latency ?? []),
        ...(this.#recent.get(agent)?.entries() ?? []),
      ]).entries(),
    ];
    const { done = 0, failed = 0, given_up = 0 } = this.#counters.counts.get(agent) ?? {};
    const sample: Sample = { at: now, done, failed, given_up, ...this.spentBy(agent), latency };
    for (const [range, { intervalMs, slots }] of Object.entries(SERIES_RANGES)) {
      if (isNewInterval(intervalMs)) {
        out.put(SAMPLE_TABLE, `${range}/${agent}/${Math.floor(now / intervalMs) % slots}`, sample);
      }
    }
    const head = {
      ...(previousHead ?? (done + failed + given_up > 0 ? { since: now } : {})),
      at: now,
      latency,
    };
    this.#heads.set(agent, head);
    this.#recent.set(agent, latencySketch());
    out.put(SERIES_TABLE, agent, head);
    out.put(SERIES_TABLE, `${agent}/recent`, []);
  }

  /** Records the latency of a message. Call it before the completion is counted. */
  completed(agent: string, latencyMs: Millis, now: Millis, out: Effects): void {
    this.advance(agent, now, out);
    const recent = this.#recent.get(agent);
    if (recent === undefined) return;
    recent.add(latencyMs);
    if (
      recent.count <= EAGER_SAVES ||
      recent.count % (recent.count < SAVE_EVERY ? EAGER_SAVES : SAVE_EVERY) === 0
    ) {
      out.put(SERIES_TABLE, `${agent}/recent`, [...recent.entries()]);
    }
  }
}
