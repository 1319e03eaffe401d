/**
 * Looks after a live host: what it measures, when somebody has to be told, and for a run whether it takes work. Reads committed
 * state and telemetry, says alerts to the host, which keeps them. Decides nothing about the work.
 */
import type { Contract } from '../protocol/index.ts';
import { type Alert, ALERT_INTERVAL, AlertWatch } from '../governance/index.ts';
import type { Metrics } from '../runtime/embedded/index.ts';

export interface HostMeasured {
  readonly metrics: Metrics;
  /** What its rooms take: each promises a time. */
  readonly contracts: readonly Contract[];
  /** No commit latency target is below this. */
  readonly targetMsMin?: number;
  /** Live hosts and wardens that owe an answer to a halt. */
  readonly silent: () => number;
  /** Nobody else can be reached. */
  readonly isAway: () => boolean;
  /** Began or ended to hold. */
  readonly say: (alert: Alert) => void;
}

/** The alert rules over one host, every 10 s while it is open: whoever has rooms has this. */
export class HostAlerts {
  readonly #firing = new Map<string, Alert>();
  readonly #timer: NodeJS.Timeout;

  constructor({ metrics, contracts, targetMsMin = 0, silent, isAway, say }: HostMeasured) {
    metrics.gauges(function* () {
      yield ['skein_halt_silent_hosts', silent()];
      yield ['skein_bus_away', isAway() ? 1 : 0];
      for (const { type, p95 } of contracts) yield [`skein_host_durable_slo_ms{contract="${type}"}`, Math.max(p95, targetMsMin)];
    });
    const watch = new AlertWatch();
    watch.begin(metrics.read());
    this.#timer = setInterval(() => {
      metrics.turn();
      for (const alert of watch.look(metrics.read())) {
        if (alert.state === 'firing') this.#firing.set(alert.rule + alert.labels, alert);
        else this.#firing.delete(alert.rule + alert.labels);
        say(alert);
      }
    }, ALERT_INTERVAL);
    this.#timer.unref();
  }

  get firing(): readonly Alert[] {
    return [...this.#firing.values()];
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
