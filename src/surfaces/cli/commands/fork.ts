/** `skein fork`: a new run from the state of another at one of its ledger entries. The other one is only read. */
import { chosenRun } from '../../../operations/run-names.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { plural } from '../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const at = flags.text('at');
  if (at === null || !/^\d{1,15}$/.test(at))
    return fail(
      surface,
      json,
      usage('skein fork requires --at with the number of a ledger entry', 'skein fork 12 --at 40').problem,
    );
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const run = await chosenRun(here.value, flags.words[0]);
  if (!run.ok) return fail(surface, json, run.problem);
  const forked = await here.value.fork(run.value, Number(at));
  if (!forked.ok) return fail(surface, json, forked.problem);
  const { value } = forked;
  emit(surface, json, { schema: 'skein.fork.v1', ...value }, (style) => [
    `${style.paint('strong', `run ${value.run}`)}  forked from run ${value.from} at entry ${value.entry}: ${plural(value.records, 'record')}, branch ${value.branch}`,
    `${style.paint('dim', 'next:')}  skein resume ${value.run}`,
  ]);
  return 0;
}
