/** Metrics in the Prometheus text format. */
import { metricHeader } from '../core/protocol/metric-help.ts';

export interface Metrics {
  readonly run: string | null;
  /** Of a state directory that has hosts. */
  readonly hosts?: readonly string[];
  /** Of a cluster. */
  readonly nodes?: readonly string[];
  readonly silent?: readonly { readonly node: string; readonly error: string }[];
  readonly text: string;
}

export function samplesIn(text: string): string[] {
  return text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
}

/** The format allows each metric one TYPE line, followed by all of its samples. */
export function formatSamples(lines: readonly string[]): string {
  return [...Map.groupBy(lines, (line) => /^[^{ ]*/.exec(line)![0])]
    .map(([metric, group]) => `${metricHeader(metric)}\n${group.join('\n')}\n`)
    .join('');
}
