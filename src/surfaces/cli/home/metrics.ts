/** The metrics of the hosts of a state directory, in the Prometheus text format. */
import { healthOf, type StoredHost } from '../../../platform/home-hosts.ts';
import { metricHeader } from '../../../core/protocol/metric-help.ts';

/** Adds the samples of these hosts, each with a `host` label, to `text`. `skein_host_up` is 0 for one that does not answer or has failed. */
export async function withHostMetrics(text: string, hosts: readonly StoredHost[]): Promise<string> {
  const samples = await Promise.all(
    hosts.map(async (host) => {
      const health = await healthOf(host);
      const label = `host="${host.label.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;
      const up = { metric: 'skein_host_up', labels: '', value: health?.failure === null ? 1 : 0 };
      return [up, ...(health?.measured ?? [])].map(
        ({ metric, labels, value }) => `${metric}{${label}${labels === '' ? '}' : `,${labels.slice(1)}`} ${value ?? 'NaN'}`,
      );
    }),
  );
  return grouped([...samplesIn(text), ...samples.flat()]);
}

/** The sample lines of `text`, each with one more label. */
export function labelled(label: string, text: string): string[] {
  return samplesIn(text).map((line) => line.replace(/[{ ]/, (end) => (end === '{' ? `{${label},` : `{${label}} `)));
}

function samplesIn(text: string): string[] {
  return text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
}

/** The format allows each metric one TYPE line, followed by all of its samples. */
export function grouped(lines: readonly string[]): string {
  return [...Map.groupBy(lines, (line) => /^[^{ ]*/.exec(line)![0])]
    .map(([metric, group]) => `${metricHeader(metric)}\n${group.join('\n')}\n`)
    .join('');
}
