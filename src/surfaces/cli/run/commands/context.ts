/** `skein context [run] [task]`: the verified results of landed tasks, or the prefix that model agents share. Changes nothing. */
import { prefixesOf, resultLines, resultsOf } from '../../../../features/run/context/run-context.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { openState } from '../../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { select } from './logs.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const selected = await select(here.value, flags.words);
  if (!selected.ok) return fail(surface, json, selected.problem);
  const { reading, task } = selected.value;
  const { view } = reading;
  const { run, base } = view.run.spec;
  if (flags.on('prefix')) {
    if (task !== null)
      return fail(surface, json, usage('--prefix takes no task: all tasks share it', `skein context ${run} --prefix`).problem);
    const prefixes = await prefixesOf(here.value.repository, view);
    if (prefixes === null) {
      const what = `the base commit ${base} of run ${run} is no longer in this repository`;
      return fail(surface, json, { kind: 'missing', what, details: [], next: `git fetch origin ${base}` });
    }
    emit(surface, json, { schema: 'skein.context-prefix.v1', run, base, prefixes }, (style) =>
      prefixes.length === 0
        ? [`Run ${run} has no model agent that shares a prefix.`]
        : prefixes.flatMap(({ agents, text }) => [
            style.paint('strong', `${clean(agents.join(', '))}: ${text.length} characters from ${base.slice(0, 12)}`),
            ...text.split('\n').map(clean),
          ]),
    );
    return 0;
  }
  const results = resultsOf(view, view.tasks.find(({ spec }) => spec.id === task)?.spec);
  emit(surface, json, { schema: 'skein.context.v1', run, task, results }, (style) => {
    if (results.length === 0)
      return [
        task === null ? `No task of run ${run} has landed.` : `Neither ${clean(task)} nor a task that it needs has landed.`,
      ];
    return results.flatMap((result, i) => {
      const [heading, ...lines] = resultLines(result).map(clean);
      return [...(i === 0 ? [] : ['']), style.paint('strong', heading!), ...lines];
    });
  });
  return 0;
}
