/**
 * The port for metrics. Names have the form `skein_<actor>_<noun>_<unit>[_total]`. No decision may
 * depend on a metric.
 */
export interface Telemetry {
  measure(name: string, value: number): void;
}
