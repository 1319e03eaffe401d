/** `skein metrics`: the metrics of a run and of the live hosts in the Prometheus text format, and the alert rules. */
import { listHosts } from '../../../../platform/home-hosts.ts';
import { findHost, unknownHost } from '../../home/host-names.ts';
import { withHostMetrics } from '../../home/metrics.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { openState } from '../../../shared/home.ts';
import { chosenRun, type ExitCode, fail, type Surface } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = flags.on('json'); // text is what a program reads here
  if (flags.on('rules')) {
    const { prometheusRules } = await import('../../../../platform/index.ts');
    surface.stdout.write(prometheusRules());
    return 0;
  }
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const [word] = flags.words;
  const run = await chosenRun(here.value, word);
  const all = word !== undefined && run.ok ? [] : listHosts(here.value.home).hosts;
  if (!run.ok && all.length === 0) return fail(surface, json, run.problem);
  const named = word === undefined || run.ok ? undefined : findHost(all, word);
  if (named === null) return fail(surface, json, unknownHost(all, word!, here.value.home));
  const hosts = named === undefined ? all : [named];
  const ofRun = run.ok ? await here.value.metrics(run.value) : ({ ok: true, value: '' } as const);
  if (!ofRun.ok) return fail(surface, json, ofRun.problem);
  const text = hosts.length === 0 ? ofRun.value : await withHostMetrics(ofRun.value, hosts);
  const labels = hosts.length === 0 ? {} : { hosts: hosts.map(({ label }) => label) };
  const document = { schema: 'skein.metrics.v1', run: run.ok ? run.value : null, ...labels, text };
  surface.stdout.write(json ? `${JSON.stringify(document)}\n` : text);
  return 0;
}
