/** `skein metrics`: what a run measures, as Prometheus reads it, and the alert rules over it. */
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
  const run = await chosenRun(here.value, flags.words[0]);
  if (!run.ok) return fail(surface, json, run.problem);
  const text = await here.value.metrics(run.value);
  if (!text.ok) return fail(surface, json, text.problem);
  surface.stdout.write(
    json ? `${JSON.stringify({ schema: 'skein.metrics.v1', run: run.value, text: text.value })}\n` : text.value,
  );
  return 0;
}
