/** `skein pr`: title and body of a pull request from the run's own records; opens it through `gh` where that is installed. */
import { chosenRun } from '../../../../operations/run-names.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { readRun } from '../../../shared/reading.ts';
import { pullRequestText } from '../pull-request.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const fleet = here.value;
  const run = await chosenRun(fleet, flags.words[0]);
  if (!run.ok) return fail(surface, json, run.problem);
  const read = await readRun(fleet, run.value, surface);
  if (!read.ok) return fail(surface, json, read.problem);
  const { summary } = read.value;
  if (summary.landed === 0) {
    const what = `run ${run.value} has no landed changes to put in a pull request`;
    return fail(surface, json, { kind: 'refused', what, details: [], next: `skein runs open ${run.value}` });
  }
  const text = pullRequestText(summary);
  const [remote, base] = [flags.text('remote'), flags.text('base')];
  const published = flags.on('print')
    ? { ok: true as const, value: { published: false as const, why: '--print', commands: [] } }
    : await fleet.publish(run.value, text, { ...(remote === null ? {} : { remote }), ...(base === null ? {} : { base }) });
  if (!published.ok) return fail(surface, json, published.problem);
  const result = published.value;
  const document = { schema: 'skein.pull-request.v1', run: run.value, ...text, ...result };
  emit(surface, json, document, (style) =>
    result.published
      ? [result.url]
      : [
          style.paint('strong', text.title),
          '',
          text.body.trimEnd(),
          ...(flags.on('print') ? [] : ['', style.paint('dim', `no pull request was opened: ${result.why}`), ...result.commands]),
        ],
  );
  return 0;
}
