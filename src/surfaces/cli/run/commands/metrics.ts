/**
 * `skein metrics`: prints the metrics of a run, of the live hosts or of a cluster's nodes in the
 * Prometheus text format, or the alert rules.
 */
import { hostTarget } from '../../../../operations/targets.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { conclude, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { operate } from '../../deployment.ts';

export function metricsCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  // JSON only with `--json`, because a pipe here expects Prometheus text.
  return conclude(surface, flags.on('json'), print(flags, surface));
}

async function print(flags: Parsed, surface: Surface): Promise<ExitCode> {
  if (flags.on('rules')) {
    surface.stdout.write((await import('../../../../platform/index.ts')).prometheusRules());
    return 0;
  }
  const [word = null] = flags.words;
  const metrics = await operate(flags, surface, hostTarget(word), (deployment) =>
    deployment.metrics(word),
  );
  if (metrics.nodes?.length === 0) surface.stderr.write('no node of the fleet is running\n');
  for (const { node, error } of metrics.silent ?? []) {
    surface.stderr.write(`${clean(`no metrics of the node ${node}: ${error}`)}\n`);
  }
  surface.stdout.write(
    flags.on('json')
      ? `${JSON.stringify({ schema: 'skein.metrics.v1', ...metrics })}\n`
      : metrics.text,
  );
  return 0;
}
