/** The Prometheus metrics of a memory's replication and conflicts. */
import { Metrics } from '../../runtime/embedded/metrics.ts';

const COUNTERS = [
  'skein_memory_syncs_total',
  'skein_memory_sync_failures_total',
  'skein_memory_sync_time_ms_total',
  'skein_memory_synced_operations_total',
  'skein_memory_sent_bytes_total',
  'skein_memory_received_bytes_total',
  'skein_memory_conflicts_total',
  'skein_memory_conflicts_resolved_total',
];

const GAUGES = [
  'skein_memory_sync_health',
  'skein_memory_peers',
  'skein_memory_replication_lag_seconds',
  'skein_memory_withheld_logs',
];

/**
 * Every series exists from the start, so that `rate()` sees its first increase. A gauge keeps the
 * last value that was measured.
 */
export class MemoryMetrics extends Metrics {
  readonly #levels: Map<string, number> = new Map(GAUGES.map((name) => [name, 0]));

  constructor() {
    super();
    for (const name of COUNTERS) super.measure(name, 0);
    this.gauges(() => this.#levels);
  }

  override measure(name: string, value: number): void {
    if (this.#levels.has(name)) this.#levels.set(name, value);
    else super.measure(name, value);
  }
}
