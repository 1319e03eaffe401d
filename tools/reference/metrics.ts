/** The reference page of the metrics, from their help texts. */
import { METRIC_HELP } from '../../src/core/protocol/metric-help.ts';
import { code, page, table } from './markdown.ts';

const SECTIONS: readonly {
  readonly title: string;
  readonly prefixes: readonly string[];
  readonly note?: string;
}[] = [
  {
    title: 'Agents and flows',
    prefixes: ['agent', 'backlog', 'flow', 'source', 'connector', 'store'],
  },
  { title: 'Hosts', prefixes: ['host', 'bus', 'halt', 'metrics'] },
  { title: 'Clusters', prefixes: ['cluster', 'node'] },
  { title: 'Runs', prefixes: ['run', 'work', 'warden'] },
  {
    title: 'Memory',
    prefixes: ['memory'],
    note: 'These count from the time that the memory was opened. `metrics()` returns them, `skein metrics` prints them for every open memory, and a fleet serves those of its memory at `/metrics`.',
  },
  { title: 'Mesh', prefixes: ['mesh'] },
  { title: 'Model servers', prefixes: ['inference'] },
];

/** Of these durations, only the quantiles are exported. */
const QUANTILES =
  /^(?:flow|host_durable|inference_first_word|memory_(?:replication_lag|round_trip|sync))_ms$/;

export function metricsPage(): string {
  const sections = Map.groupBy(Object.entries(METRIC_HELP), ([name]) => {
    const section = SECTIONS.find(({ prefixes }) => prefixes.includes(name.split('_')[0]!));
    if (section === undefined) {
      throw new Error(`the metric ${name} belongs to no section of tools/reference/metrics.ts`);
    }
    return section;
  });
  const row = ([name, help]: readonly [string, string]): string[] => [
    code(`skein_${QUANTILES.test(name) ? name.replace(/_ms$/, '_p95_ms') : name}`),
    help,
  ];
  return page('Metrics', 'src/core/protocol/metric-help.ts', [
    '[Endpoints](monitoring.md#metrics-and-health-checks) says where metrics are served, and the [runbook](alerts.md) explains the alerts. A name that ends in `_total` is a counter. One with `p95` is a quantile of the last interval, and also exists with `p50` and `p99`.',
    ...SECTIONS.flatMap((section) => [
      `## ${section.title}`,
      ...(section.note === undefined ? [] : [section.note]),
      table(['Metric', 'Meaning'], sections.get(section)!.map(row)),
    ]),
  ]);
}
