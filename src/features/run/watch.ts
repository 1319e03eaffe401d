/** The metrics and readiness that a live run serves. */
import { exposition, type Metrics, type Readiness } from '../../runtime/embedded/index.ts';
import { gaugesOf } from './gauges.ts';
import type { RunView } from './types.ts';

export interface Watched {
  readonly metrics: Metrics;
  view(): RunView | null;
  /** Returns why the run is halted, or '' if it is not. */
  halted(): string;
}

/** Reports a run's Prometheus metrics and readiness to external monitoring. */
export class RunWatch {
  readonly #watched: Watched;

  constructor(watched: Watched) {
    this.#watched = watched;
    watched.metrics.gauges(function* () {
      const view = watched.view();
      if (view !== null) yield* gaugesOf(view);
    });
  }

  text(): string {
    return exposition(this.#watched.metrics.read());
  }

  readiness(): Readiness {
    const run = this.#watched.view()?.run;
    const not = [
      this.#watched.halted(),
      run === undefined ? 'the run has not started' : '',
      run !== undefined && run.phase !== 'baseline' && run.phase !== 'working'
        ? `the run is ${run.phase}: ${run.detail || run.reason}`
        : '',
    ].filter((reason) => reason !== '');
    if (not.length > 0) return { status: 'not-ready', reasons: not };
    const firing = (run?.alerts ?? []).filter(({ state }) => state === 'firing').map(({ rule, detail }) => `${rule}: ${detail}`);
    return { status: firing.length > 0 ? 'degraded' : 'ready', reasons: firing };
  }
}
