/** `skein resume`: ends a halt by its id; or a new sitting of a run that stopped or whose process died; limits that are not given stay as they were. */
import { chosenRun } from '../../../../operations/run-names.ts';
import { limitsOfNobody } from '../../../shared/limits.ts';
import { portOf, settingsOf } from '../../config/config.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { keyOf } from '../../halt/halting.ts';
import { raisedText, refusalToLoosen } from '../../confirmation.ts';
import { endOf, haltWords } from '../../../shared/summary.ts';
import { resumeHalt } from '../../halt/lifting.ts';
import { superviseRun, watchOn } from '../supervise.ts';
import { openState } from '../../../shared/home.ts';
import { type ExitCode, fail, skeinFile, type Surface, wantsJson, type Reply } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  if (flags.words[0]?.startsWith('halt/') === true) return resumeHalt(flags.words[0], flags, surface);
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface, { isForRun: flags.words.length === 0 });
  if (!here.ok) return fail(surface, json, here.problem);
  const fleet = here.value;
  if (flags.text('reason') !== null) {
    const wrong = usage('--reason applies to lifting a halt, not to resuming a run', 'skein resume halt/N --reason TEXT');
    return fail(surface, json, wrong.problem);
  }
  // The file's limits were the first sitting's: only what is said now changes them. The money of the day is of all runs.
  const file = await skeinFile(fleet.repository);
  if (!file.ok) return fail(surface, json, file.problem);
  const day = file.value.limits?.['cost-day'];
  const settings = settingsOf(flags, surface.env, day === undefined ? {} : { limits: { 'cost-day': day } });
  if (!settings.ok) return fail(surface, json, settings.problem);
  const port = portOf(flags);
  if (!port.ok) return fail(surface, json, port.problem);
  const run = await chosenRun(fleet, flags.words[0]);
  if (!run.ok) {
    // Without a run, the user probably means a halt.
    const halts = await fleet.halts();
    const rows = halts.ok ? halts.value : [];
    const next = rows.map(endOf).find((command) => command !== '') ?? run.problem.next;
    return fail(surface, json, { ...run.problem, details: rows.map(haltWords), next });
  }
  if (flags.all('limit').length > 0) {
    const read = await fleet.read(run.value);
    const meant = read.ok
      ? limitsOfNobody(
          flags,
          read.value.view.run.spec.agents.map(({ name }) => name),
        )
      : read;
    if (!meant.ok) return fail(surface, json, meant.problem);
  }
  const { agentsMax, attemptsMax, wallTimeMs, costMax, costDayMax, allowances, failOnOpen } = settings.value;
  const changed = {
    agentsMax: agentsMax.value,
    attemptsMax: attemptsMax.value,
    wallTimeMs: wallTimeMs.value,
    costMax: costMax.value,
    costDayMax: costDayMax.value,
    allowances,
  };
  const raised = await fleet.raised(run.value, changed);
  if (raised.ok && raised.value.length > 0) {
    const loosens = [`this raises limits of run ${run.value}:`, ...raised.value.map((each) => `  ${raisedText(each)}`)];
    const refused = await refusalToLoosen(flags, surface, loosens);
    if (refused !== null) return fail(surface, json, refused);
  }
  const live = await fleet.resume(run.value, changed, {
    listen: port.value,
    key: keyOf(flags, surface),
    machines: flags.all('on'),
  });
  if (!live.ok) return fail(surface, json, live.problem);
  return superviseRun(live.value, watchOn(surface), surface, { fleet, json, failOnOpen, agentsFound: [], notes: [] });
}
