/**
 * Evaluates the alert rules against the metrics of a live host, and reports each alert that fires
 * or resolves. Alerts only inform; they do not affect the host's work.
 */
import type { Contract } from '../core/protocol/index.ts';
import {
  type Alert,
  ALERT_INTERVAL,
  ALERT_RULES,
  AlertWatch,
  RUNBOOK,
  STORE_FAILING,
} from '../core/governance/index.ts';
import type { Metrics } from '../runtime/embedded/index.ts';

// The store alert resolves after this long without a failure; longer than the host's retry
// interval.
const RECOVERED_MS = 6000;
const SILENT_METRIC = 'skein_halt_silent_hosts';
// An acknowledgement is overdue 5 s after a halt, and a halted run gives up its activities and
// closes 5 s later. The usual interval would miss that window half of the time.
const SILENT_INTERVAL_MS = 2000;

export interface HostAlertsOptions {
  readonly metrics: Metrics;
  /** The contracts that the host's actors accept. Each has a p95 latency target. */
  readonly contracts: readonly Contract[];
  /** A lower bound for the commit latency targets, in milliseconds. */
  readonly targetMsMin?: number;
  /** The number of live hosts and process supervisors that have not acknowledged a halt in time. */
  readonly silent: () => number;
  /** Whether the host is disconnected from the message bus. */
  readonly isAway: () => boolean;
  /** How far host time is ahead of the wall clock. */
  readonly clockAheadMs?: () => number;
  /** Called when an alert fires or resolves. */
  readonly say: (alert: Alert) => void;
}

/** Evaluates the alert rules for one host periodically until it is closed. */
export class HostAlerts {
  readonly #firing = new Map<string, Alert>();
  readonly #timer: NodeJS.Timeout;
  readonly #silentTimer: NodeJS.Timeout;
  readonly #onAlert: (alert: Alert) => void;
  #recovery: NodeJS.Timeout | undefined;

  constructor({
    metrics,
    contracts,
    targetMsMin = 0,
    silent,
    isAway,
    clockAheadMs,
    say,
  }: HostAlertsOptions) {
    const firing = this.#firing;
    this.#onAlert = say;
    metrics.gauges(function* () {
      yield ['skein_host_store_failing', Number(firing.has(STORE_FAILING))];
      yield ['skein_host_clock_ahead_ms', clockAheadMs?.() ?? 0];
      yield [SILENT_METRIC, silent()];
      yield ['skein_bus_away', isAway() ? 1 : 0];
      // Skip the flow engine's internal contracts. Users of a flow set latency targets for their
      // agents instead.
      for (const { type, p95 } of contracts) {
        if (!type.startsWith('flow.intent.')) {
          yield [`skein_host_durable_slo_ms{contract="${type}"}`, Math.max(p95, targetMsMin)];
        }
      }
    });
    const watch = new AlertWatch(
      ALERT_RULES.filter(({ name, metric }) => name !== STORE_FAILING && metric !== SILENT_METRIC),
    );
    watch.begin(metrics.read());
    this.#timer = setInterval(() => {
      // Starts a new measurement interval.
      metrics.turn();
      this.#report(watch.evaluate(metrics.read()));
    }, ALERT_INTERVAL);
    this.#timer.unref();
    const silentWatch = new AlertWatch(
      ALERT_RULES.filter(({ metric }) => metric === SILENT_METRIC),
    );
    this.#silentTimer = setInterval(() => {
      this.#report(silentWatch.evaluate([{ metric: SILENT_METRIC, labels: '', value: silent() }]));
    }, SILENT_INTERVAL_MS);
    this.#silentTimer.unref();
  }

  get firing(): readonly Alert[] {
    return [...this.#firing.values()];
  }

  /** Fires the store alert, which resolves after `RECOVERED_MS` without another failure. */
  storeFailed({ message }: Error): void {
    const about = {
      rule: STORE_FAILING,
      severity: 'page',
      labels: '',
      runbook: `${RUNBOOK}#${STORE_FAILING}`,
    } as const;
    const alert: Alert = { ...about, state: 'firing', detail: message.slice(0, 1000) };
    const isNew = !this.#firing.has(STORE_FAILING);
    this.#firing.set(STORE_FAILING, alert);
    if (isNew) this.#onAlert(alert);
    clearTimeout(this.#recovery);
    this.#recovery = setTimeout(() => {
      this.#firing.delete(STORE_FAILING);
      this.#onAlert({ ...about, state: 'resolved', detail: 'the store has stopped failing' });
    }, RECOVERED_MS).unref();
  }

  close(): void {
    clearTimeout(this.#recovery);
    clearInterval(this.#timer);
    clearInterval(this.#silentTimer);
  }

  #report(changes: readonly Alert[]): void {
    for (const alert of changes) {
      if (alert.state === 'firing') this.#firing.set(alert.rule + alert.labels, alert);
      else this.#firing.delete(alert.rule + alert.labels);
      this.#onAlert(alert);
    }
  }
}
