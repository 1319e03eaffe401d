/** The result of `skein metrics`, and helpers that merge samples in the Prometheus text format. */
import { metricHeader } from '../core/protocol/metric-help.ts';

export interface Metrics {
  readonly run: string | null;
  /** The hosts that were asked, for a state directory that has hosts. */
  readonly hosts?: readonly string[];
  /** The nodes that were asked, for a cluster. `silent` lists those that did not answer. */
  readonly nodes?: readonly string[];
  readonly silent?: readonly { readonly node: string; readonly error: string }[];
  readonly text: string;
}

export function sampleLines(text: string): string[] {
  return text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
}

/**
 * Groups samples by metric, because the format allows one TYPE line per metric, followed by all of
 * its samples.
 */
export function formatSamples(lines: readonly string[]): string {
  return [...Map.groupBy(lines, (line) => /^[^{ ]*/.exec(line)![0])]
    .map(([metric, group]) => `${metricHeader(metric)}\n${group.join('\n')}\n`)
    .join('');
}
