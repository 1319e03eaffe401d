/**
 * The metrics of one process: counters, latency quantiles, and gauges that are evaluated on each
 * read. A name may carry labels in Prometheus syntax. Quantiles cover only the last completed
 * interval, so that a long history cannot hide a recent spike.
 */
import type { Telemetry } from '../../core/ports/index.ts';
import { metricHeader } from '../../core/protocol/metric-help.ts';
import { QuantileSketch } from '../../core/structures/quantile.ts';

export interface MetricSample {
  readonly metric: string;
  readonly labels: string;
  readonly value: number;
}

const QUANTILES = [50, 95, 99] as const;
// Limits distinct names; enough for a fleet's built-in metrics, and further counters share one
// name.
const NAMES_MAX = 2_048;

export class Metrics implements Telemetry {
  readonly #sums = new Map<string, number>();
  /**
   * The latencies of the current interval, by metric name. `#previousLatencies` has those of the
   * last completed interval.
   */
  #latencies = new Map<string, QuantileSketch>();
  #previousLatencies = new Map<string, QuantileSketch>();
  readonly #gauges: (() => Iterable<readonly [name: string, value: number]>)[] = [];

  /**
   * Records a value. A name that ends in `_ms` is a latency. Any other, usually ending in `_total`,
   * is a counter.
   */
  measure(name: string, value: number): void {
    if (!/_ms(?:\{|$)/.test(name)) {
      const counterName =
        this.#sums.has(name) || this.#sums.size < NAMES_MAX ? name : 'skein_metrics_beyond_total';
      this.#sums.set(counterName, (this.#sums.get(counterName) ?? 0) + value);
      return;
    }
    let sketch = this.#latencies.get(name);
    if (sketch === undefined) {
      if (this.#latencies.size >= NAMES_MAX) return;
      this.#latencies.set(name, (sketch = new QuantileSketch(5, 32)));
    }
    sketch.add(Math.max(0, Math.round(value)));
  }

  /** Registers a function that returns the current values of some gauges. */
  gauges(read: () => Iterable<readonly [name: string, value: number]>): void {
    this.#gauges.push(read);
  }

  /** Ends the current interval. Its quantiles are reported until the next call. */
  turn(): void {
    this.#previousLatencies = this.#latencies;
    this.#latencies = new Map();
  }

  sums(): Record<string, number> {
    return Object.fromEntries(this.#sums);
  }

  read(): MetricSample[] {
    const times = [...this.#previousLatencies].flatMap(([name, sketch]) =>
      QUANTILES.map(
        (percent) =>
          [name.replace('_ms', `_p${percent}_ms`), sketch.quantile(percent * 10_000) ?? 0] as const,
      ),
    );
    const all = [...this.#sums, ...times, ...this.#gauges.flatMap((read) => [...read()])];
    return all.map(([name, value]) => {
      const brace = name.indexOf('{');
      return brace < 0
        ? { metric: name, labels: '', value }
        : { metric: name.slice(0, brace), labels: name.slice(brace), value };
    });
  }
}

/** Formats metrics in the Prometheus text exposition format. */
export function formatPrometheus(measured: readonly MetricSample[]): string {
  const lines: string[] = [];
  for (const metric of new Set(measured.map((each) => each.metric))) {
    lines.push(metricHeader(metric));
    for (const each of measured) {
      if (each.metric === metric) lines.push(`${metric}${each.labels} ${each.value}`);
    }
  }
  return `${lines.join('\n')}\n`;
}
