/**
 * Looks after a live host: what it measures, when somebody has to be told, and for a run whether it takes work. Reads committed
 * state and telemetry, says alerts to the host, which keeps them. Decides nothing about the work.
 */
import type { Contract } from '../core/protocol/index.ts';
import { type Alert, ALERT_INTERVAL, ALERT_RULES, AlertWatch, RUNBOOK, STORE_FAILING } from '../core/governance/index.ts';
import type { Metrics } from '../runtime/embedded/index.ts';

const RECOVERED_MS = 6000; // without a failure; longer than a host waits between two attempts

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
  /** How far host time is ahead of the wall clock. */
  readonly clockAheadMs?: () => number;
  /** Began or ended to hold. */
  readonly say: (alert: Alert) => void;
}

/** The alert rules over one host, every 10 s while it is open: whoever has rooms has this. */
export class HostAlerts {
  readonly #firing = new Map<string, Alert>();
  readonly #timer: NodeJS.Timeout;
  readonly #say: (alert: Alert) => void;
  #recovery: NodeJS.Timeout | undefined;

  constructor({ metrics, contracts, targetMsMin = 0, silent, isAway, clockAheadMs, say }: HostMeasured) {
    const firing = this.#firing;
    this.#say = say;
    metrics.gauges(function* () {
      yield ['skein_host_store_failing', Number(firing.has(STORE_FAILING))];
      yield ['skein_host_clock_ahead_ms', clockAheadMs?.() ?? 0];
      yield ['skein_halt_silent_hosts', silent()];
      yield ['skein_bus_away', isAway() ? 1 : 0];
      // A flow's own commands mean nothing to its user, who sets targets for its agents.
      for (const { type, p95 } of contracts)
        if (!type.startsWith('flow.intent.')) yield [`skein_host_durable_slo_ms{contract="${type}"}`, Math.max(p95, targetMsMin)];
    });
    const watch = new AlertWatch(ALERT_RULES.filter(({ name }) => name !== STORE_FAILING));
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

  /** Fires until the store has not failed for a while. */
  storeFailed({ message }: Error): void {
    const about = { rule: STORE_FAILING, severity: 'page', labels: '', runbook: `${RUNBOOK}#${STORE_FAILING}` } as const;
    const alert: Alert = { ...about, state: 'firing', detail: message.slice(0, 1000) };
    const isNew = !this.#firing.has(STORE_FAILING);
    this.#firing.set(STORE_FAILING, alert);
    if (isNew) this.#say(alert);
    clearTimeout(this.#recovery);
    this.#recovery = setTimeout(() => {
      this.#firing.delete(STORE_FAILING);
      this.#say({ ...about, state: 'resolved', detail: 'the store has stopped failing' });
    }, RECOVERED_MS).unref();
  }

  close(): void {
    clearTimeout(this.#recovery);
    clearInterval(this.#timer);
  }
}
