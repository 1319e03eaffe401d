/**
 * What is measured in one process: sums of what is counted, quantiles of what takes time, gauges that are asked when somebody looks.
 * A name may carry labels as Prometheus writes them. Times are those of the last interval, so that a good hour hides no bad minute.
 */
import type { Telemetry } from '../../core/ports/index.ts';
import { metricHeader } from '../../core/protocol/metric-help.ts';
import { QuantileSketch } from '../../core/structures/quantile.ts';

export interface Measured {
  readonly metric: string;
  readonly labels: string;
  readonly value: number;
}

const QUANTILES = [50, 95, 99] as const;
const NAMES_MAX = 2_048; // the names of the code with the contracts of a fleet; what comes beyond is counted as one

export class Metrics implements Telemetry {
  readonly #sums = new Map<string, number>();
  #times = new Map<string, QuantileSketch>();
  #before = new Map<string, QuantileSketch>();
  readonly #gauges: (() => Iterable<readonly [name: string, value: number]>)[] = [];

  /** Names that end in `_total` add up, those in `_ms` are times. */
  measure(name: string, value: number): void {
    if (!/_ms(?:\{|$)/.test(name)) {
      const kept = this.#sums.has(name) || this.#sums.size < NAMES_MAX ? name : 'skein_metrics_beyond_total';
      this.#sums.set(kept, (this.#sums.get(kept) ?? 0) + value);
      return;
    }
    let sketch = this.#times.get(name);
    if (sketch === undefined) {
      if (this.#times.size >= NAMES_MAX) return;
      this.#times.set(name, (sketch = new QuantileSketch(5, 32)));
    }
    sketch.add(Math.max(0, Math.round(value)));
  }

  gauges(read: () => Iterable<readonly [name: string, value: number]>): void {
    this.#gauges.push(read);
  }

  /** An interval is over: what took time from now on is told apart from what did before. */
  turn(): void {
    this.#before = this.#times;
    this.#times = new Map();
  }

  sums(): Record<string, number> {
    return Object.fromEntries(this.#sums);
  }

  read(): Measured[] {
    const times = [...this.#before].flatMap(([name, sketch]) =>
      QUANTILES.map((percent) => [name.replace('_ms', `_p${percent}_ms`), sketch.quantile(percent * 10_000) ?? 0] as const),
    );
    const all = [...this.#sums, ...times, ...this.#gauges.flatMap((read) => [...read()])];
    return all.map(([name, value]) => {
      const brace = name.indexOf('{');
      return brace < 0 ? { metric: name, labels: '', value } : { metric: name.slice(0, brace), labels: name.slice(brace), value };
    });
  }
}

/** Text as Prometheus scrapes it. */
export function exposition(measured: readonly Measured[]): string {
  const lines: string[] = [];
  for (const metric of new Set(measured.map((each) => each.metric))) {
    lines.push(metricHeader(metric));
    for (const each of measured) if (each.metric === metric) lines.push(`${metric}${each.labels} ${each.value}`);
  }
  return `${lines.join('\n')}\n`;
}
