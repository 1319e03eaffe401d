/** The metrics of the hosts of a state directory, in the Prometheus text format. */
import { healthOf, type StoredHost } from '../../../platform/home-hosts.ts';

/** Adds the samples of these hosts, each with a `host` label, to `text`. `skein_host_up` is 0 for one that does not answer or has failed. */
export async function withHostMetrics(text: string, hosts: readonly StoredHost[]): Promise<string> {
  const samples = await Promise.all(
    hosts.map(async (host) => {
      const health = await healthOf(host);
      const label = `host="${host.label.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;
      const up = { metric: 'skein_host_up', labels: '', value: health?.failure === null ? 1 : 0 };
      return labelled(label, [up, ...(health?.measured ?? [])]);
    }),
  );
  return grouped([...text.split('\n').filter((line) => line !== '' && !line.startsWith('#')), ...samples.flat()]);
}

export interface Sample {
  readonly metric: string;
  /** Empty, or in braces. */
  readonly labels: string;
  readonly value: number | null;
}

/** The lines of these samples, each with one more label. */
export function labelled(label: string, samples: readonly Sample[]): string[] {
  return samples.map(
    ({ metric, labels, value }) => `${metric}{${label}${labels === '' ? '}' : `,${labels.slice(1)}`} ${value ?? 'NaN'}`,
  );
}

/** The format allows each metric one TYPE line, followed by all of its samples. */
export function grouped(lines: readonly string[]): string {
  return [...Map.groupBy(lines, (line) => /^[^{ ]*/.exec(line)![0])]
    .map(([metric, group]) => `# TYPE ${metric} ${metric.endsWith('_total') ? 'counter' : 'gauge'}\n${group.join('\n')}\n`)
    .join('');
}
