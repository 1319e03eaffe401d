/** The metrics and readiness that a live run serves. */
import { formatPrometheus, type Metrics, type Readiness } from '../../runtime/embedded/index.ts';
import { runGauges } from './projection.ts';
import type { RunView } from './types.ts';

export interface MonitoringSource {
  readonly metrics: Metrics;
  view(): RunView | null;
  /** Returns why the run is halted, or '' if it is not. */
  halted(): string;
}

/** Reports a run's Prometheus metrics and readiness to external monitoring. */
export class RunWatch {
  readonly #source: MonitoringSource;

  constructor(source: MonitoringSource) {
    this.#source = source;
    source.metrics.gauges(function* () {
      const view = source.view();
      if (view !== null) yield* runGauges(view);
    });
  }

  text(): string {
    return formatPrometheus(this.#source.metrics.read());
  }

  readiness(): Readiness {
    const run = this.#source.view()?.run;
    const notReady = [
      this.#source.halted(),
      run === undefined ? 'the run has not started' : '',
      run !== undefined && run.phase !== 'baseline' && run.phase !== 'working'
        ? `the run is ${run.phase}: ${run.detail || run.reason}`
        : '',
    ].filter((reason) => reason !== '');
    if (notReady.length > 0) return { status: 'not-ready', reasons: notReady };
    const firing = (run?.alerts ?? [])
      .filter(({ state }) => state === 'firing')
      .map(({ rule, detail }) => `${rule}: ${detail}`);
    return { status: firing.length > 0 ? 'degraded' : 'ready', reasons: firing };
  }
}
