/** The reference page of the metrics, from their help texts. */
import { METRIC_HELP } from '../../src/core/protocol/metric-help.ts';
import { code, definition, list, page } from './markdown.ts';

const SECTIONS: readonly {
  readonly title: string;
  readonly prefixes: readonly string[];
  readonly note?: string;
}[] = [
  {
    title: 'Fleets',
    prefixes: ['agent', 'backlog', 'flow', 'source', 'connector', 'store'],
  },
  { title: 'Hosts', prefixes: ['host', 'bus', 'halt', 'metrics'] },
  { title: 'Clusters', prefixes: ['cluster', 'node'] },
  { title: 'Runs', prefixes: ['run', 'work', 'warden'] },
  {
    title: 'Memory',
    prefixes: ['memory'],
    note: 'Reopening a memory resets these.',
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
  const line = ([name, help]: readonly [string, string]): string =>
    definition(
      code(`skein_${QUANTILES.test(name) ? name.replace(/_ms$/, '_p95_ms') : name}`),
      help.replace(/^Is (?=\d)/, ''),
    );
  return page('Metrics', 'src/core/protocol/metric-help.ts', [
    'See [endpoints](monitoring.md#metrics-and-health-checks) and [alerts](monitoring.md#alerts). Counters end in `_total`. Each `p95` covers the last interval, as do its `p50` and `p99`.',
    ...SECTIONS.flatMap((section) => [
      `## ${section.title}`,
      ...(section.note === undefined ? [] : [section.note]),
      list(sections.get(section)!.map(line)),
    ]),
  ]);
}
